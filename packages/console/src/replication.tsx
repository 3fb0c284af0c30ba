/** The state of replication across the cluster: hinted handoff, replica counts and anti-entropy. */
import { BEHIND_MS_MAX } from "@kvorum/server/findings/region-links";
import { type Replication, comparedText, targetsText } from "@kvorum/server/findings/replication";
import { bytesText, durationText } from "@kvorum/server/findings/units";
import type { JSX } from "preact";
import type { Overview } from "./api.ts";
import { Card, Figure } from "./components.tsx";
import { countText, pluralize } from "./text.ts";

export function ReplicationCard({ overview: { replication, regions } }: { overview: Overview }): JSX.Element {
  const { hints, hintTargets, partitions, underReplicated, comparedAgeMs, regionBacklog, unreported } =
    replication;
  return (
    <Card
      title="Replication"
      aside={unreported > 0 && <span class="muted">no report from {pluralize(unreported, "member")}</span>}
    >
      <dl class="figures">
        <Backlog label="Pending hints" backlog={hints} targets={hintTargets} />
        <Figure
          label="Under-replicated partitions"
          value={`${countText(underReplicated)} of ${countText(partitions)}`}
          note={underReplicated === 0 ? "all replicas are serving" : "have an unavailable replica"}
          isWarning={underReplicated > 0}
        />
        <Compared
          ageMs={comparedAgeMs}
          note={`by anti-entropy${regions.length > 1 ? ", within each region" : ""}`}
        />
        {regions.length > 1 && <Backlog label="Pending for other regions" backlog={regionBacklog} />}
      </dl>
    </Card>
  );
}

/** Writes are normally pending for a moment, so only old ones are highlighted. */
export function Backlog(props: {
  label: string;
  backlog: Replication["hints"];
  targets?: readonly string[];
}): JSX.Element {
  const { keys, bytes, oldestMs } = props.backlog;
  const parts = [targetsText(props.targets ?? []), bytesText(bytes), `oldest ${durationText(oldestMs)}`];
  return (
    <Figure
      label={props.label}
      value={countText(keys)}
      note={keys === 0 ? "no writes are waiting" : parts.filter((part) => part !== "").join(" · ")}
      isWarning={keys > 0 && oldestMs >= BEHIND_MS_MAX}
    />
  );
}

export function Compared({ ageMs, note }: { ageMs: number | null; note: string }): JSX.Element {
  return (
    <Figure
      label="All replicas last compared"
      value={comparedText(ageMs)}
      note={ageMs === null ? "a first comparison is due" : note}
    />
  );
}
