import { expect, test } from "vitest";
import { compareBytes } from "../../base/bytes.ts";
import { latin1Encode } from "../../base/utf8.ts";
import { contextWith } from "../../algorithms/version/causal-context.ts";
import { contextOf, encodeSingle } from "../../algorithms/version/record.ts";
import { recordKey } from "../../storage/keyspace.ts";
import { SlotTree } from "../hashtree/slot-tree.ts";
import { TreeChange } from "../hashtree/tree-change.ts";
import { dueHashes, keySpacesOf } from "./expiry-read.ts";

const SLOT = 7;
const RECORDS = 3_000;
const NOW_MS = 60_000;
const CONTEXT = contextWith(contextOf(null), 1, 1, 9);

test.each([
  { namespaces: 1, expired: 0, seeks: 0, rowsMax: 0 },
  { namespaces: 1, expired: 1, seeks: 1, rowsMax: 40 },
  { namespaces: 3, expired: 2, seeks: 6, rowsMax: 80 },
  { namespaces: 1_000, expired: 1, seeks: 1, rowsMax: RECORDS },
  { namespaces: 3, expired: 1_000, seeks: 1, rowsMax: RECORDS },
])("$expired expired keys in $namespaces namespaces are found with $seeks seeks", (size) => {
  const tree = new SlotTree(1);
  const keys = Array.from({ length: RECORDS }, (_, i) =>
    recordKey(SLOT, 1 + (i % size.namespaces), latin1Encode(`key-${i}`)),
  );
  for (const [i, key] of keys.entries()) {
    const expiryMs = i < RECORDS - size.expired ? 1e9 * (1 + i) : NOW_MS;
    const record = encodeSingle(CONTEXT, 1, 1, 9, "string", expiryMs, new Uint8Array(1));
    tree.apply(0, new TreeChange().set(1, key, null, record));
  }
  const parts = keySpacesOf(SLOT, tree, dueHashes(tree, NOW_MS));
  const read = keys.filter((key) =>
    parts.some(({ from, to }) => compareBytes(from, key) <= 0 && compareBytes(key, to) < 0),
  );
  expect(keys.slice(RECORDS - size.expired).filter((key) => !read.includes(key))).toEqual([]);
  expect(parts).toHaveLength(size.seeks);
  expect(read.length).toBeLessThanOrEqual(size.rowsMax);
});
