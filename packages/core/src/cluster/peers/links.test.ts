import { expect, test, vi } from "vitest";
import { DEFAULT_LIMITS } from "../../model/limits.ts";
import type { MemberId } from "../../model/member.ts";
import type { TestCluster, TestMember } from "../../scenarios/cluster.fixture.ts";
import { HEALTHY } from "../../fixtures/wire/wire.fixture.ts";
import { encodePing } from "../../wire/link-messages.ts";
import {
  FakePeer,
  aloneMember2,
  areAllUp,
  changesAt,
  peerAt,
  powerOff,
  restart,
  running,
  settled,
  textsOf,
  wake,
} from "../../fixtures/cluster/fake-peer.fixture.ts";

const { suspectAfterMs, pingEveryMs, redialMsMin, redialMsMax } = DEFAULT_LIMITS;

function pair(): { cluster: TestCluster; a: TestMember; b: TestMember } {
  const cluster = settled(2);
  return { cluster, a: cluster.at(1), b: cluster.at(2) };
}

/** Silently drops everything that these members send. */
function mute(cluster: TestCluster, ...ids: MemberId[]): void {
  cluster.carry = (from, _to, bytes, deliver) => ids.includes(from) || deliver(bytes);
}

function stall(member: TestMember, ms: number): void {
  member.isAsleep = true;
  member.cluster.run(ms);
  wake(member);
}

test("every pair of members has one link per channel, dialed by the lower ID", () => {
  const cluster = settled(5);
  for (const member of cluster.members) member.crash();
  for (const member of cluster.members.toReversed()) {
    member.dials = 0;
    restart(member);
  }
  cluster.run(10 * redialMsMax);
  expect(areAllUp(cluster)).toBe(true);
  for (const member of cluster.members) {
    expect([member.ends.size, member.dials]).toEqual([2 * 4, 2 * (5 - member.id)]);
    expect(changesAt(member)).toEqual(["up", "up", "up", "up"]);
  }
  expect(running(cluster.at(1)).reachable(9)).toBe(false);
});

test("the round trip to a peer is measured", () => {
  const { cluster, a } = pair();
  const inFlight: (() => void)[] = [];
  cluster.carry = (_from, _to, bytes, deliver) => inFlight.push(() => deliver(bytes));
  for (let step = 0; step < 500; step++) {
    const due = inFlight.splice(0);
    cluster.nowMs += 10;
    for (const deliver of due) deliver();
    a.member?.onAlarm();
    cluster.pump();
  }
  expect(peerAt(a, 2).roundTripMs).toBeCloseTo(20, -1);
});

test("messages from one event-loop iteration share a frame and large messages get their own, however the stream is split", () => {
  const { cluster } = pair();
  const frames: number[] = [];
  cluster.carry = (from, _to, bytes, deliver) => {
    if (from === 1) frames.push(Buffer.from(bytes).toString("latin1").split("KVF1").length - 1);
    for (let at = 0, size = 1; at < bytes.length; at += size++) deliver(bytes.slice(at, at + size));
  };
  for (const [value, framesMax] of [
    ["small", 1],
    ["x".repeat(300_000), 4],
  ] as const) {
    const answers = ["a", "b", "c", "d"].map((key) => cluster.put(1, key + value.length, value));
    expect(answers.map((answer) => cluster.wait(answer).code)).toEqual(["OK", "OK", "OK", "OK"]);
    expect(Math.max(...frames.splice(0))).toBe(framesMax);
    expect(cluster.values(2, `d${value.length}`, 1)).toEqual([value]);
  }
});

test("a delayed pong does not clear the suspicion of a peer that has since died", () => {
  const { cluster, a, b } = pair();
  const held: (() => void)[] = [];
  cluster.carry = (from, _to, bytes, deliver) =>
    from === 2 ? held.push(() => deliver(bytes)) : deliver(bytes);
  cluster.run(150);
  powerOff(b);
  cluster.run(3_000);
  for (const deliver of held) deliver();
  expect(changesAt(a)).toEqual(["suspect"]);
});

test("the foreground link carries bulk traffic while the bulk link is down", () => {
  const { cluster, a } = pair();
  const onBulkDown = vi.spyOn(running(a), "onBulkDown");
  for (const { link, channel } of a.ends.values()) if (channel === "bulk") cluster.cutLink(a, link);
  expect(cluster.set(1, "key", "x".repeat(DEFAULT_LIMITS.bulkBytesMin)).code).toBe("OK");
  expect(a.ends.size).toBe(1);
  cluster.run(2 * redialMsMax);
  expect([changesAt(a), onBulkDown.mock.calls, a.ends.size]).toEqual([[], [[2]], 2]);
});

test("a link with a full send buffer accepts no new messages, but finishes its open frame", () => {
  const { cluster, a, b } = pair();
  // A read of a cached key asks its peers at once.
  for (const key of ["first", "second"]) cluster.get(1, key);
  const onRead = vi.spyOn(running(b).messages, "onRead");
  cluster.read(1, "first", 2, "none");
  a.fullChannels = ["foreground", "bulk"];
  cluster.read(1, "second", 2, "none");
  cluster.pump();
  expect(onRead).toHaveBeenCalledTimes(1);
});

test("a crashed member is marked down immediately, and up again when it returns", () => {
  const { cluster, a, b } = pair();
  b.crash();
  expect(peerAt(a, 2)).toMatchObject({ state: "down", reason: "the link was cut" });
  cluster.run(500);
  expect(peerAt(a, 2).reason).toBe("connection refused");
  restart(b);
  cluster.run(2 * redialMsMax);
  expect(changesAt(a)).toEqual(["down", "up"]);
  expect(peerAt(a, 2)).toMatchObject({ state: "up", reason: "" });
});

test("redials to a dead member back off, but never beyond the maximum delay", () => {
  const { cluster, a, b } = pair();
  b.crash();
  a.dials = 0;
  cluster.run(60_000);
  expect(a.dials).toBeGreaterThan((2 * 60_000) / (redialMsMax + 10));
  expect(a.dials).toBeLessThan((2 * 60_000) / redialMsMin / 4);
});

test("a silent peer is suspected shortly after the timeout, and is cleared by its first response", () => {
  const { cluster, a } = pair();
  mute(cluster, 2);
  cluster.run(suspectAfterMs - pingEveryMs);
  expect(peerAt(a, 2).state).toBe("up");
  cluster.run(3 * pingEveryMs);
  expect(peerAt(a, 2)).toMatchObject({ state: "suspect", reason: "connected, but not responding" });
  expect(running(a).reachable(2)).toBe(false);
  mute(cluster);
  cluster.run(3 * pingEveryMs);
  expect([changesAt(a), running(a).reachable(2)]).toEqual([["suspect", "responsive"], true]);
});

test("the status calls a suspect peer slow for five seconds", () => {
  const { cluster, a } = pair();
  mute(cluster, 2);
  cluster.run(suspectAfterMs + 4_900);
  expect(peerAt(a, 2)).toMatchObject({ state: "suspect", code: "SLOW" });
  cluster.run(300);
  expect(peerAt(a, 2)).toMatchObject({ state: "suspect", code: "" });
});

test("a link that stays silent is closed, and the member reconnects when the network heals", () => {
  const { cluster, a, b } = pair();
  mute(cluster, 1, 2);
  cluster.route = () => 0;
  cluster.run(20 * suspectAfterMs);
  expect([peerAt(a, 2).state, peerAt(b, 1).state]).toEqual(["down", "down"]);
  expect(changesAt(a)).toEqual(["suspect", "down"]);
  mute(cluster);
  cluster.route = (_from, peer) => peer;
  cluster.run(2 * redialMsMax);
  expect(areAllUp(cluster)).toBe(true);
});

test("a member suspects no peers after its own process stalls", () => {
  const { cluster, a, b } = pair();
  stall(a, 8 * suspectAfterMs);
  cluster.run(1_000);
  expect([changesAt(a), changesAt(b)]).toEqual([[], ["suspect", "responsive"]]);
});

// The ping between the stalls is answered immediately, but the next beat runs before that pong is read from
// the socket.
test.each([0.35, 0.45, 0.55, 0.65])(
  "a member suspects no peers after two local stalls, each %f of the suspicion timeout",
  (share) => {
    const { cluster, a } = pair();
    for (let phaseMs = 0; phaseMs < 100; phaseMs += 10) {
      a.isAsleep = true;
      cluster.run(share * suspectAfterMs);
      running(a).onAlarm();
      cluster.sendFrom(1);
      stall(a, share * suspectAfterMs);
      cluster.run(suspectAfterMs + phaseMs);
    }
    expect(changesAt(a)).toEqual([]);
  },
);

test("a peer that died during the stall is suspected soon after it", () => {
  const { cluster, a } = pair();
  mute(cluster, 2);
  stall(a, 4 * suspectAfterMs);
  cluster.run(suspectAfterMs / 2);
  expect(peerAt(a, 2).state).toBe("up");
  cluster.run(suspectAfterMs);
  expect(peerAt(a, 2).state).toBe("suspect");
});

test("a newer link replaces the older one, and requests on the old link are abandoned", () => {
  const { cluster, a, b } = pair();
  const onPeerDown = vi.spyOn(running(b), "onPeerDown");
  powerOff(a);
  restart(a);
  cluster.run(100);
  expect([changesAt(b), onPeerDown.mock.calls]).toEqual([["down", "up"], [[1]]]);
  expect([areAllUp(cluster), b.ends.size]).toEqual([true, 2]);
});

test("two processes with the same member ID are reported", () => {
  const { b } = pair();
  new FakePeer(b).hello().ping();
  expect(textsOf(b, "peer-duplicate-id")).toEqual([
    "two processes appear to be running as member-1: stop one of them",
  ]);
});

test("a peer's highest issued timestamp is recorded and sent back during the handshake", () => {
  const { cluster, b } = pair();
  const heard = (): number => Number(new FakePeer(b).hello({ channel: "bulk" }).heard[0]?.fields["heard"]);
  const before = heard();
  cluster.set(2, "key", "value");
  cluster.run(3 * pingEveryMs);
  expect(heard()).toBe(before);
  cluster.set(1, "key", "value");
  cluster.run(3 * pingEveryMs);
  expect(heard()).toBeGreaterThan(before);
});

test("a member that is shutting down opens no new links", () => {
  const { cluster, a, b } = pair();
  running(a).leave();
  cluster.pump();
  a.dials = 0;
  restart(b);
  running(a).onDialFailed(2, "foreground", "too late");
  expect(new FakePeer(a).open).toBe(false);
  cluster.run(5_000);
  expect([peerAt(b, 1).state, a.ends.size, a.dials]).toEqual(["down", 0, 0]);
});

test("data on an unknown or closed link is ignored", () => {
  const { a } = pair();
  running(a).onLinkBytes(12_345, new Uint8Array([1]));
  running(a).onLinkDown(12_345, "?");
  running(a).onDialFailed(9, "bulk", "?");
  expect(a.notices).toEqual([]);
});

test("a ping with a timestamp above its frame's clock closes the link and is not recorded", () => {
  const member = aloneMember2({ heard: new Map() });
  new FakePeer(member)
    .hello()
    .ping()
    .send((writer) => encodePing(writer, 1, Number.MAX_SAFE_INTEGER, HEALTHY));
  expect(textsOf(member, "protocol-violation")).toEqual([
    "member-1 violated the peer protocol: an invalid ping or pong; the connection was closed",
  ]);
  expect(changesAt(member)).toEqual(["up", "down"]);
  expect(new FakePeer(member).hello().heard[0]?.fields["heard"]).toBe(0);
});
