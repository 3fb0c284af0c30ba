/** A micro-benchmark: one function of the request path, with its input. */
export interface Subject {
  readonly name: string;
  /** Short description of the input, for the report. */
  readonly on: string;
  /** Calls the function once. Return its result, so that the JIT cannot optimize the call away. */
  readonly run: () => unknown;
}

export const VALUE_BYTES = 256;

/** Deterministic filler bytes, in which neighbouring bytes differ. */
export function bytesOf(length: number, salt = 0): Uint8Array {
  return Uint8Array.from({ length }, (_, index) => (index * 31 + salt * 17 + 7) & 0xff);
}
