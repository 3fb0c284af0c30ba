/** Stands in for core's user list in `MemoryMember`. Several frontends can watch it, as if they belonged to different members. */
import {
  type Bytes,
  EMPTY_BYTES,
  type Task,
  type TaskError,
  type UserListHost,
  bytesEqual,
  wait,
} from "@kvorum/core";

export class MemoryUserList {
  /** The cluster's list. A test can change it to imitate a change that this member has not seen yet. */
  stored = EMPTY_BYTES;
  value = EMPTY_BYTES;
  isKnown = true;
  /** The results of the next writes: null for success, or the error. */
  readonly failures: (TaskError | null)[] = [];
  readonly #hosts: UserListHost[] = [];

  watch(host: UserListHost): void {
    this.#hosts.push(host);
    if (host.saved !== null) this.value = this.stored = host.saved;
  }

  poll(): void {
    this.value = this.stored;
    this.isKnown = true;
    for (const host of this.#hosts) host.onChanged();
  }

  *read(): Task<Bytes | null> {
    yield* wait<void>(queueMicrotask);
    if (this.value !== this.stored) this.poll();
    return this.stored.length === 0 ? null : this.stored;
  }

  *replace(before: Bytes | null, after: Bytes): Task<boolean> {
    yield* wait<void>(queueMicrotask);
    const failure = this.failures.shift() ?? null;
    if (failure !== null) throw failure;
    if (!bytesEqual(before ?? EMPTY_BYTES, this.stored)) return false;
    this.stored = after;
    this.poll();
    return true;
  }
}
