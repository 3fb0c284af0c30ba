/**
 * Runs `restore --at latest` into one target again and again, while the archive may grow. Workers are killed,
 * machines are never started, keys are refused, and between runs clients empty the target or write to it. One
 * rule (design/backup.md#restoring) is checked after each run: a client's write is never undone, and every
 * key in which the target differs from the archive's newest state is named. If any machine would exit with 0,
 * no key may differ.
 */
import {
  ALL_SLOTS,
  EMPTY_BYTES,
  type Prng,
  type Share,
  type Task,
  type Version,
  compareBytes,
  isLiveVersion,
} from "@kvorum/core";
import { LATEST, Omissions, type RestoreSelection, slotsOfWorker, workersOn } from "@kvorum/backup";
import { NAMESPACE, keyBytes, keyText } from "../workloads/key-bytes.ts";
import { MemoryTarget } from "../workloads/memory-target.ts";
import { type CoreCode, backupOf } from "../environment/core-code.ts";
import type { RestoreTerms, RestoreChecker } from "./restored.ts";

function textOf(versions: readonly Version[] = []): string {
  const sorted = versions.toSorted((a, b) => compareBytes(a.value, b.value));
  return sorted.map(({ type, value, expiryMs }) => `${type} ${value.join()} ${expiryMs}`).join(";");
}

/** The other machines have finished by then, and have not given up yet. */
const REPEAT_MS = 120_000;

/** How the command has ended on one machine. */
interface Ending {
  code: string;
  readonly omissions: Omissions;
}

/** Virtual time for the processes of one run. */
class Timers {
  nowMs = 0;
  readonly #pending: { readonly ms: number; readonly resume: () => void }[] = [];

  after(ms: number, resume: () => void): void {
    this.#pending.push({ ms: this.nowMs + ms, resume });
  }

  runAll(): void {
    const next = () => this.#pending.sort((a, b) => a.ms - b.ms).shift();
    for (let timer = next(); timer !== undefined; timer = next()) {
      this.nowMs = timer.ms;
      timer.resume();
    }
  }
}

export class RestoreRuns {
  readonly #code: CoreCode;
  readonly #random: Prng;
  readonly #policy: RestoreTerms["policy"];
  readonly #workers: number;
  readonly #machines: number;
  readonly target: MemoryTarget;
  /** The writes of clients since the target was last empty; no versions for a delete. */
  readonly #written = new Map<string, readonly Version[]>();
  /** The archive as seen by the first restore into this target, and by the last restore that completed. */
  #first: RestoreChecker | null = null;
  #finished: RestoreChecker | null = null;

  constructor(
    code: CoreCode,
    random: Prng,
    policy: RestoreTerms["policy"],
    { workers = 1, machines = 1 } = {},
  ) {
    this.#workers = workers;
    this.#machines = machines;
    this.#code = code;
    this.#random = random;
    this.#policy = policy;
    this.target = new MemoryTarget(code, random, policy);
  }

  /**
   * Runs `count` restores, each after a random action by a client or an operator. Returns a description of
   * each problem.
   */
  runMany(restored: RestoreChecker, nowMs: number, count: number): string[] {
    const random = this.#random;
    // Once the archive has grown, a key that a client has deleted may look like one that is new in the
    // archive (design/backup.md#restoring).
    if ([...this.#written.values()].some(({ length }) => length === 0)) this.empty();
    return Array.from({ length: count }, () => {
      const keys = [...this.target.keys.keys()];
      const [what, key = "new"] = [random.below(10), keys[random.below(keys.length || 1)]];
      if (what < 3) this.empty();
      else if (what === 3) this.write(random.below(2) === 0 ? key : "new");
      // A delete looks like a key that is not restored yet, unless a run has noted that it was.
      else if (
        what === 4 &&
        this.#finished === restored &&
        this.#written.size === 0 &&
        this.target.refuses.size === 0
      )
        this.remove(key, nowMs);
      else if (what === 5) {
        this.empty();
        this.target.refuses.add(key);
      } else if (what === 6 && this.#written.size === 0) this.target.refuses.clear();
      return this.run(restored, nowMs, random.below(2) === 0 ? random.below(25) : Infinity);
    }).flat();
  }

  empty(): void {
    this.target.keys.clear();
    this.#written.clear();
    this.#first = null;
    this.#finished = null;
  }

  write(key: string): void {
    const dot = { member: 1, start: 1, clock: 1 };
    const versions = [{ dot, kind: "value", expiryMs: 0, value: keyBytes("of a client") } as const];
    this.target.keys.set(key, versions);
    this.#written.set(key, versions);
  }

  remove(key: string, nowMs = 0): void {
    const { keys } = this.target;
    const isLive = (versions: readonly Version[] = []): boolean =>
      versions.some((each) => isLiveVersion(each, nowMs));
    if (!isLive(keys.get(key))) return;
    keys.delete(key);
    this.#written.set(key, []);
    if (![...keys.values()].some(isLive)) this.empty();
  }

  /**
   * Unless `killAt` is infinite, one worker is killed at that request, or one machine is never started. The
   * operator may then empty the target, and repeat the command on that machine while the others are waiting.
   */
  #execute(restored: RestoreChecker, choice: RestoreSelection, nowMs: number, killAt: number): Ending[] {
    const [code, random, timers] = [this.#code, this.#random, new Timers()];
    const sleep = (ms: number): Task => code.wait((resume) => timers.after(ms, resume));
    let victim = killAt === Infinity ? 0 : 1 + random.below(this.#workers);
    const isAbsent = this.#machines > 1 && random.below(3) === 0;
    const plan = {
      ...restored.deps(),
      archiveId: "simulated",
      choice: { ...choice, namespaces: choice.namespaces.filter(({ id }) => id === NAMESPACE) },
      instant: LATEST,
      into: null,
      prefix: EMPTY_BYTES,
      slots: ALL_SLOTS,
    };
    const start = (machine: Share): Ending => {
      const shares = workersOn(machine, this.#workers);
      const ending = { code: "WAITING", omissions: new Omissions() };
      if (isAbsent && shares.some(({ number }) => number === victim)) return { ...ending, code: "KILLED" };
      const { omissions } = ending;
      const portOf = (dies: boolean) =>
        this.target.port(nowMs, omissions, dies ? killAt : Infinity, () => sleep(random.below(300)));
      const workers = shares.map((worker) => {
        const slots = slotsOfWorker(worker, ALL_SLOTS, plan.archive.shards);
        const target = portOf(worker.number === victim);
        return new (backupOf(code).Restore)({
          ...plan,
          slots,
          target,
          omissions,
          noteEveryMs: 0,
          keyText,
          onProgress: () => undefined,
        });
      });
      const target = portOf(false);
      const host = { nowMs: () => timers.nowMs, sleep, random };
      const machines = new (backupOf(code).Machines)({
        machine,
        workers: this.#workers,
        command: "",
        target,
        host,
        onWaiting: () => undefined,
      });
      code.runTask(machines.keepAnnouncing(), () => undefined);
      code.runTask(
        backupOf(code).leadRestore({ ...plan, target, omissions, workers, machines }),
        (outcome) => {
          ending.code = outcome instanceof code.TaskError ? outcome.code : "OK";
          machines.end();
        },
      );
      return ending;
    };
    const endings = Array.from({ length: this.#machines }, (_, at) =>
      start({ number: at + 1, count: this.#machines }),
    );
    if (this.#machines > 1 && random.below(2) === 0)
      timers.after(REPEAT_MS, () => {
        const at = endings.findIndex((each) => each.code === "KILLED");
        if (at < 0 || this.#written.size > 0 || endings.some((each) => each.code === "NOTEMPTY")) return;
        this.empty();
        [victim, this.#first] = [0, restored];
        endings.push(start({ number: at + 1, count: this.#machines }));
      });
    timers.runAll();
    return endings;
  }

  run(restored: RestoreChecker, nowMs: number, killAt = Infinity): string[] {
    const code = this.#code;
    const choice = restored.choose(LATEST, new Omissions());
    if (choice === null) return [];
    this.#first ??= restored;
    const endings = this.#execute(restored, choice, nowMs, killAt);
    const [ending] = ["OK", "NOTEMPTY", "KILLED", endings[0]?.code].filter((name) =>
      endings.some((each) => each.code === name),
    );
    const undone = [...this.#written]
      .filter(([key, versions]) => textOf(this.target.keys.get(key)) !== textOf(versions))
      .map(([key]) => `a repeated restore undid a client's change to ${key}`);
    if (ending === "KILLED") this.#finished = null;
    if (undone.length > 0 || ending === "KILLED") return undone;
    // Once the archive has grown, the values of an earlier run may have been pruned from it, and then look
    // like a client's.
    if (ending === "NOTEMPTY")
      return this.#written.size > 0 || this.#first !== restored
        ? []
        : ["a restore refused to resume its own earlier run"];
    if (ending !== "OK") return [`a restore ends with ${ending}`];
    if (this.#written.size > 0) return ["a restore continued although a client had written to the target"];
    this.#finished = restored;
    const exitsWithZero = endings.some((each) => each.code === "OK" && each.omissions.isEmpty);
    const omitted = exitsWithZero ? [] : endings.flatMap(({ omissions }) => omissions.keys);
    const named = new Set(omitted.flatMap(({ keys }) => keys.map(({ key }) => keyText(key))));
    const records = restored.recordsAt([LATEST]);
    return [...new Set([...records.keys(), ...this.target.keys.keys()])].flatMap((key) => {
      const wanted = backupOf(code).liveValues(
        records.get(key)?.[0] ?? null,
        this.#policy,
        Math.max(nowMs, choice.atMs),
      );
      const found = this.target.keys.get(key)?.filter((version) => isLiveVersion(version, nowMs));
      const isRight = textOf(found) === textOf(wanted) || named.has(key);
      return isRight ? [] : [`a restore left ${key} different from the archive without reporting it`];
    });
  }
}
