export type { Operation, Result, Results } from "./batch.ts";
export { bytes, json, text, type Codec, type Key } from "./codecs.ts";
export { KvorumError, type ErrorCode, type Outcome } from "./errors.ts";
export type { FeedEvent } from "./feed.ts";
export type * from "./options.ts";
export type { Deleted, Read, Receipt, Resolved, Resolver, State, Version } from "./replies.ts";
export { KEEP, REMOVE, connect, type Change, type Store, type Updated } from "./store.ts";
export type { Hash, HashChange, HashChanged } from "./typed-values.ts";
