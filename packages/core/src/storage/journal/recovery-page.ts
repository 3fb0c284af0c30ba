/** Collects replayed journal entries and keeps the last one of each key, so that the engine writes each key once per page. */
import { type ByteKeyed, ByteMap, keyHash } from "../../base/byte-map.ts";
import type { Bytes } from "../../base/bytes.ts";

interface PageRow extends ByteKeyed {
  /** The value to write; null to delete the key. */
  readonly value: Bytes | null;
}

export class RecoveryPage {
  #rows = new ByteMap<PageRow>();
  #bytes = 0;

  get rows(): number {
    return this.#rows.size;
  }

  /** Total size of all added entries, including replaced ones, because the buffers that they point into are still in memory. */
  get bytes(): number {
    return this.#bytes;
  }

  add(key: Bytes, value: Bytes | null): void {
    this.#rows.set({ key, hash: keyHash(key), value });
    this.#bytes += key.length + (value?.length ?? 0);
  }

  /** Returns the rows to write to the engine, and empties the page. */
  take(): { readonly keys: Bytes[]; readonly values: (Bytes | null)[] } {
    const rows = [...this.#rows];
    this.#rows = new ByteMap<PageRow>();
    this.#bytes = 0;
    return { keys: rows.map(({ key }) => key), values: rows.map(({ value }) => value) };
  }
}
