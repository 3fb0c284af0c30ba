/** The answer of `/v1/console/key`. A part that could not be read is replaced by its error. */
export interface KeyAnswer {
  readonly place: {
    readonly slot: number;
    readonly partition: number;
    readonly fallbacks: readonly number[];
    readonly equal: boolean;
    /** Whether a replica holds siblings of which `versions` has only the join. */
    readonly merged: boolean;
    readonly views: readonly {
      readonly member: number;
      readonly code: string;
      readonly versions: readonly (Write & { readonly dot: string; readonly kind: string })[];
      /** The version vector: for each actor, the time of its latest write that the replica includes. */
      readonly vector: readonly { readonly actor: string; readonly writtenMs: number }[];
      readonly acceptor?: { readonly unfinished: boolean } | undefined;
    }[];
  };
  readonly versions:
    | string
    | readonly { readonly value: ShownValue; readonly dot: string; readonly expiresMs: number }[];
  readonly ledger: string | Ledger;
}

/** The newest entries of a key or, as the answer of `/v1/console/conflicts`, of a namespace. */
export interface Ledger {
  readonly entries: readonly LedgerEntry[];
  readonly unavailable: readonly number[];
  readonly hasMore: boolean;
}

/** Who made a write, as `commands/kv/writers.ts` names it, and when, in ms since 1970. */
export interface Write {
  readonly writer: string;
  readonly writtenMs: number;
}

/** The beginning of a value. `parts` are base64: a string, or a collection's items or pairs of them. */
export interface ShownValue {
  readonly type: string;
  readonly bytes: number;
  readonly parts: readonly string[];
  readonly isCut: boolean;
}

/** A dropped version, and who has logged it. `value` is a description if the ledger has no value. */
export interface LedgerEntry {
  readonly keyBase64: string;
  readonly atMs: number;
  readonly members: readonly number[];
  readonly kind: string;
  readonly dot: string;
  readonly winner: string;
  readonly discardedWrite: Write;
  readonly winningWrite: Write;
  readonly value: ShownValue | string;
}

/** The value that GET would return, for `/v1/console/key-summary`. `expiresMs` 0 means never. */
export interface KeySummary {
  readonly type: string;
  readonly bytes: number;
  readonly expiresMs: number;
  /** The number of values, which is more than one if the key has siblings. */
  readonly values: number;
}
