/**
 * A cluster of three members, shared by all `*.cluster.test.ts` files that run in sequence in one process. Tests may
 * break it: `sharedCluster` repairs it for the next. It stops with the process. It runs the installed package, because
 * the examples of the README and the docs are tested on it.
 */
import { installedPackage, LocalCluster } from "@kvorum/testkit";

let shared: Promise<LocalCluster> | null = null;

/** Returns the cluster once every member serves. It allows flushes, and has the extra namespaces `carts` and `logins`. */
export async function sharedCluster(): Promise<LocalCluster> {
  const namespaces = ["--namespace", "carts:siblings", "--namespace", "logins:lww"];
  shared ??= installedPackage().then(({ launcher }) =>
    LocalCluster.start({ launcher, options: ["--allow-flush", ...namespaces] }),
  );
  const cluster = await shared;
  await cluster.mend();
  return cluster;
}
