/** A region's members by zone and host, next to its hash ring or its links to other regions. */
import { bytesText } from "@kvorum/server/findings/units";
import type { JSX } from "preact";
import { useState } from "preact/hooks";
import type { Member, Overview } from "./api.ts";
import { Card, Status, Table } from "./components.tsx";
import { lagText } from "./region-map.tsx";
import { Ring, TrackBadge } from "./ring.tsx";
import { countText, latencyText, memberLink, pluralize } from "./text.ts";
import { type Layout, layoutOf } from "./tracks.ts";
import { groupBy } from "@kvorum/server/findings/group-by";

/** In larger regions, members are drawn as squares, and only unavailable or unsteady ones are listed. */
const ROWS_MAX = 16;
const UNAVAILABLE_MAX = 5;

const CONDITIONS: Readonly<Record<string, string>> = {
  silent: "not responding",
  stalled: "disk stalled",
  stopping: "stopping",
};

const isServing = ({ condition }: Member): boolean => condition === "serving";

export function Condition({ member }: { member: Member }): JSX.Element {
  const { condition, state, arriving } = member;
  if (condition === "joining") return <Status severity="info">joining</Status>;
  if (condition === "unreachable") return <Status severity="unknown">unreachable from here</Status>;
  if (!isServing(member))
    return (
      <Status severity={condition === "silent" || condition === "stalled" ? "error" : "warning"}>
        {CONDITIONS[condition] ?? condition}
      </Status>
    );
  if (!member.hasQuorum) return <Status severity="error">no quorum</Status>;
  if (member.isUnsteady) return <Status severity="warning">unsteady</Status>;
  if (member.isSlow) return <Status severity="warning">slow to respond</Status>;
  if (state === "leaving" || arriving > 0)
    return <Status severity="info">{state === "leaving" ? "leaving" : "receiving data"}</Status>;
  return <Status severity="ok">serving</Status>;
}

/** Shows usage of the file system that contains the data directory, including other programs' files. */
function Disk({ member: { name, disk } }: { member: Member }): JSX.Element {
  if (disk === null) return <div class="disk">–</div>;
  const { freeBytes, totalBytes } = disk;
  return (
    <div class="disk">
      <progress aria-label={`Disk usage of ${name}`} max={totalBytes} value={totalBytes - freeBytes} />
      <small>
        {bytesText(freeBytes)} free of {bytesText(totalBytes)}
      </small>
    </div>
  );
}

function groupsOf(members: readonly Member[], field: "zone" | "host"): [string, Member[]][] {
  const groups = groupBy(members, (member) => member[field]);
  return [...groups].toSorted(([a], [b]) => a.localeCompare(b, "en", { numeric: true }));
}

export function Region({ overview, name }: { overview: Overview; name: string }): JSX.Element {
  const byAge = overview.members.filter(({ region }) => region === name);
  const zones = groupsOf(byAge, "zone");
  const members = zones.flatMap(([, group]) => groupsOf(group, "host").flatMap(([, onHost]) => onHost));
  const ring = overview.rings.find(({ region }) => region === name);
  // Tracks are ordered by member age, so that existing members keep their tracks when a new member joins.
  const layout = layoutOf(byAge, ring?.arcs ?? []);
  const unavailable = members.filter((member) => !isServing(member) || member.isUnsteady);
  const versions = [...new Set(members.flatMap(({ release }) => release ?? []))].toSorted();
  const hosts = new Set(members.map(({ host }) => host)).size;
  return (
    <Card
      title={overview.regions.length > 1 ? `Members in ${name}` : "Members"}
      aside={
        <span class="muted">
          {`${pluralize(members.length, "member")} on ${pluralize(hosts, "host")} in ${pluralize(zones.length, "zone")}`}
          {versions.length > 0 && `, running ${versions.join(" and ")}`}
        </span>
      }
    >
      <div class="region">
        {ring === undefined || overview.regions.length > 1 ? (
          <div class="links">
            <Links links={overview.links.filter(({ from }) => from === name)} />
          </div>
        ) : (
          <Ring ring={ring} members={members} layout={layout} />
        )}
        <div class="members">
          {members.length <= ROWS_MAX ? (
            <Members label={`Members of ${name}`} members={members} layout={layout} />
          ) : (
            <>
              {unavailable.length > 0 && (
                <Members
                  label={`Unavailable members of ${name}`}
                  members={unavailable.slice(0, UNAVAILABLE_MAX)}
                  layout={layout}
                />
              )}
              {unavailable.length > UNAVAILABLE_MAX && (
                <p class="muted">and {countText(unavailable.length - UNAVAILABLE_MAX)} more unavailable</p>
              )}
              {zones.map(([zone, group]) => (
                <Zone key={zone} name={zone} members={group} layout={layout} />
              ))}
            </>
          )}
        </div>
      </div>
    </Card>
  );
}

function Links({ links }: { links: Overview["links"] }): JSX.Element {
  if (links.length === 0) return <p class="muted">No member of this region has reported its links.</p>;
  const rows = links.map(({ to, isCut, roundTripMs, keys, bytes, oldestMs }) => [
    <>
      <b>{to}</b>
      <small>{isCut ? "no link" : roundTripMs !== null && `${latencyText(roundTripMs)} round trip`}</small>
    </>,
    <>
      {lagText(oldestMs)}
      <small>
        {pluralize(keys, "key")}, {bytesText(bytes)}
      </small>
    </>,
  ]);
  return (
    <Table label="Replication to other regions" headers={["Replication to", "#Lag, backlog"]} rows={rows} />
  );
}

function Members({
  label,
  members,
  layout,
}: {
  label: string;
  members: readonly Member[];
  layout: Layout;
}): JSX.Element {
  const rows = members.map((member) => {
    const ifReported = (text: string): string => (member.release === null ? "–" : text);
    return [
      <span class="member">
        <TrackBadge layout={layout} name={layout.by === "zone" ? member.zone : member.name} />
        <span>
          <a href={memberLink(member.name)}>{member.name}</a>
          <small>{member.resp}</small>
        </span>
      </span>,
      <>
        <Condition member={member} />
        <small>{member.release}</small>
      </>,
      <span class="stacked">
        {member.zone}
        <small>{member.host}</small>
      </span>,
      countText(member.partitions),
      ifReported(countText(member.readsPerSecond)),
      ifReported(countText(member.writesPerSecond)),
      member.dataBytes === null ? "–" : bytesText(member.dataBytes),
      <Disk member={member} />,
    ];
  });
  return (
    <Table
      label={label}
      headers={[
        "Member",
        "State, version",
        "Zone, host",
        "#Partitions",
        "#Reads/s",
        "#Writes/s",
        "#Data",
        "Disk",
      ]}
      rows={rows}
    />
  );
}

/** Draws one square per member, by host. The table is rendered only while the zone is expanded. */
function Zone({
  name,
  members,
  layout,
}: {
  name: string;
  members: readonly Member[];
  layout: Layout;
}): JSX.Element {
  const [isOpen, setOpen] = useState(false);
  const serving = members.filter(isServing);
  return (
    <details class="zone" onToggle={(event) => setOpen(event.currentTarget.open)}>
      <summary>
        <span class="zone-header">
          <TrackBadge layout={layout} name={name} />
          <b>{name}</b>
          <Status
            severity={
              serving.length < members.length
                ? "error"
                : members.some(({ isUnsteady }) => isUnsteady)
                  ? "warning"
                  : "ok"
            }
          >
            {countText(serving.length)} of {countText(members.length)} serving
          </Status>
          <span class="link">{isOpen ? "Hide" : "Show"} members</span>
        </span>
        <span class="hosts" aria-hidden="true">
          {groupsOf(members, "host").map(([host, group]) => (
            <span>
              {group.map((member) => (
                <i
                  class={isServing(member) ? (member.isUnsteady ? "unsteady" : "") : "unavailable"}
                  title={`${member.name} on ${host}`}
                />
              ))}
            </span>
          ))}
        </span>
      </summary>
      {isOpen && (
        <Members
          label={`Members of ${name}`}
          members={[...members.filter((member) => !isServing(member)), ...serving]}
          layout={layout}
        />
      )}
    </details>
  );
}
