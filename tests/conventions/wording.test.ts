// No code decides by the wording of a message: whoever makes a message also sets a code or a flag, so that
// anyone may reword it.
import { expect, it } from "vitest";
import { isTestCode, listCode, read } from "./sources.ts";
import { type SyntaxNode, isNode, lineAt, parse, walk } from "./syntax.ts";

/** The files that search for phrases, and whose text that is. */
const BOUNDARIES: Readonly<Record<string, string>> = {
  "packages/cli/src/client/ask.ts": "OpenSSL",
  "packages/cli/src/transfer/formats.ts": "Redis commands in a file to import",
  "packages/cli/src/transfer/redis-source.ts": "Redis, as the source of an import",
  "packages/core/src/algorithms/ring/topology-text.ts": "the text of a topology, whose format is versioned",
  "packages/core/src/storage/journal/identity.ts": "the identity file, whose format is versioned",
  "packages/server/src/storage/engine-refusal.ts": "RocksDB",
  "packages/server/src/storage/open-files.ts": "Linux",
  "packages/server/src/storage/rocks-engine.ts": "RocksDB",
  "packages/server/src/storage/rocks-library.ts": "the loader of native modules",
  "packages/server/src/tls/reasons.ts": "OpenSSL",
};

const SEARCHES = new Set(["includes", "startsWith", "endsWith", "indexOf"]);
const TWO_WORDS = /[A-Za-z]{2} [a-z]{2}/;

/**
 * Whether a node is a regular expression that contains a phrase, or a call that searches a string for one.
 */
function searchesForPhrase(node: SyntaxNode, text: string): boolean {
  const hasPhrase = (part: unknown): boolean =>
    isNode(part) && part.type.endsWith("Literal") && TWO_WORDS.test(text.slice(part.start, part.end));
  if (node["regex"] !== undefined) return hasPhrase(node);
  const { callee, arguments: args } = node;
  if (!isNode(callee) || !isNode(callee["property"]) || !Array.isArray(args)) return false;
  return SEARCHES.has(String(callee["property"]["name"])) && hasPhrase(args[0]);
}

function searchesIn(path: string, text: string): string[] {
  const found = walk(parse(path, text)).filter(({ node }) => searchesForPhrase(node, text));
  return found.map(({ node }) => `${path}:${lineAt(text, node.start)}`);
}

it("the product searches none of its own messages for a phrase", () => {
  const product = listCode().filter(
    (path) => /^packages\/(core|server|cli|client|console)\/src\//.test(path) && !isTestCode(path),
  );
  const found = product.flatMap((path) => (path in BOUNDARIES ? [] : searchesIn(path, read(path))));
  expect(found).toEqual([]);
  expect(Object.keys(BOUNDARIES).filter((path) => searchesIn(path, read(path)).length === 0)).toEqual([]);
});
