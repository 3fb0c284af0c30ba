import { expect, test } from "vitest";
import { latin1Decode, latin1Encode } from "../base/utf8.ts";
import { DEFAULT_LIMITS, type Limits } from "../config/limits.ts";
import { KEY, NAMESPACE, OneReplica, RECORD, lists } from "../forgetting/one-replica.fixture.ts";
import { flipped } from "../storage/held-storage.fixture.ts";
import { hintKey, recordKey } from "../storage/keyspace.ts";
import { Hints } from "./hints.ts";

const COPY = hintKey("record", 2, KEY);
const OTHER = recordKey(0, 9, latin1Encode("other"));

/** Starts a fallback with a copy on disk for member 2, which refuses all that it is sent. */
function fallback(limits: Partial<Limits> = {}, copy = RECORD) {
  const world = new OneReplica(null);
  const events: string[] = [];
  world.change({ preferenceLists: lists(2) });
  world.storage.rows.set(latin1Decode(COPY), copy);
  const hints = new Hints(
    world.partsWith({
      limits: { ...DEFAULT_LIMITS, ...limits },
      events: { event: (_level, name) => void events.push(name) },
      peers: { reachable: () => true },
      calls: { call: (_to, _call, _page, ended) => ended({ code: "CLOCK", reply: null } as never) },
      mayKeep: () => true,
    }),
  );
  hints.start();
  return { world, hints, events };
}

test("until its copies are read, a fallback takes no others and does not count as empty", () => {
  const { hints } = fallback();
  expect([hints.admits(2, KEY, 1), hints.isEmpty]).toEqual(["LOADING", false]);
});

test.each([{ hintBytesMax: 1_000 }, { hintBytesTotalMax: 1_000 }, { hintsTotalMax: 1 }])(
  "a fallback refuses copies beyond %o, and raises each alarm once a minute",
  (limit) => {
    const { world, hints, events } = fallback({ ...limit, hintAgeMsMax: 1 });
    for (let i = 0; i < 8; i++) {
      world.run(10_000);
      expect([hints.admits(2, KEY, 1), hints.admits(2, OTHER, 1_000)]).toEqual(["OK", "OVERLOADED"]);
    }
    expect(events.toSorted()).toEqual(["hints-full", "hints-full", "hints-old", "hints-old"]);
  },
);

test("a refused copy is kept however small the window is, until its namespace leaves the region", () => {
  const { world, hints } = fallback({ hintWindowMax: 1 });
  world.run(5_000);
  expect(hints.keepsCopy(KEY)).toBe(true);
  world.change({ namespaces: [{ ...NAMESPACE, regions: [] }] });
  hints.readdress();
  world.run(0);
  expect(world.rowOf(COPY)).toBeNull();
});

test("a corrupt copy is not passed to a new replica, and does not stop the removal of copies", () => {
  const { world, hints } = fallback({}, flipped(RECORD));
  world.run(0);
  world.change({ preferenceLists: lists(1) });
  hints.readdress();
  world.run(0);
  let hasEnded = false;
  const keepsNone = (): boolean => false;
  hints.removeCopies(keepsNone, () => (hasEnded = true));
  world.run(0);
  expect([world.rowOf(KEY), hasEnded]).toEqual([null, true]);
});
