/** Counts refused and closed connections by reason, and logs at most one per reason and second. */
import type { Events } from "@kvorum/core";
import { EventThrottle } from "../observability/event-throttle.ts";

/** Why the server closes a connection: an action of the client or an operator, or an exceeded limit. */
export const CLOSE_REASONS = [
  "protocol",
  "http",
  "kill",
  "reset",
  "unauthenticated",
  "revoked",
  "unavailable",
  "overloaded",
  "totalInputBuffer",
  "clientOutputBuffer",
  "totalOutputBuffer",
  "receiveTimeoutMs",
  "sendTimeoutMs",
  "idleTimeoutMs",
] as const;
/**
 * Why a new connection is refused. With `maxConnections` the client gets an error reply. With `rejectingMax`
 * too many clients are getting that reply already, so the socket is closed without one.
 */
export const REFUSE_REASONS = ["maxConnections", "rejectingMax"] as const;

export type CloseReason = (typeof CLOSE_REASONS)[number];
export type RefuseReason = (typeof REFUSE_REASONS)[number];

export class Disconnects {
  readonly #events: Events;
  readonly #nowMs: () => number;
  readonly #counts = new Map<CloseReason | RefuseReason, number>();
  readonly #throttle = new Map<CloseReason | RefuseReason, EventThrottle>();

  constructor(events: Events, nowMs: () => number) {
    this.#events = events;
    this.#nowMs = nowMs;
  }

  count(reason: CloseReason | RefuseReason): number {
    return this.#counts.get(reason) ?? 0;
  }

  closed(reason: CloseReason, text: string, address: string): void {
    this.#note("client-closed", reason, text, address);
  }

  refused(reason: RefuseReason, text: string, address: string): void {
    this.#note("client-refused", reason, text, address);
  }

  #note(event: string, reason: CloseReason | RefuseReason, text: string, address: string): void {
    this.#counts.set(reason, this.count(reason) + 1);
    let throttle = this.#throttle.get(reason);
    if (throttle === undefined) this.#throttle.set(reason, (throttle = new EventThrottle()));
    const others = throttle.admit(this.#nowMs());
    if (others !== null) this.#events.event("warn", event, text, { reason, address, others });
  }
}
