/**
 * Keys whose exact values are known, under any policy. A key is written no more once its writes have raced,
 * or one has had an unknown outcome. A read must then return a value to which some order of those writes
 * leads.
 */
import {
  type GetResult,
  type MemberApi,
  type MemberId,
  OUTCOMES,
  type OutcomeCode,
  type Prng,
  type PutRequest,
  QUORUM,
} from "@kvorum/core";
import { toyChange } from "@kvorum/core/for-simulator";
import { pickFrom } from "../environment/draws.ts";
import { keyBytes, keyText, NAMESPACE } from "../workloads/key-bytes.ts";
import type { Script } from "./script.ts";

const TIMEOUT_MS = 2_000;
const LONG_TTL_MS = 86_400_000;
const COMMANDS = [
  "set",
  "set",
  "set with a TTL",
  "set expired",
  "sibling",
  "delete",
  "add",
  "add",
  "expire",
] as const;
export type TrackedCommand = (typeof COMMANDS)[number];

/** A key's number and its expiry in ms since 1970, or null if the key has no value. */
type State = { readonly number: number; readonly expiryMs: number } | null;

export interface TrackedKey {
  readonly name: string;
  /**
   * The possible states: one, unless a write is running, has raced with another, or has had an unknown
   * outcome.
   */
  states: readonly State[];
  /** The outcome of the last request; empty while it is running. */
  code: OutcomeCode | "";
}

export interface TrackedWrite {
  readonly member: MemberId;
  readonly command: TrackedCommand;
  readonly options?: Partial<PutRequest>;
}

interface RunningWrite extends TrackedWrite {
  readonly api: MemberApi;
  readonly given: NonNullable<State>;
  code: OutcomeCode | "";
}

type Found = Pick<NonNullable<ReturnType<GetResult["newestLive"]>>, "value" | "expiryMs"> | null;

export class TrackedKeys {
  readonly all: TrackedKey[] = [];
  readonly #script: Script;
  /** The context of each key from when it had no value. A later write with it becomes a sibling. */
  readonly #emptyContexts = new Map<TrackedKey, string>();
  #numbers = 0;

  constructor(script: Script) {
    this.#script = script;
  }

  get certain(): TrackedKey[] {
    return this.all.filter(({ states }) => states.length === 1);
  }

  create(name = `tracked-${this.all.length}`): TrackedKey {
    const key: TrackedKey = { name, states: [null], code: "OK" };
    this.all.push(key);
    this.#emptyContexts.set(key, this.#read(this.#script.sim.memberIds[0] ?? 1, key)?.token ?? "");
    return key;
  }

  /** Starts a random command on a random key. */
  poke(member: MemberId, random: Prng): void {
    const { certain } = this;
    if (certain.length > 0) this.start(member, pickFrom(random, certain), pickFrom(random, COMMANDS));
  }

  start(member: MemberId, key: TrackedKey, command: TrackedCommand, options: Partial<PutRequest> = {}): void {
    this.race(key, [{ member, command, options }]);
  }

  /** Starts all `writes` at the same moment. They may take effect in any order. */
  race(key: TrackedKey, writes: readonly TrackedWrite[]): void {
    const [before = null] = key.states;
    const running = writes.flatMap((write): RunningWrite[] => {
      const api = this.#api(write.member);
      if (api === null) return [];
      const hasTtl = write.command === "expire" || write.command === "set with a TTL";
      const expiryMs = hasTtl
        ? Math.floor(api.nowMs()) + LONG_TTL_MS
        : Number(write.command === "set expired");
      return [{ ...write, api, given: { number: 1_000 * ++this.#numbers, expiryMs }, code: "" }];
    });
    if (running.length === 0) return;
    key.code = "";
    key.states = statesAfter(before, running);
    for (const write of running)
      this.#send(key, write, ({ code }) => {
        write.code = code;
        key.states = statesAfter(before, running);
        if (running.every((each) => each.code !== "")) key.code = code;
      });
  }

  #send(
    key: TrackedKey,
    write: RunningWrite,
    onEnded: (result: { readonly code: OutcomeCode }) => void,
  ): void {
    const { member, api, command, options } = write;
    const { number, expiryMs } = write.given;
    if (command === "add") return this.#script.conditional(member, key.name, toyChange("add"), onEnded);
    const kind = command === "delete" || command === "expire" ? command : "put";
    const request: PutRequest = {
      kind,
      namespace: NAMESPACE,
      key: keyBytes(key.name),
      value: keyBytes(kind === "put" ? String(number) : ""),
      context: command === "sibling" ? (this.#emptyContexts.get(key) ?? "") : null,
      expiryMs,
      w: QUORUM,
      fallbacks: "deny",
      durability: "fsync",
      timeoutMs: TIMEOUT_MS,
      wantReceipt: false,
      isCounted: command === "delete" && number % 2_000 === 0,
      ...options,
    };
    api.put(request, { onPut: (_tag, result) => onEnded(result) }, 0);
  }

  /** Like `start`, but waits for the command, and throws unless it succeeds. */
  run(member: MemberId, key: TrackedKey, command: TrackedCommand, options: Partial<PutRequest> = {}): void {
    this.start(member, key, command, options);
    this.#script.sim.passUntil(2 * TIMEOUT_MS, () => key.code !== "");
    if (key.code !== "OK")
      throw new Error(`${command} of ${key.name} at member ${member} ends in ${key.code}`);
  }

  /** Reads all keys through `member`, and describes each wrong result. */
  check(member: MemberId): string[] {
    return this.all.flatMap((key) => {
      const read = this.#read(member, key);
      return read === null
        ? `${key.name} cannot be read at member ${member}`
        : mismatchOf(key, read.found, `member ${member}`);
    });
  }

  #read(member: MemberId, { name }: TrackedKey): { found: Found; token: string } | null {
    const results: ({ found: Found; token: string } | null)[] = [];
    const onGet = (_tag: number, result: GetResult): void => {
      const live = result.newestLive();
      const found = live && { value: live.value.slice(), expiryMs: live.expiryMs };
      results.push(result.code === "OK" ? { found, token: result.token() } : null);
    };
    const request = {
      namespace: NAMESPACE,
      key: keyBytes(name),
      r: QUORUM,
      metadataOnly: false,
      repair: "none",
      timeoutMs: TIMEOUT_MS,
    } as const;
    this.#api(member)?.get(request, { onGet }, 0);
    this.#script.sim.passUntil(2 * TIMEOUT_MS, () => results.length > 0);
    return results[0] ?? null;
  }

  #api(member: MemberId): MemberApi | null {
    const { process } = this.#script.sim.member(member);
    return process?.admits({ onDue: () => undefined }, 0) === true ? process.api : null;
  }
}

/**
 * The states to which `writes` can lead in any order. A write may be missing until it has succeeded, and must
 * be once it has failed.
 */
function statesAfter(before: State, writes: readonly RunningWrite[]): State[] {
  const possible = writes.filter(({ code }) => code === "" || code === "OK" || !OUTCOMES[code].definite);
  const states = possible.flatMap((first) =>
    statesAfter(
      stateAfter(before, first.command, first.given),
      possible.filter((write) => write !== first),
    ),
  );
  return possible.some(({ code }) => code === "OK") ? states : [before, ...states];
}

function stateAfter(before: State, command: TrackedCommand, given: NonNullable<State>): State {
  if (command === "delete" || command === "set expired") return null;
  if (command === "expire") return before && { ...before, expiryMs: given.expiryMs };
  if (command === "add") return { number: (before?.number ?? 0) + 1, expiryMs: before?.expiryMs ?? 0 };
  return given;
}

/** Describes the problem if `found` is none of the key's possible states. */
export function mismatchOf({ name, states }: TrackedKey, found: Found, where: string): string[] {
  const actual = JSON.stringify(found && { number: Number(keyText(found.value)), expiryMs: found.expiryMs });
  const expected = states.map((state) => JSON.stringify(state));
  return expected.includes(actual)
    ? []
    : [`${name} is ${actual} at ${where}, and not ${expected.join(" or ")}`];
}
