/**
 * Applies the patches of a planted bug to core's source, and loads the result alongside the unmodified core.
 */
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { runInThisContext } from "node:vm";
import { type Plugin, build } from "esbuild";
import type { CoreCode } from "../environment/core-code.ts";

export interface Patch {
  /** Path relative to core's `src`, or `backup/` and a path relative to the backup package's `src`. */
  readonly file: string;
  /**
   * The code to replace. It must occur exactly once, so that an outdated patch fails instead of going
   * unnoticed. Spaces, line breaks and trailing commas do not count, so that the patch still fits when the
   * formatter lays the code out differently.
   */
  readonly find: string;
  readonly replace: string;
}

/** This relative path resolves to the same folder from `src` and from `dist`. */
const SOURCE = fileURLToPath(new URL("../../../core/src/", import.meta.url));

/** Returns `text` with the patch applied. Throws unless `find` occurs exactly once. */
export function applyPatch(text: string, { file, find, replace }: Patch): string {
  const tokens = find.replaceAll(/,\s*(?=[)\]}])/g, "").match(/\w+|\S/g) ?? [];
  const pattern = tokens.map((token, at) => {
    const gap = at === 0 ? "" : ")]}".includes(token) ? "\\s*,?\\s*" : "\\s*";
    return gap + token.replace(/\W/, "\\$&");
  });
  const parts = text.split(new RegExp(pattern.join("")));
  if (parts.length !== 2)
    throw new Error(`${file} has ${parts.length - 1} matches, instead of exactly one, for: ${find}`);
  return parts.join(replace);
}

/**
 * Returns the patched source of each file that `patches` name, by its absolute path. Throws if a patch does
 * not fit.
 */
export function patchedSources(patches: readonly Patch[]): Map<string, string> {
  const sources = new Map<string, string>();
  for (const patch of patches) {
    const path = join(SOURCE, patch.file.replace(/^backup\//, "../../backup/src/"));
    sources.set(path, applyPatch(sources.get(path) ?? readFileSync(path, "utf8"), patch));
  }
  return sources;
}

export function loadPatchedCore(patches: readonly Patch[]): Promise<CoreCode> {
  const source = `
    export * from "./index.ts";
    export * as backup from "@kvorum/backup";
    export { MemoryBulkWorker } from "./for-simulator.ts";`;
  return loadPatched<CoreCode>(source, patches);
}

/** Loads a module with everything that it imports. Its relative imports begin at core's `src`. */
export async function loadPatched<Module>(source: string, patches: readonly Patch[]): Promise<Module> {
  const sources = patchedSources(patches);
  const plugin: Plugin = {
    name: "planted bug",
    setup: (bundler) =>
      bundler.onLoad({ filter: /\.ts$/ }, ({ path }) => {
        const contents = sources.get(path);
        return contents === undefined ? null : { contents, loader: "ts" };
      }),
  };
  const { outputFiles } = await build({
    stdin: { contents: source, resolveDir: SOURCE },
    conditions: ["@kvorum/source"],
    bundle: true,
    globalName: "patched",
    plugins: [plugin],
    write: false,
    logLevel: "silent",
  });
  // Unlike an imported module, a script can be garbage collected. One test process loads hundreds of these.
  const script = `(() => { "use strict"; ${outputFiles[0]?.text} return { ...patched }; })()`;
  const code: unknown = runInThisContext(script, { filename: "patched-core.js" });
  // The cast is safe because a patch changes the behavior of modules, not their exports.
  return code as Module;
}
