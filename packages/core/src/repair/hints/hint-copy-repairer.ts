/** A corrupt hinted copy exists nowhere else, so it is dropped and reported. */
import type { Events } from "../../ports/events.ts";
import type { RecordRepairer, Resumable } from "../../replication/replica/record-merge.ts";
import type { KeyEntry, RecordHandler } from "../../storage/records/key-entry.ts";
import type { RecordStore } from "../../storage/records/record-store.ts";

export class HintCopyRepairer implements RecordRepairer {
  readonly #copies: RecordStore;
  readonly #events: Events;

  constructor(copies: RecordStore, events: Events) {
    this.#copies = copies;
    this.#events = events;
  }

  repair(entry: KeyEntry, resumed: Resumable | null): void {
    if (!entry.replacing) {
      const text =
        "a hint (a write stored for an unavailable replica) is corrupt and was discarded; the replicas that acknowledged the write still have the data";
      this.#events.event("error", "hint-corrupt", text, {});
      this.#copies.replaceCorrupt(entry, null, NO_HANDLER, 0);
    }
    resumed?.resume(0);
  }
}

const NO_HANDLER: RecordHandler = { onEntry: () => undefined, onCommitted: () => undefined };
