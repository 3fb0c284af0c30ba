/** Planted bugs in last-writer-wins namespaces and in the conflict ledger. */
import { type Mutant, patch } from "./mutant.ts";

export const CONFLICT_BUGS: readonly Mutant[] = [
  {
    name: "losing write not logged",
    description: "among concurrent writes, the highest dot wins and the others are silently dropped",
    patches: [
      patch(
        "replication/ledger/conflict-ledger.ts",
        'this.#enter(storageKey, "concurrent", loser, winner.dot, "fsync");',
        ";",
      ),
    ],
    checkers: ["durability"],
    configSeed: 126,
  },
  {
    name: "ledger entry written after the ack",
    description:
      "the ledger entry is written after the record that drops the version, and a crash occurs in between",
    patches: [
      patch(
        "replication/ledger/conflict-ledger.ts",
        "this.#deps.storage.append(key, row, durability, { onStored, onRows: () => this.onRows() }, 0);",
        "this.#deps.timers.after(Object.assign(new Timer(), { onTimer: () => this.#deps.storage.append(key, row, durability, { onStored }, 0) }), 500);",
      ),
    ],
    checkers: ["durability"],
    configSeed: 2069,
  },
  {
    name: "winner chosen by member, then clock",
    description:
      "the winner may be older than a version that superseded others, so merges depend on their order (counterexample 23)",
    patches: [
      patch(
        "algorithms/version/last-writer.ts",
        "compareStamps(a.base ?? stampOf(a.dot), b.base ?? stampOf(b.dot))",
        "a.dot.member - b.dot.member",
      ),
    ],
    checkers: ["agreement", "durability", "quorum"],
    configSeed: 62,
  },
];
