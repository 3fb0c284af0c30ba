/**
 * A workload and checker for a strong default namespace and the system namespace, in a cluster whose members
 * come and go. Conditional writes and serial reads must be linearizable, and a lock that expires must never
 * have two holders. A scan must agree with the writes that were acknowledged before it began.
 */
import { type MemberId, type Prng, SLOTS, SYSTEM_NAMESPACE } from "@kvorum/core";
import { checkLinearizability } from "../checkers/linearizability.ts";
import type { RegisterAction } from "../history/register-model.ts";
import { seconds } from "../history/history.ts";
import { NAMESPACE, keyBytes, keyText } from "../workloads/key-bytes.ts";
import { SerialClient } from "../workloads/serial-client.ts";
import {
  type OpenSerial,
  type SerialRequest,
  type SerialStage,
  beginSerial,
} from "../workloads/serial-stage.ts";
import { pickFrom } from "../environment/draws.ts";
import type { ScheduledTarget } from "../environment/scheduler.ts";
import type { Script } from "./script.ts";

export const TIMEOUT_MS = 2_000;
const CLIENTS = 3;
const WORKLOAD = { serialKeys: 2, thinkUs: 400_000, timeoutMs: TIMEOUT_MS };
const SYSTEM_KEYS = /^serial-\w+-1|^system-/;
const LOCK_MS = 4_000;
/** The part of `LOCK_MS` on which docs/guides/locks.md lets the holder rely. */
const HELD_US = (LOCK_MS - 1_000) * 1_000;

export class StrongKeys implements SerialStage {
  readonly serial: OpenSerial[] = [];
  readonly #script: Script;
  readonly #random: Prng;
  readonly #holders: { readonly fromUs: number; readonly untilUs: number }[] = [];
  /** Keys that no client writes again, so that nothing hides the loss of their last write. */
  readonly #quiet: string[] = [];
  readonly #scanProblems: string[] = [];
  #mayKeepCopies = false;

  constructor(script: Script, random: Prng) {
    this.#script = script;
    this.#random = random;
  }

  get nowUs(): number {
    return this.#script.sim.scheduler.nowUs;
  }

  after(delayUs: number, target: ScheduledTarget, tag: number): void {
    this.#script.sim.scheduler.after(delayUs, target, tag);
  }

  /** Sends a client's request to any machine that runs, even to one that the cluster has abandoned. */
  askSerial(request: SerialRequest): void {
    this.#send({ ...request, member: this.#anyone() });
  }

  /** Starts clients that contend for a few keys, and returns a function that stops them. */
  startClients(): () => void {
    const shape = { members: 1, workload: { ...this.#script.sim.options.workload, ...WORKLOAD } };
    const clients = Array.from(
      { length: CLIENTS },
      (_, i) => new SerialClient(this.serial.length + 1 + i, this, shape, this.#random),
    );
    for (const client of clients) client.start();
    return () => {
      for (const client of clients) client.stop();
    };
  }

  /** Tries to take the lock, and writes, reads or deletes quiet keys, without waiting for the outcomes. */
  poke(): void {
    this.#lock(this.#anyone());
    this.#scan(this.#anyone());
    this.#create(this.#anyone(), this.#random.below(3) === 0);
    for (const kind of ["read", "read", "delete"] as const)
      if (this.#random.below(2) === 0)
        this.#begin(this.#anyone(), pickFrom(this.#random, this.#quiet.slice(-12)), { kind, result: null });
  }

  /** Creates a key through each of the members, and describes each failure. */
  create(members: readonly MemberId[], isSystem: boolean): string[] {
    return this.#failures(members.map((member) => this.#create(member, isSystem)));
  }

  /** Leaves a tombstone through each of the members, and describes each failure. */
  createAndDelete(members: readonly MemberId[]): string[] {
    const created = members.map((member) => this.#create(member, false));
    const failures = this.#failures(created);
    return [
      ...failures,
      ...this.#failures(
        created.map(({ client, key }) => this.#begin(client, key, { kind: "delete", result: null })),
      ),
    ];
  }

  /** Reads every key through one of the members, and describes each failure. */
  readAll(members: readonly MemberId[]): string[] {
    for (const member of members.slice(0, 1)) this.#scan(member);
    const keys = new Set(this.serial.filter(({ ending }) => ending !== "failed").map(({ key }) => key));
    return this.#failures(
      [...keys].map((key) =>
        this.#begin(pickFrom(this.#random, members), key, { kind: "read", result: null }),
      ),
    );
  }

  /**
   * Call before a second loss of data. A copy from before the first one is never discarded automatically, so
   * the operator may have to keep it, and accepts that deleted keys reappear
   * (design/recovery.md#last-copies).
   */
  allowKeptCopies(): void {
    this.#mayKeepCopies = true;
  }

  #mayReappear(key: string): boolean {
    const isDeleted = this.serial.some((each) => each.key === key && each.action.kind === "delete");
    return this.#mayKeepCopies && this.#script.reported("copy-kept") > 0 && isDeleted;
  }

  judge(): string[] {
    const shared = this.#holders.filter((one, at) =>
      this.#holders.slice(0, at).some(({ untilUs }) => one.fromUs < Math.min(untilUs, one.untilUs)),
    );
    return [
      ...checkLinearizability({ operations: this.serial })
        .filter(({ key }) => !this.#mayReappear(key))
        .map(({ key, text }) => `${key}: ${text}`),
      ...this.#scanProblems,
      ...shared.map(({ fromUs }) => `the lock has two holders at ${seconds(fromUs)} s`),
      ...this.serial
        .filter(({ isInTime }) => !isInTime)
        .map(({ id }) => `request ${id} has no answer by its deadline`),
    ];
  }

  /** Scans the namespace, and checks the quiet keys if one call has covered all of it. */
  #scan(member: MemberId): void {
    const { process } = this.#script.sim.member(member);
    if (process?.admits({ onDue: () => undefined }, 0) !== true) return;
    const acknowledged = this.serial.filter(({ key, ending }) => key.startsWith("quiet") && ending === "ok");
    const check = (listed: readonly string[]): void => {
      for (const { key, endedUs } of acknowledged.filter(({ action }) => action.kind === "compare-and-set")) {
        const deletes = this.serial.filter((each) => each.key === key && each.action.kind === "delete");
        const isDeleted = deletes.some((each) => acknowledged.includes(each) && each.invokedUs > endedUs);
        if (listed.includes(key) ? isDeleted && !this.#mayReappear(key) : deletes.length === 0)
          this.#scanProblems.push(
            `a scan at member ${member} is wrong about ${key} at ${seconds(this.nowUs)} s`,
          );
      }
    };
    process.api?.scan(
      { namespace: NAMESPACE, cursor: 0, slotEnd: SLOTS, count: 1_000, timeoutMs: TIMEOUT_MS },
      {
        onScanned(_tag, { code, cursor, keys }) {
          if (code === "OK" && cursor === 0) check(keys.map((key) => keyText(key)));
        },
      },
      0,
    );
  }

  #lock(member: MemberId): void {
    const api = this.#script.sim.member(member).process?.api ?? null;
    if (api === null) return;
    const untilUs = this.nowUs + HELD_US;
    const spec = {
      condition: "absent",
      change: "put",
      value: keyBytes("holder"),
      expiryMs: Math.ceil(api.nowMs()) + LOCK_MS,
    } as const;
    this.#script.conditional(member, "lock", spec, ({ code }) => {
      if (code === "OK") this.#holders.push({ fromUs: this.nowUs, untilUs });
    });
  }

  #create(member: MemberId, isSystem: boolean): OpenSerial {
    const key = `${isSystem ? "system" : "quiet"}-${this.#quiet.length}`;
    this.#quiet.push(key);
    return this.#begin(member, key, {
      kind: "compare-and-set",
      condition: { is: "absent" },
      value: key,
      result: null,
    });
  }

  #begin(member: MemberId, key: string, action: RegisterAction): OpenSerial {
    const operation = beginSerial(this, member, key, action, false);
    this.#send({ operation, member, timeoutMs: TIMEOUT_MS, onEnded: () => undefined });
    return operation;
  }

  #send(request: SerialRequest): void {
    const namespace = SYSTEM_KEYS.test(request.operation.key) ? SYSTEM_NAMESPACE : NAMESPACE;
    this.#script.recorder.askSerial({ ...request, namespace });
  }

  #failures(operations: readonly OpenSerial[]): string[] {
    this.#script.sim.passUntil(2 * TIMEOUT_MS, () => operations.every(({ ending }) => ending !== "running"));
    return operations
      .filter(({ ending }) => ending !== "ok")
      .map(({ action, key, client, code }) => `${action.kind} of ${key} at member ${client} ends in ${code}`);
  }

  #anyone(): MemberId {
    const running = this.#script.sim.members.filter(({ process }) => process !== null);
    return running[this.#random.below(Math.max(1, running.length))]?.id ?? 1;
  }
}
