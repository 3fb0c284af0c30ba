/**
 * A causal context as bytes: a table `run -> clock` in order of (member, start), 20 bytes an entry. An entry
 * claims every dot of that run up to its clock, and nothing of the member's other runs.
 *
 * A shared run has one entry too: its highest dot. The first half of that entry's `start` names the run, and the second half, the
 * minting member, breaks ties between equal clocks.
 */
import { type Bytes, EMPTY_BYTES } from "../base/bytes.ts";
import { SHARED_MEMBER } from "../model/member.ts";
import { type Dot, regionOfStart } from "./dot.ts";
import { ENTRY_BYTES, readU32, readU64, writeEntry } from "./record-layout.ts";

/** Negative, zero or positive: the order of the run at `a[i]` and the run at `b[j]`. */
function compareRuns(a: Bytes, i: number, b: Bytes, j: number): number {
  const nameBytes = readU32(a, i) === SHARED_MEMBER ? 8 : 12;
  for (let k = 0; k < nameBytes; k++) {
    const difference = (a[i + k] ?? 0) - (b[j + k] ?? 0);
    if (difference !== 0) return difference;
  }
  return 0;
}

/** The same for how much two entries of one run claim. */
function compareClaims(a: Bytes, i: number, b: Bytes, j: number): number {
  return readU64(a, i + 12) - readU64(b, j + 12) || readU32(a, i + 8) - readU32(b, j + 8);
}

/** Where the entry of a dot's run begins; -1: there is none. */
function entryOf(context: Bytes, member: number, start: number): number {
  for (let at = 0; at < context.length; at += ENTRY_BYTES) {
    if (readU32(context, at) !== member) continue;
    const isRun =
      member === SHARED_MEMBER
        ? readU32(context, at + 4) === regionOfStart(start)
        : readU64(context, at + 4) === start;
    if (isRun) return at;
  }
  return -1;
}

/** The clock up to which a context claims the dots with this member and start; 0 when it claims none. */
export function claimedOf(context: Bytes, member: number, start: number): number {
  const at = entryOf(context, member, start);
  if (at < 0) return 0;
  // In a shared run, a higher member's dot with the very same clock lies above the claim.
  return readU64(context, at + 12) - (start > readU64(context, at + 4) ? 1 : 0);
}

/** The highest dot that a context claims of the run that `dot` belongs to; null: none. */
export function claimOnRunOf(context: Bytes, { member, start }: Dot): Dot | null {
  const at = entryOf(context, member, start);
  return at < 0 ? null : { member, start: readU64(context, at + 4), clock: readU64(context, at + 12) };
}

/** Whether `a` claims everything that `b` claims. */
export function contextDominates(a: Bytes, b: Bytes): boolean {
  let i = 0;
  for (let j = 0; j < b.length; j += ENTRY_BYTES) {
    while (i < a.length && compareRuns(a, i, b, j) < 0) i += ENTRY_BYTES;
    if (i >= a.length || compareRuns(a, i, b, j) !== 0) return false;
    if (compareClaims(a, i, b, j) < 0) return false;
    i += ENTRY_BYTES;
  }
  return true;
}

/** The least context that claims what either claims. */
export function contextUnion(a: Bytes, b: Bytes): Bytes {
  if (b.length === 0) return a;
  if (a.length === 0) return b;
  const out = new Uint8Array(a.length + b.length);
  let i = 0;
  let j = 0;
  let end = 0;
  while (i < a.length || j < b.length) {
    const order = i >= a.length ? 1 : j >= b.length ? -1 : compareRuns(a, i, b, j);
    const takeA = order < 0 || (order === 0 && compareClaims(a, i, b, j) >= 0);
    const from = takeA ? a : b;
    const at = takeA ? i : j;
    out.set(from.subarray(at, at + ENTRY_BYTES), end);
    end += ENTRY_BYTES;
    if (order <= 0) i += ENTRY_BYTES;
    if (order >= 0) j += ENTRY_BYTES;
  }
  return out.subarray(0, end);
}

/**
 * What of a context's claims is not above `clock`: a context that covers an actor up to some clock covers it up to any
 * earlier one.
 */
export function contextUpTo(context: Bytes, clock: number): Bytes {
  const out = new Uint8Array(context.length);
  let end = 0;
  for (let at = 0; at < context.length; at += ENTRY_BYTES) {
    const member = readU32(context, at);
    const start = readU64(context, at + 4);
    const claimed = readU64(context, at + 12);
    if (!isInRun(member, start, clock)) continue;
    writeEntry(out, end, member, start, Math.min(claimed, clock));
    // A shared run is claimed up to this clock for all members.
    if (member === SHARED_MEMBER && claimed > clock) out.fill(0xff, end + 8, end + 12);
    end += ENTRY_BYTES;
  }
  return out.subarray(0, end);
}

/** The entries of `a` that claim more than `b` does. */
export function contextBeyond(a: Bytes, b: Bytes): Bytes {
  let out: Uint8Array | null = null;
  let end = 0;
  let j = 0;
  for (let i = 0; i < a.length; i += ENTRY_BYTES) {
    while (j < b.length && compareRuns(b, j, a, i) < 0) j += ENTRY_BYTES;
    const same = j < b.length && compareRuns(b, j, a, i) === 0;
    if (same && compareClaims(b, j, a, i) >= 0) continue;
    out ??= new Uint8Array(a.length);
    out.set(a.subarray(i, i + ENTRY_BYTES), end);
    end += ENTRY_BYTES;
  }
  return out === null ? EMPTY_BYTES : out.subarray(0, end);
}

/** `context` with the claim on one run raised to `clock`. */
export function contextWith(context: Bytes, member: number, start: number, clock: number): Bytes {
  const entry = new Uint8Array(ENTRY_BYTES);
  writeEntry(entry, 0, member, start, clock);
  return contextUnion(context, entry);
}

/** The position of a run among the entries, which is what versions name it by; -1 when it is not there. */
export function runIndexOf(context: Bytes, member: number, start: number): number {
  const at = entryOf(context, member, start);
  return at < 0 ? -1 : at / ENTRY_BYTES;
}

/** The highest clock named anywhere in a context; 0 for the empty one. */
export function contextMaxClock(context: Bytes): number {
  let max = 0;
  for (let at = 0; at < context.length; at += ENTRY_BYTES) max = Math.max(max, readU64(context, at + 12));
  return max;
}

/** Whether a run can have a dot with this clock. */
export function isInRun(member: number, start: number, clock: number): boolean {
  if (member === 0 || !Number.isSafeInteger(clock)) return false;
  return member === SHARED_MEMBER ? clock > 0 && Number.isSafeInteger(start) : start <= clock;
}

/** Whether foreign bytes are a context in its one form: whole entries, in order, safe clocks, each above its run's start. */
export function isContext(context: Bytes): boolean {
  if (context.length % ENTRY_BYTES !== 0) return false;
  for (let at = 0; at < context.length; at += ENTRY_BYTES) {
    if (!isInRun(readU32(context, at), readU64(context, at + 4), readU64(context, at + 12))) return false;
    if (at > 0 && compareRuns(context, at - ENTRY_BYTES, context, at) >= 0) return false;
  }
  return true;
}

/** The entries as data, for people. */
export function contextDots(context: Bytes): Dot[] {
  const dots: Dot[] = [];
  for (let at = 0; at < context.length; at += ENTRY_BYTES) {
    dots.push({
      member: readU32(context, at),
      start: readU64(context, at + 4),
      clock: readU64(context, at + 12),
    });
  }
  return dots;
}
