/**
 * Runs `restore --at latest` into one target again and again, while the archive may grow. Runs are killed, keys are refused, and
 * between runs clients empty the target or write to it. One rule (design/backup.md#restoring) is checked after each run: a client's
 * write is never undone, and every key in which the target differs from the archive's newest state is named.
 */
import {
  EMPTY_BYTES,
  LATEST,
  type Prng,
  SLOTS,
  type Version,
  compareBytes,
  isLiveVersion,
} from "@kvorum/core";
import { NAMESPACE, keyBytes, keyText } from "../workloads/key-bytes.ts";
import { MemoryTarget } from "../workloads/memory-target.ts";
import type { CoreCode } from "../environment/core-code.ts";
import type { RestoreTerms, RestoreChecker } from "./restored.ts";

const ALL_SLOTS = { first: 0, last: SLOTS - 1 };

function textOf(versions: readonly Version[] = []): string {
  const sorted = versions.toSorted((a, b) => compareBytes(a.value, b.value));
  return sorted.map(({ type, value, expiryMs }) => `${type} ${value.join()} ${expiryMs}`).join(";");
}

export class RestoreRuns {
  readonly #code: CoreCode;
  readonly #random: Prng;
  readonly #policy: RestoreTerms["policy"];
  readonly target: MemoryTarget;
  /** The writes of clients since the target was last empty; no versions for a delete. */
  readonly #written = new Map<string, readonly Version[]>();
  /** The archive as seen by the first restore into this target, and by the last restore that completed. */
  #first: RestoreChecker | null = null;
  #finished: RestoreChecker | null = null;

  constructor(code: CoreCode, random: Prng, policy: RestoreTerms["policy"]) {
    this.#code = code;
    this.#random = random;
    this.#policy = policy;
    this.target = new MemoryTarget(code, random, policy);
  }

  /** Runs `count` restores, each after a random action by a client or an operator. Returns a description of each problem. */
  runMany(restored: RestoreChecker, nowMs: number, count: number): string[] {
    const random = this.#random;
    // Once the archive has grown, a key that a client has deleted may look like one that is new in the archive
    // (design/backup.md#restoring).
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

  run(restored: RestoreChecker, nowMs: number, killAt = Infinity): string[] {
    const code = this.#code;
    const omissions = new code.Omissions();
    const choice = restored.choose(LATEST, omissions);
    if (choice === null) return [];
    this.#first ??= restored;
    const restore = new code.Restore({
      ...restored.deps(),
      archiveId: "simulated",
      choice: { ...choice, namespaces: choice.namespaces.filter(({ id }) => id === NAMESPACE) },
      instant: LATEST,
      into: null,
      prefix: EMPTY_BYTES,
      slots: ALL_SLOTS,
      target: this.target.port(nowMs, omissions, killAt),
      omissions,
      noteEveryMs: 0,
      keyText,
      onProgress: () => undefined,
    });
    const endings: string[] = [];
    code.runTask(restore.run(), (outcome) => endings.push(outcome?.code ?? "OK"));
    const [ending] = endings;
    const undone = [...this.#written]
      .filter(([key, versions]) => textOf(this.target.keys.get(key)) !== textOf(versions))
      .map(([key]) => `a repeated restore undid a client's change to ${key}`);
    if (ending === "KILLED") this.#finished = null;
    if (undone.length > 0 || ending === "KILLED") return undone;
    // Once the archive has grown, the values of an earlier run may have been pruned from it, and then look like a client's.
    if (ending === "NOTEMPTY")
      return this.#written.size > 0 || this.#first !== restored
        ? []
        : ["a restore refused to resume its own earlier run"];
    if (ending !== "OK") return [`a restore ends with ${ending}`];
    if (this.#written.size > 0) return ["a restore continued although a client had written to the target"];
    this.#finished = restored;
    const named = new Set(omissions.keys.flatMap(({ keys }) => keys.map(({ key }) => keyText(key))));
    const records = restored.recordsAt([LATEST]);
    return [...new Set([...records.keys(), ...this.target.keys.keys()])].flatMap((key) => {
      const wanted = code.liveValues(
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
