/** Builds the image of the installed package with Podman, for the tests of `deploy`. */
import { execFile } from "node:child_process";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { promisify } from "node:util";
import { eventually, installedPackage, NODE_IMAGE, pause } from "@kvorum/testkit";

/** Runs a program and resolves to its stdout. Rejects with its output if it fails. */
export async function output(
  program: string,
  words: readonly string[],
  options: { readonly cwd?: string; readonly env?: NodeJS.ProcessEnv } = {},
): Promise<string> {
  try {
    const env = { ...process.env, ...options.env };
    return (await promisify(execFile)(program, words, { ...options, env })).stdout;
  } catch (error) {
    if (error instanceof Error && "stdout" in error) error.message += String(error.stdout);
    throw error;
  }
}

export function podman(...words: string[]): Promise<string> {
  return output("podman", words);
}

/** `eventually` with longer pauses, for attempts that start processes. */
export function soon<T>(attempt: () => Promise<T>): Promise<T> {
  return eventually(() => pause(500).then(attempt));
}

/** Unpacks the package into `dir`, and builds its image under the name `image`. */
export async function buildImage(dir: string, image: string): Promise<void> {
  await output("tar", ["xzf", (await installedPackage()).tarball, "-C", dir]);
  const context = join(dir, "package");
  const words = ["--layers=false", "--format=docker", "--build-arg", `NODE_IMAGE=${NODE_IMAGE}`, "-t", image];
  await podman("build", ...words, "-f", join(context, "deploy", "Dockerfile"), context);
  // Run the image once in the foreground: if it cannot start, a detached container would hide the reason.
  await podman("run", "--rm", "--network=none", image, "--version");
}

/** The first code block that contains `words` in a page of the package at `folder`. */
export function blockWith(folder: string, page: string, words: string): string {
  const blocks = readFileSync(join(folder, "docs", page), "utf8").matchAll(/```\w+\n([^]*?)```/g);
  const found = [...blocks].find(([block]) => block.includes(words))?.[1];
  if (found === undefined) throw new Error(`${page} has no code with ${words}`);
  return found;
}
