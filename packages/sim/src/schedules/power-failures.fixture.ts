/**
 * Makes a cluster send every type of message, and fails the sender's power right afterward
 * (design/decisions.md#planted-bugs), in two ways:
 * - After each message, a copy of the sender's disk loses its unsynced data and is recovered. It must have
 *   what the message promised.
 * - Optionally, the sender really loses power after the first message of each type. No acknowledged write may
 *   be lost.
 */
import {
  EACH_QUORUM,
  type MemberApi,
  type MemberId,
  SLOTS,
  type TopologyRequest,
  bucketStart,
  recordKey,
  slotOf,
  runTask,
} from "@kvorum/core";
import { MemoryEngine, MemoryFiles } from "@kvorum/core/for-simulator";
import { type DiskCheck, DurableState, MessagePromises } from "@kvorum/core/testing";
import { watchEpochs } from "../checkers/epochs.ts";
import type { CoreCode } from "../environment/core-code.ts";
import type { SimCluster } from "../environment/sim-cluster.ts";
import { followAdvice } from "../scenarios/operator.ts";
import { keysOnDisks } from "../scenarios/restore-steps.ts";
import { CALM_NETWORK, type OperationOptions, Script } from "../scenarios/script.ts";
import { FAST_GC } from "../scenarios/tombstone-gc.ts";
import { FeedClient } from "../workloads/feed-client.ts";
import { NAMESPACE, keyBytes } from "../workloads/key-bytes.ts";
import { attempt } from "./regions.fixture.ts";

/** The first region has more members than replicas, so that it forwards writes and uses fallbacks. */
const NEAR = [1, 2, 3, 4, 5];
const FAR = [6, 7, 8];
const LIMITS = {
  ...FAST_GC,
  requestTimeoutMs: 2_000,
  timeoutMsMax: 2_000,
  recordAgeMsMax: 6_000,
  expiredAgeMsMax: 6_000,
  redialMsMax: 200,
  streamKeysMin: 50,
};

function ignore(): void {
  // Many requests are sent only for the messages that they cause.
}

/** Runs the journal's recovery on what a power failure would leave of the member's disk now. */
function durableStateOf(code: CoreCode, sim: SimCluster, member: MemberId): DurableState {
  const copy = sim.member(member).disk.syncedCopy();
  const calls: (() => void)[] = [];
  const defer = (_operation: string, _bytes: number, call: () => void): void => void calls.push(call);
  const [files, engine] = [new MemoryFiles(defer, copy.files), new MemoryEngine(defer, copy.rows)];
  const names = { cluster: sim.topology.cluster, member, createdBy: "simulator", directoryPath: "copy" };
  const limits = { ...code.DEFAULT_JOURNAL_LIMITS, segmentBytesMax: sim.options.segmentBytes };
  let commitGroups = 0;
  code.openJournaledStorage(
    { ...names, files, engine, limits, events: { event: ignore, fatal: ignore } },
    {
      onStorageOpened: (storage) => (commitGroups = storage.syncedCommit),
      onStorageRefused: ({ text }) => code.unreachable(text),
    },
  );
  for (const call of calls) call();
  return new DurableState(engine.remains(Infinity), commitGroups);
}

class Run {
  readonly problems = new Set<string>();
  readonly #code: CoreCode;
  readonly #script: Script;
  readonly #sim: SimCluster;
  readonly #promises = new MessagePromises((member) => durableStateOf(this.#code, this.#sim, member));
  readonly #unsent = new Set(this.#promises.types);
  /** The last recovered copy of each process's disk. Most promises are old, and need no new copy. */
  readonly #states = new WeakMap<object, DurableState>();
  readonly #acknowledged = new Set<string>();
  readonly #cutsPower: boolean;
  #isFormed = false;
  #keys = 0;

  constructor(code: CoreCode, seed: number, cutsPower: boolean) {
    const regionNumbers = [...NEAR.map(() => 1), ...FAR.map(() => 2)];
    // Syncs are much slower than the network, so a reply that does not wait for its sync overtakes it.
    const disk = { writeUs: 20, syncUs: 2_000, readUs: 20 };
    const network = { ...CALM_NETWORK, farUs: 200, dialTimeoutUs: 100_000, hasCertificates: true };
    const change = {
      regions: 2,
      regionNumbers,
      replicas: 3,
      partitions: 16,
      segmentBytes: 8_192,
      limits: LIMITS,
      disk,
      network,
    };
    this.#code = code;
    this.#cutsPower = cutsPower;
    this.#script = new Script({ members: regionNumbers.length, seed, code, change });
    this.#sim = this.#script.sim;
    this.#sim.network.onChunk = (from, to, chunk) => this.#onSent(from, to, chunk);
  }

  run(): void {
    const forks = watchEpochs(this.#sim);
    this.#script.form();
    this.#isFormed = true;
    // The ceilings of idle members fall behind their clocks, so the first promises have to raise them.
    this.#sim.pass(2 * LIMITS.clockReserveMs);
    // A power failure after a request often prevents its reply, so each step is repeated until it has caused
    // its last message.
    this.#repeat(["Written", "ConditionalDone", "KeepForRegions"], () => this.#writeEverywhere());
    this.#repeat(
      ["Counted", "Scanned", "ListConflicts reply", "AskForReport reply", "ReadRecords reply"],
      () => this.#list(),
    );
    this.#repeat(["KnownRecord"], () => this.#readAfterRestart());
    this.#repeat(["StoreConflict reply"], () => this.#replaceSiblings());
    this.#repeat(["ReadJournal reply", "AskForLag reply"], () => this.#followFeed());
    this.#repeat(["Hint", "KeepHint", "DeliverHints reply", "LeaveReply"], () => this.#writeDuringOutage());
    this.#repeat(["ChildDigests reply", "HasNoOrphanedData reply", "FetchUsers reply"], () =>
      this.#restoreOldCopy(),
    );
    this.#repeat(["FencePeers reply", "StreamRecords reply"], () => this.#wipeInIsolatedRegion());
    this.#repeat(["FreeExpired reply"], () => this.#expireDuringOutage());
    this.#repeat(["Purge reply"], () => this.#purge());
    this.#repeat(["PauseWrites reply"], () => this.#changePolicy());
    this.#repeat(["MeasurePartitions reply", "AskForSpace reply"], () => this.#forecastSpace());
    if (this.problems.size > 0) return;
    this.#removeMember();
    this.#repeat(["Refuse"], () => this.#restart(4, 5));
    for (const key of this.#acknowledged) this.#requireMajority(key, "in the end");
    for (const fork of forks) this.problems.add(fork);
    if (this.problems.size === 0 && this.#unsent.size > 0)
      this.problems.add(`no step causes these messages: ${[...this.#unsent].join(", ")}`);
  }

  #onSent(from: MemberId, to: MemberId, chunk: Uint8Array): void {
    const member = this.#sim.member(from);
    const { process } = member;
    const epoch = process?.api?.topology.epoch ?? 0;
    if (!this.#isDurable(from, (disk) => disk.epoch >= epoch))
      this.problems.add("a topology is used before it is durable");
    this.#requireDurableRecovery(from);
    for (const { type, checks } of this.#promises.read(from, to, chunk)) {
      if (!checks.every((check) => this.#isDurable(from, check)))
        this.problems.add(`${type} promises what a power failure would lose`);
      if (!this.#isFormed || !this.#unsent.delete(type) || !this.#cutsPower) continue;
      // The disk stops at once, but the machine stays on the network until the message has arrived.
      member.disk.hang("all");
      const onDue = (): void => {
        if (member.process === process) member.powerCut("everything");
        member.disk.heal();
        member.boot();
      };
      this.#sim.scheduler.after(1_000, { onDue }, 0);
    }
  }

  #isServing(member: MemberId): boolean {
    return this.#sim.member(member).process?.api?.status().state === "serving";
  }

  #requireDurableRecovery(member: MemberId): void {
    const mayServe: DiskCheck = ({ directory }) =>
      (!directory.isRecovering && !directory.isEmpty) || !this.#isServing(member);
    if (!this.#isDurable(member, mayServe))
      this.problems.add("a member serves before the end of its recovery is durable");
  }

  #isDurable(member: MemberId, check: DiskCheck): boolean {
    const process = this.#sim.member(member).process ?? {};
    const earlier = this.#states.get(process);
    if (earlier !== undefined && check(earlier)) return true;
    const state = durableStateOf(this.#code, this.#sim, member);
    this.#states.set(process, state);
    return check(state);
  }

  /** Each key is written once, so any record of it is the acknowledged one. */
  #requireMajority(key: string, when: string, region = NEAR): void {
    const storageKey = recordKey(slotOf(keyBytes(key)), NAMESPACE, keyBytes(key));
    const holders = region.filter((id) => this.#isDurable(id, (disk) => disk.row(storageKey) !== null));
    if (holders.length < 2) this.problems.add(`${when}, a write is not durable on a majority`);
    this.#acknowledged.add(key);
  }

  #repeat(types: readonly string[], step: () => void): void {
    for (let attempts = 0; attempts < 8 && this.problems.size === 0; attempts++) {
      step();
      this.#settle();
      if (!types.some((type) => this.#unsent.has(type))) return;
    }
  }

  #settle(): void {
    const sim = this.#sim;
    if (!sim.passUntil(60_000, () => sim.isFullyUp(sim.memberIds)))
      throw new Error("the members do not recover");
  }

  /** Stops at the very event that answers a client, before any further sync can complete. */
  #runUntil(isMet: () => boolean): void {
    const { scheduler } = this.#sim;
    if (!isMet()) scheduler.run(scheduler.nowUs + 3_000_000, { isMet });
  }

  #put(member: MemberId, options: OperationOptions = {}, tag = ""): void {
    const write = this.#script.put(member, `${tag}key-${this.#keys++}`, options);
    this.#runUntil(() => write.ending !== "running");
    if (write.ending !== "ok") return;
    if (options.fallbacks === "allow") this.#acknowledged.add(write.key);
    else
      for (const region of [NEAR, FAR])
        if (region.includes(member) || options.replicas === EACH_QUORUM)
          this.#requireMajority(write.key, "at its acknowledgment", region);
  }

  #writeEverywhere(): void {
    for (const member of this.#sim.ids) {
      const key = `key-${this.#keys++}`;
      const ending = attempt(this.#script, member, key, "value");
      this.#runUntil(() => ending.code !== "");
      if (ending.code === "OK") this.#requireMajority(key, "at its commit");
      this.#put(member);
      this.#put(member, { replicas: EACH_QUORUM });
      // A write with a context is forwarded to a replica.
      const contextOf = this.#script.ended(this.#script.get(member, `key-${this.#keys}`));
      if (contextOf.ending === "ok") this.#put(member, { contextOf });
      this.#settle();
    }
  }

  #replaceSiblings(): void {
    const script = this.#script;
    const key = `key-${this.#keys++}`;
    const contextOf = script.ended(script.get(1, key));
    if (contextOf.ending !== "ok") return;
    for (const member of [1, 2]) script.ended(script.put(member, key, { contextOf }));
    const ending = attempt(script, 1, key, "value", { condition: "present" });
    this.#runUntil(() => ending.code !== "");
  }

  #list(): void {
    const request = { namespace: NAMESPACE, count: 100, timeoutMs: 500 };
    const api = this.#api(1);
    api?.count(NAMESPACE, 500, { onCounted: ignore }, 0);
    api?.scan({ ...request, cursor: 0, slotEnd: SLOTS }, { onScanned: ignore }, 0);
    api?.conflicts({ ...request, key: null, below: null }, { onConflicts: ignore }, 0);
    const everything = { from: bucketStart(0, 0, 0), lastSlot: SLOTS - 1, namespace: NAMESPACE };
    if (api !== null) this.#code.runTask(api.changes.export(everything), ignore);
    if (api !== null) api.reports.answer = () => "report";
    this.#api(2)?.reports.ask(1, "query", ignore);
    this.#sim.pass(500);
  }

  #readAfterRestart(): void {
    this.#restart(1);
    this.#settle();
    for (const key of this.#acknowledged) this.#script.get(1, key);
    this.#sim.pass(500);
  }

  #followFeed(): void {
    const feed = new FeedClient(this.#sim, this.#code, () => 2);
    feed.start();
    for (const member of NEAR) {
      this.#script.put(member, `unsynced-${this.#keys++}`, { durability: "os" });
      this.#sim.pass(400);
    }
    feed.kill();
  }

  #writeDuringOutage(): void {
    const sim = this.#sim;
    for (const id of [2, 3]) {
      this.#api(id)?.leave();
      sim.pass(100);
      sim.member(id).kill();
    }
    sim.pass(1_000);
    for (let i = 0; i < 12; i++) this.#put(i % 2 === 0 ? 1 : 4, { fallbacks: "allow" });
    sim.healAll();
    sim.pass(2_000);
  }

  /** The keys share a slot, so that its hash tree has several levels. */
  #restoreOldCopy(): void {
    const member = this.#sim.member(6);
    for (let i = 0; i < 100; i++) this.#script.put(7, `{slot}key-${this.#keys++}`);
    this.#sim.pass(500);
    const copy = member.disk.copy();
    this.#put(7, {}, "{slot}");
    member.restore(copy);
    member.boot();
    this.#sim.passUntil(1_000, () => member.hasRecovered);
    // A recovering member has no quorum, so it asks its peers for the users.
    this.#api(6)?.users.watch({ saved: null, versionOf: () => 0, onChanged: ignore });
    this.#sim.pass(3_000);
  }

  /** The new disk is slow, so that the member could serve before the end of its recovery is synced. */
  #wipeInIsolatedRegion(): void {
    const member = this.#sim.member(7);
    this.#sim.isolate(FAR);
    member.restore(null);
    member.boot();
    member.disk.slowness = 20;
    // Clients are served even before the member sends its next message, so check more often than a sync
    // takes.
    for (let ms = 0; ms < 60_000 && (ms <= 3_000 || !this.#isServing(7)); ms += 5) {
      if (ms === 3_000) this.#sim.healLinks(this.#sim.ids);
      this.#sim.pass(5);
      if (this.#isServing(7)) this.#requireDurableRecovery(7);
    }
    this.#settle();
    member.disk.heal();
  }

  /** Expired values are freed separately only while tombstone GC waits for a member. */
  #expireDuringOutage(): void {
    this.#sim.member(8).kill();
    this.#script.put(1, `expired-${this.#keys++}`, { ttlMs: 100, valueBytes: 200 });
    this.#sim.passUntil(30_000, () => !this.#unsent.has("FreeExpired reply"));
    this.#sim.healAll();
  }

  #purge(): void {
    const script = this.#script;
    script.ended(script.put(1, "deleted"));
    script.ended(script.remove(1, "deleted"));
    for (let seconds = 0; seconds < 120 && keysOnDisks(this.#sim).has("deleted"); seconds++)
      this.#sim.pass(1_000);
  }

  #forecastSpace(): void {
    const space = this.#api(1)?.space;
    if (space === undefined) return;
    runTask(space.ofChange({ kind: "weigh", member: 2, weight: 2 }), ignore);
    runTask(space.ofWrites(null, 1_000), ignore);
    this.#sim.pass(500);
  }

  #changePolicy(): void {
    const spec = {
      name: `local-${this.#keys++}`,
      policy: "lww",
      n: 3,
      regions: ["region-1"],
      timeoutMs: 1_000,
    };
    this.#api(1)?.createNamespace(spec, { onNamespaceCreated: ignore }, 0);
    this.#sim.pass(500);
    const namespace = this.#sim.latestTopology.namespaces.at(-1)?.id ?? 0;
    this.#api(1)?.changeMembers({ kind: "policy", namespace, policy: "merge" }, 1_000, ignore);
    this.#sim.pass(500);
  }

  #removeMember(): void {
    const request: TopologyRequest = { kind: "remove", member: 5, state: "leaving" };
    for (let seconds = 0; seconds < 120 && this.#sim.memberIds.includes(5); seconds++) {
      this.#api(3)?.changeMembers(request, 1_000, ignore);
      this.#sim.pass(1_000);
    }
    for (const problem of followAdvice(this.#sim, false)) this.problems.add(problem);
  }

  #restart(...ids: readonly MemberId[]): void {
    for (const id of ids) {
      this.#sim.member(id).kill();
      this.#sim.member(id).boot();
    }
    this.#sim.pass(1_000);
  }

  #api(member: MemberId): MemberApi | null {
    const { process } = this.#sim.member(member);
    return process?.admits({ onDue: ignore }, 0) === true ? process.api : null;
  }
}

/** Returns a description of each broken promise, and of each type of message that was never sent. */
export function failPowerAfterMessages(code: CoreCode, seed: number, cutsPower: boolean): readonly string[] {
  const run = new Run(code, seed, cutsPower);
  run.run();
  return [...run.problems];
}
