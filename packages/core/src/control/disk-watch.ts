/**
 * Detects a disk that has stopped answering. The process of such a member still answers pings, so only the
 * member itself can find out: at every heartbeat it checks whether the storage still waits for the same call
 * as before.
 *
 * After `diskTimeoutMs`, the member reports the stall in its heartbeats and rejects requests with `LOADING`,
 * and its peers treat it as down. It does not exit, because a process that waits for a disk often cannot
 * restart, and network disks come back.
 */
import type { Limits } from "../model/limits.ts";
import type { Events } from "../ports/events.ts";
import type { PendingCalls, Storage } from "../ports/storage.ts";

export interface DiskWatchDeps {
  readonly storage: Pick<Storage, "pendingCalls">;
  readonly limits: Limits;
  readonly events: Events;
  /** Called when the disk has stalled (true), and when it answers again (false). */
  readonly onChange: (isStalled: boolean) => void;
}

export interface DiskStatus {
  /** Text that names the overdue disk call and its wait so far; empty while the disk is not stalled. */
  readonly stall: string;
  /** For how long the overdue call has waited, in ms; 0 while the disk is not stalled. */
  readonly stalledMs: number;
  /** How often the disk has stalled since the start. */
  readonly stalls: number;
}

/**
 * The engine holds writes back on purpose while its compactions catch up. That is backpressure from a healthy
 * disk, so engine writes get this many times `diskTimeoutMs`. A disk that really hangs stops the journal too.
 */
const ENGINE_WRITE_TIMEOUT_FACTOR = 10;

/** A call is slow once it has waited for this share of its limit. */
const SLOW_SHARE = 1 / 4;

interface Wait {
  readonly kind: keyof PendingCalls;
  readonly text: string;
  readonly limitMs: number;
  call: number;
  waitedMs: number;
}

export class DiskWatch {
  readonly #deps: DiskWatchDeps;
  readonly #waits: readonly Wait[];
  #overdue: Wait | null = null;
  #stalls = 0;

  constructor(deps: DiskWatchDeps) {
    this.#deps = deps;
    const { diskTimeoutMs } = deps.limits;
    this.#waits = [
      waitFor("journal", "a journal write or fsync", diskTimeoutMs),
      waitFor("engineRead", "a storage engine read", diskTimeoutMs),
      waitFor("engineWrite", "a storage engine write", ENGINE_WRITE_TIMEOUT_FACTOR * diskTimeoutMs),
    ];
  }

  get isStalled(): boolean {
    return this.#overdue !== null;
  }

  /** Whether a call has waited long enough to delay clients. A member whose disk is often slow is avoided. */
  get isSlow(): boolean {
    return this.#waits.some(({ waitedMs, limitMs }) => waitedMs >= SLOW_SHARE * limitMs);
  }

  /**
   * To be called every `pingEveryMs`. Time is counted in heartbeats, not by the clock: after a pause of the
   * process, the disk's answer may just not have been read yet.
   */
  onBeat(): void {
    const { storage, limits, events, onChange } = this.#deps;
    const calls = storage.pendingCalls();
    for (const wait of this.#waits) {
      const call = calls[wait.kind];
      wait.waitedMs = call !== 0 && call === wait.call ? wait.waitedMs + limits.pingEveryMs : 0;
      wait.call = call;
    }
    const wasStalled = this.isStalled;
    this.#overdue = this.#waits.find(({ waitedMs, limitMs }) => waitedMs >= limitMs) ?? null;
    if (this.isStalled === wasStalled) return;
    if (this.isStalled) {
      this.#stalls++;
      const text = `the disk has stalled: ${this.status().stall} (diskTimeoutMs); this member rejects requests until the disk responds; check the disk`;
      events.event("error", "disk-stalled", text, {});
    } else
      events.event(
        "warn",
        "disk-resumed",
        "the disk is responding again, and this member is accepting requests",
        {},
      );
    onChange(this.isStalled);
  }

  status(): DiskStatus {
    const wait = this.#overdue;
    const stall = wait === null ? "" : `${wait.text} has not returned for ${wait.waitedMs} ms`;
    return { stall, stalledMs: wait?.waitedMs ?? 0, stalls: this.#stalls };
  }
}

function waitFor(kind: Wait["kind"], text: string, limitMs: number): Wait {
  return { kind, text, limitMs, call: 0, waitedMs: 0 };
}
