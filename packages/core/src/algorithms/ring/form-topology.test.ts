import fc from "fast-check";
import { describe, expect, test } from "vitest";
import { Prng } from "../../base/prng.ts";
import type { MemberInfo } from "../../model/member.ts";
import type { Topology } from "../../model/topology.ts";
import { formTopology } from "./form-topology.ts";
import { checkPlacement } from "../../fixtures/simulator/placement-check.ts";
import type { TopologyLists } from "./topology-problems.ts";
import { topologyDigest, topologyText } from "./topology-text.ts";

function member(id: number, other: Partial<MemberInfo> = {}): MemberInfo {
  return {
    id,
    name: `member-${id}`,
    host: `host-${id}`,
    zone: `zone-${((id - 1) % 3) + 1}`,
    region: "local",
    weight: 1,
    peer: { host: "127.0.0.1", port: 30_000 + id },
    resp: { host: "127.0.0.1", port: 10_000 + id },
    http: { host: "127.0.0.1", port: 20_000 + id },
    ...other,
  };
}

function lists(other: Partial<TopologyLists> = {}): TopologyLists {
  return {
    cluster: "test",
    members: [member(1), member(2), member(3)],
    namespaces: [{ name: "default", policy: "siblings", n: 3 }],
    partitions: 16,
    maxFallbacks: 3,
    ...other,
  };
}

function formed(other: Partial<TopologyLists> = {}): Topology {
  const result = formTopology(lists(other));
  if (!result.ok) throw new Error(result.problems.map(({ text }) => text).join("; "));
  return result.topology;
}

function problems(other: Partial<TopologyLists>): readonly string[] {
  const result = formTopology(lists(other));
  return result.ok ? [] : result.problems.map(({ text }) => text);
}

function members(count: number): MemberInfo[] {
  return Array.from({ length: count }, (_, at) => member(at + 1));
}

describe("a topology built from member and namespace lists", () => {
  test("has epoch 1, sorted lists, a digest and a valid placement", () => {
    const topology = formed({ members: members(5) });
    expect(topology.epoch).toBe(1);
    expect(topology.replicas).toBe(3);
    expect(topology.preferenceLists).toHaveLength(16);
    expect(topology.digest).toEqual(topologyDigest(topologyText(topology)));
    expect(checkPlacement(topology)).toEqual([]);
  });

  test("assigns namespace IDs: 1 for default, then the others in name order", () => {
    const namespaces = ["zebra", "apple", "default", "Zoo"].map((name) => ({
      name,
      policy: "siblings",
      n: 2,
    }));
    const topology = formed({ namespaces });
    expect(topology.namespaces.map(({ id, name }) => `${id} ${name}`)).toEqual([
      "1 default",
      "2 Zoo",
      "3 apple",
      "4 zebra",
    ]);
  });

  test("includes each namespace's policy in its digest", () => {
    const one = formed({ namespaces: [{ name: "default", policy: "siblings", n: 3 }] });
    const other = formed({ namespaces: [{ name: "default", policy: "lww", n: 3 }] });
    expect(other.namespaces).toMatchObject([{ id: 1, name: "default", policy: "lww", n: 3 }]);
    expect(other.digest).not.toEqual(one.digest);
  });

  test("has as many replicas as the largest n, capped at the number of hosts", () => {
    const namespaces = [
      { name: "default", policy: "siblings", n: 2 },
      { name: "safe", policy: "siblings", n: 5 },
    ];
    expect(formed({ members: members(7), namespaces }).replicas).toBe(5);
    expect(formed({ members: members(4), namespaces }).replicas).toBe(4);
    expect(formed({ members: members(1), namespaces }).replicas).toBe(1);
  });

  test("does not depend on the order of the lists", () => {
    const specs = ["default", "a", "b", "c"].map((name, at) => ({ name, policy: "siblings", n: at + 1 }));
    const ids = fc.uniqueArray(fc.integer({ min: 1, max: 20 }), { minLength: 1, maxLength: 8 });
    fc.assert(
      fc.property(ids, fc.nat(), (chosen, seed) => {
        const prng = new Prng(seed);
        const all = chosen.map((id) => member(id, { weight: (id % 4) + 1 }));
        const shuffled = <T>(items: readonly T[]): T[] =>
          items
            .map((item) => ({ item, key: prng.u32() }))
            .toSorted((a, b) => a.key - b.key)
            .map(({ item }) => item);
        const one = formed({ members: all, namespaces: specs });
        const other = formed({ members: shuffled(all), namespaces: shuffled(specs) });
        expect(other).toEqual(one);
      }),
      { numRuns: 200 },
    );
  });

  test("has the same digest in every release", () => {
    const digest = Buffer.from(formed({ partitions: 256 }).digest).toString("hex");
    expect(digest).toBe("41806263af74a809c0c1f304d1d09726");
  });
});

describe("validation errors", () => {
  const NAME_RULE = "it must be 1 to 64 letters, digits, dots, dashes or underscores";

  const manyNamespaces = Array.from({ length: 1001 }, (_, at) => ({ name: `n${at}`, policy: "lww", n: 1 }));
  const nineRegions = members(9).map((each) => ({ ...each, region: `region-${each.id}` }));

  test.each<[string, Partial<TopologyLists>]>([
    ["no members are listed", { members: [] }],
    ["1001 members are listed; the maximum is 1000", { members: members(1001) }],
    ["1001 namespaces are listed; the maximum is 1000", { namespaces: manyNamespaces }],
    ["the members span 9 regions; the maximum is 8", { members: nineRegions }],
    [`cluster name is my cluster; ${NAME_RULE}`, { cluster: "my cluster" }],
    [`cluster name is nothing; ${NAME_RULE}`, { cluster: "" }],
    ["maxFallbacks is 4; it must be an integer from 0 to 3", { maxFallbacks: 4 }],
  ])("%s", (sentence, other) => {
    expect(problems(other)).toContain(sentence);
  });

  test.each([100, 8, 32_768, 16.5])("%d partitions", (partitions) => {
    expect(problems({ partitions })).toContain(
      `partitions is ${partitions}; it must be a power of two from 16 to 16384`,
    );
  });

  const first = member(1, { peer: { host: "Box", port: 1 } });
  const sameAddress = { host: "box", port: 1 };

  test.each<[Partial<MemberInfo>, string]>([
    [{ id: 1 }, "two members have the same ID, 1"],
    [{ id: 0 }, "member ID 0 is not an integer from 1 to 4294967295"],
    [{ id: 2 ** 32 }, "member ID 4294967296 is not an integer from 1 to 4294967295"],
    [{ name: "member-1" }, "members 1 and 2 are both named member-1"],
    [{ peer: sameAddress }, "the peer address of member 1 and the peer address of member 2 are both box:1"],
    [{ http: sameAddress }, "the peer address of member 1 and the HTTP address of member 2 are both box:1"],
    [{ name: "a\nb" }, `member 2: name is a?b; ${NAME_RULE}`],
    [{ zone: "" }, `member 2: zone is nothing; ${NAME_RULE}`],
    [{ region: "é" }, `member 2: region is ?; ${NAME_RULE}`],
    [{ weight: 0 }, "member 2: weight is 0; it must be an integer from 1 to 1000"],
    [{ weight: 1001 }, "member 2: weight is 1001; it must be an integer from 1 to 1000"],
    [
      { resp: { host: "127.0.0.1", port: 65_536 } },
      "the RESP address of member 2: port is 65536; it must be an integer from 1 to 65535",
    ],
    [
      { http: { host: "a b", port: 1 } },
      "the HTTP address of member 2: a b is not a valid host name or IP address",
    ],
    [{ host: "host-1" }, "host host-1 is in two zones, local/zone-1 and local/zone-2"],
  ])("a second member with %j", (other, sentence) => {
    expect(problems({ members: [first, member(2, other)] })).toContain(sentence);
  });

  test.each([
    [{ name: "a" }, "the 'default' namespace is missing; every cluster must have it"],
    [
      { policy: "counter" },
      "namespace default: policy counter is not supported; use siblings or lww or strong or merge",
    ],
    [{ n: 8 }, "namespace default: n is 8; it must be an integer from 1 to 7"],
    [{ n: 0 }, "namespace default: n is 0; it must be an integer from 1 to 7"],
  ])("a namespace with %j", (other, sentence) => {
    expect(problems({ namespaces: [{ name: "default", policy: "lww", n: 1, ...other }] })).toContain(
      sentence,
    );
  });

  test("a namespace listed twice", () => {
    const one = { name: "default", policy: "siblings", n: 3 };
    expect(problems({ namespaces: [one, one] })).toEqual(["namespace default is listed twice"]);
  });

  test("all problems are reported together, up to a limit", () => {
    const bad = members(100).map((each) => ({ ...each, weight: 0 }));
    const said = problems({ members: bad, cluster: "?" });
    expect(said).toHaveLength(21);
    expect(said.at(-1)).toBe("and 81 more");
  });

  test("values exactly at their limits are accepted", () => {
    const name = "x".repeat(64);
    const topology = formed({
      cluster: name,
      members: [
        member(2 ** 32 - 1, {
          name,
          host: name,
          weight: 1000,
          peer: { host: "::1", port: 65_535 },
          resp: { host: "example.org", port: 1 },
          http: { host: "0.0.0.0", port: 1 },
        }),
        ...members(999),
      ],
      namespaces: [{ name: "default", policy: "siblings", n: 7 }, ...manyNamespaces.slice(0, 999)],
      partitions: 1024,
    });
    expect(topology.members).toHaveLength(1000);
    expect(topology.namespaces).toHaveLength(1000);
    expect(checkPlacement(topology)).toEqual([]);
    expect(formed({ partitions: 16_384 }).preferenceLists).toHaveLength(16_384);
  });
});
