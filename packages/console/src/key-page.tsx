/** The key details page. It does not poll, so that viewing a key does not turn it into a hot key. */
import type { KeyAnswer } from "@kvorum/server/key-answer";
import type { JSX } from "preact";
import { type Overview, ApiError, nameOf, useRead } from "./api.ts";
import { Card, Status, Table } from "./components.tsx";
import { LedgerCard } from "./ledger.tsx";
import { type KeyAddress, keysLink, memberLink, preciseTimeText, printable, timeText } from "./text.ts";
import { Value, writeText } from "./value.tsx";

interface KeyPageProps {
  readonly address: KeyAddress;
  readonly overview: Overview | null;
  /** The key is read again whenever this count changes, which `lookUp` does. */
  readonly lookups: number;
  readonly lookUp: () => void;
}

export function KeyPage({ address, overview, lookups, lookUp }: KeyPageProps): JSX.Element {
  const { namespace, keyBase64 } = address;
  const read = useRead<KeyAnswer>(
    `v1/console/key?${new URLSearchParams({ namespace, key: keyBase64 })}`,
    lookups,
  );
  const answer = read?.result ?? null;
  return (
    <>
      <div class="page-header">
        <div>
          <p class="muted">
            <a href={keysLink(namespace)}>Keys in namespace {namespace}</a>
          </p>
          <h1 class="bytes">{printable(keyBase64) || "(empty key)"}</h1>
          <p class="muted">{read === null ? "Reading the key…" : `Read at ${timeText(read.atMs)}`}</p>
        </div>
        <button onClick={lookUp}>Refresh</button>
      </div>
      {answer instanceof ApiError && (
        <p role="alert">
          <Status severity="error">The key could not be read: {answer.message}</Status>
        </p>
      )}
      {answer !== null && !(answer instanceof ApiError) && (
        <>
          <Versions answer={answer} />
          <Replicas answer={answer} overview={overview} />
          <LedgerCard ledger={answer.ledger} overview={overview} />
        </>
      )}
    </>
  );
}

function Versions({ answer }: { answer: KeyAnswer }): JSX.Element {
  const { versions } = answer;
  const isMerged = answer.place.merged && versions.length < 2;
  const stored = answer.place.views.flatMap((view) => view.versions).filter(({ kind }) => kind === "value");
  // A merged value has the dot of its newest sibling, which may be a TTL update or a delete. A value has no
  // write here if it was written after the replicas were inspected.
  const writeOf = (dot: string) =>
    isMerged
      ? stored.toSorted((a, b) => b.writtenMs - a.writtenMs)[0]
      : stored.find((each) => each.dot === dot);
  const title = isMerged ? "Merged value" : "Value";
  if (typeof versions === "string")
    return (
      <Card title="Value">
        <Status severity="error">{versions}</Status>
      </Card>
    );
  return (
    <Card title={versions.length > 1 ? `${versions.length} siblings` : title}>
      {isMerged && (
        <p class="muted">
          Several regions wrote this key concurrently, so its replicas hold siblings. With the merge policy,
          reads return the merged value: increments are summed, and fields and members are combined. No action
          is needed. The next write or a background task will store the merged value.
        </p>
      )}
      {versions.length === 0 && <p class="muted">This key does not exist.</p>}
      {versions.length > 1 && (
        <p class="muted">
          These values were written concurrently, so all of them are retained. GET returns the first one. To
          replace them, write a new value with the context returned by KV.GET.
        </p>
      )}
      <ul class="versions">
        {versions.map(({ value, dot, expiresMs }, at) => {
          const write = writeOf(dot);
          return (
            <li>
              {versions.length > 1 && <small>sibling {at + 1}</small>}
              <Value value={value} />
              {write !== undefined && (
                <small>
                  {isMerged ? "last written" : "written"} {writeText(write)}
                </small>
              )}
              {expiresMs > 0 && <small>expires {timeText(expiresMs)}</small>}
            </li>
          );
        })}
      </ul>
    </Card>
  );
}

function ReplicaState({ code }: { code: string }): JSX.Element {
  if (code === "OK") return <Status severity="ok">responded</Status>;
  return <Status severity="error">{code === "QUORUM" ? "not responding" : code}</Status>;
}

function Replicas({ answer, overview }: { answer: KeyAnswer; overview: Overview | null }): JSX.Element {
  const { slot, partition, fallbacks, equal, merged, views } = answer.place;
  const siblings =
    typeof answer.versions === "string" || answer.versions.length < 2
      ? []
      : answer.versions.map(({ dot }) => dot);
  const responded = views.filter(({ code }) => code === "OK").length;
  const hasRegions = overview !== null && overview.regions.length > 1;
  const rows = views.map(({ member, code, versions, vector, acceptor }) => {
    const { name, region, zone, host, condition } = overview?.members.find(({ id }) => id === member) ?? {};
    const stored = versions.map(({ dot, kind, ...write }) => (
      <div>
        {siblings.includes(dot) ? `sibling ${siblings.indexOf(dot) + 1}` : kind}
        {merged && versions.length > 1 && " (sibling)"} <span class="muted">{writeText(write)}</span>
      </div>
    ));
    return [
      name === undefined ? (
        <b>{nameOf(overview, member)}</b>
      ) : (
        <a class="replica" href={memberLink(name)}>
          {name}
        </a>
      ),
      <ReplicaState code={condition === "silent" ? "QUORUM" : code} />,
      <span class="stacked">
        {hasRegions ? `${region}, ${zone}` : zone}
        <small>{host}</small>
      </span>,
      <>
        {code === "OK" && stored.length === 0 ? "none" : stored}
        {acceptor?.unfinished === true && <Status severity="warning">incomplete conditional write</Status>}
      </>,
      vector.map(({ actor, writtenMs }) => (
        <div>
          {actor} <span class="muted">{preciseTimeText(writtenMs)}</span>
        </div>
      )),
    ];
  });
  const summary = responded < views.length ? `${responded} of ${views.length} responded` : "out of sync";
  return (
    <Card
      title="Replicas"
      aside={<Status severity={equal ? "ok" : "warning"}>{equal ? "in sync" : summary}</Status>}
    >
      <p class="muted">
        Slot {slot}, partition {partition}.
        {fallbacks.length > 0 && ` Fallbacks: ${fallbacks.map((id) => nameOf(overview, id)).join(", ")}.`}
      </p>
      <Table
        label="Versions on each replica"
        headers={[
          "Member",
          "State",
          hasRegions ? "Region, zone, host" : "Zone, host",
          "Stored versions",
          "Version vector",
        ]}
        rows={rows}
      />
    </Card>
  );
}
