/** `KV.ADMIN REGIONS`, `ADD-REGION name` and `REMOVE-REGION name`. A change is answered once all reachable members know of it. */
import { BACKUP_PREFIX, type Bytes, type MemberApi, type Topology, fromAll, regionNames } from "@kvorum/core";
import { entryOf } from "@kvorum/core/terms";
import { argument, utf8 } from "../protocol/arguments.ts";
import type { ReplySlot } from "../commands/session/reply-slot.ts";
import { replyAnswer } from "./admin-copies.ts";
import type { AdminAnswers } from "./answers.ts";
import { changeTimeoutMs } from "../commands/session/change-timeout.ts";

export function regionsOf({ topology }: MemberApi): AdminAnswers["REGIONS"] {
  const { regions, members, replicas, announced, readers } = topology;
  const tolerances = fromAll(topology).map(tolerancesOf);
  const rows = regionNames(topology).map((name, at) => {
    const change = regions.find((each) => each.name === name)?.change;
    const other = regions.find(({ id }) => id === change?.other)?.name ?? "";
    return {
      name,
      state: change?.kind ?? "serving",
      other,
      ready: change?.ready.length ?? 0,
      tolerates: tolerances[at] ?? [],
    };
  });
  const all =
    announced === ""
      ? rows
      : [...rows, { name: announced, state: "announced", other: "", ready: 0, tolerates: [] }];
  return all.map((row) => {
    const own = members.filter(({ region, state }) => region === row.name && state === undefined);
    const hosts = new Set(own.map(({ host }) => host)).size;
    const hasBackup = readers.some(
      ({ name, region }) => region === row.name && name.startsWith(BACKUP_PREFIX),
    );
    // The topology does not mark witnesses, but only the processes of a witness machine count as hosts of their own.
    const isWitness =
      row.name === "witness" ||
      own.some(({ name, host }) => entryOf(name) !== name && entryOf(host) !== host);
    return { ...row, isWitness, members: own.length, hosts, hostsNeeded: replicas, hasBackup };
  });
}

/** Reads the actual placement, because a region with three zones tolerates the loss of one only after its partitions have moved. */
function tolerancesOf({
  members,
  preferenceLists,
  replicas,
}: Topology): AdminAnswers["REGIONS"][number]["tolerates"] {
  const zoneOf = new Map(members.filter(({ state }) => state !== "lost").map(({ id, zone }) => [id, zone]));
  return Array.from({ length: replicas }, (_, last) => {
    let toleratesZone = true;
    for (const list of preferenceLists) {
      const ids = list.replicas.slice(0, last + 1);
      const zones = ids.flatMap((id) => zoneOf.get(id) ?? []);
      if (2 * (zones.length - 1) <= ids.length) return "nothing";
      toleratesZone &&= zones.every(
        (failed) => 2 * zones.filter((zone) => zone !== failed).length > ids.length,
      );
    }
    return toleratesZone ? "zone" : "member";
  });
}

export function changeRegions(
  member: MemberApi,
  slot: ReplySlot,
  verb: "ADD-REGION" | "REMOVE-REGION",
  words: readonly Bytes[],
): void {
  if (words.length !== 1) return slot.error(`ERR KV.ADMIN ${verb} takes the name of a region`);
  const kind = verb === "ADD-REGION" ? "add-region" : "remove-region";
  const change = { kind, region: utf8(argument(words, 0)) } as const;
  slot.change(
    (ended) => member.changeMembers(change, changeTimeoutMs(member), ended),
    () => replyAnswer(slot, verb, regionsOf(member)),
  );
}
