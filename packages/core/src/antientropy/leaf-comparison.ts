/** Compares one leaf of two hash trees: reads the record heads of both members page by page, and finds the keys that differ. */
import { type Bytes, compareBytes, copyBytes } from "../base/bytes.ts";
import type { OutcomeCode } from "../base/outcome.ts";
import { defineCall } from "../calls/call.ts";
import type { Calls } from "../calls/calls.ts";
import { bytes, checked, fields, u16 } from "../calls/codec.ts";
import type { Budget } from "../control/budget.ts";
import { LEAVES_PER_SLOT, firstHashOfLeaf } from "../merkle/leaf-sums.ts";
import type { MemberId } from "../model/member.ts";
import type { ScanServer } from "../replica/scan-server.ts";
import { type KeySpace, bucketStart, slotStart } from "../storage/keyspace.ts";
import type { KeyPlacement } from "../topology/key-placement.ts";
import { type ScanRow, readScanRows } from "../wire/scan-rows.ts";
import { type Difference, differingKeys } from "./leaf-difference.ts";
import { type SharingParts, slotSharesWith } from "./shared-partitions.ts";

export interface Leaf {
  readonly slot: number;
  readonly leaf: number;
}

const ROWS_MAX = 512;

export interface LeafHeadsParts extends SharingParts {
  readonly placement: KeyPlacement;
  readonly scans: ScanServer;
}

/** Returns one page of the record heads in a leaf, from the storage key `from` on. */
export const leafHeads = defineCall({
  number: 4,
  name: "LeafHeads",
  request: fields({ slot: u16, leaf: checked(u16, (leaf) => leaf < LEAVES_PER_SLOT), from: bytes }),
  // `heads` has the format of `wire/scan-rows.ts`. `next` starts the next page, and is empty after the last one.
  reply: fields({ heads: bytes, next: bytes }),
  serve(parts: LeafHeadsParts, { slot, leaf, from }, caller) {
    const [share] = slotSharesWith(parts, caller, [slot]) ?? [];
    if (share === undefined) return;
    const range = rangeOf({ slot, leaf });
    // The caller must not learn the keys of namespaces that its region does not have.
    const isLeftOut = (namespace: number): boolean => !parts.placement.isIn(share.region, namespace);
    const page = { namespace: null, isLeftOut, from, to: range.to, rows: ROWS_MAX };
    const onScanPage = (_tag: number, code: OutcomeCode, next: Bytes, heads: Bytes): void => {
      if (code === "OK") caller.reply({ heads, next });
      else caller.refuse(code);
    };
    const isValid = !parts.handedOver.has(share.partition) && compareBytes(from, range.from) >= 0;
    const code = isValid ? parts.scans.read(page, { onScanPage }, 0) : "INVALID";
    if (code !== "OK") caller.refuse(code);
  },
});

export interface LeafParts {
  readonly calls: Calls;
  readonly scans: ScanServer;
  readonly budget: Budget;
}

export interface LeafHandler {
  /** Whether the exchange has ended. The comparison then stops without calling back. */
  readonly isEnded: boolean;
  /** Reports the differences in one page. `wireBytes` is what the call for that page took. */
  onDifferences(found: readonly Difference[], wireBytes: number): void;
  /** `INVALID` means that only this leaf cannot be compared now. Any other failure means that the peer is unusable. */
  onLeafEnd(leaf: Leaf, code: OutcomeCode): void;
}

interface LeafPage {
  readonly rows: readonly ScanRow[];
  readonly next: Bytes;
}

export function compareLeaf(
  parts: LeafParts,
  peer: MemberId,
  leaf: Leaf,
  handler: LeafHandler,
  from = rangeOf(leaf).from,
): void {
  const { to } = rangeOf(leaf);
  let own: LeafPage | null = null;
  let theirs: (LeafPage & { readonly wireBytes: number }) | null = null;
  let hasFailed = false;
  const fail = (code: OutcomeCode): void => {
    if (!hasFailed && !handler.isEnded) handler.onLeafEnd(leaf, code);
    hasFailed = true;
  };
  // The two pages may end at different keys. They are compared up to the earlier end, where the next pages begin.
  const compare = (): void => {
    if (own === null || theirs === null || handler.isEnded) return;
    const [end] = [own.next, theirs.next].filter((next) => next.length > 0).toSorted(compareBytes);
    handler.onDifferences(differingKeys(own.rows, theirs.rows, end ?? null), theirs.wireBytes);
    if (end === undefined) handler.onLeafEnd(leaf, "OK");
    else compareLeaf(parts, peer, leaf, handler, end);
  };
  const onScanPage = (_tag: number, code: OutcomeCode, next: Bytes, heads: Bytes): void => {
    own = code === "OK" ? pageOf(copyBytes(heads), copyBytes(next), { from, to }) : null;
    if (own === null) fail("INVALID");
    else compare();
  };
  const onGranted = (): void => {
    if (handler.isEnded) return;
    if (parts.scans.read({ namespace: null, from, to, rows: ROWS_MAX }, { onScanPage }, 0) !== "OK") {
      fail("INVALID");
      return;
    }
    parts.calls.call(peer, leafHeads, { ...leaf, from }, ({ code, reply, bytes: wireBytes }) => {
      const page = reply === null ? null : pageOf(reply.heads, reply.next, { from, to });
      theirs = page === null ? null : { ...page, wireBytes };
      // An overloaded peer has no room for this page now, but may have for other leaves.
      if (page === null) fail(code === "OK" ? "CORRUPT" : code === "OVERLOADED" ? "INVALID" : code);
      else compare();
    });
  };
  // Each page makes both members read from disk, so it takes a turn of the background budget.
  parts.budget.request("exchange", { onGranted });
}

/** Returns null if the page is malformed, leaves the range, or would not make progress. */
function pageOf(heads: Bytes, next: Bytes, { from, to }: KeySpace): LeafPage | null {
  const rows = readScanRows(heads, ROWS_MAX);
  const isInside = (key: Bytes): boolean => compareBytes(key, from) >= 0 && compareBytes(key, to) < 0;
  const isForward = next.length === 0 || (isInside(next) && compareBytes(next, from) > 0);
  return isForward && rows?.every(({ storageKey }) => isInside(storageKey)) === true ? { rows, next } : null;
}

/** The range of storage keys of a leaf's records. */
function rangeOf({ slot, leaf }: Leaf): KeySpace {
  const isLast = leaf + 1 === LEAVES_PER_SLOT;
  return {
    from: bucketStart(slot, firstHashOfLeaf(leaf), 0),
    to: isLast ? slotStart(slot + 1) : bucketStart(slot, firstHashOfLeaf(leaf + 1), 0),
  };
}
