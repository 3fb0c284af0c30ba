// Builds kvorum-VERSION.tgz, from which `npm install -g` installs the kvorum command without this repository,
// a registry or a compiler. All dependencies are bundled, in the versions that the tests ran with. The only
// argument is the output folder, by default the root of the repository.
import { fileURLToPath } from "node:url";
import { execFileSync } from "node:child_process";
import {
  cpSync,
  existsSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  realpathSync,
  rmSync,
  statSync,
  writeFileSync,
} from "node:fs";
import { tmpdir } from "node:os";
import { basename, dirname, join, relative, resolve } from "node:path";
import { writeSbom } from "./lib/sbom.mjs";

const root = fileURLToPath(new URL("..", import.meta.url));

/** Files and folders of dependencies that are not needed at run time, and are left out. Licenses are kept. */
const UNUSED = [
  /\.([cm]?ts|map|tsbuildinfo|cc|bare)$/,
  /^(?!licen[cs]e|notice|readme|third).*\.(md|markdown)$/i,
  /^(test|bench|benchmark)\.js$/,
  /^tsconfig.*\.json$/,
  /\.fixture\./,
  /^(for-simulator|volatile-files)\.js$/,
  /^(\.github|benchmarks?|docs|examples?|fixtures|integration|tests?)$/,
];
/** Documents for developers of kvorum, which the package leaves out. */
const INTERNAL_PAGES = new Set(["design", "contributing"]);
/** The supported platforms. The storage engine's prebuilt libraries for all other platforms are left out. */
const PLATFORMS = new Set(["linux-x64", "linux-arm64", "darwin-x64", "darwin-arm64"]);

/** @param {string} path */
function isUsed(path) {
  const name = basename(path);
  if (basename(dirname(path)) === "prebuilds") return PLATFORMS.has(name);
  return name !== "node_modules" && !UNUSED.some((pattern) => pattern.test(name));
}

/** @param {string} from @param {string} to */
function copy(from, to) {
  cpSync(from, to, { recursive: true, filter: (path) => path === from || isUsed(path) });
}

/**
 * Copies every package that the command needs to the place where Node finds it from there.
 * @param {string} stage @returns {string[]} those places, relative to the stage
 */
function copyPackages(stage) {
  const words = ["ls", "--omit=dev", "--all", "--parseable", "--workspace", "kvorum"];
  const [, ...paths] = execFileSync("npm", words, { cwd: root, encoding: "utf8" }).trim().split("\n");
  return paths.map((path) => {
    const place = relative(root, path)
      .replace(/^(packages\/cli|node_modules\/kvorum)(\/|$)/, "")
      .replace(/^packages\//, "node_modules/@kvorum/");
    copy(realpathSync(path), join(stage, place));
    return place;
  });
}

/** @param {string} folder */
function manifestIn(folder) {
  /** @type {unknown} */
  const found = JSON.parse(readFileSync(join(folder, "package.json"), "utf8"));
  return /** @type {Record<string, unknown>} */ (found);
}

/**
 * The manifest names every copied package as a dependency of its own. `npm pack` bundles only what it reaches
 * through `dependencies`, so it would leave out a package that others need as a peer.
 * @param {string} stage @param {string} version @param {readonly string[]} places
 */
function writeManifest(stage, version, places) {
  const { devDependencies: _, files: __, ...manifest } = manifestIn(stage);
  const names = places.flatMap((place) => /^node_modules\/((?:@[^/]+\/)?[^/]+)$/.exec(place)?.[1] ?? []);
  /** @type {Record<"dependencies" | "optionalDependencies", Record<string, unknown>>} */
  const lists = { dependencies: {}, optionalDependencies: {} };
  for (const name of names.toSorted()) {
    const own = manifestIn(join(stage, "node_modules", name));
    // A build for one platform must be optional, or npm would refuse the whole package on the others.
    lists["os" in own ? "optionalDependencies" : "dependencies"][name] = own["version"];
  }
  // The manifest has no `libc`, because npm would then refuse macOS. Without glibc, a member says what it
  // needs.
  const platform = { os: ["linux", "darwin"], cpu: ["x64", "arm64"] };
  const packed = { ...manifest, version, ...platform, ...lists, bundleDependencies: names };
  writeFileSync(join(stage, "package.json"), `${JSON.stringify(packed, null, 2)}\n`);
}

/**
 * The copied libraries, and those in the console's bundle.
 * @param {string} stage
 * @param {readonly string[]} places
 */
function thirdPartyFolders(stage, places) {
  const ofConsole = Object.keys(manifestIn(join(root, "packages", "console"))["devDependencies"] ?? {});
  return [
    ...places.map((place) => join(stage, place)),
    ...ofConsole.map((name) => join(root, "node_modules", name)),
  ].filter((folder) => !/^@?kvorum\b/.test(String(manifestIn(folder)["name"])));
}

/**
 * Removes the tarball and throws if it lacks one of the packages.
 * @param {string} tarball
 * @param {readonly string[]} places
 */
function checkComplete(tarball, places) {
  const listing = execFileSync("tar", ["-tzf", tarball], { encoding: "utf8", maxBuffer: 1 << 26 });
  const files = new Set(listing.split("\n"));
  const missing = places.filter((place) => !files.has(join("package", place, "package.json")));
  if (missing.length === 0) return;
  rmSync(tarball);
  throw new Error(`npm pack omitted ${missing.join(", ")}; no package was created`);
}

/**
 * Copies the user documentation. A link to a file that is not packed becomes plain text.
 * @param {string} stage
 */
function copyPages(stage) {
  for (const name of ["LICENSE", "README.md", "CHANGELOG.md", "SECURITY.md"])
    cpSync(join(root, name), join(stage, name));
  cpSync(join(root, "docs"), join(stage, "docs"), {
    recursive: true,
    filter: (path) => !INTERNAL_PAGES.has(basename(path)),
  });
  const pages = [
    "README.md",
    "CHANGELOG.md",
    "SECURITY.md",
    ...readdirSync(join(stage, "docs"), { recursive: true, encoding: "utf8" }).map((name) =>
      join("docs", name),
    ),
  ];
  for (const page of pages.filter((name) => name.endsWith(".md"))) {
    const path = join(stage, page);
    /** @param {string} link @param {string} words @param {string} file */
    const kept = (link, words, file) => (existsSync(join(dirname(path), file)) ? link : words);
    const text = readFileSync(path, "utf8").replaceAll(/\[([^\]]+)\]\((?!http)([^)#]+)[^)]*\)/g, kept);
    writeFileSync(path, text);
  }
}

/** Removes comments that name source maps, which are not packed. @param {string} stage */
function dropMapNames(stage) {
  for (const entry of readdirSync(stage, { recursive: true, withFileTypes: true })) {
    if (!entry.isFile() || !/\.[cm]?js$/.test(entry.name)) continue;
    const path = join(entry.parentPath, entry.name);
    const text = readFileSync(path, "utf8");
    const bare = text.replace(/\n\/\/# sourceMappingURL=\S+\s*$/, "\n");
    if (bare !== text) writeFileSync(path, bare);
  }
}

const target = resolve(process.argv[2] ?? root);
const stage = mkdtempSync(join(tmpdir(), "kvorum-package-"));
try {
  const launcher = join(root, "packages", "cli", "bin", "kvorum.js");
  const version = execFileSync(process.execPath, [launcher, "--version"], { encoding: "utf8" }).trim();
  const places = copyPackages(stage);
  writeSbom(stage, version, thirdPartyFolders(stage, places));
  copyPages(stage);
  // The chart links to the alerts in docs, and npm packs no links.
  execFileSync("cp", ["-RL", join(root, "deploy"), stage]);
  dropMapNames(stage);
  writeManifest(stage, version, places);
  const words = ["pack", "--ignore-scripts", "--silent", "--pack-destination", target];
  const name = execFileSync("npm", words, { cwd: stage, encoding: "utf8" }).trim();
  const path = join(target, name);
  checkComplete(path, places);
  console.log(`${relative(process.cwd(), path)} (${(statSync(path).size / 1e6).toFixed(1)} MB)`);
} finally {
  rmSync(stage, { recursive: true, force: true });
}
await import("./package-client.mjs");
