/**
 * Runs the simulator's workloads and checkers against real processes. Clients send requests while members are killed
 * and paused and links are cut. Then all faults end, and every key is read from all replicas at every member, written,
 * and read again. Finally the checkers examine each workload's history separately.
 */
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { type MemberId, Prng } from "@kvorum/core";
import { HANG_MS } from "@kvorum/testkit";
import { checkLinearizability } from "../checkers/linearizability.ts";
import { checkSerialLiveness } from "../checkers/serial-liveness.ts";
import { judgeRegions } from "../runs/judge.ts";
import { type Operation, type Violation, violation } from "../history/history.ts";
import { Client } from "../workloads/client.ts";
import { SerialClient } from "../workloads/serial-client.ts";
import type { OpenSerial } from "../workloads/serial-stage.ts";
import { drawOptions, type WorkloadOptions } from "../world/options.ts";
import { availability, type Availability } from "./availability.ts";
import { between } from "../world/draws.ts";
import { Connections } from "./connections.ts";
import { DevCluster } from "./dev-cluster.ts";
import { FinalRound, READER } from "./final-round.ts";
import { ProcessStage } from "./process-stage.ts";
import { RealClock } from "./real-clock.ts";
import { regionsAgree } from "./regions-agree.ts";
import { sleep } from "./sleep.ts";
import { Strikes, type Struck } from "./strikes.ts";
import type { Wire } from "./wire.ts";

export interface NemesisOptions {
  readonly seed: number;
  /** Number of members in each region. */
  readonly members: number;
  /** Number of regions. Defaults to 1. */
  readonly regions?: number;
  readonly durationMs: number;
  readonly log: (text: string) => void;
  /** Aborts the run at once, without running the checkers. */
  readonly signal: AbortSignal;
  /** Wraps the connection between clients and members. Tests use it to fake bugs that the checkers must find. */
  readonly between?: (wire: Wire) => Wire;
}

export interface NemesisReport {
  readonly violations: readonly Violation[];
  readonly operations: readonly Operation[];
  /** Conditional writes and serial reads. */
  readonly serial: readonly OpenSerial[];
  readonly struck: readonly Struck[];
  readonly workloads: number;
  readonly availability: Availability;
  /** The directory in which data and logs were kept because of violations; empty if there were none. */
  readonly kept: string;
}

/** Number of replicas of each key, as `kvorum dev` configures it. */
const REPLICAS = 3;
/**
 * Duration of one workload. Each has its own keys and history, to keep the checkers fast: they compare all pairs of its operations.
 */
const WORKLOAD_MS = 15_000;
/** Number of serial clients. They all contend for one string key and one counter. */
const SERIAL_CLIENTS = 3;
/** A single fault lasts at most the run's duration divided by this number. */
const HOLD_PART = 6;
/** Wait after healing, longer than any client operation can still be in flight in the cluster. */
const SETTLING_MS = 4_000;

/** Resolves to null if `options.signal` aborted the run. */
export async function runNemesis(options: NemesisOptions): Promise<NemesisReport | null> {
  const clock = new RealClock();
  const cluster = await DevCluster.start(options.members, options.regions ?? 1, () => clock.nowUs);
  let isKept = true;
  try {
    const run = new NemesisRun(options, cluster, clock);
    const report = await run.report();
    isKept = report !== null && report.violations.length > 0;
    return report;
  } finally {
    await cluster.local.stop();
    if (isKept) options.log(`data, logs and history are kept in ${cluster.local.root}`);
    else cluster.local.removeData();
  }
}

class NemesisRun {
  readonly #options: NemesisOptions;
  readonly #cluster: DevCluster;
  readonly #clock: RealClock;
  readonly #connections: Connections;
  readonly #wire: Wire;
  readonly #strikes: Strikes;
  readonly #root: Prng;
  /** The members of each region. */
  readonly #regions: readonly (readonly MemberId[])[];
  readonly #stages: ProcessStage[] = [];
  readonly #violations: Violation[] = [];

  constructor(options: NemesisOptions, cluster: DevCluster, clock: RealClock) {
    this.#options = options;
    this.#cluster = cluster;
    this.#clock = clock;
    this.#connections = new Connections({
      members: cluster.members,
      portOf: (member) => cluster.local.port(member),
      wasHeldUp: (member, sinceUs) => cluster.heldUp.since(member, sinceUs),
    });
    this.#wire = options.between?.(this.#connections) ?? this.#connections;
    this.#root = new Prng(options.seed);
    this.#regions = Array.from({ length: options.regions ?? 1 }, (_, at) =>
      cluster.members.slice(at * options.members, (at + 1) * options.members),
    );
    this.#strikes = new Strikes({
      cluster,
      random: this.#root.fork("strikes"),
      regions: this.#regions,
      holdMsMax: options.durationMs / HOLD_PART,
      nowUs: () => clock.nowUs,
      log: (text) => this.#log(text),
    });
  }

  async report(): Promise<NemesisReport | null> {
    const { signal, members } = this.#options;
    try {
      await this.#disturb();
      if (signal.aborted) return null;
      this.#log("mending everything");
      await this.#mend();
      await sleep(SETTLING_MS, signal);
      for (const stage of this.#stages) stage.abandon();
      await this.#meet();
      await this.#readAndWriteAll();
      if (signal.aborted) return null;
    } finally {
      for (const stage of this.#stages) stage.abandon();
      this.#connections.closeAll();
    }
    this.#checkDeaths();
    const { struck } = this.#strikes;
    if (this.#violations.length > 0) this.#keepHistory();
    const operations = this.#stages.flatMap((stage) => stage.operations);
    const majority = Math.floor(REPLICAS / 2) + 1;
    return {
      violations: this.#violations,
      operations,
      serial: this.#stages.flatMap((stage) => stage.serial),
      struck,
      workloads: this.#stages.length,
      availability: availability(operations, struck, this.#cluster.members, Math.min(majority, members)),
      kept: this.#violations.length > 0 ? this.#cluster.local.root : "",
    };
  }

  /** Runs workloads one after the other while faults are injected. */
  async #disturb(): Promise<void> {
    const { durationMs, signal } = this.#options;
    const over = new AbortController();
    const end = (): void => over.abort();
    signal.addEventListener("abort", end);
    const struck = this.#strikes.run(over.signal);
    try {
      const untilMs = performance.now() + durationMs;
      for (let leftMs = durationMs; leftMs > 0 && !signal.aborted; leftMs = untilMs - performance.now())
        await this.#work(Math.min(WORKLOAD_MS, leftMs));
    } finally {
      end();
      signal.removeEventListener("abort", end);
      await struck;
    }
  }

  async #work(forMs: number): Promise<void> {
    const number = this.#stages.length + 1;
    const random = this.#root.fork(`workload-${number}`);
    const drawn = drawOptions(this.#options.seed, random).workload;
    const workload: WorkloadOptions = {
      ...drawn,
      ttlPercent: 0,
      touchEvery: 0,
      walkers: 0,
      serialClients: SERIAL_CLIENTS,
      serialKeys: 1,
      crowd: 0,
      conditionalPercent: 0,
    };
    const stage = new ProcessStage({
      wire: this.#wire,
      clock: this.#clock,
      prefix: `w${number}-`,
      replicas: REPLICAS,
    });
    this.#stages.push(stage);
    const { clients, keys, quorums, timeoutMs } = workload;
    this.#log(`workload ${number}: ${clients} clients, ${keys} keys, quorums ${quorums}, ${timeoutMs} ms`);
    const isFar = this.#regions.length > 1;
    if (isFar) this.#letDecide(random.fork("decides"));
    const shape = { members: this.#cluster.members.length, replicas: REPLICAS, workload };
    const working = Array.from({ length: clients }, (_, index) => {
      const client = index + 1;
      this.#connections.close(client);
      this.#connections.open(client);
      return new Client(client, stage, shape, random.fork(`client-${client}`));
    });
    const serial = Array.from({ length: SERIAL_CLIENTS }, (_, index) => {
      const client = clients + 1 + index;
      this.#connections.close(client);
      this.#connections.open(client);
      return new SerialClient(client, stage, shape, random.fork(`serial-client-${index + 1}`));
    });
    for (const client of [...working, ...serial]) client.start();
    await sleep(forMs, this.#options.signal);
    for (const client of [...working, ...serial]) client.stop();
  }

  /** Asks a random region to take over deciding conditional writes, without waiting for the result. */
  #letDecide(random: Prng): void {
    const region = `region-${between(random, 1, this.#regions.length)}`;
    this.#log(`${region} is to decide`);
    const client = this.#cluster.local.client(between(random, 1, this.#cluster.members.length));
    client.on("ready", () => {
      const end = (): void => client.disconnect();
      void client.call("KV.ADMIN", "DECIDE-NAMESPACE", "default", region).then(end, end);
    });
  }

  /** Waits until the regions have delivered their missed writes to each other, and reports a violation if they do not converge. */
  async #meet(): Promise<void> {
    if (this.#regions.length === 1) return;
    this.#log("regions meet");
    this.#connections.open(READER);
    await this.#connections.isReady(READER, HANG_MS);
    const members = this.#regions.flatMap(([first = 1]) => [first]);
    for (const stage of this.#stages) {
      const isEqual = await regionsAgree(stage, this.#wire, members, this.#options.signal);
      if (!isEqual) this.#violate("convergence", "regions do not come to hold the same");
    }
  }

  async #readAndWriteAll(): Promise<void> {
    this.#connections.open(READER);
    if (!(await this.#connections.isReady(READER, HANG_MS)))
      this.#violate("liveness", "a member takes no connections after healing");
    this.#log("reading everything");
    const { signal } = this.#options;
    const rounds = this.#stages.map(
      (stage) => new FinalRound(stage, this.#cluster.members, REPLICAS, signal),
    );
    for (const round of rounds) await round.readAll();
    for (const round of rounds) await round.writeAll();
    for (const round of rounds) await round.readSerially();
    if (signal.aborted) return;
    this.#log("judging");
    this.#stages.forEach((stage, index) => this.#judge(stage, rounds[index]?.finalReads ?? [], index + 1));
  }

  #judge(stage: ProcessStage, finalReads: readonly Operation[], workload: number): void {
    const found = [
      ...judgeRegions(this.#regions, stage, finalReads),
      ...checkSerialLiveness(stage.serial),
      ...checkLinearizability({ operations: stage.serial }),
      ...stage.garbled.map((text) => violation("replies", text)),
    ];
    for (const each of found) this.#violations.push({ ...each, text: `workload ${workload}: ${each.text}` });
  }

  /** Writes the faults and all operations to `history.json`, for analysing a violation. */
  #keepHistory(): void {
    const { seed, members, durationMs } = this.#options;
    const workloads = this.#stages.map(({ operations, serial }) => ({ operations, serial }));
    const history = { seed, members, durationMs, struck: this.#strikes.struck, workloads };
    writeFileSync(join(this.#cluster.local.root, "history.json"), JSON.stringify(history));
  }

  /** Reports every member that exited by itself. None may, because no disk faults are injected here. */
  #checkDeaths(): void {
    for (const text of this.#cluster.deaths()) this.#violate("fatal", text);
  }

  async #mend(): Promise<void> {
    try {
      await this.#cluster.mendAll();
    } catch (error) {
      this.#violate("liveness", `the cluster did not become whole after healing: ${String(error)}`);
    }
  }

  #violate(checker: string, text: string): void {
    this.#violations.push(violation(checker, text));
  }

  #log(text: string): void {
    this.#options.log(`${(this.#clock.nowUs / 1_000_000).toFixed(1).padStart(7)} s  ${text}`);
  }
}
