/** Tests core's `PeerLinks` over real TCP sockets. */
import { setImmediate as nextTurn } from "node:timers/promises";
import { eventually } from "@kvorum/testkit";
import { expect, test } from "vitest";
import type { Address, MemberId } from "@kvorum/core";
import { fragmentingProxy } from "../fixtures/transport/fragmenting-proxy.fixture.ts";
import { linkedPair, TcpMember } from "../fixtures/transport/tcp-member.fixture.ts";

/** Sends `count` READ messages, at most 500 per event-loop iteration. */
async function sendAll(from: TcpMember, to: MemberId, count: number): Promise<void> {
  for (let sent = 0; sent < count;) {
    sent += from.sendReads(to, sent, Math.min(500, count - sent));
    await nextTurn();
  }
}

function upTo(count: number): number[] {
  return Array.from({ length: count }, (_, i) => i);
}

test("a hundred thousand messages each way arrive once, in order", async () => {
  const [a, b] = await linkedPair();
  const count = 100_000;
  await Promise.all([sendAll(a, 2, count), sendAll(b, 1, count)]);
  await eventually(() => {
    expect(a.reads.length).toBe(count);
    expect(b.reads.length).toBe(count);
  });
  expect(a.reads).toEqual(upTo(count));
  expect(b.reads).toEqual(upTo(count));
  expect([...a.failures, ...b.failures]).toEqual([]);
});

test("an address override routes links through a proxy, and fragmentation does not affect messages", async () => {
  const addresses = new Map<MemberId, Address>();
  const { counts, at } = await fragmentingProxy(() => addresses.get(2) ?? expect.unreachable(), 7);
  const [a, b] = await linkedPair({ overrides: new Map([[2, at]]) }, {}, addresses);
  expect(counts.connections).toBe(2);
  const records = [10, 65_535, 70_000, 1_048_576, 3_000_000].map((length, i) =>
    new Uint8Array(length).fill(i + 1, length >> 1),
  );
  for (const record of records) expect(a.sendRecord(2, record)).toBe(true);
  await sendAll(a, 2, 2000);
  await eventually(() => {
    expect(b.records).toHaveLength(records.length);
    expect(b.reads).toHaveLength(2000);
  });
  // The two channels can overtake each other.
  for (const sent of records) expect(b.records.some((record) => record.equals(sent))).toBe(true);
  expect(b.reads).toEqual(upTo(2000));
  expect(counts.pieces).toBeGreaterThan(100);
});

test("changing a peer's dial address reconnects through the new address without losing earlier writes", async () => {
  const [a, b] = await linkedPair();
  const { counts, at } = await fragmentingProxy(() => b.address, 11);
  expect(a.sendReads(2, 0, 100)).toBe(100);
  a.transport.setDialAddress(2, at);
  await eventually(() => expect(a.peerEvents).toEqual(["up 2", "down 2", "up 2"]));
  expect(a.links.state(2)).toBe("up");
  await eventually(() => expect(counts.connections).toBe(2));
  await sendAll(a, 2, 100);
  await eventually(() => expect(b.reads).toEqual([...upTo(100), ...upTo(100)]));
  expect([...a.failures, ...b.failures]).toEqual([]);
});

test("a stopped member is reported down, and up again when it returns at the same address", async () => {
  const [a, b] = await linkedPair();
  await b.stop();
  await a.waitFor("down", 2);
  expect(a.sendReads(2, 0, 1)).toBe(0);
  const again = new TcpMember(2, a.addresses);
  await again.listen(b.address.port);
  again.start();
  await Promise.all([a.waitFor("up", 2), again.waitFor("up", 1)]);
  expect(a.peerEvents).toEqual(["up 2", "down 2", "up 2"]);
  await sendAll(a, 2, 100);
  await eventually(() => expect(again.reads).toEqual(upTo(100)));
});
