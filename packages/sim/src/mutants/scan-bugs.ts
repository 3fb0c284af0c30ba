/** Planted bugs in scans of all keys. */
import { type Mutant, patch } from "./mutant.ts";

export const SCAN_BUGS: readonly Mutant[] = [
  {
    name: "scan asks one replica",
    trap: "a replica that has missed something speaks for all",
    patches: [patch("coordinator/scan/scan-plan.ts", "replicasNeeded(QUORUM, replicas.length, extra)", "1")],
    checkers: ["walks"],
    world: 16,
  },
  {
    name: "scan passes over the rest of a range",
    trap: "a page that ended before its range is taken for the whole range",
    patches: [patch("coordinator/scan/scan-operation.ts", "const end = this.#end;", "const end = null;")],
    checkers: ["walks"],
    world: 13,
  },
  {
    name: "corrupt record passed over by a scan",
    trap: "a record that cannot be read passes for one that is not there",
    patches: [patch("coordinator/scan/scan-merge.ts", "corrupt = true;", ";")],
    checkers: ["walks"],
    world: 170,
  },
  {
    name: "deleted keys are listed",
    trap: "a scan shows what it has a record of, tombstones too",
    patches: [patch("coordinator/scan/scan-operation.ts", "this.#isLive(found.head, nowMs)", "true")],
    checkers: ["walks"],
    world: 27,
  },
];
