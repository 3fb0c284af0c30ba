/** Runs a program to completion and captures its output. */
import { spawn, spawnSync } from "node:child_process";
import { BenchFailure } from "./failure.ts";

export interface ProgramOutput {
  readonly code: number | null;
  readonly out: string;
  readonly err: string;
}

/** Rejects only if the program cannot be started. The caller must check the exit code. */
export function runProgram(program: string, words: readonly string[]): Promise<ProgramOutput> {
  return new Promise((resolve, reject) => {
    const child = spawn(program, words, { stdio: ["ignore", "pipe", "pipe"] });
    // Kill the child when this process exits. A tool that keeps running after Ctrl-C would otherwise be left behind.
    const end = () => child.kill("SIGKILL");
    process.once("exit", end);
    let out = "";
    let err = "";
    child.stdout.on("data", (chunk: Buffer) => (out += chunk.toString()));
    child.stderr.on("data", (chunk: Buffer) => (err += chunk.toString()));
    child.once("error", (error) => {
      process.off("exit", end);
      reject(new BenchFailure("LOAD", `${program} cannot be run: ${error.message}`));
    });
    child.once("close", (code) => {
      process.off("exit", end);
      resolve({ code, out, err });
    });
  });
}

/** Runs `program` with the arguments `words` and returns its first line of output, or null if it is not installed. */
export function firstLineOf(program: string, words: readonly string[]): string | null {
  const { error, stdout } = spawnSync(program, words, { encoding: "utf8" });
  return error === undefined ? (stdout.split("\n")[0] ?? "") : null;
}
