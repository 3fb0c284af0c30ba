import fc from "fast-check";
import { describe, expect, test } from "vitest";
import type { MemberInfo } from "../../model/member.ts";
import type { NamespaceInfo } from "../../model/namespace.ts";
import type { Topology } from "../../model/topology.ts";
import { memberAt, topologyWith } from "../../fixtures/algorithms/cluster.fixture.ts";
import { describeDifference, printable, topologyDigest, topologyText } from "./topology-text.ts";

function member(id: number, other: Partial<MemberInfo> = {}): MemberInfo {
  return { ...memberAt(id, { host: `host-${id}`, zone: "a", weight: 1 }), ...other };
}

const SIDES = ["on m1", "on m2"] as const;
const DEFAULT: NamespaceInfo = {
  id: 1,
  name: "default",
  policy: "siblings",
  n: 3,
  decision: { regions: [1], since: 0, actorEpoch: 0 },
};

function text(other: Partial<Topology> = {}): string {
  const {
    preferenceLists = [
      { replicas: [1, 2], fallbacks: [] },
      { replicas: [2, 1], fallbacks: [3, 4] },
    ],
  } = other;
  const topology = topologyWith([member(1), member(2)], 3, preferenceLists);
  return topologyText({ ...topology, cluster: "demo", ...other });
}

test("the canonical text format is stable", () => {
  expect(text().split("\n")).toEqual([
    "kvorum topology 19",
    "cluster demo",
    "epoch 1",
    "last-member-id 2",
    "last-namespace-id 1",
    "partitions 2",
    "replicas 2",
    "system 1:0:0",
    "member 1 member-1 host-1 a local 1",
    "member 2 member-2 host-2 a local 1",
    "namespace 1 default siblings 3 1:0:0",
    "region 1 local full",
    "list 1,2 -",
    "list 2,1 3,4",
  ]);
});

test("namespace settings are written only if set, and differences in them are reported", () => {
  const theirs = text({ namespaces: [{ ...DEFAULT, database: 2 }] });
  expect(theirs).toContain("\nnamespace 1 default siblings 3 1:0:0 database=2\n");
  expect(describeDifference(text(), theirs, SIDES)).toEqual([
    expect.stringMatching(/^namespace default: database .*not set.*2/),
  ]);
});

test("any change to the agreed topology changes the digest", () => {
  const changes: Partial<Topology>[] = [
    {},
    { cluster: "other" },
    { epoch: 2 },
    { replicas: 1 },
    { members: [member(1)] },
    ...(["name", "host", "zone", "region"] as const).map((field) => ({
      members: [member(1), member(2, { [field]: "x" })],
    })),
    { members: [member(1), member(2, { weight: 2 })] },
    { namespaces: [{ ...DEFAULT, n: 2 }] },
    { namespaces: [{ ...DEFAULT, id: 2 }] },
    { namespaces: [DEFAULT, { ...DEFAULT, id: 2, name: "more" }] },
    { preferenceLists: [{ replicas: [1, 2], fallbacks: [] }] },
    { preferenceLists: [2, 1].map((first) => ({ replicas: [first, 3 - first], fallbacks: [] })) },
  ];
  const digests = changes.map((change) => Buffer.from(topologyDigest(text(change))).toString("hex"));
  expect(new Set(digests).size).toBe(changes.length);
});

describe("the reported difference", () => {
  test("is empty for equal texts", () => {
    expect(describeDifference(text(), text(), SIDES)).toEqual([]);
  });

  test.each<[string, Partial<Topology>, readonly string[]]>([
    ["another cluster", { cluster: "prod" }, ["cluster is demo on m1 but prod on m2"]],
    ["another epoch", { epoch: 7 }, ["epoch is 1 on m1 but 7 on m2"]],
    ["a missing member", { members: [member(1)] }, ["member 2 (member-2) is listed only on m1"]],
    [
      "additional members",
      { members: [member(1), member(2), member(3), member(10)] },
      ["member 3 (member-3) is listed only on m2", "member 10 (member-10) is listed only on m2"],
    ],
    [
      "several fields of a member",
      {
        members: [member(1, { zone: "b", weight: 5 }), member(2, { name: "two" })],
      },
      [
        "member 1: zone is a on m1 but b on m2",
        "member 1: weight is 1 on m1 but 5 on m2",
        "member 2: name is member-2 on m1 but two on m2",
      ],
    ],
    [
      "a namespace's replication factor, without the resulting placement changes",
      {
        namespaces: [{ ...DEFAULT, n: 2 }],
        replicas: 1,
        preferenceLists: [1, 2].map(() => ({ replicas: [1], fallbacks: [2] })),
      },
      ["namespace default: n is 3 on m1 but 2 on m2"],
    ],
    [
      "an additional namespace",
      { namespaces: [DEFAULT, { ...DEFAULT, id: 2, name: "carts" }] },
      ["namespace carts is listed only on m2"],
    ],
    [
      "the partition count",
      { preferenceLists: [{ replicas: [1, 2], fallbacks: [] }] },
      ["partitions is 2 on m1 but 1 on m2"],
    ],
    ["only a derived field", { replicas: 1 }, ["replicas is 2 on m1 but 1 on m2"]],
    [
      "only the placement",
      { preferenceLists: [1, 2].map(() => ({ replicas: [1, 2], fallbacks: [] })) },
      [
        "1 of 2 partitions are placed differently, starting with partition 1: replicas 2,1, fallbacks 3,4 in region local on m1 but " +
          "replicas 1,2, fallbacks - in region local on m2; the two members run different releases or have different maxFallbacks",
      ],
    ],
    [
      "only the namespace IDs",
      { namespaces: [{ ...DEFAULT, id: 9 }] },
      ["numbering of namespaces is 1 default on m1 but 9 default on m2"],
    ],
    [
      "only the order",
      { members: [member(2), member(1)] },
      ["the same entries are listed in a different order"],
    ],
  ])("%s", (_, change, sentences) => {
    expect(describeDifference(text(), text(change), SIDES)).toEqual(sentences);
  });

  test("is truncated after twenty entries", () => {
    const many = Array.from({ length: 30 }, (_, at) => member(at + 100));
    const said = describeDifference(text(), text({ members: [member(1), member(2), ...many] }), SIDES);
    expect(said).toHaveLength(21);
    expect(said.at(-1)).toBe("and 10 more differences");
  });

  const UNKNOWN = ["the topology on m2 is in a format that this release does not support"];

  test.each([
    ["nothing", ""],
    ["another format", text().replace("topology 19", "topology 900")],
    ["an unknown line type", `${text()}\nsecret 1`],
    ["a member line with a missing field", text().replace(" local 1", " 1")],
    ["a member line with extra fields", text().replace(" local 1", " local 1 1 1")],
    ["a duplicate setting", text().replace("epoch 1", "epoch 1\nepoch 1")],
    ["an empty line", `${text()}\n`],
    ["too many lines", `kvorum topology 19${"\nlist 1 2".repeat(70_000)}`],
    ["an oversized text", `kvorum topology 19\ncluster ${"x".repeat(5_000_000)}`],
    ["a line of nothing but spaces", `kvorum topology 19\n${" ".repeat(1_000_000)}`],
  ])("%s is reported as an unsupported format", (_, theirs) => {
    expect(describeDifference(text(), theirs, SIDES)).toEqual(UNKNOWN);
    expect(describeDifference(theirs, text(), SIDES)).toEqual([UNKNOWN[0]?.replace("m2", "m1")]);
  });

  test("never throws on arbitrary input, and contains only printable text", () => {
    const words = fc.constantFrom(
      "member",
      "namespace",
      "list",
      "epoch",
      "1",
      "-",
      "\u001b[2J",
      "__proto__",
      "\ud800",
      "",
    );
    const line = fc.array(words, { maxLength: 11 }).map((all) => all.join(" "));
    const lines = fc.array(fc.oneof(line, fc.string({ unit: "binary" })), { maxLength: 20 });
    const hostile = fc.oneof(
      lines.map((all) => ["kvorum topology 1", ...all].join("\n")),
      fc
        .tuple(fc.nat(300), fc.string({ unit: "binary" }))
        .map(([at, more]) => text().slice(0, at) + more + text().slice(at)),
      fc.string({ unit: "binary" }),
    );
    const other = hostile.filter((theirs) => theirs !== text());
    fc.assert(
      fc.property(other, (theirs) => {
        const said = describeDifference(text(), theirs, SIDES);
        expect(said.length).toBeGreaterThan(0);
        for (const sentence of said) expect(sentence).toMatch(/^[\x20-\x7e]{1,600}$/);
      }),
    );
  });
});

test("printable() returns one short line of plain text", () => {
  expect(printable("member-1")).toBe("member-1");
  expect(printable("a\n\u001b[31mé")).toBe("a??[31m?");
  expect(printable("")).toBe("nothing");
  expect(printable("x".repeat(1000))).toBe(`${"x".repeat(100)}...`);
});

test("the text records moving partitions and leaving members", () => {
  const lists = [
    { replicas: [1, 2], fallbacks: [], since: 3, move: { member: 3, position: 0, stage: "joint" } },
  ] as const;
  const changed = text({ members: [member(1, { state: "leaving" }), member(2)], preferenceLists: lists });
  expect(changed).toContain("member 1 member-1 host-1 a local 1 leaving\n");
  expect(changed).toContain("list 1,2 - 3 3:0:joint");
  expect(describeDifference(text({ preferenceLists: lists }), changed, SIDES)).toEqual([
    "member 1: state is nothing on m1 but leaving on m2",
  ]);
});
