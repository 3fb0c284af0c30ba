/**
 * Checks the layering of imports. `layers.json` lists each package's `src` folders in layers, lowest first. A
 * folder may import only from itself and from lower layers. Files directly in `src`, and tests, may import
 * from any folder of their own package.
 */
import { posix } from "node:path";
import layers from "./layers.json" with { type: "json" };
import { isTestCode } from "./sources.ts";
import { importsOf } from "./syntax.ts";

type Name = keyof typeof layers;

const packages: Readonly<Record<string, { readonly imports: string[]; readonly folders: string[][] }>> =
  layers;
const names: Readonly<Record<Name, string>> = {
  core: "@kvorum/core",
  backup: "@kvorum/backup",
  testkit: "@kvorum/testkit",
  server: "@kvorum/server",
  console: "@kvorum/console",
  cli: "kvorum",
  client: "@kvorum/client",
  sim: "@kvorum/sim",
  bench: "@kvorum/bench",
};

interface SourceLocation {
  readonly name: string;
  /**
   * The most specific listed folder that contains the file. "" for a file directly in `src`, null if no
   * listed folder matches.
   */
  readonly listedFolder: string | null;
}

function locationOf(path: string): SourceLocation | null {
  const [, name = "", folder = ""] = /^packages\/([^/]+)\/src\/(?:(.+)\/)?[^/]+$/.exec(path) ?? [];
  const folders = packages[name]?.folders.flat();
  if (folders === undefined) return null;
  if (folder === "") return { name, listedFolder: "" };
  const around = folders.filter(
    (listedFolder) => folder === listedFolder || folder.startsWith(`${listedFolder}/`),
  );
  return { name, listedFolder: around.toSorted((a, b) => b.length - a.length)[0] ?? null };
}

function lineOf(name: string, listedFolder: string): number {
  return packages[name]?.folders.findIndex((line) => line.includes(listedFolder)) ?? -1;
}

function outside({ name }: SourceLocation, specifier: string, isTest: boolean): string | null {
  const target = Object.entries(names).find(
    ([, full]) => specifier === full || specifier.startsWith(`${full}/`),
  );
  if (target === undefined)
    return ["core", "backup"].includes(name) && !isTest ? `${name} must not import external modules` : null;
  if (target[0] === name) return "a package must import its own files by relative path";
  const allowed = packages[name]?.imports ?? [];
  const isTestkit = target[0] === "testkit" && isTest && name !== "core";
  return isTestkit || allowed.includes(target[0]) ? null : `${name} must not import ${target[0]}`;
}

function wrongImport(path: string, specifier: string): string | null {
  const own = locationOf(path);
  if (own === null) return null;
  const isTest = isTestCode(path);
  if (!specifier.startsWith(".")) return outside(own, specifier, isTest);
  const target = locationOf(posix.join(posix.dirname(path), specifier));
  if (target?.name !== own.name) return "a relative import must stay inside its package's src";
  if (isTest || own.listedFolder === "" || own.listedFolder === target.listedFolder) return null;
  if (own.listedFolder === null || target.listedFolder === null)
    return "the folder is not listed in tests/conventions/layers.json";
  return target.listedFolder !== "" &&
    lineOf(own.name, target.listedFolder) < lineOf(own.name, own.listedFolder)
    ? null
    : `${own.listedFolder} must not import ${target.listedFolder === "" ? "the files in src" : target.listedFolder}`;
}

/** Returns one message for each import of the file that violates the layering. */
export function layerViolations(path: string, text: string): string[] {
  return importsOf(path, text).flatMap(({ specifier, line }) => {
    const wrong = wrongImport(path, specifier);
    return wrong === null ? [] : [`${path}:${line} imports "${specifier}": ${wrong}`];
  });
}

/**
 * The sibling folders at which two file paths diverge. Null if the folder of one file contains the other
 * file.
 */
function siblingFolders(from: string, to: string): [string, string] | null {
  const [a, b] = [posix.dirname(from).split("/"), posix.dirname(to).split("/")];
  const depth = a.findIndex((name, at) => name !== b[at]) + 1;
  return depth === 0 || depth > b.length ? null : [a.slice(0, depth).join("/"), b.slice(0, depth).join("/")];
}

/**
 * Finds import cycles among sibling folders at any depth, and describes each by the imports that form it. The
 * layers alone allow such cycles, because the subfolders of two folders may alternate in them. `sources` maps
 * paths to file contents.
 */
export function folderCycles(sources: Readonly<Record<string, string>>): string[][] {
  /** For each folder, the siblings that it imports, each with one example. */
  const graph = new Map<string, Map<string, string>>();
  for (const [path, text] of Object.entries(sources)) {
    if (isTestCode(path)) continue;
    for (const { specifier, line } of importsOf(path, text)) {
      if (!specifier.startsWith(".")) continue;
      const [from, to] = siblingFolders(path, posix.join(posix.dirname(path), specifier)) ?? [];
      if (from === undefined || to === undefined) continue;
      const edges = graph.get(from) ?? new Map<string, string>();
      graph.set(from, edges.set(to, `${path}:${line} imports "${specifier}"`));
    }
  }
  const visited = new Set<string>();
  const visit = (folder: string, trail: readonly string[], imports: readonly string[]): string[][] => {
    if (trail.includes(folder)) return [imports.slice(trail.indexOf(folder))];
    if (visited.has(folder)) return [];
    visited.add(folder);
    return [...(graph.get(folder) ?? [])].flatMap(([next, example]) =>
      visit(next, [...trail, folder], [...imports, example]),
    );
  };
  return [...graph.keys()].flatMap((folder) => visit(folder, [], []));
}
