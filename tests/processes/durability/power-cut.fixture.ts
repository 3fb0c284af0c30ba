/**
 * Members with simulated power loss: real sockets and RocksDB, but journal files that lose unsynced data.
 * They all run in this process, because killing a real process would not drop the page cache.
 */
import { mkdtempSync, readdirSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import {
  ALL,
  DEFAULT_LIMITS,
  type GetResult,
  type Member,
  type MemberId,
  OUTCOMES,
  type Prng,
  type PutResult,
  QUORUM,
} from "@kvorum/core";
import { type MemoryFiles, type PowerCutSurvival } from "@kvorum/core/for-simulator";
import { type PowerCycle, type PowerSite, powerOn } from "./power-cycle.fixture.ts";
import type { Outcome } from "../../fixtures/requests.fixture.ts";

const encoder = new TextEncoder();
const decoder = new TextDecoder();

export interface Put {
  readonly outcome: Outcome;
  readonly text: string;
}

export class PoweredMember {
  readonly id: MemberId;
  /**
   * Journal entries replayed by all restarts so far. `cutBytes` counts the torn bytes that they cut off the
   * journal's end.
   */
  recoveredEntries = 0;
  cutBytes = 0;
  readonly #site: PowerSite;
  readonly #dir = mkdtempSync(join(tmpdir(), "kvorum-power-"));
  readonly #waiting = new Set<(put: Put) => void>();
  #disk: ReturnType<MemoryFiles["remains"]> = new Map();
  #cycle: PowerCycle | null = null;

  constructor(id: MemberId, site: PowerSite) {
    this.id = id;
    this.#site = site;
  }

  get member(): Member | null {
    return this.#cycle?.member ?? null;
  }

  /**
   * Starts the member from the data that survived the last power cut. Returns false if it refuses to start.
   */
  async start(): Promise<boolean> {
    this.#cycle = await powerOn(this.id, { dir: this.#dir, disk: this.#disk }, this.#site);
    if (this.#cycle === null) return false;
    this.recoveredEntries += this.#cycle.report.entries;
    this.cutBytes += this.#cycle.report.cutBytes;
    return true;
  }

  /**
   * Cuts the power: unsynced bytes and directory changes survive at random, and RocksDB's write-ahead log is
   * deleted.
   */
  async cut(): Promise<void> {
    const cycle = this.#cycle;
    if (cycle === null) return;
    this.#cycle = null;
    this.#disk = cycle.files.remains(survival(this.#site.chance));
    for (const answer of this.#waiting) answer({ outcome: "unknown", text: "power cut" });
    this.#waiting.clear();
    await cycle.end();
    const engine = join(this.#dir, "engine");
    for (const name of readdirSync(engine)) if (name.endsWith(".log")) rmSync(join(engine, name));
  }

  /** Makes an fsynced write through this member. An empty `value` deletes the key. */
  put(key: string, value: string): Promise<Put> {
    const cycle = this.#cycle;
    if (cycle === null) return Promise.resolve({ outcome: "refused", text: "no power" });
    return new Promise((resolve) => {
      const answer = (put: Put): void => {
        this.#waiting.delete(answer);
        resolve(put);
      };
      this.#waiting.add(answer);
      const request = {
        kind: value === "" ? ("delete" as const) : ("put" as const),
        namespace: 1,
        key: encoder.encode(key),
        value: encoder.encode(value),
        context: null,
        expiryMs: 0,
        w: QUORUM,
        durability: "fsync" as const,
        fallbacks: "deny" as const,
        timeoutMs: DEFAULT_LIMITS.requestTimeoutMs,
        wantReceipt: false,
      };
      cycle.member.put(request, { onPut: (_tag, result) => answer(putOf(result)) }, 0);
      cycle.rotation.arm();
    });
  }

  /** Reads the live values of `key` from all replicas together. Null if the read fails. */
  getAll(key: string): Promise<string[] | null> {
    const cycle = this.#cycle;
    if (cycle === null) return Promise.resolve(null);
    return new Promise((resolve) => {
      const timeoutMs = DEFAULT_LIMITS.requestTimeoutMs;
      const read = { r: ALL, metadataOnly: false, repair: "none" } as const;
      const request = { namespace: 1, key: encoder.encode(key), ...read, timeoutMs };
      cycle.member.get(request, { onGet: (_tag, result) => resolve(valuesOf(result)) }, 0);
      cycle.rotation.arm();
    });
  }

  remove(): void {
    rmSync(this.#dir, { recursive: true, force: true });
  }
}

function putOf({ code, text }: PutResult): Put {
  if (code === "OK") return { outcome: "acked", text };
  return { outcome: OUTCOMES[code].definite ? "refused" : "unknown", text: `${code} ${text}` };
}

function valuesOf(result: GetResult): string[] | null {
  if (result.code !== "OK") return null;
  const live = result.versions().filter(({ kind }) => kind === "value");
  return live.map(({ value }) => decoder.decode(value));
}

/**
 * Picks at random which unsynced data survives: none, all, or each sector and directory change with
 * probability 1/2.
 */
function survival(chance: Prng): PowerCutSurvival {
  const kind = chance.u32() % 4;
  const keeps = (): boolean => kind === 0 || (kind > 1 && chance.u32() % 2 === 0);
  return { keepsSector: keeps, keepsChange: keeps };
}
