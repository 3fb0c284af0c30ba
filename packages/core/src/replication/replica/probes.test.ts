import { expect, test, vi } from "vitest";
import { OneReplica } from "../../repair/tombstone-gc/one-replica.fixture.ts";
import { TestWriter } from "../../wire/wire.fixture.ts";
import { Probes } from "./probes.ts";

/** A member that does not serve yet. Its peers are 10 ms away, so a probe is at first overdue after 15 ms. */
function prober() {
  const [harness, link] = [new OneReplica(null), new TestWriter()];
  const [counters, coverClock, notifyOperations] = [
    { slowdowns: 0 },
    vi.fn<() => boolean>(),
    vi.fn<() => void>(),
  ];
  const openFrame = () => 1 + harness.timers.nowMs();
  const peers = { writer: () => link, replyWriter: () => link, fastestMs: () => 10, openFrame };
  const stubs = { peers, counters, issuer: { coverClock }, operations: { forEach: notifyOperations } };
  const probes = new Probes(harness.depsWith({ ...stubs, isServing: () => false }));
  const pass = (ms: number): void => {
    for (let i = 0; i < ms; i++, harness.timers.onAlarm()) harness.wall.pass(1);
  };
  /** Sends a probe and lets `ms` pass. Returns the function that answers it. */
  const probe = (ms: number, peer = 2) => {
    const frame = openFrame();
    probes.ask(peer, { onProbed: () => undefined });
    pass(ms);
    return () => probes.onProbed(peer, frame, true, 0);
  };
  /** Measures how long it takes until operations are told that member 2 is slow. */
  const timeoutMs = (): number => {
    let ms = 0;
    notifyOperations.mockClear();
    for (probes.watch(2); notifyOperations.mock.calls.length === 0 && ms < 100; ms++) pass(1);
    return ms;
  };
  return { harness, link, counters, coverClock, probes, pass, probe, timeoutMs };
}

test.each([
  ["does not grow if only one peer is late", [10], [15], 15],
  ["grows for a late peer if no other peer has responded", [], [15], 21],
  ["grows if another peer is late too", [10, 20], [15], 21],
  ["follows a round trip that is a little longer", [10], [14], 19],
  ["grows only by its margin after an outlier", [10], [14, 18], 26],
])("the timeout %s", (_, othersMs, ownMs, expectedMs) => {
  const { probe, timeoutMs } = prober();
  for (const [i, ms] of othersMs.entries()) probe(ms, 3 + i)();
  for (const ms of ownMs) probe(ms)();
  expect(timeoutMs()).toBe(expectedMs);
});

test("one probe is timed at a time, and replies to others do not affect the timeout", () => {
  const { probe, pass, timeoutMs } = prober();
  const [first, second, third] = [probe(4), probe(3), probe(3)];
  first();
  pass(20);
  second();
  for (const ms of [2, 3]) probe(ms);
  third();
  expect(timeoutMs()).toBe(10);
});

test("a late peer counts as slow for 250 ms for requests that cannot tolerate its longest pause", () => {
  const { probes, probe, pass, counters } = prober();
  probe(10)();
  expect(probes.isSlow(2)).toBe(false);
  for (const ms of [40, 30]) probe(ms)();
  pass(249);
  expect([probes.isSlow(2, 40), probes.isSlow(2, 41), counters.slowdowns]).toEqual([true, false, 1]);
  pass(1);
  expect(probes.isSlow(2)).toBe(false);
});

test("a frame has one probe, which is repeated while it is overdue", () => {
  const { probe, pass, link } = prober();
  probe(0);
  const probeBytes = link.end;
  probe(15);
  expect(link.end).toBe(probeBytes);
  pass(250);
  expect(link.end / probeBytes).toBe(2);
});

test("a pause of this member does not make a peer slow", () => {
  const { harness, probes, pass } = prober();
  probes.watch(2);
  harness.wall.pass(100);
  pass(1);
  expect(probes.isSlow(2)).toBe(false);
});

test.each([
  [-1, 4, true],
  [-1, 3, false],
  [1, 9, false],
])(
  "a read sent at %i ms is overtaken when the probe of 0 ms returns at %i ms; slow: %s",
  (askedMs, ms, isSlow) => {
    const { probes, probe } = prober();
    probe(ms)();
    probes.onOvertaken(2, askedMs);
    expect(probes.isSlow(2)).toBe(isSlow);
  },
);

test("a member that is not serving does not raise its ceiling for a probe", () => {
  const { probes, coverClock } = prober();
  probes.onProbe(2, 1);
  expect(coverClock).not.toHaveBeenCalled();
});
