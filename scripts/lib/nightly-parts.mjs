// The parts of the nightly set. Each runs alone, and should take at most 45 minutes on two cores.
import { readdirSync } from "node:fs";
import { join } from "node:path";

/**
 * A test file belongs to the first part that matches its path. The last part matches all, so no file is left
 * out.
 */
const PATTERNS = {
  seeds: /\/fresh-seeds\./,
  scenarios: /\/fresh-scenarios\./,
  simulator: /^packages\/sim\/src\/runs\//,
  mutants: /^packages\/sim\/src\/mutants\//,
  "backup-schedules": /^packages\/sim\/src\/schedules\/(backup|restore)/,
  schedules: /^packages\/sim\/src\/schedules\//,
  simulated: /^tests\/simulated\//,
  releases: /^tests\/releases\//,
  deployment: /\/(chart|containers|kubernetes|(git-)?package)\.nightly/,
  runbooks: /\/operating-commands\./,
  manual: /-page\.nightly/,
  // This file checks the timeouts of client libraries in real time, so nothing may run beside it.
  "client-failover": /\/sick-member\.nightly/,
  clients: /^tests\/processes\/.*(client|libraries|redis|http)[^/]*$/,
  backups: /^tests\/processes\/.*(archive|backup|import|restore|transfers|workers)[^/]*$/,
  processes: /^tests\/(fixtures|processes)\//,
  tools: /^packages\/(bench|cli|sim)\//,
  components: /./,
};

export const NIGHTLY_PARTS = Object.keys(PATTERNS);

/** Returns the paths of a part's test files, relative to `root`. @param {string} root @param {string} part */
export function filesOfPart(root, part) {
  return ["tests", ...readdirSync(join(root, "packages")).map((name) => `packages/${name}/src`)]
    .flatMap((folder) =>
      readdirSync(join(root, folder), { recursive: true, encoding: "utf8" }).map((name) =>
        join(folder, name),
      ),
    )
    .filter((path) => path.endsWith(".test.ts"))
    .filter((path) => Object.entries(PATTERNS).find(([, pattern]) => pattern.test(path))?.[0] === part);
}
