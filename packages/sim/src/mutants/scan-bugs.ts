/** Planted bugs in scans of all keys. */
import { type Mutant, patch } from "./mutant.ts";

export const SCAN_BUGS: readonly Mutant[] = [
  {
    name: "scan asks one replica",
    description: "a scan relies on a single replica, which may have missed writes",
    patches: [patch("coordinator/scan/scan-plan.ts", "of quorum)", "of quorum.slice(0, 1))")],
    checkers: ["scans"],
    configSeed: 16,
  },
  {
    name: "scan skips the rest of a range",
    description: "a page that covers part of a range is treated as covering all of it",
    patches: [patch("coordinator/scan/scan-operation.ts", "const end = this.end;", "const end = null;")],
    checkers: ["scans"],
    configSeed: 13,
  },
  {
    name: "scan skips a corrupt record",
    description: "an unreadable record is treated as missing",
    patches: [patch("coordinator/scan/scan-merge.ts", "corrupt = true;", ";")],
    checkers: ["scans"],
    configSeed: 170,
  },
  {
    name: "deleted keys are listed",
    description: "a scan lists every key that has a record, including tombstones",
    patches: [patch("coordinator/scan/scan-operation.ts", "this.#isLive(found.metadata, nowMs)", "true")],
    checkers: ["scans"],
    configSeed: 27,
  },
];
