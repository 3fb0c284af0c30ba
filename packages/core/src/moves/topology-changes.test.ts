import { expect, test, vi } from "vitest";
import { OUTCOMES, type OutcomeCode } from "../base/outcome.ts";
import { utf8Encode } from "../base/utf8.ts";
import { REFUSAL_LOST } from "../coordinator/cas/plan.ts";
import type { Coordinator } from "../coordinator/coordinator.ts";
import type { ConditionalHandler, ConditionalResult } from "../coordinator/request/conditional.ts";
import { OneReplica, twoRegions } from "../forgetting/one-replica.fixture.ts";
import type { PeerLinks } from "../peers/links.ts";
import { type States, placedOn, withStates } from "../recovery/placement.fixture.ts";
import { memberAt } from "../ring/cluster.fixture.ts";
import { topologyText } from "../ring/topology-text.ts";
import { followedBy } from "../topology/succession.ts";
import type { TopologyRequest } from "../topology/topology-request.ts";
import { StepProposer, TopologyChanges } from "./topology-changes.ts";

const PAUSE = { kind: "pause", isPaused: true } as const;

/** Member 1 of four. The test answers its proposals, which wait in `proposals`. */
class World extends OneReplica {
  silent: readonly number[] = [];
  outcome = "open";
  readonly proposals: ConditionalHandler[] = [];
  readonly links: Partial<PeerLinks> = {
    linked: (id) => !this.silent.includes(id),
    epochOf: () => 1,
    behindTopology: () => [],
    onTurnEnd: vi.fn<() => void>(),
    onAdopted: vi.fn<() => void>(),
  };
  readonly changes = new TopologyChanges(
    this.partsWith({ links: this.links, onAdopted: vi.fn<() => void>() }),
    {
      conditional: ({ condition }, handler, _tag) =>
        void (condition === "absent" && this.proposals.push(handler)),
    } as Coordinator,
  );

  constructor(states: States = {}) {
    super(null);
    this.change({ ...withStates(4, states), ...placedOn([1, 2, 3]), replicas: 3, lastId: 4 });
  }

  ask(request: TopologyRequest): this {
    this.changes.changeMembers(request, 1_000, (code, text) => (this.outcome = `${code} ${text}`.trim()));
    return this;
  }

  /** Answers the oldest proposal, and returns the outcome of the request 100 ms later. */
  answer(code: OutcomeCode, text = "", bytes: ConditionalResult["bytes"] = null): string {
    this.proposals
      .shift()
      ?.onConditional(0, { code, text, bytes, existed: false, read: null, receipt: null });
    this.run(100);
    return this.outcome;
  }
}

const remove = (state: "leaves" | "lost") => ({ kind: "remove", member: 4, state }) as const;
const MOVED = memberAt(4, { host: "host-4", zone: "zone-4", weight: 100 });
const rejoin = (wish = MOVED) => ({ kind: "add", wish, replaces: null }) as const;

test.each<[string, string, TopologyRequest, silent?: number[], States?]>([
  ["removing a running member", "OK", remove("leaves")],
  ["removing a silent member again", "OK", remove("leaves"), [4], { 4: "leaves" }],
  ["giving up a connected member again", "OK", remove("lost"), [], { 4: "lost" }],
  ["giving up a running member in a batch", "answer still", { kind: "several", changes: [remove("lost")] }],
  ["abandoning a running member", "answer still", { kind: "abandon", members: [4] }],
  [
    "abandoning all data",
    "no member with",
    { kind: "abandon", members: [2, 3, 4] },
    [2, 3, 4],
    { 1: "left" },
  ],
  ["joining again at the same address", "OK", rejoin(withStates(4).members[3])],
  ["joining again elsewhere after a stop", "OK", rejoin(MOVED), [4]],
  [
    "a feed in a half silent region",
    "OK",
    { kind: "reader", name: "feed:a", region: "local", isListed: true },
    [3, 4],
  ],
])("the answer to %s has '%s'", (_, outcome, request, silent = [], states = {}) => {
  expect(Object.assign(new World(states), { silent }).ask(request).answer("OK")).toContain(outcome);
});

test.each<[OutcomeCode, string, string, string, ((world: World) => void)?]>([
  ["QUORUM", "without a reason", "QUORUM too few members can be reached", ""],
  ["QUORUM", "with a reason", "QUORUM two are down; kvorum status", "two are down"],
  ["QUORUM", "for a lost refusal", "retried", REFUSAL_LOST],
  ["UNKNOWN", "in time", "retried", ""],
  ["UNKNOWN", "at the deadline", "UNKNOWN", "", (world) => world.run(1_000)],
  ["OK", "after the deciding region has changed", "retried", "", (world) => world.change(twoRegions())],
  ["QUORUM", "after the deciding region has changed", "QUORUM", "", (world) => world.change(twoRegions())],
  ["OK", "while a peer is behind", "open", "", ({ links }) => (links.behindTopology = () => [{} as never])],
])("a proposal that gets %s %s is: %s", (code, _, outcome, text, meanwhile) => {
  const world = new World().ask(PAUSE);
  meanwhile?.(world);
  world.answer(code, text);
  expect(world.proposals.length > 0 ? "retried" : world.outcome).toContain(outcome);
});

test("while a rival's topology is being saved, no older one is saved and nothing is proposed again", () => {
  const world = new World().ask(PAUSE);
  const textOf = (epoch: number) => topologyText(followedBy(world.topology.current, {}, epoch));
  world.storage.held = true;
  world.changes.hear(textOf(4));
  world.answer("CONDITION", "", utf8Encode(textOf(3)));
  expect([world.storage.waiting, world.proposals.length]).toEqual([1, 0]);
});

test("a failed creation returns no namespace, even if another member has created it meanwhile", () => {
  const [world, onNamespaceCreated] = [new World(), vi.fn<() => void>()];
  const wish = { name: "new", policy: "siblings", n: 3 } as const;
  world.changes.createNamespace({ ...wish, timeoutMs: 1_000 }, { onNamespaceCreated }, 0);
  world.change({ namespaces: [{ ...wish, id: 2 }] });
  world.answer("TIMEOUT");
  expect(onNamespaceCreated.mock.calls).toEqual([[0, "TIMEOUT", "", null]]);
});

test("steps are proposed one at a time, and their refusal is reported once it has lasted three seconds", () => {
  const world = new World();
  const proposer = new StepProposer(world.changes);
  const reported = ["first", "second", ""].map((text) => {
    for (const isPaused of [true, false]) proposer.propose((current) => followedBy(current, { isPaused }));
    expect(world.proposals).toHaveLength(1);
    world.run(4_000);
    const before = world.changes.refusal?.text;
    world.answer("QUORUM", text);
    return [before, world.changes.refusal?.text];
  });
  expect(reported.flat()).toEqual([
    undefined,
    undefined,
    undefined,
    "second",
    "second",
    OUTCOMES.QUORUM.text,
  ]);
});
