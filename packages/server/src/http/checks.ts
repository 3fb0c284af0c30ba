/** The request checks, errors and files shared by members and the console server of `kvorum dev`. */
export { isCrossOrigin, isOwnHost } from "./host-check.ts";
export { PROBLEM_TYPE, HttpProblem } from "./problem.ts";
export { ConsoleFiles } from "./console-files.ts";
