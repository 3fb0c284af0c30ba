/** Planted bugs in versions, contexts, clocks, expiry and member identity. */
import { type Mutant, SAFETY, patch } from "./mutant.ts";

export const CAUSALITY_BUGS: readonly Mutant[] = [
  {
    name: "overwrite covers only its coordinator",
    description:
      "replicas do not report the versions that an overwrite missed, so a replica that has just returned creates siblings",
    patches: [
      patch(
        "replication/replica/replica.ts",
        "this.#uncovered = uncovered(held, this.record, written.dot);",
        ";",
      ),
    ],
    checkers: ["resurrection"],
    configSeed: 13,
  },
  {
    name: "write with context treated as overwrite",
    description: "a write with a context supersedes versions that its client had not seen",
    patches: [
      patch(
        "coordinator/write/put-operation.ts",
        "if (seen === null) return writeOver(",
        "if (true) return writeOver(",
      ),
    ],
    checkers: SAFETY,
    configSeed: 1,
  },
  {
    name: "delta sent with the full version vector",
    description:
      "a write with a context carries only its own version, but a version vector that covers all siblings",
    patches: [
      patch(
        "algorithms/version/reconcile.ts",
        "const kept = versionsOf(held).filter((old) => !hasSeen(seen, old.dot));",
        "const kept = [];",
      ),
    ],
    checkers: SAFETY,
    configSeed: 1,
  },
  {
    name: "context ignored",
    description: "a write with a context supersedes nothing, so resolved siblings reappear",
    patches: [
      patch(
        "algorithms/version/reconcile.ts",
        "const kept = versionsOf(held).filter((old) => !hasSeen(seen, old.dot));",
        "const kept = versionsOf(held).filter((old) => old.kind === 'value');",
      ),
    ],
    checkers: ["resurrection", "visibility"],
    configSeed: 3,
  },
  {
    name: "merge keeps the newest",
    description: "the last writer wins where siblings were promised",
    patches: [
      patch(
        "algorithms/version/reconcile.ts",
        "versions.filter((version) => !isOvertaken(version, context))",
        "versions.filter((version) => !isOvertaken(version, context)).sort((x, y) => y.dot.clock - x.dot.clock).slice(0, 1)",
      ),
    ],
    checkers: SAFETY,
    configSeed: 7,
  },
  {
    name: "merge keeps everything",
    description: "a version that one replica has superseded is restored from the other",
    patches: [patch("algorithms/version/reconcile.ts", "!covers(contextOf(a), dot)", "!hasDot(a, dot)")],
    checkers: ["resurrection", "visibility"],
    configSeed: 14,
  },
  {
    name: "plain GET shows nothing",
    description: "a plain GET selects its value by a different rule than the read that it is based on",
    patches: [
      patch(
        "coordinator/read/get-operation.ts",
        "return liveVersionOf(this.record, this.#lww, this.nowMs);",
        "return null;",
      ),
    ],
    checkers: ["quorum"],
    configSeed: 1,
  },
  {
    name: "token of another key",
    description: "a context token is accepted for any key",
    patches: [patch("algorithms/version/context-token.ts", "if (!sameKey)", "if (bytes.length === 0)")],
    checkers: ["tokens"],
    configSeed: 4,
  },
  {
    name: "time to live is lost",
    description: "a value with a TTL never expires",
    patches: [patch("coordinator/write/build-record.ts", '"value", expiryMs,', '"value", expiryMs: 0,')],
    checkers: ["expiry"],
    configSeed: 21,
  },
  {
    name: "clock from the future adopted",
    description: "one clock that is an hour ahead pulls all other clocks forward",
    patches: [
      patch("algorithms/version/hlc.ts", "return this.aheadMs(clock) > this.#driftMs;", "return false;"),
      patch("cluster/peers/peer-clocks.ts", "aheadMs > limits.maxClockDriftMs", "false"),
    ],
    checkers: ["expiry"],
    configSeed: 9,
  },
  {
    name: "request age ignored after a pause",
    description:
      "a request that waited in a socket overwrites its client's later write through another member",
    patches: [patch("control/stall-watch.ts", "return this.#lateMs;", "return 0;")],
    checkers: ["deadlines"],
    configSeed: 20,
  },
  {
    name: "wiped member counts immediately",
    description: "a member that has lost acknowledged writes counts toward quorums",
    patches: [
      patch(
        "cluster/peers/hello-check.ts",
        "return this.#checkDirectoryId(hello) ?? this.#checkDirectoryFreshness(hello);",
        'return { outcome: "agreed" };',
      ),
    ],
    checkers: ["recovery"],
    configSeed: 5,
  },
  {
    name: "a member counts before it has caught up",
    description: "the data that the member lost is on replicas that it has not synchronized with yet",
    patches: [
      patch("membership/recovery/recovery.ts", "this.#waitsFor().length > 0", "false"),
      patch("membership/recovery/recovery.ts", "peersIn(goal.awaited()).length === 0", "true"),
    ],
    checkers: ["recovery"],
    configSeed: 9,
  },
  {
    name: "Clock port bypassed",
    description: "an actor ID is derived from the host's clock, which differs on each replay",
    patches: [
      patch(
        "replication/replica/timestamp-issuer.ts",
        "const start = this.clock.issue(0);",
        "const start = this.clock.issue(0 * Date.now());",
      ),
    ],
    checkers: ["guard"],
    configSeed: 1,
  },
  {
    name: "Random port bypassed",
    description: "a dot depends on the host's random number generator, and the guard's error is swallowed",
    patches: [
      patch(
        "replication/replica/timestamp-issuer.ts",
        "const issued = this.clock.issue(floor);",
        "let blur = 0; try { blur = Math.floor(2 * Math.random()); } catch {} const issued = this.clock.issue(floor + blur);",
      ),
    ],
    checkers: ["guard"],
    configSeed: 1,
  },
];
