/** `npm run bench -- trees`: the cost of an anti-entropy exchange between two replicas, by the number of keys that differ. */
import { Prng } from "@kvorum/core";
import type { Ground } from "../systems/system.ts";
import { describeMachine, type Run } from "../rounds/machine.ts";
import { median } from "../rounds/statistics.ts";
import { filledRows, keyName } from "../trees/filled-rows.ts";
import { MemberPair } from "../trees/member-pair.ts";

export interface TreesOptions {
  readonly keys: number;
  /** Numbers of keys for which one replica has missed a write. Each number gives one row of the table. */
  readonly differences: readonly number[];
  /** How often each row is measured. */
  readonly rounds: number;
  readonly onProgress: (text: string) => void;
}

/** The cost of one exchange. Each figure is the median over the rounds. */
export interface TreesRow {
  readonly differences: number;
  readonly mended: number;
  /** Bytes on the wire, in both directions together. */
  readonly bytes: number;
  /** CPU time of the member that started the exchange. `askedMs` is that of its peer. */
  readonly beganMs: number;
  readonly askedMs: number;
}

export interface Trees extends Run {
  readonly kind: "trees";
  readonly keys: number;
  readonly valueBytes: number;
  readonly partitions: number;
  /** CPU time that a member needs to build its hash trees from all records, as at its first start or after disk corruption. */
  readonly readAllMs: number;
  readonly rows: readonly TreesRow[];
}

const VALUE_BYTES = 256;
/** Limit on simulated ticks of 10 ms while waiting. An exchange starts every ten seconds. */
const TICKS_MAX = 20_000;

export function runTrees({ work }: Ground, options: TreesOptions): Trees {
  const { keys, rounds, onProgress } = options;
  onProgress(`fill: ${keys} keys at two members`);
  const pair = new MemberPair(filledRows(keys, VALUE_BYTES));
  const readAllMs = untilKnown(pair);
  if (pair.keysKnown !== 2 * keys) throw new Error(`${pair.keysKnown} keys are in the sums of both`);
  const chosen = new Prng(1);
  // Warm up the JIT with a few unmeasured exchanges.
  for (let i = 0; i < 3; i++) exchange(pair);
  const rows = options.differences.map((differences) => {
    onProgress(`${differences} differences`);
    return measured(pair, differences, rounds, () => keyName(chosen.below(keys)));
  });
  return {
    kind: "trees",
    at: new Date().toISOString(),
    machine: describeMachine(work),
    keys,
    valueBytes: VALUE_BYTES,
    partitions: pair.partitions,
    readAllMs,
    rows,
  };
}

/** Ticks until both members have built their hash trees. Returns the CPU time per member, in ms. */
function untilKnown(pair: MemberPair): number {
  for (let ticks = 0; pair.slotsUnknown > 0; ticks++) {
    if (ticks === TICKS_MAX) throw new Error("the sums are not known after all this time");
    pair.tick();
  }
  return median(pair.sides.map(({ busyMs }) => busyMs));
}

function measured(pair: MemberPair, differences: number, rounds: number, draw: () => Uint8Array): TreesRow {
  const found = Array.from({ length: rounds }, (_, round) => {
    if (differences === 0) return exchange(pair);
    const names = new Map<string, Uint8Array>();
    while (names.size < differences) {
      const name = draw();
      names.set(String(name), name);
    }
    pair.cut();
    pair.write([...names.values()], Buffer.alloc(VALUE_BYTES, round));
    pair.connect();
    const first = exchange(pair);
    // A long exchange may overlap with one that the other member begins, and then both count some keys.
    if (first.mended < differences)
      throw new Error(`${first.mended} of ${differences} keys were mended by one exchange`);
    return first;
  });
  const of = (each: (row: TreesRow) => number): number => median(found.map(each));
  return {
    differences,
    mended: of(({ mended }) => mended),
    bytes: of(({ bytes }) => bytes),
    beganMs: of(({ beganMs }) => beganMs),
    askedMs: of(({ askedMs }) => askedMs),
  };
}

/** Ticks until an exchange has started and finished, and returns its cost. */
function exchange(pair: MemberPair): TreesRow {
  const [one, other] = pair.sides;
  for (let ticks = 0, from = null as Moment | null; ticks < TICKS_MAX; ticks++) {
    const before = momentOf(pair);
    from ??= before;
    pair.tick();
    const now = momentOf(pair);
    const began = now.begun.findIndex((count, side) => count > (from?.begun[side] ?? 0));
    if (began < 0) from = null;
    else if (now.ended > from.ended) {
      const busy = [one, other].map(({ busyMs }, side) => busyMs - (from?.busyMs[side] ?? 0));
      return {
        differences: 0,
        mended: now.mended - from.mended,
        bytes: now.wireBytes - from.wireBytes,
        beganMs: busy[began] ?? 0,
        askedMs: busy[1 - began] ?? 0,
      };
    }
  }
  throw new Error("no exchange came to its end");
}

interface Moment {
  /** Number of exchanges that each member has started. */
  readonly begun: readonly number[];
  /** The sum of the times of both members' last verifications. An increase shows that an exchange has ended. */
  readonly ended: number;
  readonly mended: number;
  readonly wireBytes: number;
  readonly busyMs: readonly number[];
}

function momentOf({ sides, wireBytes, nowMs }: MemberPair): Moment {
  const found = sides.map((side) => side.exchanges());
  return {
    begun: found.map(({ exchanges }) => exchanges),
    ended: found.reduce((sum, { verifiedAgeMs }) => sum + nowMs - verifiedAgeMs, 0),
    mended: found.reduce((sum, { repaired }) => sum + repaired, 0),
    wireBytes,
    busyMs: sides.map(({ busyMs }) => busyMs),
  };
}
