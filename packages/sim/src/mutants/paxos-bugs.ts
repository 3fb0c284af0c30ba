/**
 * Planted bugs in conditional writes. Two bugs are left to core's own tests, which find them immediately,
 * while only one seed in a thousand does: an acceptor that accepts a lower ballot after a higher one
 * (`acceptor.prop.test.ts`), and an acceptor that drops its accepted value before that is committed
 * (`unfinished-proposals.test.ts`).
 */
import { type Mutant, patch } from "./mutant.ts";

export const PAXOS_BUGS: readonly Mutant[] = [
  {
    name: "accepts below its promise",
    description: "a preempted proposer gets its value chosen in addition to the later proposer's",
    patches: [patch("algorithms/paxos/acceptor.ts", "compareBallots(ballot, state.promised) < 0", "false")],
    checkers: ["linearizability"],
    configSeed: 107,
  },
  {
    name: "proposal builds on all accepted values",
    description: "a value that lost to a later ballot reappears, so two if-absent writes succeed",
    patches: [
      patch(
        "coordinator/cas/promises.ts",
        "this.#hasUnfinished = true;",
        "[this.#hasUnfinished, this.#committed] = [true, mergeRecords(this.#committed, copyBytes(unfinished))];",
      ),
    ],
    checkers: ["linearizability"],
    configSeed: 102,
  },
  {
    name: "proposal builds on committed values only",
    description: "a proposal ignores a value that was chosen but not yet committed",
    patches: [
      patch(
        "coordinator/cas/promises.ts",
        "return length === 0 ? this.#committed : mergeRecords(this.#committed, this.#unfinished);",
        "return this.#committed;",
      ),
    ],
    checkers: ["linearizability"],
    configSeed: 193,
  },
  {
    name: "uncommitted proposal treated as settled",
    description: "a serial read omits an accepted value that the next serial read returns",
    patches: [patch("coordinator/cas/promises.ts", "this.#allSame && !this.#hasUnfinished", "this.#allSame")],
    checkers: ["linearizability"],
    configSeed: 107,
  },
  {
    name: "serial read trusts the local replica",
    description: "the read misses values that other replicas have chosen since, and returns stale data",
    patches: [
      patch(
        "coordinator/cas/fast-serial-read.ts",
        "else if (this.#acceptors.poll.isReached)",
        "else if (!this.#acceptors.poll.isLost)",
      ),
      // The assertion would stop the member before the checker could see a stale read.
      patch(
        "coordinator/cas/fast-serial-read.ts",
        "this.#promises.isClean && this.#acceptors.poll.isReached,",
        "true,",
      ),
    ],
    checkers: ["linearizability"],
    configSeed: 69,
  },
  {
    name: "one acceptor decides",
    description: "the quorums of two proposers need not overlap",
    patches: [
      patch(
        "algorithms/quorum/regions.ts",
        "new QuorumPoll(region.members, majorityOf(region))",
        "new QuorumPoll(region.members, 1)",
      ),
    ],
    checkers: ["linearizability"],
    configSeed: 16,
  },
  {
    name: "retry ignores its earlier attempt",
    description: "an increment is applied twice if an acceptor accepted its first attempt",
    patches: [patch("coordinator/cas/plan.ts", "if (outcome !== null)", "if (false)")],
    checkers: ["linearizability"],
    configSeed: 96,
  },
  {
    name: "answered as soon as it is accepted",
    description: "a plain majority read misses an acknowledged conditional write",
    patches: [
      patch(
        "coordinator/cas/proposal-operation.ts",
        'commit.state === "reached"',
        'commit.state !== "impossible"',
      ),
    ],
    checkers: ["quorum", "placement", "durability"],
    configSeed: 15,
  },
];
