/** Scripted schedules: a calm cluster in which only scripted faults and requests happen. */
import {
  type ConditionalRequest,
  type ConditionalResult,
  type Durability,
  type FallbackUse,
  type Limits,
  type MemberId,
  Prng,
  replicasOf,
  partitionOfSlot,
  slotOf,
} from "@kvorum/core";
import { composeWith } from "../world/compose.ts";
import type { CoreCode } from "../world/core-code.ts";
import type { Tracer } from "../world/event-log.ts";
import { type WorldOptions, drawOptions } from "../world/options.ts";
import { World } from "../world/world.ts";
import type { Operation, OperationId } from "../history/history.ts";
import { keyBytes } from "../workloads/key-bytes.ts";
import { Recorder } from "../workloads/recorder.ts";
import { PLAIN } from "../workloads/serial-ask.ts";
import { type Wish, plainRead } from "../workloads/stage.ts";

export interface ScriptChoices {
  readonly members: number;
  readonly code: CoreCode;
  readonly tracer?: Tracer;
  readonly change?: Partial<WorldOptions>;
  /** Changes single limits; `change` replaces all of them. */
  readonly limits?: Partial<Limits>;
}

/** What an operation may say beyond its member and key. */
export interface Manner {
  /** Replicas asked for: a majority unless said. */
  readonly replicas?: number;
  /** A read that brings the replicas level before it is answered. */
  readonly levelsFirst?: boolean;
  readonly durability?: Durability;
  readonly fallbacks?: FallbackUse;
  /** Write with the token that this operation got. */
  readonly contextOf?: Operation;
  readonly timeoutMs?: number;
  readonly ttlMs?: number;
  readonly valueBytes?: number;
}

export class Script {
  readonly world: World;
  readonly recorder: Recorder;
  readonly #tokens = new Map<Operation, string>();

  constructor({ members, code, tracer, change, limits }: ScriptChoices) {
    const root = new Prng(members);
    const chosen = { ...calm(drawOptions(members, root), members), engineBatchBytes: 0, ...change };
    const options = { ...chosen, limits: { ...chosen.limits, ...limits } };
    this.world = new World(options, root, composeWith(code, options), tracer ?? null);
    this.recorder = new Recorder(this.world);
  }

  /** Starts everybody and waits until all reach each other. */
  form(): void {
    this.world.boot();
    this.whole();
  }

  whole(): void {
    if (!this.world.passUntil(60_000, () => this.world.isWhole(this.world.lasting)))
      throw new Error("the cluster does not become whole");
  }

  /** A key that lives on these replicas, in this order. */
  keyAt(...replicas: readonly MemberId[]): string {
    const topology = this.world.member(1).process?.api?.topology;
    if (topology === undefined) throw new Error("ask for a key when the cluster has formed");
    for (let i = 0; i < 10_000; i++) {
      const key = `key-${i}`;
      const partition = partitionOfSlot(slotOf(keyBytes(key)), topology.preferenceLists.length);
      if (replicasOf(topology, topology.replicas, partition).join() === replicas.join()) return key;
    }
    throw new Error(`no key lives on ${replicas.join()}`);
  }

  put(member: MemberId, key: string, manner: Manner = {}): Operation {
    return this.#ask("put", member, key, manner);
  }

  remove(member: MemberId, key: string, manner: Manner = {}): Operation {
    return this.#ask("delete", member, key, manner);
  }

  get(member: MemberId, key: string, manner: Manner = {}): Operation {
    return this.#ask("get", member, key, manner);
  }

  /** A conditional write or a serial read. Nothing happens where the member does not run. */
  conditional(
    member: MemberId,
    key: string,
    wish: Partial<ConditionalRequest>,
    onEnded: (result: ConditionalResult) => void,
  ): void {
    const { process } = this.world.member(member);
    const api = process?.api ?? null;
    if (process === null || api === null || !process.admits({ onDue: () => undefined }, 0)) return;
    const request = { ...PLAIN, key: keyBytes(key), timeoutMs: 2_000, ...wish };
    api.conditional(request, { onConditional: (_tag, result) => onEnded(result) }, 0);
  }

  /**
   * Lets this member write a key of its own. A member that has been idle needs a sync to reserve clocks before its next write, so
   * a schedule calls this before it holds the syncs of a member that is to coordinate.
   */
  reserveClocks(member: MemberId): void {
    const others = this.world.ids.filter((id) => id !== member).toReversed();
    this.ok(this.put(member, this.keyAt(member, ...others), { replicas: this.world.options.replicas }));
  }

  /** Waits until it has ended, and says that it succeeded. */
  ok(operation: Operation): Operation {
    this.ended(operation);
    if (operation.ending !== "ok")
      throw new Error(`operation ${operation.id} ended ${operation.ending} ${operation.code}`);
    return operation;
  }

  /** Waits until it has ended, well or not. */
  ended(operation: Operation): Operation {
    if (!this.world.passUntil(120_000, () => operation.ending !== "running")) {
      throw new Error(`operation ${operation.id} does not end`);
    }
    return operation;
  }

  /** How often members have reported this event. */
  reported(name: string): number {
    return this.world.members
      .map(({ events }) => events.get(name) ?? 0)
      .reduce((sum, count) => sum + count, 0);
  }

  /** What a read of all replicas at this member returns now: the writes its values come from, in their order. */
  valuesAt(member: MemberId, key: string): readonly OperationId[] {
    const read = this.ok(this.get(member, key, { replicas: this.world.options.replicas }));
    return read.values.toSorted((a, b) => a - b);
  }

  #ask(kind: Wish["kind"], member: MemberId, key: string, { contextOf, ...manner }: Manner): Operation {
    const majority = Math.floor(this.world.options.replicas / 2) + 1;
    const context =
      contextOf === undefined
        ? null
        : { token: this.#tokens.get(contextOf) ?? "", from: contextOf.id, isForeign: contextOf.key !== key };
    const wish = { ...plainRead(member, key, majority, 2_000), client: 1, kind, context, ...manner };
    return this.recorder.ask(wish, {
      onEnded: (operation, token) => void this.#tokens.set(operation, token),
    });
  }
}

export interface Formed {
  readonly script: Script;
  readonly world: World;
  /** Of which members 1, 2 and 3 are the replicas, in this order. */
  readonly key: string;
}

/** In one storm of three, members hold journal rounds back from their engines. */
export function batchesOf(seed: number): Partial<WorldOptions> {
  return { engineBatchBytes: seed % 3 === 2 ? 2_000 : 0 };
}

/** A cluster that has formed: three members, unless more are wanted. */
export function formed(code: CoreCode, change: Partial<WorldOptions> = {}): Formed {
  const { members = 3 } = change;
  const script = new Script({ members, code, change: { replicas: 3, ...change } });
  script.form();
  return { script, world: script.world, key: script.keyAt(1, 2, 3) };
}

export const CALM_NETWORK: WorldOptions["network"] = {
  delayUsMin: 50,
  delayUsMean: 50,
  splitOneIn: 0,
  lingerOneIn: 0,
  sendBufferBytes: 1024 * 1024,
  giveUpUsMin: 10_000_000,
  giveUpUsMax: 20_000_000,
  dialTimeoutUs: 2_000_000,
};

/** No chance but in microseconds, no faults, nothing small. */
function calm(drawn: WorldOptions, members: number): WorldOptions {
  return {
    ...drawn,
    policy: "siblings",
    limits: {
      ...drawn.limits,
      exchangeEveryMs: 1e9,
      regionExchangeEveryMs: 1e9,
      hintsMax: 0,
      readRepairsMax: 0,
      scrubPassMs: 0,
    },
    sharedHost: false,
    members,
    replicas: members,
    machines: Array.from({ length: members }, () => ({ clockOffsetMs: 0, clockDriftPpm: 0 })),
    network: CALM_NETWORK,
    disk: { writeUs: 20, syncUs: 200, readUs: 20 },
    turnUsMax: 50,
    faults: [],
  };
}
