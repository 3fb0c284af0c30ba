/**
 * The stress scenario for competing Paxos proposers (design/decisions.md#planted-bugs), in every use of Paxos
 * and with odd and even numbers of acceptors. In each round, two members that cannot reach each other propose
 * to overlapping sets of acceptors. Links stall at random messages and then break, so the next round finds
 * promises without values, and values that are accepted or even chosen but unknown.
 */
import { DEFAULT_LIMITS, type MemberId, Prng, SYSTEM_NAMESPACE } from "@kvorum/core";
import { toyChange } from "@kvorum/core/for-simulator";
import { checkSizeAtRest, trimNow } from "../checkers/size-at-rest.ts";
import { watchEpochs } from "../checkers/epochs.ts";
import type { SimConfig } from "../environment/config.ts";
import type { CoreCode } from "../environment/core-code.ts";
import { between, oneIn, pick, pickFrom, shuffled } from "../environment/draws.ts";
import type { SimCluster } from "../environment/sim-cluster.ts";
import { NAMESPACE, keyText } from "../workloads/key-bytes.ts";
import { CALM_NETWORK, Script } from "./script.ts";

interface Duel extends Pick<SimConfig, "members" | "regions">, Partial<Pick<SimConfig, "policy">> {
  readonly subject: "topology" | "key" | "system key";
}

/** A seed selects the duel at its position, modulo their number. Every member is an acceptor. */
export const DUELS: readonly Duel[] = [
  { subject: "topology", members: 3 },
  { subject: "topology", members: 5 },
  { subject: "topology", members: 3, regions: 3 },
  { subject: "topology", members: 4, regions: 4 },
  { subject: "key", members: 3, policy: "siblings" },
  { subject: "key", members: 4, policy: "lww" },
  { subject: "key", members: 3, policy: "merge" },
  { subject: "key", members: 3, regions: 3, policy: "strong" },
  { subject: "key", members: 4, regions: 4, policy: "strong" },
  { subject: "system key", members: 3 },
  { subject: "system key", members: 4, regions: 4 },
];
/**
 * A contest is a series of rounds for one epoch or key. A key has many values, so each of its contests tests
 * more.
 */
const CONTESTS = { topology: 25, key: 15, "system key": 8 };
const ROUNDS = 6;
const STEPS = 6;
const ROUND_MS = 30;
/** Members reconnect at once, and do not suspect a stalled link. */
const LIMITS = {
  ...DEFAULT_LIMITS,
  suspectAfterMs: 60_000,
  pingEveryMs: 500,
  redialMsMin: 10,
  redialMsMax: 20,
  hintsMax: 0,
};

/** An append of a unique token. `length` is that of the value after it, if `code` is `OK`. */
interface Append {
  readonly token: string;
  code: string;
  length: number;
}

class Scenario {
  readonly #subject: Duel["subject"];
  /**
   * Whether members trim their acceptor rows in the middle of rounds, as they do in every other series of
   * `DUELS`.
   */
  readonly #trims: boolean;
  readonly #random: Prng;
  readonly #script: Script;
  readonly #sim: SimCluster;
  readonly #pairs: readonly (readonly [MemberId, MemberId])[];
  #appends: Append[] = [];
  #key = "";
  #epoch = 0;
  #proposals = 0;

  constructor(seed: number, code: CoreCode) {
    const {
      subject,
      members,
      regions = 1,
      policy = "siblings",
    } = DUELS[seed % DUELS.length] ?? code.unreachable("no such duel");
    const network = { ...CALM_NETWORK, farUs: 100, dialTimeoutUs: 5_000 };
    const variant = Math.floor(seed / DUELS.length);
    this.#trims = subject !== "topology" && variant % 2 === 1;
    const limits = {
      ...LIMITS,
      requestTimeoutMs: this.#trims ? 1 : LIMITS.requestTimeoutMs,
      // With so small a table, acceptors evict promises while their rounds are running.
      promisesMax: variant % 3 === 2 ? 2 : LIMITS.promisesMax,
    };
    const change = { regions, policy, replicas: members / regions, partitions: 16, limits, network };
    this.#subject = subject;
    this.#random = new Prng(seed).fork("duels");
    this.#script = new Script({ members, seed, code, change });
    this.#sim = this.#script.sim;
    const { ids } = this.#sim;
    this.#pairs = ids.flatMap((a) => ids.filter((b) => b !== a).map((b) => [a, b] as const));
  }

  run(): readonly string[] {
    const sim = this.#sim;
    const forks = watchEpochs(sim);
    this.#script.form();
    if (sim.options.policy === "strong") {
      const regions = sim.ids.map((id) => `region-${id}`);
      sim
        .member(1)
        .process?.api?.changeMembers(
          { kind: "decide", namespace: NAMESPACE, regions },
          1_000,
          () => undefined,
        );
      sim.pass(1_000);
      this.#heal();
    }
    const firstEpoch = sim.latestTopology.epoch;
    for (let contest = 0; contest < CONTESTS[this.#subject]; contest++) {
      this.#key = `key-${contest}`;
      this.#appends = [];
      this.#epoch = sim.latestTopology.epoch;
      for (let round = 0; round < ROUNDS; round++) this.#round();
      if (forks.size > 0) break;
      this.#heal();
      const problems = this.#subject === "topology" ? [] : this.#checkAppends();
      if (problems.length > 0) return problems;
    }
    const untrimmed = this.#trims ? this.#trimAndCheck() : [];
    // Anti-entropy may bring a member its record just after a pass, so only what two passes have missed is a
    // problem.
    const missed =
      untrimmed.length > 0 ? this.#trimAndCheck().filter((each) => untrimmed.includes(each)) : [];
    const isIdle = this.#subject === "topology" && sim.latestTopology.epoch === firstEpoch;
    return [
      ...forks,
      ...missed,
      ...(isIdle ? ["no topology was chosen"] : []),
      ...sim.members.flatMap(({ fatals }) => fatals),
    ];
  }

  #trimAndCheck(): string[] {
    for (const member of this.#sim.members) trimNow(member);
    this.#sim.pass(1_000);
    return checkSizeAtRest(this.#sim, Infinity);
  }

  #round(): void {
    const sim = this.#sim;
    const random = this.#random;
    const ids = shuffled(
      random,
      sim.ids.filter((id) => !this.#knowsResult(id)),
    );
    if (2 * ids.length < sim.ids.length) return;
    const proposers = ids.splice(0, ids.length > 2 ? between(random, 1, 2) : 1);
    const links = proposers.flatMap((proposer) => {
      const half = Math.floor(sim.ids.length / 2);
      return shuffled(random, ids)
        .slice(0, half + pick(random, [-1, 0, 0, 0, 1]))
        .map((id) => [proposer, id]);
    });
    this.#disconnect();
    for (const link of links) sim.healLinks(link);
    sim.passUntil(1_000, () => links.every((link) => sim.isFullyUp(link)));
    const stallOneIn = pick(random, [2, 4, 8]);
    const starts = proposers.map(() => random.below(3));
    for (let step = 0; step < STEPS; step++) {
      // A new rule releases the stalled messages, and may stall them again.
      for (const [a, b] of this.#pairs)
        if (step === 0 || oneIn(random, 4))
          sim.network.hold(a, b, () => this.#knowsResult(a) || oneIn(random, stallOneIn));
      // A slow disk lets the reply to one ballot arrive during the next, even from the proposer's own
      // acceptor.
      for (const { disk } of sim.members) disk.holdSyncs(step < STEPS - 1 && oneIn(random, 8));
      for (const [at, proposer] of proposers.entries()) if (starts[at] === step) this.#propose(proposer);
      if (this.#trims) trimNow(sim.member(pickFrom(random, sim.ids)));
      sim.pass(pick(random, [0.3, 1, 5]));
    }
    this.#disconnect();
    for (const member of sim.members.filter(() => oneIn(random, 12))) {
      member.powerCut("everything");
      member.boot();
    }
    sim.pass(ROUND_MS);
  }

  /** A member that knows the next topology would end the contest by announcing it, so it stays silent. */
  #knowsResult(member: MemberId): boolean {
    return (this.#sim.member(member).process?.api?.topology.epoch ?? 0) > this.#epoch;
  }

  #disconnect(): void {
    const sim = this.#sim;
    const connected = this.#pairs.filter(([a, b]) => !sim.network.isCut(a, b));
    for (const [a, b] of connected) if (a < b) sim.network.reset(a, b);
    // The resets must arrive before the cut, or the members would not notice.
    sim.pass(2);
    for (const [a, b] of connected) sim.network.cut(a, b);
    for (const [a, b] of this.#pairs) sim.network.hold(a, b, null);
  }

  #heal(): void {
    const sim = this.#sim;
    sim.healAll();
    if (!sim.passUntil(60_000, () => sim.isFullyUp(sim.ids) && sim.isSettled(sim.ids)))
      throw new Error("the members do not reunite");
  }

  #propose(member: MemberId): void {
    const { process } = this.#sim.member(member);
    if (this.#subject !== "topology") this.#append(member, pick(this.#random, [ROUND_MS, 10 * ROUND_MS]));
    else if (process?.admits({ onDue: () => undefined }, 0) === true) {
      const request = {
        name: `n${this.#proposals++}`,
        policy: "lww",
        n: this.#sim.options.replicas,
        timeoutMs: ROUND_MS,
      };
      process.api?.createNamespace(request, { onNamespaceCreated: () => undefined }, 0);
    }
  }

  get #namespace(): number {
    return this.#subject === "key" ? NAMESPACE : SYSTEM_NAMESPACE;
  }

  #append(member: MemberId, timeoutMs: number): void {
    const append = { token: `<${this.#proposals++}>`, code: "", length: 0 };
    const request = { ...toyChange("append", append.token), namespace: this.#namespace, timeoutMs };
    this.#appends.push(append);
    this.#script.conditional(member, this.#key, request, ({ code, bytes }) =>
      Object.assign(append, { code, length: bytes === null ? 0 : Number(keyText(bytes)) }),
    );
  }

  /**
   * An acknowledged append must be where its reply says, a refused one must be absent, and none may occur
   * twice.
   */
  #checkAppends(): string[] {
    const last = { code: "", value: "" };
    this.#sim.pass(10 * ROUND_MS);
    this.#script.conditional(
      1,
      this.#key,
      { namespace: this.#namespace, want: "before" },
      ({ code, bytes }) => Object.assign(last, { code, value: bytes === null ? "" : keyText(bytes) }),
    );
    this.#sim.passUntil(3_000, () => last.code !== "");
    if (last.code !== "OK") return [`after the faults, a serial read ends in ${last.code}`];
    const { value } = last;
    return this.#appends.flatMap(({ token, code, length }) => {
      const timesMax = ["OK", "UNKNOWN", "TIMEOUT", ""].includes(code) ? 1 : 0;
      const isRight =
        value.split(token).length - 1 <= timesMax &&
        (code !== "OK" || value.startsWith(token, length - token.length));
      return isRight ? [] : [`the append of ${token} returned ${code} ${length}, but the value is ${value}`];
    });
  }
}

/** Runs the scenario for one seed and returns a description of each problem found. */
export function duelScenario(seed: number, code: CoreCode): readonly string[] {
  return new Scenario(seed, code).run();
}
