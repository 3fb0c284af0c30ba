/** This member's recent authentication and permission failures, as shown by `ACL LOG`. Not shared with other members. */
const ENTRIES_MAX = 128;
const SAME_MS = 60_000;

export interface RefusedAccess {
  readonly reason: "auth" | "command" | "key" | "namespace";
  /** Where the command was called; `toplevel` if absent. */
  readonly context?: "toplevel" | "multi" | "lua";
  /** The refused command or key, or `AUTH` for a failed login. */
  readonly object: string;
  readonly username: string;
  /** The client's `host:port`. */
  readonly address: string;
}

export interface LogEntry extends RefusedAccess {
  readonly id: number;
  readonly createdMs: number;
  count: number;
  updatedMs: number;
}

export class AccessLog {
  #entries: LogEntry[] = [];
  #lastId = 0;

  /** The logged refusals, newest first. */
  get entries(): readonly LogEntry[] {
    return this.#entries;
  }

  /** Records a refusal. A repeat within `SAME_MS` increments the existing entry's count instead of adding an entry. */
  add(refused: RefusedAccess): void {
    const nowMs = Date.now();
    const same = this.#entries.find(
      ({ reason, context, object, username, updatedMs }) =>
        reason === refused.reason &&
        context === refused.context &&
        object === refused.object &&
        username === refused.username &&
        nowMs - updatedMs < SAME_MS,
    );
    if (same === undefined) {
      const entry = { ...refused, id: this.#lastId++, count: 1, createdMs: nowMs, updatedMs: nowMs };
      this.#entries = [entry, ...this.#entries.slice(0, ENTRIES_MAX - 1)];
      return;
    }
    same.count++;
    same.updatedMs = nowMs;
    this.#entries = [same, ...this.#entries.filter((entry) => entry !== same)];
  }

  clear(): void {
    this.#entries = [];
  }
}
