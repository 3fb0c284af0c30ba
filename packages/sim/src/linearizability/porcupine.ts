/**
 * Builds and runs the Go program in `packages/sim/porcupine`, which gives histories and a model of Redis to
 * porcupine.
 */
import { execFile, spawnSync } from "node:child_process";
import { appendFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { promisify } from "node:util";
import type { KeyHistory } from "./history.ts";

/** These relative paths resolve to the same places from `src` and from `dist`. */
const SOURCE = fileURLToPath(new URL("../../porcupine", import.meta.url));
const PROGRAM = fileURLToPath(new URL("../../dist/porcupine-check", import.meta.url));

export interface PorcupineResult {
  readonly key: string;
  /** `inconclusive`: the search timed out. */
  readonly verdict: "linearizable" | "not linearizable" | "inconclusive";
}

export interface CheckOptions {
  /** Makes no exceptions for plain reads. */
  readonly isStrict?: boolean;
  /** The limit of the search for one key. */
  readonly timeoutMs?: number;
}

/** Downloads porcupine unless Go has it already. Returns what is missing and how to get it, or "". */
export function missingTools(): string {
  const { error, status, stderr } = spawnSync("go", ["mod", "download"], { cwd: SOURCE, encoding: "utf8" });
  if (error !== undefined)
    return (
      "The checker, porcupine, needs Go 1.19 or newer, and there is no `go` on the PATH.\n" +
      "Install it with `apt-get install golang-go` or `brew install go`, or see https://go.dev/doc/install."
    );
  return status === 0
    ? ""
    : `Go could not download porcupine. Check the network and \`go env GOPROXY\`.\n${stderr}`;
}

export async function buildChecker(): Promise<void> {
  await promisify(execFile)("go", ["build", "-buildvcs=false", "-o", PROGRAM, "."], { cwd: SOURCE });
}

/**
 * Writes `history.jsonl` into `folder`, and next to it a visualization, `KEY.html`, of each key that does not
 * pass.
 */
export async function check(
  histories: readonly KeyHistory[],
  folder: string,
  { isStrict = false, timeoutMs = 120_000 }: CheckOptions = {},
): Promise<PorcupineResult[]> {
  const file = join(folder, "history.jsonl");
  writeFileSync(file, "");
  for (const history of histories) appendFileSync(file, `${JSON.stringify(history)}\n`);
  const words = [`-strict=${isStrict}`, `-timeout=${timeoutMs}ms`, file];
  const { stdout } = await promisify(execFile)(PROGRAM, words, { maxBuffer: Infinity });
  const lines = stdout.split("\n");
  return histories.map(({ key }, at) => {
    if (lines[at] === `${key} Ok`) return { key, verdict: "linearizable" };
    return { key, verdict: lines[at] === `${key} Illegal` ? "not linearizable" : "inconclusive" };
  });
}
