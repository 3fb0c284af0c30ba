/** The fingerprint of a key's state, by which WATCH tells whether the key has changed. */
import type { Bytes } from "../base/bytes.ts";
import { digest16 } from "../base/hash.ts";
import { latin1Encode } from "../base/utf8.ts";
import { type Version, termOf } from "./dot.ts";
import { isLiveVersion } from "./record.ts";

/**
 * Returns 16 bytes that change with every write, every change of an expiry, and when a value expires. `versions` are those that a
 * read at `nowMs` returned. Tombstones count, unlike in a context: a key that was set and deleted again has changed.
 */
export function fingerprintOf(versions: readonly Version[], nowMs: number): Bytes {
  const states = versions.map((version) => {
    const { member, start, clock } = version.dot;
    const { amended } = termOf(version);
    return `${member} ${start} ${clock} ${amended.member} ${amended.clock} ${isLiveVersion(version, nowMs)}`;
  });
  return digest16(latin1Encode(states.join()));
}
