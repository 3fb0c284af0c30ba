/** The minimal test runner interface that the conformance suites need. */
import { assert, describe, it } from "vitest";

export interface Suite {
  readonly describe: (name: string, body: () => void) => void;
  readonly it: (name: string, body: () => Promise<void>) => void;
  /** Throws unless the two values are deeply equal. */
  readonly equal: (actual: unknown, expected: unknown) => void;
}

export const VITEST: Suite = {
  describe,
  it,
  equal: (actual, expected) => assert.deepEqual(actual, expected),
};
