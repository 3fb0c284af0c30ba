/** A `Terminal` for tests that discards output, and has no input and an empty environment. */
import type { Terminal } from "./shell/terminal.ts";

export function pipe(change: Partial<Terminal> = {}): Terminal {
  return {
    out: () => {},
    err: () => {},
    progress: null,
    env: {},
    input: () => null,
    rows: () => null,
    drain: () => Promise.resolve(),
    sync: () => false,
    readerGone: new AbortController().signal,
    ...change,
  };
}
