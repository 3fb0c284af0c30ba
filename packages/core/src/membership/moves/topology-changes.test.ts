import { expect, test, vi } from "vitest";
import { OUTCOMES, type OutcomeCode } from "../../base/outcome.ts";
import type { CallResult } from "../../replication/calls/calls.ts";
import { OneReplica, NAMESPACE } from "../../fixtures/repair/one-replica.fixture.ts";
import type { PeerLinks } from "../../cluster/peers/links.ts";
import { type States, placedOn, withStates } from "../../fixtures/membership/placement.fixture.ts";
import { memberAt } from "../../fixtures/algorithms/cluster.fixture.ts";
import { topologyText } from "../../algorithms/ring/topology-text.ts";
import { followedBy } from "../../cluster/topology/succession.ts";
import type { TopologyRequest } from "../../cluster/topology/topology-request.ts";
import type { TopologyVoteResult } from "../voting/topology-proposer.ts";
import { StepProposer, TopologyChanges } from "./topology-changes.ts";

type Answered = (result: CallResult<TopologyVoteResult>) => void;

const PAUSE = { kind: "pause", isPaused: true } as const;

/** Member 1 of four. The test answers its proposals, which wait in `proposals`. */
class Harness extends OneReplica {
  silent: readonly number[] = [];
  outcome = "open";
  readonly proposals: Answered[] = [];
  readonly links: Partial<PeerLinks> = {
    linked: (id) => !this.silent.includes(id),
    reachable: (id) => !this.silent.includes(id),
    epochOf: () => 1,
    protocolOf: () => 18,
    rollbacks: { hasRestartedInIsolation: false } as PeerLinks["rollbacks"],
    gossip: { behind: (): unknown[] => [] } as PeerLinks["gossip"],
    onIterationEnd: vi.fn<() => void>(),
    onAdopted: vi.fn<() => void>(),
  };
  readonly changes = new TopologyChanges(
    this.depsWith({
      links: this.links,
      onAdopted: vi.fn<() => void>(),
      random: { u32: () => 0 },
      calls: {
        call: (_to: number, _call: unknown, _request: unknown, ended: unknown) =>
          void this.proposals.push(ended as Answered),
      },
    }),
  );

  constructor(states: States = {}) {
    super(null);
    this.change({ ...withStates(4, states), ...placedOn([1, 2, 3]), replicas: 3, lastMemberId: 4 });
  }

  ask(request: TopologyRequest): this {
    this.changes.changeMembers(request, 1_000, (code, text) => (this.outcome = `${code} ${text}`.trim()));
    return this;
  }

  /** Answers the oldest proposal, and returns the outcome of the request 100 ms later. */
  answer(code: OutcomeCode, verdict: TopologyVoteResult = "chosen"): string {
    this.proposals.shift()?.({ code, reply: code === "OK" ? verdict : null, bytes: 0, deadline: 0 });
    this.run(100);
    return this.outcome;
  }
}

const remove = (state: "leaving" | "lost") => ({ kind: "remove", member: 4, state }) as const;
const MOVED = memberAt(4, { host: "host-4", zone: "zone-4", weight: 100 });
const rejoin = (options = MOVED) => ({ kind: "add", spec: options, replaces: null }) as const;

test.each<[string, string, TopologyRequest, silent?: number[], States?]>([
  ["removing a running member", "OK", remove("leaving")],
  ["removing a silent member again", "OK", remove("leaving"), [4], { 4: "leaving" }],
  ["declaring a connected member lost again", "OK", remove("lost"), [], { 4: "lost" }],
  [
    "declaring a running member lost as part of a batch",
    "still responding",
    { kind: "several", changes: [remove("lost")] },
  ],
  ["abandoning a running member", "still responding", { kind: "abandon", members: [4] }],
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
    "a feed in a region where half the members are down",
    "OK",
    { kind: "reader", name: "feed:a", region: "local", isListed: true },
    [3, 4],
  ],
])("the reply to %s contains '%s'", (_, outcome, request, silent = [], states = {}) => {
  expect(Object.assign(new Harness(states), { silent }).ask(request).answer("OK")).toContain(outcome);
});

test.each<[answers: (OutcomeCode | "no-quorum")[], outcome: string]>([
  [["no-quorum", "no-quorum"], "retried"],
  [["no-quorum", "no-quorum", "no-quorum"], "QUORUM too few members can be reached"],
  [["DISKFULL", "no-quorum", "no-quorum"], "DISKFULL"],
  [["CONFLICT", "CONFLICT", "CONFLICT", "EPOCH", "EPOCH", "EPOCH"], "retried"],
  [["UNKNOWN", "no-quorum", "no-quorum", "no-quorum"], "outcome unknown"],
  [["QUORUM", "no-quorum", "no-quorum", "no-quorum"], "outcome unknown"],
  [["UNKNOWN", "OK"], "OK"],
])("when three voters answer %j, the proposal ends with: %s", (answers, outcome) => {
  const harness = new Harness().ask(PAUSE);
  for (const answer of answers)
    harness.answer(answer === "no-quorum" ? "OK" : answer, answer === "OK" ? "chosen" : "no-quorum");
  expect(harness.proposals.length > 0 ? "retried" : harness.outcome).toContain(outcome);
});

test("a chosen proposal waits until its deadline for a peer that is behind, and an unanswered one times out", () => {
  const [chosen, unanswered] = [new Harness().ask(PAUSE), new Harness().ask(PAUSE)];
  Object.assign(chosen.links.gossip ?? {}, { behind: () => [{}] });
  expect(chosen.answer("OK")).toBe("open");
  for (const harness of [chosen, unanswered]) harness.run(1_000);
  expect([chosen.outcome, unanswered.answer("OK")]).toEqual(["OK", "TIMEOUT"]);
});

test("while a rival's topology is being saved, no older one is saved and nothing is proposed again", () => {
  const harness = new Harness().ask(PAUSE);
  const textOf = (epoch: number) => topologyText(followedBy(harness.topology.current, {}, epoch));
  harness.storage.held = true;
  harness.changes.receive(textOf(4));
  harness.changes.receive(textOf(3));
  harness.answer("OK", "superseded");
  expect([harness.storage.waiting, harness.proposals.length]).toEqual([1, 0]);
});

test("a failed creation returns no namespace, even if another member has created it meanwhile", () => {
  const [harness, onNamespaceCreated] = [new Harness(), vi.fn<() => void>()];
  const options = { name: "new", policy: "siblings", n: 3 } as const;
  harness.changes.createNamespace({ ...options, timeoutMs: 1_000 }, { onNamespaceCreated }, 0);
  harness.change({ namespaces: [{ ...NAMESPACE, ...options, id: 2 }], lastNamespaceId: 2 });
  harness.run(1_100);
  expect(onNamespaceCreated.mock.calls).toEqual([[0, "TIMEOUT", "", null]]);
});

test("the refusal of a step is reported only when it persists", () => {
  const harness = Object.assign(new Harness(), { silent: [2, 3] });
  const proposer = new StepProposer(harness.changes);
  const refuseStep = (): void => {
    proposer.propose((current) => followedBy(current, { isPaused: true }));
    harness.answer("DISKFULL");
  };
  refuseStep();
  expect(harness.changes.refusal).toBeNull();
  for (let second = 0; second < 4; second++) {
    harness.run(1_000);
    refuseStep();
  }
  expect(harness.changes.refusal?.text).toBe(OUTCOMES.DISKFULL.text);
});
