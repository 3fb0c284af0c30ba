/** Copies core's built code, applies the patches of a planted bug, and loads the copy beside the unmodified core. */
import { cpSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { fileURLToPath, pathToFileURL } from "node:url";
import type { CoreCode } from "../world/core-code.ts";

export interface Patch {
  /** Path relative to core's `dist`. */
  readonly file: string;
  /** The text to replace. It must occur exactly once, so that an outdated patch fails instead of going unnoticed. */
  readonly find: string;
  readonly replace: string;
}

/** This relative path resolves to the same folder from `src` and from `dist`. */
const shipped = fileURLToPath(new URL("../../../core/dist/", import.meta.url));

/** Returns `text` with the patch applied. Throws unless `find` occurs exactly once. */
export function applyPatch(text: string, { file, find, replace }: Patch): string {
  const parts = text.split(find);
  if (parts.length !== 2) throw new Error(`${file} has ${parts.length - 1} places like: ${find}`);
  return parts.join(replace);
}

/** Returns the contents of core's built file with the patch applied. */
export function patched(patch: Patch): string {
  return applyPatch(readFileSync(join(shipped, patch.file), "utf8"), patch);
}

function isNeededToRun(path: string): boolean {
  return !/\.(map|d\.ts|tsbuildinfo)$/.test(path);
}

export async function loadPatchedCore(patches: readonly Patch[]): Promise<CoreCode> {
  const folder = mkdtempSync(join(tmpdir(), "kvorum-mutant-"));
  try {
    writeFileSync(join(folder, "package.json"), '{ "type": "module" }');
    cpSync(shipped, join(folder, "dist"), { recursive: true, filter: isNeededToRun });
    for (const patch of patches) {
      const path = join(folder, "dist", patch.file);
      writeFileSync(path, applyPatch(readFileSync(path, "utf8"), patch));
    }
    const url = pathToFileURL(join(folder, "dist", "index.js")).href;
    // The cast is safe because a patch changes the behaviour of modules, not their exports.
    const code: unknown = await import(/* @vite-ignore */ url);
    return code as CoreCode;
  } finally {
    rmSync(folder, { recursive: true, force: true });
  }
}
