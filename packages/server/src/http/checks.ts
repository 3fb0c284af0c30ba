/** The checks and errors that the console's address under `kvorum dev` shares with members. */
export { isFromForeignPage, isOwnHost } from "./host-check.ts";
export { PROBLEM_TYPE, Problem } from "./problem.ts";
