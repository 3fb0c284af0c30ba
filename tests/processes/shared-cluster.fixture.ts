/**
 * One cluster of three members for all `*.cluster.test.ts` files that run, one after the other, in one process. They may
 * break it; each file finds it whole. It ends with the process. It runs the installed package, because the examples of the
 * README and of the other pages are tried on it.
 */
import { installedPackage, LocalCluster } from "@kvorum/testkit";

let shared: Promise<LocalCluster> | null = null;

/** Resolves when every member serves. Flushes are allowed, and there are the namespaces `carts` and `logins`. */
export async function sharedCluster(): Promise<LocalCluster> {
  const namespaces = ["--namespace", "carts:siblings", "--namespace", "logins:lww"];
  shared ??= installedPackage().then(({ launcher }) =>
    LocalCluster.start({ launcher, options: ["--allow-flush", ...namespaces] }),
  );
  const cluster = await shared;
  await cluster.mend();
  return cluster;
}
