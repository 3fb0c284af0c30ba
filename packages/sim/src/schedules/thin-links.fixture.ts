/** Three regions, 60 ms apart, whose uplinks can be limited (`core/src/control/congestion-window.ts`). */
import { DEFAULT_LIMITS, type Limits, type MemberId } from "@kvorum/core";
import type { CoreCode } from "../environment/core-code.ts";
import { CALM_NETWORK, Script } from "../scenarios/script.ts";
import { attempt } from "./regions.fixture.ts";

/** The namespace with the data that has to cross. The default namespace is `strong`. */
const PLAIN = 2;
const REQUEST_EVERY_MS = 80;
export const FIRST_REGIONS = [1, 2, 3, 4, 5, 6];
export const LAST_REGION = [7, 8, 9];

export interface Measured {
  /** Infinity if the work did not end within five minutes. */
  readonly seconds: number;
  /** The `strong` writes that failed or took over a second, and the longest that any took. */
  readonly bad: number;
  readonly longestMs: number;
  /** How often a member was suspected, and how often a link was found unsteady. */
  readonly suspicions: number;
  readonly unsteady: number;
}

export class DistantRegions {
  readonly script: Script;
  #requests = 0;

  /** With `spares`, the members of the last region have not joined yet. */
  constructor(code: CoreCode, limits: Partial<Limits> = {}, spares = 0) {
    const change = {
      policy: "strong",
      namespaces: [{ name: "plain", policy: "lww", n: 3 }],
      replicas: 3,
      regions: 3,
      regionNumbers: [1, 1, 1, 2, 2, 2, 3, 3, 3],
      spares,
      partitions: 16,
      segmentBytes: 1 << 20,
      limits: { ...DEFAULT_LIMITS, scrubIntervalMs: 0, ...limits },
      network: {
        ...CALM_NETWORK,
        delayUsMean: 0,
        farUs: 30_000,
        sendBufferBytes: DEFAULT_LIMITS.peerUnsentBytesMax,
      },
    } as const;
    this.script = new Script({ members: 9, code, change });
    this.sim.boot();
    this.sim.passUntil(60_000, () => this.sim.isFullyUp(this.sim.memberIds));
    this.sim.pass(2_000);
  }

  get sim() {
    return this.script.sim;
  }

  statusOf(member: MemberId) {
    const api = this.sim.member(member).process?.api;
    if (api === undefined || api === null) throw new Error(`member ${member} is not running`);
    return api.status();
  }

  limitUplinks(mbitPerSec: number): void {
    for (const region of [1, 2, 3]) this.sim.network.limitUplink(region, mbitPerSec * 125_000);
  }

  /** Writes `keys` plain values through the members of the first region, 5,000 in a second. */
  fill(keys: number, valueBytes: number): void {
    for (let i = 0; i < keys; i++) {
      this.script.put(1 + (i % 3), `data-${i}`, { namespace: PLAIN, valueBytes });
      if (i % 10 === 9) this.sim.pass(2);
    }
    this.sim.pass(20);
  }

  /** Measures until the first region has delivered all that it wrote more than a second ago. */
  catchUp(members = this.sim.memberIds): Measured {
    const isCaughtUp = (id: MemberId): boolean =>
      this.statusOf(id).maintenance.regions.every(({ keys, oldestMs }) => keys < 10 && oldestMs < 1_000);
    return this.measure(() => [1, 2, 3].every(isCaughtUp), members);
  }

  /** Sends `strong` writes through `members` in an open loop, until `isDone`. */
  measure(isDone: () => boolean, members = this.sim.memberIds): Measured {
    const { sim, script } = this;
    const suspicions = script.reported("peer-suspect");
    const unsteady = script.reported("peer-unsteady");
    const requests: { code: string; ms: number }[] = [];
    const startUs = sim.scheduler.nowUs;
    const seconds = (): number => (sim.scheduler.nowUs - startUs) / 1e6;
    const pass = (): void => {
      for (const request of requests) if (request.code === "") request.ms += REQUEST_EVERY_MS;
      sim.pass(REQUEST_EVERY_MS);
    };
    do {
      for (let i = 0; i < 6; i++) {
        const member = members[++this.#requests % members.length] ?? 1;
        requests.push(Object.assign(attempt(script, member, `lock-${this.#requests}`, "held"), { ms: 0 }));
        pass();
      }
    } while (!isDone() && seconds() < 300);
    const tookSeconds = seconds() < 300 ? seconds() : Infinity;
    while (requests.some(({ code }) => code === "")) pass();
    return {
      seconds: tookSeconds,
      bad: requests.filter(({ code, ms }) => code !== "OK" || ms > 1_000).length,
      longestMs: Math.max(...requests.map(({ ms }) => ms)),
      suspicions: script.reported("peer-suspect") - suspicions,
      unsteady: script.reported("peer-unsteady") - unsteady,
    };
  }
}
