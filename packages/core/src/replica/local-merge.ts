/** Merges one record into the local store and reports only the result. */
import type { Bytes } from "../base/bytes.ts";
import type { OutcomeCode } from "../base/outcome.ts";
import type { Durability } from "../ports/storage.ts";
import { type MergeParts, RecordMerge } from "./record-merge.ts";

export class LocalMerge extends RecordMerge {
  readonly #storable: MergeParts["storable"];
  readonly #ended: (code: OutcomeCode) => void;

  /** Key and record are kept. `deadline`: as for `isTooOld`. `ended` is called once, possibly inside `start`; `OK`: it is as durable as was asked. */
  constructor(
    parts: MergeParts,
    key: Bytes,
    record: Bytes,
    durability: Durability,
    deadline: number,
    ended: (code: OutcomeCode) => void,
  ) {
    super(parts, key, record, durability, deadline);
    this.#storable = parts.storable;
    this.#ended = ended;
  }

  /** Nothing is stored while the disk is down to its reserve, as when a peer sends it. */
  override start(): void {
    const storable = this.#storable(this.key, this.record);
    if (storable === "OK") super.start();
    else this.#ended(storable);
  }

  protected override onMerged(code: OutcomeCode): void {
    this.#ended(code);
  }
}
