// Makes `npm install --global GIT_URL` install the same files as the package. npm clones the repository, runs
// this script twice, and installs the root's `files`. In any other situation, the script does nothing.
import { execFileSync } from "node:child_process";
import { existsSync, mkdirSync, readdirSync, realpathSync, rmSync } from "node:fs";
import { join } from "node:path";

const COMMAND = "packages/cli";

/** Replaces the command's sources, in npm's temporary clone, with the contents of the package. */
function build() {
  // The variables of the surrounding installation would make these commands global too.
  const env = Object.fromEntries(
    Object.entries(process.env).filter(([name]) => !/^npm_config_(global|location|prefix)$/i.test(name)),
  );
  execFileSync("npm", ["ci", "--include=dev", "--ignore-scripts"], { env, stdio: "inherit" });
  execFileSync("npm", ["run", "package"], { env, stdio: "inherit" });
  const tarball = readdirSync(".").find((name) => /^kvorum-\d.*\.tgz$/.test(name)) ?? "";
  rmSync(COMMAND, { recursive: true });
  mkdirSync(COMMAND);
  execFileSync("tar", ["-xzf", tarball, "--strip-components=1", "-C", COMMAND]);
}

/**
 * To prepare a global installation, npm puts a link to its clone in the place of the package. It would then
 * install through that link, and delete the result with the clone (npm/cli#3692).
 */
function removeLinkToClone() {
  const target = join(process.env["npm_config_global_prefix"] ?? "", "lib/node_modules/kvorum-workspace");
  if (!existsSync(target) || realpathSync(target) !== process.cwd()) return;
  rmSync(target);
  mkdirSync(target);
}

// Only npm's own clone may be changed, never a developer's.
if (process.cwd().includes("/_cacache/tmp/git-clone")) {
  if (existsSync(join(COMMAND, "src"))) build();
  else removeLinkToClone();
}
