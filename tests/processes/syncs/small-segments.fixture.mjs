// Preloaded into test members, so that a few writes fill a journal segment, and a trace of all written bytes stays small.
import { DEFAULT_JOURNAL_LIMITS } from "@kvorum/core";

Object.assign(DEFAULT_JOURNAL_LIMITS, { segmentBytesMax: 16 * 1024 });
