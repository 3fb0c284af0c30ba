/** Utilities for testing the container image and the Helm chart. */
import { execFile } from "node:child_process";
import { join } from "node:path";
import { promisify } from "node:util";
import { eventually, installedPackage, NODE_IMAGE, pause } from "@kvorum/testkit";

/** Runs a program and resolves to its stdout. Rejects with its output if it fails. */
export async function output(
  program: string,
  args: readonly string[],
  options: { readonly cwd?: string; readonly env?: NodeJS.ProcessEnv } = {},
): Promise<string> {
  try {
    const env = { ...process.env, ...options.env };
    return (await promisify(execFile)(program, args, { ...options, env })).stdout;
  } catch (error) {
    if (error instanceof Error && "stdout" in error) error.message += String(error.stdout);
    throw error;
  }
}

export function podman(...args: string[]): Promise<string> {
  return output("podman", args);
}

/** Like `eventually`, but polls less often because each attempt starts a process. */
export function soon<T>(attempt: () => Promise<T>): Promise<T> {
  return eventually(() => pause(500).then(attempt));
}

/** Unpacks the package into `dir`, and resolves to the package's root directory. */
export async function unpackPackage(dir: string): Promise<string> {
  await output("tar", ["xzf", (await installedPackage()).tarball, "-C", dir]);
  return join(dir, "package");
}

/** Builds the image from `context`, which is a clone or an unpacked package. `flags` are passed to `podman build`. */
export async function buildImage(context: string, image: string, ...flags: string[]): Promise<void> {
  const args = ["--layers=false", "--format=docker", "--build-arg", `NODE_IMAGE=${NODE_IMAGE}`, "-t", image];
  await podman("build", ...args, ...flags, "-f", join(context, "deploy", "Dockerfile"), context);
  // Run the image once in the foreground: if it cannot start, a detached container would hide the reason.
  await podman("run", "--rm", "--network=none", image, "--version");
}
