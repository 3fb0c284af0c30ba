import fc from "fast-check";
import { expect, test } from "vitest";
import { SLOTS, formTopology, type MemberId, type Topology } from "@kvorum/core";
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
