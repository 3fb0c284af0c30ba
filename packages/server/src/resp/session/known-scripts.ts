/**
 * The scripts that `EVALSHA` can name. Each member caches them, and the cluster stores them in the system namespace, so that a
 * client behind a load balancer can load a script at one member and run it at another. Redis loses its scripts at every restart,
 * and clients send one again after `NOSCRIPT`. So a script may be evicted, may expire, and is usable even if it cannot be stored.
 */
import {
  BLANK_CONDITIONAL,
  type Bytes,
  type ConditionalRequest,
  type ConditionalResult,
  type MemberApi,
  SYSTEM_NAMESPACE,
  copyBytes,
  EMPTY_BYTES,
} from "@kvorum/core";
import { Abort, KeyState } from "../../programs/commands/key-state.ts";
import { digestOf } from "../../programs/lua/engine.ts";
import { SCRIPT_BYTES_MAX, type ScriptRunner } from "../../programs/script-runner.ts";
import { argument, latin1 } from "../protocol/arguments.ts";
import { isError } from "../protocol/reply.ts";

const NO_SCRIPT = "NOSCRIPT No matching script. Please use EVAL.";

const CACHED_MAX = 500;
const STORED_MS = 30 * 24 * 3600 * 1000;
const TIMEOUT_MS = 1_000;
/** `EVAL` stores at most this many new scripts a second. Some applications build a new text for every call. */
const STORES_PER_SECOND = 10;
/** The key that `SCRIPT FLUSH` writes. Scripts that were stored before it count as absent. */
const FLUSHED = "scripts flushed";

interface Cached {
  readonly text: Bytes;
  /** Whether the script is known to compile. It has then been offered to the cluster too. */
  isLoaded: boolean;
}

/** Receives a script's text, or an error reply as a string. */
type Resolved = (script: Bytes | string) => void;

export class KnownScripts {
  readonly #member: MemberApi;
  readonly #runner: ScriptRunner;
  /** By SHA1, oldest first. */
  readonly #cache = new Map<string, Cached>();
  #second = 0;
  #stores = 0;

  constructor(member: MemberApi, runner: ScriptRunner) {
    this.#member = member;
    this.#runner = runner;
  }

  /** Caches a script without compiling it. Returns its SHA1. */
  remember(text: Bytes): string {
    const digest = digestOf(text);
    if (this.#cache.has(digest) || text.length > SCRIPT_BYTES_MAX) return digest;
    const [oldest = ""] = this.#cache.keys();
    if (this.#cache.size >= CACHED_MAX) this.#cache.delete(oldest);
    this.#cache.set(digest, { text: copyBytes(text), isLoaded: false });
    return digest;
  }

  /** Finds the script of a call of `EVAL`, `EVALSHA` or their read-only variants. Answers at once if this member has it. */
  resolve(name: string, args: readonly Bytes[], user: string, done: Resolved): void {
    const script = argument(args, 1);
    if (name.startsWith("evalsha")) this.find(latin1(script), done);
    else if (this.#cache.get(digestOf(script))?.isLoaded === true) done(script);
    else this.load(script, user, done, this.#mayStore());
  }

  /** Compiles a script, caches it, and stores it in the cluster if that is possible in time. */
  load(text: Bytes, user: string, done: Resolved, isToStore = true): void {
    const digest = this.remember(text);
    const cached = this.#cache.get(digest);
    const error =
      cached === undefined
        ? `TOOLARGE the script is ${text.length} bytes, the limit is ${SCRIPT_BYTES_MAX}`
        : this.#compileError(text, user);
    if (cached === undefined || error !== "") {
      if (cached?.isLoaded === false) this.#cache.delete(digest);
      done(error);
      return;
    }
    cached.isLoaded = true;
    if (isToStore) this.#put(`script ${digest}`, cached.text, () => done(cached.text));
    else done(cached.text);
  }

  find(given: string, done: Resolved): void {
    const digest = given.toLowerCase();
    const cached = this.#cache.get(digest);
    if (cached !== undefined || !/^[0-9a-f]{40}$/.test(digest)) {
      done(cached?.text ?? NO_SCRIPT);
      return;
    }
    this.#get(`script ${digest}`, (stored, text) => {
      if (text === undefined) done(NO_SCRIPT);
      else
        this.#get(FLUSHED, (flushed) => {
          if (flushed < stored) this.remember(text);
          done(flushed < stored ? text : NO_SCRIPT);
        });
    });
  }

  /** Forgets all scripts, here and in the cluster. Other members keep those that they have cached. */
  flush(done: (result: ConditionalResult) => void): void {
    this.#cache.clear();
    this.#put(FLUSHED, EMPTY_BYTES, done);
  }

  #compileError(text: Bytes, user: string): string {
    try {
      const reply = this.#runner.compile(
        new KeyState(null, this.#member.nowMs(), this.#member.limits),
        text,
        user,
      );
      return isError(reply) ? reply.error : "";
    } catch (error) {
      if (error instanceof Abort) return error.message;
      throw error;
    }
  }

  #mayStore(): boolean {
    const second = Math.floor(this.#member.nowMs() / 1000);
    if (second !== this.#second) this.#stores = 0;
    this.#second = second;
    return this.#stores++ < STORES_PER_SECOND;
  }

  #put(key: string, value: Bytes, done: (result: ConditionalResult) => void): void {
    this.#ask(key, { change: "put", value, expiryMs: Math.floor(this.#member.nowMs()) + STORED_MS }, done);
  }

  /** Reads a stored value. `clock` is the hybrid clock of its write, or 0 if there is none or it cannot be read. */
  #get(key: string, done: (clock: number, text: Bytes | undefined) => void): void {
    this.#ask(key, { want: "record" }, ({ code, read }) => {
      const live = code === "OK" ? (read?.newestLive() ?? null) : null;
      done(live?.dot.clock ?? 0, live === null ? undefined : copyBytes(live.value));
    });
  }

  #ask(key: string, wish: Partial<ConditionalRequest>, done: (result: ConditionalResult) => void): void {
    const request = {
      ...BLANK_CONDITIONAL,
      namespace: SYSTEM_NAMESPACE,
      key: Buffer.from(key),
      timeoutMs: TIMEOUT_MS,
      ...wish,
    };
    this.#member.conditional(request, { onConditional: (_tag, result) => done(result) }, 0);
  }
}
