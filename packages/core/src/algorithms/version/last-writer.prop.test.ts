import fc from "fast-check";
import { expect, it } from "vitest";
import { type Bytes } from "../../base/bytes.ts";
import { contextWith } from "./causal-context.ts";
import { type Dot, dotText } from "./dot.ts";
import { losersOf, seenOfWinner, winnerAmong, withoutLosers } from "./last-writer.ts";
import { mergeRecords } from "./reconcile.ts";
import { liveDots, NOTHING, Writer } from "../../fixtures/algorithms/record.fixture.ts";
import { contextOf, encodeRecord, versionsOf } from "./record.ts";
import { type SeenContext, knowsSeen, seenWith } from "./seen-context.ts";

const winnerOf = (record: Bytes | null) => winnerAmong(record, 0)[0] ?? null;

/**
 * Model of one key's replicas under `lww`: a replica merges each incoming record, keeps the winner, and logs
 * the losers in its ledger. `history` has each write's causal history: the dots that its client had seen or,
 * for an overwrite, that its replica had seen.
 */
class Replicas {
  readonly writers = [1, 2, 3].map((id) => new Writer(id, 10 * id));
  readonly records: (Bytes | null)[] = [null, null, null];
  readonly ledgers = new Set<string>();
  readonly history = new Map<string, ReadonlySet<string>>();
  /** Every record that was ever stored or sent. */
  readonly all: (Bytes | null)[] = [null];
  readonly tokens: { seen: SeenContext; from: number; history: ReadonlySet<string> }[] = [];

  /** Merges `incoming` into replica `at`, which keeps the winner and logs the losers. */
  store(at: number, incoming: Bytes | null): void {
    const merged = mergeRecords(this.records[at] ?? null, incoming);
    if (merged === null) return;
    for (const { loser } of losersOf(merged)) this.ledgers.add(dotText(loser.dot));
    this.records[at] = withoutLosers(merged);
    this.all.push(this.records[at]);
  }

  overwrite(at: number): void {
    const held = this.records[at] ?? null;
    const writer = this.writers[at];
    if (writer === undefined) return;
    const { record } = writer.overwrite({ record: held, known: new Set(), live: new Set() }, "v");
    this.#wrote(record, this.#shownBy(held));
    this.store(at, record);
  }

  /**
   * Simulates a read that merges the given records, and saves the token that a client gets with the winner.
   */
  read(from: readonly number[]): void {
    let merged: Bytes | null = null;
    for (const index of from) merged = mergeRecords(merged, this.all[index % this.all.length] ?? null);
    this.all.push(merged);
    const history = new Set(this.#shownBy(merged));
    this.tokens.push({ seen: seenOfWinner(merged), from: this.all.length - 1, history });
  }

  /**
   * Writes at replica `at` with a saved token. If the replica lacks a dot of the token, it first fetches the
   * token's record.
   */
  write(at: number, token: number): void {
    const chosen = this.tokens[token % Math.max(1, this.tokens.length)];
    const writer = this.writers[at];
    if (chosen === undefined || writer === undefined) return;
    let held = this.records[at] ?? null;
    if (!knowsSeen(contextOf(held), chosen.seen)) held = mergeRecords(held, this.all[chosen.from] ?? null);
    const { copy } = writer.writeWith(
      { ...NOTHING, record: held },
      { context: chosen.seen, known: new Set() },
      "v",
    );
    const dot = this.#wrote(copy.record, [...chosen.history]);
    // The record is replicated before its losers are dropped, so it includes the siblings that the client had
    // not seen.
    this.all.push(copy.record);
    if (dot !== null) {
      const history = new Set([dotText(dot), ...chosen.history]);
      this.tokens.push({
        seen: seenWith(chosen.seen, { dot, kind: "value" }),
        from: this.all.length - 1,
        history,
      });
    }
    this.store(at, copy.record);
  }

  /** Returns the dots that a reader of the record's winner has seen: the winner and its causal history. */
  #shownBy(record: Bytes | null): string[] {
    const shown = winnerOf(record);
    if (shown === null) return [];
    const dot = dotText(shown.dot);
    return [dot, ...(this.history.get(dot) ?? [])];
  }

  #wrote(record: Bytes | null, seen: readonly string[]): Dot | null {
    const dot = versionsOf(record).at(-1)?.dot ?? null;
    if (dot !== null) this.history.set(dotText(dot), new Set(seen));
    return dot;
  }
}

/**
 * `at` is a replica. `pick` chooses a token or an earlier record, and `more` the further records of a read.
 */
const step = fc.record({
  kind: fc.constantFrom("overwrite", "read", "write", "store", "restart"),
  at: fc.nat(2),
  pick: fc.nat(60),
  more: fc.array(fc.nat(60), { maxLength: 2 }),
});

const reached = fc.array(step, { maxLength: 40 }).map((steps) => {
  const replicas = new Replicas();
  for (const { kind, at, pick, more } of steps) {
    if (kind === "overwrite") replicas.overwrite(at);
    else if (kind === "read") replicas.read([pick, ...more]);
    else if (kind === "write") replicas.write(at, pick);
    else if (kind === "store") replicas.store(at, replicas.all[pick % replicas.all.length] ?? null);
    else replicas.writers[at]?.newActor();
  }
  return replicas;
});

function lww(a: Bytes | null, b: Bytes | null): Bytes | null {
  const merged = mergeRecords(a, b);
  return merged === null ? null : withoutLosers(merged);
}

it("every version is visible, superseded by one that had seen it, or in some replica's ledger", () => {
  fc.assert(
    fc.property(reached, (replicas) => {
      const visible = new Set(replicas.records.flatMap((record) => [...liveDots(record)]));
      const seen = new Set([...replicas.history.values()].flatMap((each) => [...each]));
      for (const dot of replicas.history.keys())
        expect(visible.has(dot) || seen.has(dot) || replicas.ledgers.has(dot)).toBe(true);
    }),
  );
});

it("a replica holds one version, and no write loses to one that it had seen", () => {
  fc.assert(
    fc.property(reached, (replicas) => {
      for (const one of replicas.records) {
        expect(liveDots(one).size).toBeLessThan(2);
        for (const other of replicas.records) {
          const [older] = liveDots(one);
          const [newer] = liveDots(other);
          if (older === undefined || newer === undefined) continue;
          if (replicas.history.get(newer)?.has(older) === true)
            expect([...liveDots(lww(one, other))]).not.toEqual([older]);
        }
      }
    }),
  );
});

it("merging is commutative, associative and idempotent, and leaves the highest dot", () => {
  fc.assert(
    fc.property(reached, fc.nat(), fc.nat(), fc.nat(), (replicas, i, j, k) => {
      const [a = null, b = null, c = null] = [i, j, k].map(
        (at) => replicas.all[at % replicas.all.length] ?? null,
      );
      expect(lww(a, b)).toEqual(lww(b, a));
      expect(lww(lww(a, b), c)).toEqual(lww(a, lww(b, c)));
      const once = lww(a, b);
      expect(lww(once, once)).toEqual(once);
      expect(lww(once, a)).toEqual(once);
      const clocks = [a, b].flatMap((record) => versionsOf(record).map(({ dot }) => dot.clock));
      const left = winnerOf(once)?.dot.clock ?? 0;
      expect(left).toBe(Math.max(0, ...clocks));
    }),
  );
});

it("a timestamp below those its writer has seen would make merges order-dependent", () => {
  const x = new Writer(1, 10).overwrite(NOTHING, "x").record;
  const y = new Writer(2, 20).overwrite(NOTHING, "y").record;
  const author = new Writer(3, 5);
  const low = author.version(6, "z");
  const z = encodeRecord(contextWith(contextOf(y), 3, 5, 6), [low]);
  expect(winnerOf(lww(lww(x, y), z))?.dot.member).toBe(3);
  expect(winnerOf(lww(x, lww(y, z)))?.dot.member).toBe(1);
  // A properly issued dot is above everything that its writer had seen, so the order of merges does not
  // matter.
  const { record } = author.overwrite({ ...NOTHING, record: y }, "z");
  expect(lww(lww(x, y), record)).toEqual(lww(x, lww(y, record)));
});
