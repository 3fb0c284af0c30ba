import { describe, expect, test } from "vitest";
import { FairShare, Place } from "./fair-share.ts";
import type { Load } from "./load-watch.ts";

const IDLE = { isBusy: false, perMs: 0 };
const LIMITS = { fairShareMax: 100, fairShareMin: 4, fairShareGreedyMax: 12 };

function fairShareOf(connections: number, each: number): { fairShare: FairShare; places: Place[] } {
  const fairShare = new FairShare(LIMITS);
  const places = Array.from({ length: connections }, () => new Place(fairShare));
  for (const place of places) for (let i = 0; i < each; i++) place.begin();
  return { fairShare, places };
}

test.each([
  [99, 1024],
  [100, 100],
  [101, 100],
])("one connection alone with %d under way may have %d", (underWay, share) => {
  expect(fairShareOf(1, underWay).fairShare.share(1024, true)).toBe(share);
});

test.each([
  [10, 10],
  [20, 5],
  [25, 4],
  [50, 2],
  [200, 1],
])("%d connections in a crowd may have %d each", (connections, share) => {
  const { fairShare } = fairShareOf(connections, 10);
  expect([fairShare.share(1024, false), fairShare.share(1, false)]).toEqual([share, 1]);
});

test("what has ended counts no more", () => {
  const { fairShare, places } = fairShareOf(20, 10);
  for (const place of places) for (let i = 0; i < 10; i++) place.end();
  expect([fairShare.underWay, fairShare.busy, fairShare.share(1024, false)]).toEqual([0, 0, 1024]);
});

describe("while modest clients are about", () => {
  test.each([
    [1, 12],
    [3, 4],
    [5, 2],
    [50, 1],
  ])("%d greedy ones may have %d each, and the others what they like", (greedy, share) => {
    const { fairShare, places } = fairShareOf(60, 1);
    for (const place of places.slice(0, greedy)) place.isGreedy = true;
    expect(fairShare.share(1024, true)).toBe(1024);
    fairShare.hasLightClients = true;
    expect([fairShare.share(1024, true), fairShare.share(1024, false)]).toEqual([share, 1024]);
  });

  test("greedy are those that have something under way, as long as they are", () => {
    const { fairShare, places } = fairShareOf(2, 1);
    const [first, second] = places;
    if (first === undefined || second === undefined) throw new Error("two");
    first.isGreedy = true;
    second.isGreedy = true;
    expect(fairShare.greedy).toBe(2);
    first.end();
    second.isGreedy = false;
    expect(fairShare.greedy).toBe(0);
    first.begin();
    expect(fairShare.greedy).toBe(1);
  });
});

/** Applies the same load sample until the adaptive limits have converged. */
function adapt(fairShare: FairShare, load: Load): void {
  for (let i = 0; i < 50; i++) fairShare.adapt(load);
}

describe("while the process is busy", () => {
  test.each([
    [0, 32],
    [1, 32],
    [3, 75],
    [100, 100],
  ])("with %d answers a millisecond, shares begin at %d under way", (perMs, most) => {
    const { fairShare, places } = fairShareOf(10, 0);
    adapt(fairShare, { isBusy: true, perMs });
    const [first, second] = places;
    for (let i = 1; i < most; i++) (i % 2 === 0 ? first : second)?.begin();
    expect(fairShare.share(1024, false)).toBe(1024);
    first?.begin();
    expect(fairShare.share(1024, false)).toBe(Math.floor(most / 2));
    adapt(fairShare, IDLE);
    expect(fairShare.share(1024, false)).toBe(most === 100 ? 50 : 1024);
  });

  test("beside an open loop, the bound does not follow a rate that has just fallen", () => {
    const { fairShare, places } = fairShareOf(1, 40);
    for (const place of places) place.isOpenLoop = true;
    adapt(fairShare, { isBusy: true, perMs: 6 });
    for (let look = 0; look < 10; look++) fairShare.adapt({ isBusy: true, perMs: 1 });
    expect(fairShare.isFull(40)).toBe(false);
    for (let look = 0; look < 100; look++) fairShare.adapt({ isBusy: true, perMs: 1 });
    expect(fairShare.isFull(40)).toBe(true);
  });

  test("many connections have a few each, until too many are under way after all", () => {
    const { fairShare, places } = fairShareOf(33, 3);
    adapt(fairShare, { isBusy: true, perMs: 1 });
    expect(fairShare.share(1024, false)).toBe(4);
    places[0]?.begin();
    expect(fairShare.share(1024, false)).toBe(1);
  });
});

test("greedy connections may have more while the process waits for something else, and modest ones are about", () => {
  const { fairShare, places } = fairShareOf(1, 1);
  fairShare.hasLightClients = true;
  const [only] = places;
  if (only === undefined) throw new Error("one");
  only.isGreedy = true;
  adapt(fairShare, IDLE);
  expect(fairShare.share(1024, true)).toBe(100);
  adapt(fairShare, { isBusy: true, perMs: 1 });
  expect(fairShare.share(1024, true)).toBe(12);
});

describe("open loops", () => {
  /** Creates open-loop and closed-loop connections. Each array entry is one connection's number of requests in flight. */
  function openLoops(open: readonly number[], closed: readonly number[]): Place[] {
    const { fairShare, places } = fairShareOf(open.length + closed.length, 0);
    adapt(fairShare, { isBusy: true, perMs: 1 });
    [...open, ...closed].forEach((count, index) => {
      for (let i = 0; i < count; i++) places[index]?.begin();
    });
    for (const place of places.slice(0, open.length)) place.isOpenLoop = true;
    return places;
  }

  test.each<[what: string, open: number[], closed: number[], full: boolean[]]>([
    ["may have what is answered soon", [15, 16], [], [false, false]],
    ["may have no more", [16, 16], [], [true, true]],
    ["have a part each", [30, 2], [], [true, false]],
    ["may have as many as all others", [20, 20], [50], [false, false]],
    ["may have no more than all others", [25, 25], [50], [true, true]],
  ])("%s", (_what, open, closed, full) => {
    const places = openLoops(open, closed).slice(0, open.length);
    expect(places.map(({ isFull }) => isFull)).toEqual(full);
  });

  test("are counted while they are open loops and have something under way", () => {
    const [first, second] = openLoops([32, 1], []);
    if (first === undefined || second === undefined) throw new Error("two");
    expect([first.isFull, second.isFull]).toEqual([true, false]);
    second.isOpenLoop = false;
    expect(first.isFull).toBe(true);
    first.end();
    expect(first.isFull).toBe(false);
  });
});
