/**
 * Counts, in the simulator, the writes of each kind that fail or are lost when one of three regions is
 * isolated or destroyed.
 */
import * as core from "@kvorum/core";
import type { MemberId } from "@kvorum/core";
import { Fleet } from "@kvorum/sim";

const REGIONS = ["region-1", "region-2", "region-3"];
const SECONDS = 6;
/** Each region sends this many writes of each kind in a second. */
const RATE = 25;
/** A fault begins this long after a write in each region, before that write can reach the other regions. */
const LAST_WRITE_MS = 10;
/** Longer than the timeout of a request, so that every request ends in the phase in which it was sent. */
const DRAIN_MS = 2_500;

const NAMESPACES = [
  { name: "merged", policy: "merge", n: 3 },
  { name: "shared", policy: "strong", n: 3 },
] as const;
const MAJORITY = { head: "`strong`", namespace: 3, isPlain: false };
const KINDS = [
  { head: "plain", namespace: 1, isPlain: true },
  { head: "`merge`", namespace: 2, isPlain: false },
  { head: "`siblings`", namespace: 1, isPlain: false },
  MAJORITY,
];

export const OUTAGE_HEADS = ["fault", "writes", "out of", ...KINDS.map(({ head }) => head)];

interface Write {
  readonly kind: (typeof KINDS)[number];
  readonly region: string;
  readonly key: string;
  readonly isAcknowledged: () => boolean;
}

/** Each fault is injected into a new cluster: three regions, each with three members. */
export function* outageRows(): Generator<string[]> {
  for (const isDestroyed of [false, true]) for (const region of REGIONS) yield* rowsOf(region, isDestroyed);
}

function* rowsOf(faulty: string, isDestroyed: boolean): Generator<string[]> {
  const { outside, inside, all, lost } = runOutage(faulty, isDestroyed);
  yield [
    `${faulty} is ${isDestroyed ? "destroyed" : "isolated"}`,
    "failed in other regions",
    ...counts(outside, hasFailed),
  ];
  if (!isDestroyed) yield ["", "failed in that region", ...counts(inside, hasFailed)];
  yield ["", "acknowledged but lost", ...counts(all, (write) => lost.has(write))];
}

function runOutage(faulty: string, isDestroyed: boolean) {
  const shape = { members: 9, spares: 0, processes: 1, regions: 3, partitions: 32, requestsPerSecond: 0 };
  const fleet = new Fleet(core, { ...shape, namespaces: NAMESPACES });
  const { sim } = fleet;
  fleet.form();
  change(fleet, { kind: "decide", namespace: MAJORITY.namespace, regions: REGIONS });
  const ids = fleet.at({ region: faulty });
  const others = REGIONS.filter((region) => region !== faulty);
  const before = send(fleet, REGIONS, 2);
  if (isDestroyed) fleet.stop(ids, true);
  else for (const id of ids) for (const other of sim.ids) if (!ids.includes(other)) sim.cut(id, other);
  const during = send(fleet, isDestroyed ? others : REGIONS, SECONDS);
  sim.pass(DRAIN_MS);
  const outside = during.filter(({ region }) => region !== faulty);
  const inside = during.filter(({ region }) => region === faulty);
  if (isDestroyed) change(fleet, { kind: "abandon", members: ids });
  else sim.healAll();
  sim.pass(SECONDS * 1_000);
  const all = [...before, ...during];
  const lost = lostOf(fleet, all, fleet.at({ region: others[0] ?? "" })[0] ?? 0);
  return { outside, inside, all, lost };
}

function hasFailed(write: Write): boolean {
  return !write.isAcknowledged();
}

/**
 * The number of writes of each kind, which is the same for all kinds, and then how many of each kind are
 * counted.
 */
function counts(writes: readonly Write[], isCounted: (write: Write) => boolean): string[] {
  const counted = KINDS.map(
    (kind) => writes.filter((write) => write.kind === kind && isCounted(write)).length,
  );
  return [writes.length / KINDS.length, ...counted].map(String);
}

function change({ sim, open }: Fleet, request: core.TopologyRequest): void {
  let outcome = "";
  sim.member(open[0] ?? 0).process?.api?.changeMembers(request, 5_000, (code) => (outcome = code));
  if (!sim.passUntil(60_000, () => outcome === "OK" && sim.isSettled(open)))
    throw new Error(`the topology change ${request.kind} did not complete: ${outcome}`);
}

/** Each write has a key of its own, so that a later write cannot hide its loss. */
function send(fleet: Fleet, regions: readonly string[], seconds: number): Write[] {
  const writes: Write[] = [];
  for (let turn = 0; turn < seconds * RATE; turn++) {
    fleet.sim.pass(1_000 / RATE - LAST_WRITE_MS);
    for (const region of regions) {
      const members = fleet.at({ region });
      const member = members[turn % members.length] ?? 0;
      for (const kind of KINDS) {
        const key = `key-${fleet.nowMs}-${writes.length}`;
        writes.push({ kind, region, key, isAcknowledged: begin(fleet, member, key, kind) });
      }
    }
    fleet.sim.pass(LAST_WRITE_MS);
  }
  return writes;
}

/** Starts a write, and returns a function that says whether it has been acknowledged. */
function begin(
  { script }: Fleet,
  member: MemberId,
  key: string,
  { namespace, isPlain }: Write["kind"],
): () => boolean {
  if (isPlain) {
    const put = script.put(member, key);
    return () => put.ending === "ok";
  }
  let isAcknowledged = false;
  const spec = { namespace, condition: "absent", change: "put", value: Uint8Array.of(1) } as const;
  script.conditional(member, key, spec, ({ code }) => (isAcknowledged = code === "OK"));
  return () => isAcknowledged;
}

/** The acknowledged writes that a serial read at `reader` does not find. */
function lostOf({ script, sim }: Fleet, writes: readonly Write[], reader: MemberId): Set<Write> {
  const acknowledged = writes.filter((write) => write.isAcknowledged());
  const lost = new Set<Write>();
  let unanswered = acknowledged.length;
  for (const write of acknowledged) {
    script.conditional(reader, write.key, { namespace: write.kind.namespace }, ({ code, existed }) => {
      if (code === "OK") unanswered--;
      if (!existed) lost.add(write);
    });
    sim.pass(1);
  }
  sim.pass(DRAIN_MS);
  if (unanswered > 0) throw new Error(`${unanswered} reads have failed after the outage`);
  return lost;
}
