import { describe, expect, test } from "vitest";
import type { Bytes } from "../../base/bytes.ts";
import type { MemberId } from "../../model/member.ts";
import { topologyOf } from "../../fixtures/cluster/topology.fixture.ts";
import { AddressBook, isBookOfRc2 } from "./address-book.ts";
import { LiveTopology } from "./live-topology.ts";

/**
 * Creates the address book of member `self`, whose configuration has the peer hosts in `hosts` and defaults
 * for the rest. With `join`, the configuration lists only that host, or none if it is empty.
 */
function bookOf(
  self: MemberId,
  hosts: Readonly<Record<MemberId, string>> = {},
  stored: Bytes | null = null,
  join?: string,
  isCopy = false,
) {
  const topology = topologyOf([1, 2, 3]);
  const members = topology.members.map((member) => {
    const { peer } = member;
    return { ...member, peer: { ...peer, host: hosts[member.id] ?? peer.host } };
  });
  const live = new LiveTopology({ ...topology, members });
  const saved: Bytes[] = [];
  const others = members.flatMap(({ id, peer }) => (id === self ? [] : peer));
  const book = new AddressBook({
    self,
    topology: live,
    contacts: join === undefined ? others : join === "" ? [] : [{ host: join, port: 7401 }],
    isCopy,
    events: { event: () => undefined },
    stored,
    save: (rows) => void saved.push(rows),
  });
  const hostOf = (id: MemberId) => live.members.find((member) => member.id === id)?.peer.host;
  return { book, live, saved, hostOf };
}

/** Exchanges all addresses between the books until no book learns anything new. */
function gossip(...books: readonly { book: AddressBook }[]): void {
  for (let isNews = true; isNews;) {
    isNews = false;
    for (const { book } of books)
      for (const other of books)
        if (other.book !== book && (other.book.learn(book.all()) ?? []).length > 0) isNews = true;
  }
  for (const { book } of books) book.saveIfDirty();
}

test("a member's new address reaches members it never contacted through a third member", () => {
  const first = bookOf(1);
  const second = bookOf(2);
  gossip(first, second);
  const moved = bookOf(3, { 3: "10.0.0.9" });
  gossip(moved, second);
  gossip(second, first);
  expect([first, second, moved].map(({ hostOf }) => hostOf(3))).toEqual(["10.0.0.9", "10.0.0.9", "10.0.0.9"]);
});

test("new addresses are accepted from a member that moves again or has lost its directory", () => {
  const first = bookOf(1);
  const before = bookOf(3, { 3: "10.0.0.1" });
  gossip(first, before);
  const again = bookOf(3, { 3: "10.0.0.2" }, before.saved.at(-1));
  gossip(first, again);
  expect(first.hostOf(3)).toBe("10.0.0.2");
  const empty = bookOf(3, { 3: "10.0.0.3" });
  gossip(first, empty);
  expect([first.hostOf(3), empty.hostOf(3)]).toEqual(["10.0.0.3", "10.0.0.3"]);
});

test("learned addresses survive a restart with an old configuration, and are saved only when they change", () => {
  const first = bookOf(1);
  gossip(first, bookOf(2, { 2: "10.0.0.2" }));
  const restarted = bookOf(1, {}, first.saved.at(-1));
  expect(restarted.hostOf(2)).toBe("10.0.0.2");
  expect(restarted.saved).toEqual([]);
  gossip(restarted, bookOf(2, { 2: "10.0.0.2" }));
  expect(restarted.saved).toEqual([]);
});

test("every other dial uses the configured address, which may be newer", () => {
  const first = bookOf(1);
  gossip(first, bookOf(2, { 2: "10.0.0.2" }));
  const again = bookOf(1, { 2: "10.0.0.7" }, first.saved.at(-1));
  const hosts = [0, 1, 2].map((attempt) => again.book.peerAddress(2, attempt)?.host);
  expect(hosts).toEqual(["10.0.0.2", "10.0.0.7", "10.0.0.2"]);
});

describe("the hosts at which a restarted member 1 dials its peers", () => {
  type Start = readonly [hosts: Readonly<Record<MemberId, string>>, join?: string, isCopy?: boolean];
  const ALL_NEW = { 1: "new-1", 2: "new-2", 3: "new-3" };
  const OLD = "127.0.0.1";
  const UNKNOWN = "member-2.invalid member-3.invalid";

  // Before the restarts, member 2 has moved to `moved-2`, which no configuration says.
  test.each<[string, string | undefined, readonly Start[], string]>([
    ["a copy with new addresses", undefined, [[ALL_NEW]], "new-2 new-3"],
    ["a copy that restarts", undefined, [[ALL_NEW], [ALL_NEW]], "new-2 new-3"],
    ["a copy of a member that has joined", "old", [[{ 1: "new-1" }, "new"]], UNKNOWN],
    [
      "such a copy after a restart",
      "old",
      [
        [{ 1: "new-1" }, "new"],
        [{ 1: "new-1" }, "new"],
      ],
      UNKNOWN,
    ],
    ["a copy that lists no peer", "", [[{ 1: "new-1" }, "", true]], UNKNOWN],
    ["a copy at the same address", "", [[{}, "", true]], `moved-2 ${OLD}`],
    ["a member that lists no peer and moves", "", [[{ 1: "new-1" }, ""]], `moved-2 ${OLD}`],
    ["a member that has joined and moves", "old", [[{ 1: "new-1" }, "old"]], `moved-2 ${OLD}`],
    ["a member that moves with an outdated list", undefined, [[{ 1: "new-1" }]], `moved-2 ${OLD}`],
    [
      "a member that moves together with another",
      undefined,
      [[{ 1: "new-1", 2: "new-2" }]],
      `moved-2 new-2 ${OLD}`,
    ],
    [
      "a member that stays, and later moves",
      undefined,
      [[{ 2: "a", 3: "b" }], [{ 1: "new-1", 2: "a", 3: "b" }]],
      `moved-2 a ${OLD} b`,
    ],
  ])("%s", (_, join, starts, expected) => {
    let first = bookOf(1, {}, null, join);
    gossip(first, bookOf(2, { 2: "moved-2" }), bookOf(3));
    let stored = first.saved.at(-1);
    for (const [hosts, joinNow, isCopy] of starts) {
      first = bookOf(1, hosts, stored, joinNow, isCopy);
      stored = first.saved.at(-1) ?? stored;
    }
    const dialed = [2, 3].flatMap((peer) =>
      [0, 1].map((attempt) => first.book.peerAddress(peer, attempt)?.host),
    );
    expect([...new Set(dialed)].join(" ")).toBe(expected);
  });
});

describe("malformed address rows are rejected entirely", () => {
  const { book } = bookOf(2, { 2: "10.0.0.2" });
  const rows = book.of([2]);
  test.each([
    ["truncated", rows.subarray(0, rows.length - 1)],
    ["with trailing bytes", new Uint8Array([...rows, 0])],
    ["an invalid host", rows.map((byte) => (byte === 0x2e ? 0x0a : byte))],
    ["port 0", rows.map((byte, at) => (at >= rows.length - 2 ? 0 : byte))],
  ])("%s", (_, damaged) => {
    const { book: other, live } = bookOf(1);
    const before = live.members;
    expect(other.learn(damaged)).toBeNull();
    expect(live.members).toBe(before);
  });
});

test("the address book of 1.0.0-rc.2, which has only the rows, is read and then replaced", () => {
  const [first, moved] = [bookOf(1), bookOf(2, { 2: "elsewhere" })];
  gossip(first, moved);
  const old = first.book.all();
  const { hostOf, saved } = bookOf(1, {}, old);
  expect(hostOf(2)).toBe("elsewhere");
  expect([old, ...saved].map(isBookOfRc2)).toEqual([true, false]);
});
