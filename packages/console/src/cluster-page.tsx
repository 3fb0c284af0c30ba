/** The overview page. Its sections are ordered by importance. */
import { bytesText, durationText } from "@kvorum/server/findings/units";
import type { JSX } from "preact";
import { useRef, useState } from "preact/hooks";
import type { Overview } from "./api.ts";
import { DemoRegions } from "./demo-regions.tsx";
import { Card, Icon, Prose, Status, type Severity } from "./components.tsx";
import { Events } from "./events.tsx";
import { AvailabilityTable } from "./namespaces.tsx";
import { Region } from "./region.tsx";
import { RegionMap } from "./region-map.tsx";
import { ReplicationCard } from "./replication.tsx";
import { countText, pluralize, keyLink, printable } from "./text.ts";
import { Traffic } from "./traffic.tsx";

export function ClusterPage({ overview }: { overview: Overview }): JSX.Element {
  const { regions, members, moves, findings, hotKeys, refreshMs } = overview;
  const [selected, select] = useState<string | null>(null);
  const hasRegions = regions.length > 1;
  const opened = regions.find(({ name }) => !hasRegions || name === selected);
  const missing = members.filter(({ condition }) => condition === "unreachable").length;
  return (
    <>
      <Findings findings={findings} isCompact={hasRegions} />
      {(moves !== null || findings.progress.length > 0) && <Changes overview={overview} />}
      {hasRegions && (
        <div class="regions">
          <RegionMap overview={overview} selected={selected} select={select} />
          <AvailabilityTable overview={overview} />
        </div>
      )}
      <ReplicationCard overview={overview} />
      {opened !== undefined && (
        <Region key={`region ${opened.name}`} overview={overview} name={opened.name} />
      )}
      <Traffic key="traffic" refreshMs={refreshMs} missing={missing} />
      {hasRegions && <DemoRegions />}
      <div class="columns">
        <HotKeys title="Most read keys" keys={hotKeys?.reads} />
        <HotKeys title="Most written keys" keys={hotKeys?.writes} />
        <Backup overview={overview} />
      </div>
      <Events key="events" events={overview.events} />
    </>
  );
}

const KINDS = [
  ["errors", "error", "Error"],
  ["next", "info", "Next step"],
  ["warnings", "warning", "Warning"],
  ["refused", "warning", "Rejected commands"],
] as const satisfies readonly (readonly [keyof Overview["findings"], Severity, string])[];

/** Additional findings of the same kind are collapsed. */
const FINDINGS_SHOWN = 4;

/** With `isCompact`, only the first line shows until it is clicked, because the page repeats the rest. */
function Findings({
  findings,
  isCompact,
}: {
  findings: Overview["findings"];
  isCompact: boolean;
}): JSX.Element | null {
  const items = (from: number, to: number): JSX.Element[] =>
    KINDS.flatMap(([kind, severity, label]) =>
      findings[kind].slice(from, to).map((text) => (
        <li>
          <Icon severity={severity} label={label} />
          <Prose text={kind === "refused" ? `Rejected: ${text}` : text} />
        </li>
      )),
    );
  const shown = items(0, FINDINGS_SHOWN);
  const collapsed = items(FINDINGS_SHOWN, Infinity);
  const first = KINDS.find(([kind]) => findings[kind].length > 0);
  if (first === undefined) return null;
  if (isCompact)
    return (
      <section class={`card attention ${first[1]}`} aria-label="Needs attention">
        <details>
          <summary>
            <b>Needs attention ({shown.length + collapsed.length})</b>
            <span class="preview">{findings[first[0]][0]}</span>
          </summary>
          <ul class="findings">{items(0, Infinity)}</ul>
        </details>
      </section>
    );
  return (
    <Card title="Needs attention">
      <ul class="findings">{shown}</ul>
      {collapsed.length > 0 && (
        <details>
          <summary class="link">{collapsed.length} more</summary>
          <ul class="findings">{collapsed}</ul>
        </details>
      )}
    </Card>
  );
}

/** Joins, moves and other changes that are proceeding normally. */
function Changes({ overview: { moves, copied, findings } }: { overview: Overview }): JSX.Element {
  const aside = moves !== null && (
    <span class="muted">
      {pluralize(moves.moving, "partition")} {moves.awaited.length > 0 ? "pending" : "moving"}
    </span>
  );
  return (
    <Card title="In progress" aside={aside}>
      {moves !== null && <Moves moves={moves} copied={copied} />}
      <ul class="findings">
        {findings.progress.map((text) => (
          <li>
            <Icon severity="info" />
            <Prose text={text} />
          </li>
        ))}
      </ul>
    </Card>
  );
}

const TRANSFERS_MAX = 12;

function Moves({
  moves,
  copied,
}: {
  moves: NonNullable<Overview["moves"]>;
  copied: Overview["copied"];
}): JSX.Element {
  const { replicas, minDurationMs, isPaused, awaited } = moves;
  // The count of replicas falls only when a whole batch has moved, so bytes are used where they are known.
  // Both are estimates, and the bar keeps the best that it has shown.
  const seen = useRef({ replicas: 1, share: 0 });
  if (replicas > seen.current.replicas) seen.current = { replicas, share: 0 };
  const byBytes = copied === null ? 0 : copied.bytes / (copied.bytes + copied.remainingBytes);
  const share = (seen.current.share = Math.max(
    seen.current.share,
    byBytes,
    1 - replicas / seen.current.replicas,
  ));
  const bytes =
    copied?.remainingBytes ??
    Math.min(moves.bytes, (moves.bytes / replicas) * seen.current.replicas * (1 - share));
  const transfers = moves.members
    .filter(({ partitions, goal }) => partitions !== goal)
    .toSorted((a, b) => b.goal - b.partitions - (a.goal - a.partitions));
  const time = minDurationMs < 1_000 ? "" : `, which will take at least ${durationText(minDurationMs)}`;
  const sentences = [
    replicas === 0
      ? "All replicas have been copied. The previous owners are handing over their remaining writes."
      : share === 1
        ? `The data has been copied. ${pluralize(replicas, "replica")} left to verify.`
        : `${pluralize(replicas, "replica")} left to copy: about ${bytesText(bytes)}${time}.`,
    awaited.length > 0 ? `Waiting for ${awaited.join(", ")}.` : "",
    isPaused ? "Moves are paused. To resume: kvorum moves resume" : "",
  ];
  return (
    <>
      <progress aria-label="Replicas copied" max={1} value={share} />
      <p>
        <Prose text={sentences.join(" ")} />
      </p>
      <ul class="transfers">
        {transfers.slice(0, TRANSFERS_MAX).map(({ name, partitions, goal }) => (
          <li>
            <b>{name}</b> {countText(partitions)} → {pluralize(goal, "partition")}
          </li>
        ))}
        {transfers.length > TRANSFERS_MAX && <li>and {countText(transfers.length - TRANSFERS_MAX)} more</li>}
      </ul>
    </>
  );
}

function HotKeys({
  title,
  keys: latest,
}: {
  title: string;
  keys: NonNullable<Overview["hotKeys"]>["reads"] | undefined;
}): JSX.Element {
  // The list stands still while it is focused or hovered over, so that no link vanishes before a click.
  const list = useRef<HTMLOListElement>(null);
  const shown = useRef(latest);
  if (list.current?.matches(":focus-within, :hover") !== true) shown.current = latest;
  const keys = shown.current;
  const peak = Math.ceil(keys?.[0]?.perSecond ?? 1);
  return (
    <Card title={title} aside={<span class="muted">per second</span>}>
      {keys === undefined && (
        <p class="muted">Viewing hot keys requires permission to run KV.HOTKEYS and to read all keys.</p>
      )}
      {keys?.length === 0 && <p class="muted">No activity in the last second.</p>}
      <ol class="hot" ref={list}>
        {keys?.map((key) => (
          <li key={keyLink(key)} style={{ "--share": `${(100 * Math.ceil(key.perSecond)) / peak}%` }}>
            <a href={keyLink(key)}>
              {key.namespace !== "default" && <span class="muted">{key.namespace} </span>}
              {printable(key.keyBase64) || "(empty key)"}
            </a>
            {countText(Math.ceil(key.perSecond))}
          </li>
        ))}
      </ol>
    </Card>
  );
}

function Backup({ overview: { hasBackup, findings } }: { overview: Overview }): JSX.Element {
  return (
    <Card title="Backup">
      {findings.ok.map((text) => (
        <p>
          <Status severity="ok">{text}</Status>
        </p>
      ))}
      {hasBackup && findings.ok.length === 0 && (
        <Status severity="warning">The backup has a problem. See “Needs attention” above.</Status>
      )}
      {!hasBackup && (
        <p class="muted">
          <Prose text="No backup is configured. Replication does not protect against accidental deletion. To set up a backup: kvorum backup run --help" />
        </p>
      )}
    </Card>
  );
}
