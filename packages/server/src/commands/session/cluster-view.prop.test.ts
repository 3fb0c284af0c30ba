import fc from "fast-check";
import { expect, test } from "vitest";
import { SLOTS, formTopology, seenFrom, type MemberId, type Topology } from "@kvorum/core";
import { ClusterView } from "./cluster-view.ts";
import { MemoryMember, testMember } from "../../fixtures/resp/memory-member.fixture.ts";

interface Shape {
  readonly members: number;
  readonly zones: number;
  readonly n: number;
  readonly weights: readonly number[];
  readonly unreachable: readonly number[];
}

const shapes: fc.Arbitrary<Shape> = fc.record({
  members: fc.integer({ min: 1, max: 12 }),
  zones: fc.integer({ min: 1, max: 4 }),
  n: fc.integer({ min: 1, max: 5 }),
  weights: fc.array(fc.integer({ min: 1, max: 200 }), { minLength: 12, maxLength: 12 }),
  unreachable: fc.uniqueArray(fc.integer({ min: 2, max: 12 }), { maxLength: 3 }),
});

function topologyOf({ members, zones, n, weights }: Shape): Topology {
  const formed = formTopology({
    cluster: "test",
    partitions: 16,
    maxFallbacks: 2,
    members: Array.from({ length: members }, (_, at) => ({
      ...testMember(at + 1),
      zone: `zone-${at % zones}`,
      weight: weights[at] ?? 100,
    })),
    namespaces: [{ name: "default", policy: "siblings", n: Math.min(n, members) }],
  });
  if (!formed.ok) throw new Error(formed.problems.map(({ text }) => text).join("; "));
  return formed.topology;
}

test("in any cluster, a slot's node list depends only on its master", () => {
  fc.assert(
    fc.property(shapes, (shape) => {
      const member = new MemoryMember();
      member.topology = topologyOf(shape);
      for (const id of shape.unreachable) member.unreachable.add(id);
      const view = new ClusterView(member);
      const listed = new Map<MemberId | undefined, string>();
      let next = 0;
      for (const { first, last, members } of view.ranges()) {
        expect(first).toBe(next);
        next = last + 1;
        const ids = members.map(({ id }) => id);
        expect(new Set(ids).size).toBe(Math.min(shape.n, shape.members));
        expect(listed.get(ids[0]) ?? ids.join()).toBe(ids.join());
        listed.set(ids[0], ids.join());
      }
      expect(next).toBe(SLOTS);
      expect(view.shards()).toHaveLength(listed.size);
    }),
  );
});

/** Member 7 has no partitions. Members 1 to 3 are in `eu`, and 4 to 6 in `us`. */
const seventhMembers = fc.oneof(
  fc.record({ region: fc.constantFrom("eu", "us"), state: fc.constantFrom("leaving", "left") }),
  fc.record({ region: fc.constant("removed"), state: fc.constantFrom("leaving", "left") }),
  fc.record({ region: fc.constant("announced") }),
);

test("a member names only its own region, because a client would not return from another", () => {
  const regionOf = (id: MemberId): string => (id <= 3 ? "eu" : "us");
  const formed = formTopology({
    cluster: "test",
    partitions: 16,
    maxFallbacks: 2,
    members: [1, 2, 3, 4, 5, 6].map((id) => ({ ...testMember(id), region: regionOf(id) })),
    namespaces: [{ name: "default", policy: "merge", n: 3 }],
  });
  if (!formed.ok) throw new Error("the topology is invalid");
  fc.assert(
    fc.property(seventhMembers, fc.integer({ min: 1, max: 7 }), (seventh, id) => {
      const members = [...formed.topology.members, { ...testMember(7), ...seventh }];
      const own = id === 7 ? seventh.region : regionOf(id);
      // The clients of a removed region have to go elsewhere.
      fc.pre(own !== "removed");
      const announced = { name: "announced", isWitness: false };
      const topology = seenFrom({ ...formed.topology, members, announced }, own);
      const view = new ClusterView(Object.assign(new MemoryMember(), { id, topology }));
      const listed = view.ranges().flatMap((range) => range.members);
      expect(new Set([...listed, ...view.nodes()].map(({ region }) => region))).toEqual(new Set([own]));
      expect(listed.some((member) => member.id === 7)).toBe(seventh.region === own);
    }),
  );
});
