/** Test fixture: the first of three replicas, whose peers are stubs. Answers arrive with those of the disk, unless that is silent. */
import { type Task, TaskError, runTask } from "../../base/task.ts";
import type { CallResult, Calls } from "../../replication/calls/calls.ts";
import { DEFAULT_LIMITS } from "../../model/limits.ts";
import type { PreferenceList } from "../../model/topology.ts";
import { topologyOf } from "../../cluster/peers/topology.fixture.ts";
import { GcServer } from "./gc-server.ts";
import { OneReplica, lists } from "./one-replica.fixture.ts";

const FILLS = { kind: "syncing", other: 2, since: 2, ready: [] } as const;
export const FILLING = { region: 1, regions: [{ id: 1, name: "local", preferenceLists: [], change: FILLS }] };

export class AmongPeers extends OneReplica {
  away: number[] = [];
  isRecovering = false;
  /** The calls that were made. `size` is the number of records in the request. */
  readonly sent: { name: string; to: string; size: number }[] = [];
  /** A member's reply to any call, or null if it refuses. */
  answer = (_member: number): object | null => ({ answers: [true], purged: [true] });
  readonly server = new GcServer(this.deps);
  readonly stubs = {
    limits: { ...DEFAULT_LIMITS, recordAgeMsMax: 8_000, expiredAgeMsMax: 12_000, timeoutMsMax: 1_000 },
    peers: { reachable: (id: number) => id !== 1 && !this.away.includes(id) },
    isRecovering: () => this.isRecovering,
    gcServer: this.server,
    calls: {
      call: (to, { name }, request, ended) =>
        this.#send(name, [to], request, (results) => results.forEach(ended)),
      callAll: (to, { name }, request, ended) => this.#send(name, to, request, ended),
    } as Pick<Calls, "call" | "callAll">,
  };

  constructor() {
    super(null);
    this.change({ members: topologyOf([1, 2, 3]).members, replicas: 3, preferenceLists: lists(1, 2, 3) });
    this.server.start();
    this.pass(0);
  }

  /** Gives all partitions this list in a new epoch. */
  place(list: Partial<PreferenceList>, length = 16): void {
    this.change({
      preferenceLists: Array.from({ length }, () => ({ replicas: [1, 2, 3], fallbacks: [], ...list })),
    });
  }

  /** Lets time pass in steps of half a second. */
  pass(seconds: number): this {
    while (this.storage.pump());
    if (seconds === 0) return this;
    this.wall.pass(500);
    this.timers.onAlarm();
    return this.pass(seconds - 0.5);
  }

  /** Runs a task that must end within `seconds`, and throws its failure. */
  finish<Result>(task: Task<Result>, seconds = 0): Result {
    let outcome = new TaskError("", "the task has not ended") as Result | TaskError;
    runTask(task, (ended) => (outcome = ended));
    this.pass(seconds);
    if (outcome instanceof TaskError) throw new Error(`${outcome.code} ${outcome.message}`);
    return outcome;
  }

  later(onStored: () => void): void {
    this.storage.flush({ onStored, onRows: () => undefined }, 0);
  }

  #send(
    name: string,
    to: readonly number[],
    request: unknown,
    ended: (results: CallResult<never>[]) => void,
  ): void {
    const { storageKeys = [], records = storageKeys } = request as Record<string, unknown[]>;
    this.sent.push({ name, to: to.join(), size: records.length });
    const results = to.map(this.answer).map((reply) => ({ code: reply === null ? "LOADING" : "OK", reply }));
    this.later(() => ended(results as CallResult<never>[]));
  }
}
