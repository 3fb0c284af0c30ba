// The two bundles that the build makes: the command and the console.
import { build } from "esbuild";
import { existsSync, mkdirSync, readdirSync, readFileSync, renameSync, rmSync, writeFileSync } from "node:fs";
import { basename, join } from "node:path";
import { gzipSync } from "node:zlib";

/**
 * Libraries that stay in `node_modules`: they read binaries next to their code, or are large and rarely
 * loaded.
 */
const EXTERNAL = ["rocksdb-native", "@node-rs/crc32", "lua-redis-wasm", "@aws-sdk/client-s3"];

/**
 * Bundles the command (`cli.js`) and a member's scripts (`main.js`, `bulk-thread.js`) into
 * packages/cli/dist/bundle. Node needs four times as long to load their modules one by one
 * (design/decisions.md#bundle). Nothing is minified, so stack traces keep their names.
 * @param {string} root
 */
export async function bundleCommand(root) {
  const target = join(root, "packages", "cli", "dist", "bundle");
  const { outputFiles } = await build({
    absWorkingDir: root,
    entryPoints: {
      cli: "packages/cli/src/main.ts",
      "node-tuning": "packages/cli/src/host/node-tuning.ts",
      main: "packages/server/src/main.ts",
      "bulk-thread": "packages/server/src/bulk-thread.ts",
    },
    outdir: target,
    conditions: ["@kvorum/source"],
    platform: "node",
    format: "esm",
    external: EXTERNAL,
    // CommonJS libraries load Node's own modules with `require`.
    banner: { js: 'const require = process.getBuiltinModule("module").createRequire(import.meta.url);' },
    bundle: true,
    splitting: true,
    write: false,
  });
  mkdirSync(target, { recursive: true });
  for (const { path, contents } of outputFiles) save(path, Buffer.from(contents));
  const current = new Set(outputFiles.map(({ path }) => basename(path)));
  for (const name of readdirSync(target))
    if (name.endsWith(".js") && !current.has(name)) rmSync(join(target, name), { force: true });
}

/**
 * Bundles the console into packages/server/dist/console, from where members serve it, compressed.
 * @param {string} root
 */
export async function bundleConsole(root) {
  const source = join(root, "packages", "console", "src");
  const target = join(root, "packages", "server", "dist", "console");
  const { outputFiles, metafile } = await build({
    absWorkingDir: root,
    entryPoints: ["main.tsx", "console.css"].map((name) => ({ in: join(source, name), out: "console" })),
    outdir: target,
    conditions: ["@kvorum/source"],
    format: "esm",
    target: "es2023",
    bundle: true,
    minify: true,
    metafile: true,
    write: false,
  });
  const libraries = new Set(
    Object.keys(metafile.inputs).flatMap((path) => /^.*node_modules\/[^/]+/.exec(path) ?? []),
  );
  const licences = [...libraries]
    .toSorted()
    .map((path) => `${basename(path)}\n\n${readFileSync(join(root, path, "LICENSE"), "utf8")}`);
  mkdirSync(target, { recursive: true });
  for (const { path, contents } of outputFiles) save(`${path}.gz`, gzipSync(contents, { level: 9 }));
  for (const name of ["index.html", "icon.svg"])
    save(join(target, `${name}.gz`), gzipSync(readFileSync(join(source, name))));
  const runbooks = join(root, "docs", "runbooks");
  for (const name of readdirSync(runbooks))
    save(join(target, `${name}.gz`), gzipSync(readFileSync(join(runbooks, name))));
  save(join(target, "LICENSES.txt"), Buffer.from(licences.join("\n\n")));
}

/**
 * Replaces a file in one step, and only if it differs, because other builds and members may be reading it.
 * @param {string} path
 * @param {Buffer} bytes
 */
function save(path, bytes) {
  if (existsSync(path) && readFileSync(path).equals(bytes)) return;
  writeFileSync(`${path}.${process.pid}`, bytes);
  renameSync(`${path}.${process.pid}`, path);
}
