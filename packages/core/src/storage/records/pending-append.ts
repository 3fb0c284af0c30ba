/** An append of the record store that is in flight, with the handler to call when it completes. Instances are pooled. */
import { type Bytes, EMPTY_BYTES } from "../../base/bytes.ts";
import type { Durability } from "../../ports/storage.ts";
import type { KeyEntry, RecordHandler } from "./key-entry.ts";

export class PendingAppend {
  /** The key's entry; null once the append has completed and this object is free for reuse. */
  entry: KeyEntry | null = null;
  /** The appended record; empty for a removal. */
  record: Bytes = EMPTY_BYTES;
  durability: Durability = "fsync";
  handler: RecordHandler | null = null;
  tag = 0;
  sequence = 0;
  /** True if the reducer dropped versions from the record, which now exist only in the conflict ledger. */
  drops = false;

  /** Drops all references, so that the pooled object keeps nothing from being garbage collected. */
  clear(): void {
    this.entry = null;
    this.record = EMPTY_BYTES;
    this.handler = null;
  }
}
