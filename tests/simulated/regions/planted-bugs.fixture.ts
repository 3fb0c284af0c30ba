/** Patches that each remove one rule of global keys from core (design/regions.md#global-keys). */
import { patch } from "../../../packages/sim/src/mutants/mutant.ts";

const KEYS = "algorithms/version/global-keys.ts";

export const BUGS = {
  neverGlobal: [
    patch(
      KEYS,
      "if (record === null || extensionLength(record) === 0) return false;",
      "if (true) return false;",
    ),
  ],
  hidesNothing: [
    patch("algorithms/version/record.ts", "live.findLast(isGlobalVersion) ?? ", ""),
    patch("algorithms/version/last-writer.ts", " || isLiveVersion(last, nowMs)", ""),
  ],
  expiredIsPlain: [patch(KEYS, '(kind === "value" || expiryMs !== 0)', 'kind === "value" && expiryMs === 0')],
  contextFreesLock: [patch(KEYS, "return !isDeleted && ", "return false && ")],
  dropsSiblings: [
    patch("coordinator/cas/evaluate.ts", "hasContext(request) && rules.policy.hasPlainWrites", "false"),
  ],
  keepsTtlOrigin: [patch("coordinator/cas/evaluate.ts", "keepsTtl && !isFirstGlobal", "keepsTtl")],
  carriesNothing: [patch("coordinator/cas/conditional-route.ts", "if (isLocal || ", "if (true || ")],
  staysGlobal: [patch(KEYS, ' && (kind === "value" || expiryMs !== 0)', "")],
  stopsHalfway: [patch("coordinator/read/global-key-refusal.ts", "if (isGlobal) ", "if (false) ")],
  overtakesLock: [patch("coordinator/cas/batch-rules.ts", "return ALL_REGIONS;", "return topology.region;")],
  skipsRound: [patch(KEYS, "some(({ base }) => base === undefined)", "some(() => false)")],
  forgetsContext: [patch("coordinator/cas/evaluate.ts", "member === CAS_MEMBER || !isCredible", "true")],
};
