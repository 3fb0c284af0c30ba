import { expect, test } from "vitest";
import { ByteWriter } from "../base/byte-writer.ts";
import { type Bytes, EMPTY_BYTES } from "../base/bytes.ts";
import { OUTCOMES, type OutcomeCode } from "../base/outcome.ts";
import { all, runTask } from "../base/task.ts";
import { latin1Decode, latin1Encode } from "../base/utf8.ts";
import { decode } from "../wire/codec.ts";
import { AmongPeers, FILLING } from "../fixtures/repair/among-peers.fixture.ts";
import { NAMESPACE, RECORD, START_MS } from "../fixtures/repair/one-replica.fixture.ts";
import { recordKey } from "../storage/keyspace.ts";
import { versionsOf } from "../algorithms/version/record.ts";
import { NEW_DIRECTORY_STATE } from "../storage/metadata-store.ts";
import { JournalIdentity } from "./journal-identity.ts";
import { changesOf } from "./changes.ts";
import { feedState } from "./feed-reader.ts";
import type { FeedsDeps } from "./feeds.ts";
import { FIRST_POSITION, writeChange } from "./journal-call.ts";

const SCOPE = { namespace: 1, pattern: EMPTY_BYTES, slots: { first: 0, last: 9 } };
const READ = { name: "a", namespace: 1, count: 9, blockMs: 0, matches: () => false };

/** A member with a stub coordinator that can store the state of one feed. */
class Harness extends AmongPeers {
  stored: Bytes | null = null;
  cursor: string | null = null;
  /** The keys in the next page of a journal, and the value that all keys have. */
  changed: string[] = [];
  value = EMPTY_BYTES;
  isMore = false;
  listCode: OutcomeCode = "OK";
  readonly scanned = { code: "OK", text: "", cursor: 5, keys: [latin1Encode("old")] };
  override answer = (): object | null => {
    const [out, now] = [new ByteWriter(), { stamp: this.clock.reading() + 1, ms: this.clock.nowMs() + 1 }];
    for (const key of this.changed.splice(0))
      writeChange(out, now, recordKey(0, 1, latin1Encode(key)), EMPTY_BYTES);
    const { isMore } = this;
    return { changes: out.view(), next: FIRST_POSITION, through: now, now, isMore, marginMs: 0 };
  };
  readonly coordinator: Partial<FeedsDeps["coordinator"]> = {
    conditional: ({ condition, change, value }, handler) => {
      const code = condition === "absent" && this.stored !== null ? "CONDITION" : "OK";
      if (code === "OK" && change === "put") this.stored = value.slice();
      if (change === "delete") this.stored = null;
      handler.onConditional(0, { code, bytes: this.stored } as never);
    },
    get: (_, handler) => {
      const versions = () => versionsOf(RECORD).map((version) => ({ ...version, value: this.value }));
      handler.onGet(0, { code: "OK", versions } as never);
    },
    scan: (_, handler) => handler.onScanned(0, this.scanned as never),
  };
  readonly #deps = this.depsWith<FeedsDeps>({
    ...this.stubs,
    coordinator: this.coordinator,
    changes: { changeMembers: (_change, _ms, ended) => ended(this.listCode, "") },
  });
  readonly changes = changesOf(this.#deps, () => 1, new JournalIdentity(NEW_DIRECTORY_STATE, null));
  readonly feeds = this.changes.feeds;

  create(wantsSnapshot = false): this {
    this.finish(this.feeds.create("a", SCOPE, wantsSnapshot));
    this.sent.length = 0;
    return this;
  }

  /** Reads and acknowledges the next page, and returns its keys. */
  read(more = {}, seconds = 0): string {
    const { cursor, events } = this.finish(
      this.feeds.read({ ...READ, cursor: this.cursor, ...more }),
      seconds,
    );
    this.finish(this.feeds.acknowledge("a", 1, cursor));
    this.cursor = cursor;
    return events.map(({ key }) => latin1Decode(key)).join();
  }

  get state() {
    return decode(feedState, this.stored ?? EMPTY_BYTES);
  }
}

test.each<[string, string, (harness: Harness) => unknown]>([
  ["during a recovery", "LOADING", (harness) => (harness.isRecovering = true)],
  ["in a region that is being filled", "LOADING", (harness) => harness.change(FILLING)],
  [
    "for a namespace that only other regions store",
    "INVALID",
    (harness) => harness.change({ namespaces: [{ ...NAMESPACE, regions: [] }] }),
  ],
  ["if the topology cannot list it", "QUORUM", (harness) => (harness.listCode = "QUORUM")],
  ["or registered if it already exists", "CONFLICT", (harness) => (harness.create().listCode = "QUORUM")],
])("no feed is created %s", (_, code, prepare) => {
  const harness = new Harness();
  prepare(harness);
  expect(() => harness.create()).toThrow(code);
});

test("errors report the actual cause, and do not echo a malformed name", () => {
  const harness = Object.assign(new Harness(), { answer: () => null });
  expect(() => harness.finish(harness.feeds.create("\n", SCOPE, false))).toThrow("1 to 64 letters");
  expect(() => harness.read({ name: "\n" })).toThrow("no feed of this name");
  expect(() => harness.finish(harness.changes.journal({} as never))).toThrow(OUTCOMES.LOADING.text);
});

test("one of two concurrent creations wins and starts at the end of the journals; a drop removes the feed's state or registration", () => {
  const harness = new Harness();
  const creations = all([1, 2].map(() => harness.feeds.create("a", SCOPE, false)));
  expect(harness.finish(creations)).toMatchObject([undefined, { code: "CONFLICT" }]);
  expect(harness.state?.coverage.cursors[0]?.through.ms).toBe(START_MS + 1);
  const drop = () => harness.finish(harness.feeds.drop("a", 1));
  expect([drop(), drop()]).toEqual([true, false]);
  harness.change({ readers: [{ name: "feed:a", region: "local" }] });
  expect(drop()).toBe(true);
});

test("a feed can be dropped from another namespace only if its own was deleted", () => {
  const harness = new Harness().create();
  const drop = () => harness.finish(harness.feeds.drop("a", 2));
  const other = { ...NAMESPACE, id: 2, name: "other" };
  harness.change({ namespaces: [NAMESPACE, other], lastNamespaceId: 2 });
  expect(drop).toThrow("INVALID");
  harness.change({ namespaces: [other] });
  expect([drop(), harness.stored]).toEqual([true, null]);
});

test("a feed advances only when all keys of its pages are returned, and returns each state once", () => {
  const harness = Object.assign(new Harness().create().pass(1), {
    changed: ["a", "b", "c", "d"],
    value: new Uint8Array(2 ** 19),
  });
  expect([harness.read({ count: 1 }), harness.read(), harness.state?.completeMs]).toEqual([
    "a",
    "b,c",
    START_MS,
  ]);
  expect([harness.read(), harness.state?.completeMs, harness.sent.length]).toEqual([
    "d",
    START_MS + 1_000,
    3,
  ]);
  harness.changed = ["a", "e"];
  expect(harness.read()).toBe("e");
});

test("the initial snapshot survives a failed page, and the feed's progress does not advance until the snapshot ends", () => {
  const harness = new Harness().create(true).pass(1);
  expect([harness.read(), harness.state]).toMatchObject(["old", { scan: 5, completeMs: START_MS }]);
  Object.assign(harness.scanned, { code: "QUORUM", cursor: 0 });
  expect(() => harness.read()).toThrow("QUORUM");
  harness.scanned.code = "OK";
  expect([harness.read(), harness.state?.scan]).toEqual(["", null]);
});

test("a blocking read ends immediately if it has events or is behind, and does not ask slow members twice", () => {
  const harness = Object.assign(new Harness().create(), { changed: ["a"] });
  expect(harness.read({ blockMs: 2_000 })).toBe("a");
  harness.isMore = true;
  expect(harness.read({ blockMs: 2_000 })).toBe("");
  harness.storage.silent = true;
  expect([harness.read({ blockMs: 2_000 }, 3), harness.sent.length]).toEqual(["", 3 * 3]);
});

test("a repeated read ends the blocked read, and at most eight reads are in progress", () => {
  const [harness, outcomes] = [new Harness().create(), new Array<unknown>()];
  harness.read();
  for (const seconds of [1, 0]) {
    for (let i = 0; i < 8; i++)
      runTask(harness.feeds.read({ ...READ, cursor: harness.cursor, blockMs: 9_000 }), (each) =>
        outcomes.push(each),
      );
    harness.pass(seconds);
  }
  expect(outcomes.slice(6, 8)).toMatchObject([{ events: [] }, { code: "OVERLOADED" }]);
});
