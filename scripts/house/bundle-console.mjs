// Bundles the console into packages/server/dist/console, from where members serve it. The files are stored compressed.
import { build } from "esbuild";
import { existsSync, mkdirSync, readFileSync, renameSync, writeFileSync } from "node:fs";
import { basename, join } from "node:path";
import { gzipSync } from "node:zlib";

/** @param {string} root */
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
  save(join(target, "LICENSES.txt"), Buffer.from(licences.join("\n\n")));
}

/** Replaces a file in one step, and only if it differs, because other builds and members may be reading it. @param {string} path @param {Buffer} bytes */
function save(path, bytes) {
  if (existsSync(path) && readFileSync(path).equals(bytes)) return;
  writeFileSync(`${path}.${process.pid}`, bytes);
  renameSync(`${path}.${process.pid}`, path);
}
