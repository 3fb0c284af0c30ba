/**
 * Implements the scripts of lock libraries as conditional writes on one key. `ARGV[1]` is the holder's token, and
 * `ARGV[2]` usually a TTL. A script that needs several conditional writes starts over if another write came in between.
 */
import { assert, type Bytes, type ConditionalResult, type Version } from "@kvorum/core";
import { argument, latin1 } from "../../session/arguments.ts";
import { fillConditional } from "../../session/conditional-call.ts";
import type { ConditionalCall, ReplySlot } from "../../session/reply-slot.ts";
import { scopeOf, type Scope } from "../../session/session.ts";
import { decimalOf } from "../../protocol/decimal.ts";
import { NOT_AN_INTEGER, expiryTime, type ExpiryUnit } from "../data/expiry-time.ts";

export class LockCall {
  readonly token: Bytes;
  readonly #scope: Scope;
  readonly #slot: ReplySlot;
  readonly #key: Bytes;
  readonly #argv: readonly Bytes[];
  readonly #deadlineMs: number;

  constructor(session: Scope, slot: ReplySlot, key: Bytes, argv: readonly Bytes[]) {
    this.#scope = scopeOf(session);
    this.#slot = slot;
    this.#key = key;
    this.#argv = argv;
    this.#deadlineMs = session.frontend.nowMs() + session.defaults.timeoutMs;
    this.token = argument(argv, 0);
  }

  text(index: number): string {
    return latin1(argument(this.#argv, index));
  }

  /**
   * Converts a TTL to Unix time in ms, by the rules of the command `name`. If the TTL is invalid, writes the error
   * reply and returns null.
   */
  expiry(text: Bytes, unit: ExpiryUnit, name: "set" | "pexpire" | "expire"): number | null {
    const past = name === "set" ? "refused" : "allowed";
    const { error, expiryMs } = expiryTime(this.#scope.frontend.member, unit, text, name, past);
    if (error !== "") this.#slot.error(error);
    return error === "" ? expiryMs : null;
  }

  /** Like `expiry`, for the script argument at `index` (0 is `ARGV[1]`). */
  expiryAt(index: number, unit: ExpiryUnit, name: "set" | "pexpire" | "expire"): number | null {
    return this.expiry(argument(this.#argv, index), unit, name);
  }

  /**
   * Sends a conditional write on the lock's key. `fill` sets its condition and change; `then` learns whether the condition held.
   */
  decide(
    fill: (call: ConditionalCall) => void,
    then: (held: boolean, result: ConditionalResult) => void,
  ): void {
    const call = fillConditional(this.#slot, this.#scope, this.#key);
    const { frontend } = this.#scope;
    call.timeoutMs = Math.max(1, this.#deadlineMs - frontend.nowMs());
    fill(call);
    this.#slot.conditional(frontend.member, (_slot, result) => then(result.code === "OK", result));
  }

  /** Like `decide`, with the condition that the key's value is the caller's token. */
  ifHeld(
    fill: (call: ConditionalCall) => void,
    then: (held: boolean, result: ConditionalResult) => void,
  ): void {
    this.decide((call) => {
      call.condition = "value";
      call.operand = this.token;
      fill(call);
    }, then);
  }

  /** Makes `call` set a new expiry, or delete the key if that time has passed, as `PEXPIRE` does. */
  touch(call: ConditionalCall, expiryMs: number): void {
    const isOver = expiryMs <= this.#scope.frontend.member.nowMs();
    call.change = isOver ? "delete" : "touch";
    call.expiry = isOver ? "clear" : "at";
    call.expiryMs = isOver ? 0 : expiryMs;
  }

  put(call: ConditionalCall, expiryMs: number): void {
    call.change = "put";
    call.value = this.token;
    call.expiry = "at";
    call.expiryMs = expiryMs;
  }

  integer(value: number): void {
    this.#slot.integer(value);
  }

  ok(isOk: boolean): void {
    if (isOk) this.#slot.ok();
    else this.#slot.value(null);
  }

  error(text: string): void {
    this.#slot.error(text);
  }
}

export interface LockOperation {
  /** Number of `ARGV` arguments that the script needs. */
  readonly argv: number;
  /** The commands that the script would call. As in Redis, the user needs the right to run them. */
  readonly calls: readonly string[];
  run(call: LockCall): void;
}

/** Deletes the lock if the caller holds it. Replies 1 if it was deleted, and 0 otherwise. */
export const RELEASE = releasing(0);

/** Like `RELEASE`, but replies -1 if the lock does not exist. */
export const RELEASE_OR_ABSENT = releasing(-1);

export function releasing(absent: number, name: "del" | "unlink" = "del"): LockOperation {
  return {
    argv: 1,
    calls: ["get", name],
    run(call) {
      call.ifHeld(
        (asked) => (asked.change = "delete"),
        (held, { existed }) => call.integer(held ? 1 : existed ? 0 : absent),
      );
    },
  };
}

/** Sets the lock's TTL to `ARGV[2]` if the caller holds it. Replies 1 if so, and 0 otherwise. */
export function renewing(unit: "px" | "ex", name: "set" | "pexpire" | "expire"): LockOperation {
  return {
    argv: 2,
    calls: ["get", name],
    run(call) {
      const expiryMs = call.expiryAt(1, unit, name);
      if (expiryMs === null) return;
      call.ifHeld(
        (asked) => call.touch(asked, expiryMs),
        (held) => call.integer(held ? 1 : 0),
      );
    },
  };
}

/** Acquires the lock, with the TTL `ARGV[2]`, if nobody holds it. `reply` writes the reply. */
export function acquiring(reply: (call: LockCall, held: boolean) => void): LockOperation {
  return {
    argv: 2,
    calls: ["set"],
    run(call) {
      const expiryMs = call.expiryAt(1, "px", "set");
      if (expiryMs === null) return;
      call.decide(
        (asked) => {
          asked.condition = "absent";
          call.put(asked, expiryMs);
        },
        (held) => reply(call, held),
      );
    },
  };
}

/** Renews the lock if the caller holds it, and acquires it if nobody does. */
export const RENEW_OR_ACQUIRE: LockOperation = {
  argv: 2,
  calls: ["get", "pexpire", "set"],
  run(call) {
    const expiryMs = call.expiryAt(1, "px", "pexpire");
    if (expiryMs === null) return;
    const renew = (): void =>
      call.ifHeld(
        (asked) => call.touch(asked, expiryMs),
        (held, { existed }) => {
          if (held || existed) call.integer(held ? 1 : 0);
          else acquire();
        },
      );
    const acquire = (): void => {
      const untilMs = call.expiryAt(1, "px", "set");
      if (untilMs === null) return;
      call.decide(
        (asked) => {
          asked.condition = "absent";
          call.put(asked, untilMs);
        },
        (held) => {
          if (held) call.integer(1);
          else renew();
        },
      );
    };
    renew();
  },
};

/**
 * redis-py's `extend`. Adds `ARGV[2]` ms to the TTL of the caller's lock if `ARGV[3]` is 0, and otherwise sets the TTL
 * to `ARGV[2]`. A lock without an expiry stays unchanged, and the reply is 0.
 */
export const EXTEND: LockOperation = {
  argv: 3,
  calls: ["get", "pexpire"],
  run(call) {
    if (Number.isNaN(decimalOf(Buffer.from(call.text(1), "latin1")))) {
      call.error(NOT_AN_INTEGER);
      return;
    }
    call.ifHeld(
      (asked) => (asked.want = "record"),
      (held, { read }) => {
        const version = held ? newestOf(read) : null;
        if (version === null || version.expiryMs === 0 || read === null) {
          call.integer(0);
          return;
        }
        const leftMs = call.text(2) === "0" ? Math.max(0, version.expiryMs - read.nowMs) : 0;
        const ttl = Buffer.from(String(Number(call.text(1)) + leftMs));
        const expiryMs = call.expiry(ttl, "px", "pexpire");
        if (expiryMs === null) return;
        const operand = Buffer.from(read.token(), "latin1");
        call.decide(
          (asked) => {
            asked.condition = "context";
            asked.operand = operand;
            call.touch(asked, expiryMs);
          },
          (isSame, { existed }) => {
            // Check `existed` too: the lock may have expired since it was read.
            if (isSame) call.integer(existed ? 1 : 0);
            else EXTEND.run(call);
          },
        );
      },
    );
  },
};

/**
 * bsm/redislock's `Obtain`. Acquires the lock if it is free, or if its value starts with the caller's token (the first
 * `ARGV[2]` bytes of `ARGV[1]`).
 */
export const OBTAIN: LockOperation = {
  argv: 3,
  calls: ["set"],
  run(call) {
    const expiryMs = call.expiryAt(2, "px", "set");
    if (expiryMs === null) return;
    const own = latin1(call.token).slice(0, Math.max(0, Number(call.text(1))));
    call.decide(
      (asked) => {
        asked.condition = "absent";
        asked.want = "before";
        call.put(asked, expiryMs);
      },
      (held, { bytes }) => {
        if (held || bytes === null || !latin1(bytes).startsWith(own)) {
          call.ok(held);
          return;
        }
        const operand = Buffer.from(bytes);
        call.decide(
          (asked) => {
            asked.condition = "value";
            asked.operand = operand;
            call.put(asked, expiryMs);
          },
          (isSame) => {
            if (isSame) call.ok(true);
            else OBTAIN.run(call);
          },
        );
      },
    );
  },
};

/**
 * bsm/redislock's `TTL`. Replies with the lock's remaining time in ms, -1 if it has no expiry, or -3 if the caller does
 * not hold it.
 */
export const TIME_LEFT: LockOperation = {
  argv: 1,
  calls: ["get", "pttl"],
  run(call) {
    call.ifHeld(
      (asked) => (asked.want = "record"),
      (held, { read }) => {
        const version = held ? newestOf(read) : null;
        if (version === null || read === null) call.integer(-3);
        else call.integer(version.expiryMs === 0 ? -1 : Math.max(0, version.expiryMs - read.nowMs));
      },
    );
  },
};

function newestOf(read: ConditionalResult["read"]): Version | null {
  assert(read !== null, "the record was wanted");
  return read.newestLive();
}
