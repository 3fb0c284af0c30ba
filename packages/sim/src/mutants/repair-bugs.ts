/** Planted bugs in hash trees, anti-entropy exchanges, read repair and the scrub. */
import { type Mutant, SAFETY, patch } from "./mutant.ts";

export const REPAIR_BUGS: readonly Mutant[] = [
  {
    name: "hash tree change not logged",
    description:
      "after a crash the hash tree is outdated, so a replica that missed the change appears to be in sync",
    patches: [
      patch(
        "repair/hashtree/hash-trees.ts",
        "this.#disk.log(this.trees.describe(storageKey, before, after));",
        ";",
      ),
    ],
    checkers: ["convergence"],
    configSeed: 38,
  },
  {
    name: "digest includes replaced records",
    description:
      "record digests are added but never subtracted, so identical replicas always appear to differ",
    patches: [patch("repair/hashtree/tree-change.ts", "if (before !== null)", "if (false)")],
    checkers: ["convergence"],
    configSeed: 4,
  },
  {
    name: "deleted keys are counted",
    description: "a key is counted when it gets a value, and remains counted after its deletion",
    patches: [
      patch(
        "repair/hashtree/record-counts.ts",
        "this.#totals?.add(namespace, LIVE",
        "sign > 0 && this.#totals?.add(namespace, LIVE",
      ),
    ],
    checkers: ["counts"],
    configSeed: 5,
  },
  {
    name: "digest depends on the member",
    description: "identical records have different digests on different members",
    patches: [
      patch("member/coordination-deps.ts", "seed: clusterHashOf(topology)", "seed: arguments[0].self"),
    ],
    checkers: ["convergence"],
    configSeed: 3,
  },
  {
    name: "read waits for its repairs",
    description: "a plain read does not return until the stale replicas have stored their repairs",
    patches: [patch("coordinator/read/get-operation.ts", 'repair === "before" &&', 'repair !== "none" &&')],
    checkers: ["liveness"],
    configSeed: 1,
  },
  {
    name: "read repair overwrites the record",
    description: "read repair overwrites the replica's newer writes instead of merging with them",
    patches: [
      patch(
        "replication/replica/record-merge.ts",
        "!supersedes(record, held)",
        "!supersedes(record, held) && this.constructor.name !== 'LocalMerge'",
      ),
    ],
    checkers: ["disks", ...SAFETY],
    configSeed: 13,
  },
  {
    name: "scrub ignores corruption",
    description: "records are read, but their checksums are ignored",
    patches: [patch("repair/hashtree/scrub.ts", "this.#found(copyBytes(key));", ";")],
    checkers: ["scrub"],
    configSeed: 32,
  },
];
