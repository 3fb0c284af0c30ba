/** The parts of the simulator that the benchmarks use. */
export { longestIterations } from "./scenarios/epoch-cost.ts";
export { Fleet, type FleetShape } from "./scenarios/fleet.ts";
export {
  GRAY_FAILURE_NAMES,
  GRAY_SETUPS,
  runGrayFailure,
  runSwitchedOff,
} from "./scenarios/gray-failures.ts";
export { type LoadRequest, REQUEST_KINDS } from "./scenarios/mixed-load.ts";
