import { describe, expect, test } from "vitest";
import type { MemberInfo } from "../../model/member.ts";
import type { PreferenceList } from "../../model/topology.ts";
import { memberAt, topologyOf } from "../../fixtures/algorithms/cluster.fixture.ts";
import { checkPlacement } from "./placement-check.ts";

/** Members 1 to 8, assigned round-robin to zones a, b and c. Member 7 shares a host with member 1. */
const MEMBERS: readonly MemberInfo[] = Array.from({ length: 8 }, (_, at) =>
  memberAt(at + 1, { host: `host-${at % 6 === 0 ? 0 : at}`, zone: "abc".charAt(at % 3), weight: 1 }),
);
const GOOD = topologyOf(MEMBERS, 16, 3, 2);

/** Checks a topology in which `list` has replaced that of partition 5. */
function violationsWith(list: PreferenceList, good = GOOD): readonly string[] {
  return checkPlacement({ ...good, preferenceLists: good.preferenceLists.with(5, list) });
}

test("the allocator's output passes the check", () => {
  expect(checkPlacement(GOOD)).toEqual([]);
});

describe("each injected violation is detected", () => {
  test.each([
    [[1, 2], [3, 4], "has 2 replicas, not 3"],
    [[1, 2, 1], [3, 4], "lists a member twice"],
    [[1, 2, 3], [1, 4], "lists a member twice"],
    [[1, 7, 2], [3, 4], "two of 1, 7, 2, 3, 4 are on the same host"],
    [[1, 2, 3], [5, 7], "two of 1, 2, 3, 5, 7 are on the same host"],
  ])("replicas %j with fallbacks %j: %s", (replicas, fallbacks, violation) => {
    expect(violationsWith({ replicas, fallbacks }).join()).toContain(`partition 5: ${violation}`);
  });

  test.each([
    [[99, 2, 3], [4, 5], "lists 99, which is not a member of this cluster"],
    [[1, 2, 3], [4], "has 1 fallbacks where others have 2"],
    [[1, 4, 2], [3, 5], "replicas 1, 4 are in 1 zones, not 2"],
  ])("replicas %j with fallbacks %j: %s, and nothing else", (replicas, fallbacks, violation) => {
    expect(violationsWith({ replicas, fallbacks })).toEqual([`partition 5: ${violation}`]);
  });

  test("a list prefix that spans too few zones, although the full list spans enough", () => {
    const members = MEMBERS.map((member) => ({ ...member, zone: member.zone === "c" ? "b" : member.zone }));
    const good = topologyOf(members, 16, 3, 2);
    expect(checkPlacement(good)).toEqual([]);
    expect(violationsWith({ replicas: [2, 3, 1], fallbacks: [4, 5] }, good)).toContain(
      "partition 5: replicas 2, 3 are in 1 zones, not 2",
    );
  });

  test("a fallback in a zone of the replicas although another is free", () => {
    expect(violationsWith({ replicas: [1, 2], fallbacks: [4, 3] }, topologyOf(MEMBERS, 16, 2, 2))).toContain(
      "partition 5: fallback 4 is in zone local/a although another zone is free",
    );
  });

  test("replicas out of balance", () => {
    const lists = GOOD.preferenceLists.map(() => ({ replicas: [2, 3, 4], fallbacks: [5, 6] }));
    const said = checkPlacement({ ...GOOD, preferenceLists: lists });
    expect(said).toContain("member 2 is replica of 16 partitions, its fair share is 5.33");
    expect(said).toContain("member 1 is replica of 0 partitions, its fair share is 5.33");
  });

  test("unbalanced first replicas with balanced replica counts", () => {
    const lists = GOOD.preferenceLists.map(({ replicas, fallbacks }) => ({
      replicas: replicas.toSorted((a, b) => a - b),
      fallbacks,
    }));
    const said = checkPlacement({ ...GOOD, preferenceLists: lists });
    expect(said.length).toBeGreaterThan(0);
    for (const sentence of said)
      expect(sentence).toMatch(/^member \d is first replica of \d+ partitions, its fair/);
  });

  test("a member whose replica count is off by two", () => {
    const heavy = MEMBERS.map((member) => ({ ...member, weight: member.id === 2 ? 2 : 1 }));
    expect(checkPlacement({ ...GOOD, members: heavy }).join()).toContain("member 2 is replica of");
  });

  test("a host in two zones", () => {
    const members = MEMBERS.map((member) => (member.id === 7 ? { ...member, zone: "b" } : member));
    expect(checkPlacement({ ...GOOD, members })).toContain(
      "host host-0 is in two zones, local/a and local/b",
    );
  });

  test("a replica count that does not match the namespaces", () => {
    expect(checkPlacement({ ...GOOD, replicas: 2 })).toContain(
      "replicas is 2, but the namespaces require 3 and there are 7 hosts",
    );
  });

  test.each([15, 8, 0])("%d partitions", (partitions) => {
    const wrong = { ...GOOD, preferenceLists: GOOD.preferenceLists.slice(0, partitions) };
    expect(checkPlacement(wrong)).toContain(`${partitions} partitions: not a power of two from 16 to 16384`);
  });
});
