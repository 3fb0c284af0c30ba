/**
 * The stress scenario for rebuilding a cluster from its backup (design/backup.md#other-regions). Namespaces
 * of all four policies are created, moved, changed and deleted. Regions are cut off, lost, removed and added,
 * also under a former name. Only some regions have a backup.
 *
 * After each step, the scenario notes what the cluster serves. In the end, a restore to each of these
 * instants must warn, or yield those keys, users and settings. It must not warn if all was well. Some
 * instants are restored into a new cluster of the same shape.
 */
import {
  CONFLICT_POLICIES,
  type MemberId,
  type NamespaceInfo,
  Prng,
  SLOTS,
  type Topology,
  type TopologyRequest,
  followsRegions,
  isActive,
  namesOfRegions,
  regionNames,
  regionsWith,
} from "@kvorum/core";
import { toyChange } from "@kvorum/core/for-simulator";
import { LATEST, Omissions } from "@kvorum/backup";
import type { RestoreChecker } from "../checkers/restored.ts";
import { type CoreCode, backupOf } from "../environment/core-code.ts";
import { between, oneIn, pick, pickFrom } from "../environment/draws.ts";
import type { SimCluster } from "../environment/sim-cluster.ts";
import { keyBytes } from "../workloads/key-bytes.ts";
import { RegionalClient, versionText } from "../workloads/regional-client.ts";
import { PLAIN } from "../workloads/serial-ask.ts";
import { BackupCluster } from "./backups.ts";
import { LIMITS } from "./majority-cluster.ts";
import { join } from "./operator.ts";
import { CALM_NETWORK, Script } from "./script.ts";

const STEPS = 12;
const REGIONS = ["region-1", "region-2", "region-3", "region-4"];
/**
 * Each region writes keys of its own, so that their values are known while it is cut off. All regions
 * increment the counter.
 */
const COUNTER = "counter";
const KEYS = [COUNTER, ...REGIONS.flatMap((region) => [`${region} a`, `${region} b`])];
/** Longer than the replication lag that counts as normal. */
const QUIET_MS = 3_500;
const OPTIONS = {
  partitions: 16,
  limits: { ...LIMITS, redialMsMax: 200, hintRetryMsMax: 500 },
  network: { ...CALM_NETWORK, farUs: 5_000, dialTimeoutUs: 300_000 },
};

/** The state that the cluster served at an instant. */
interface Checkpoint {
  readonly atMs: number;
  readonly regions: readonly string[];
  /** By the name of the namespace. */
  readonly settings: ReadonlyMap<string, string>;
  readonly values: ReadonlyMap<string, ReadonlyMap<string, string>>;
  readonly users: string;
  /** Whether a restore has no reason to warn. */
  readonly isHealthy: boolean;
}

class Scenario {
  readonly #random: Prng;
  readonly #cluster: BackupCluster;
  readonly #sim: SimCluster;
  readonly #client: RegionalClient;
  readonly #regionNumbers: number[];
  #backedUp: readonly string[];
  readonly #checkpoints: Checkpoint[] = [];
  readonly #problems: string[] = [];
  /** The region that is cut off. */
  #isolated: string | null = null;
  #hasStoppedBackup = false;
  #users = 0;

  constructor(seed: number, code: CoreCode) {
    const random = (this.#random = new Prng(seed).fork("rebuilds"));
    const replicas = seed % 5 === 0 ? 3 : 1;
    const regions = pick(random, [1, 2, 2, 3, 3]);
    this.#regionNumbers = [1, 2, 3, 4, 4].flatMap((number) => Array.from({ length: replicas }, () => number));
    const shape = {
      replicas,
      regions: REGIONS.length,
      regionNumbers: this.#regionNumbers,
      spares: (5 - regions) * replicas,
    };
    this.#cluster = new BackupCluster(
      code,
      5 * replicas,
      { ...OPTIONS, ...shape, policy: pick(random, CONFLICT_POLICIES) },
      seed,
    );
    this.#sim = this.#cluster.sim;
    this.#client = new RegionalClient(this.#sim, code);
    this.#backedUp = oneIn(random, 2)
      ? REGIONS
      : [pickFrom(random, this.#connected), ...this.#someOf(REGIONS)];
  }

  run(): readonly string[] {
    for (let i = 0; i < 3; i++) this.#create();
    this.#settle();
    for (let step = 0; step < STEPS; step++) {
      this.#act();
      this.#settle();
      this.#write();
      this.#noteState();
    }
    const restored = this.#cluster.restored();
    const complete = this.#checkpoints.filter((each) => this.#check(restored, each, each.atMs));
    for (const checkpoint of complete.length === 0
      ? []
      : new Set([pickFrom(this.#random, complete), ...complete.slice(-1)]))
      this.#rebuild(restored, checkpoint);
    return this.#problems;
  }

  get #connected(): string[] {
    return regionNames(this.#topology).filter((region) => region !== this.#isolated);
  }

  get #topology(): Topology {
    return this.#sim.latestTopology;
  }

  #membersOf(region: string): MemberId[] {
    return this.#topology.members
      .filter((each) => each.region === region && isActive(each))
      .map(({ id }) => id);
  }

  #someOf(regions: readonly string[]): string[] {
    const one = pickFrom(this.#random, regions);
    return regions.filter((region) => region === one || oneIn(this.#random, 3));
  }

  /** Many random requests are refused, which is of no concern. */
  #request(request: TopologyRequest): boolean {
    const task = this.#client.request(this.#connected[0] ?? "", (api, ended) =>
      api.changeMembers(request, 5_000, ended),
    );
    return !(this.#client.finish(task) instanceof Error);
  }

  #act(): void {
    const random = this.#random;
    // A backup that restarts has to catch up on whatever happens next.
    if (oneIn(random, 3)) pickFrom(random, this.#cluster.processes).kill();
    if (this.#isolated !== null) return this.#endIsolation(this.#isolated);
    const what = random.below(10);
    const region = pickFrom(random, this.#connected);
    if (what < 3 && this.#connected.length > 1) {
      this.#isolated = region;
      this.#sim.isolate(this.#membersOf(region));
    } else if (what < 4) this.#addRegion();
    else if (what === 4) this.#request({ kind: "remove-region", region });
    else {
      for (let i = 0; i < 3; i++) this.#changeNamespace();
      this.#users++;
      const member = this.#sim.member(pickFrom(random, this.#membersOf(region)));
      if (oneIn(random, 3)) member.powerCut();
      member.boot();
    }
  }

  /** A region that is declared lost stays cut off, and keeps running together with its backup. */
  #endIsolation(region: string): void {
    const isSelfSufficient = this.#topology.namespaces.every((info) =>
      writesAlone(this.#topology, info, region),
    );
    if (oneIn(this.#random, 2))
      this.#sim.healLinks(regionNames(this.#topology).flatMap((each) => this.#membersOf(each)));
    else if (this.#request({ kind: "abandon", members: this.#membersOf(region) })) {
      this.#users++;
      if (isSelfSufficient && !this.#connected.some((each) => this.#backedUp.includes(each)))
        this.#stopBackup(region);
    } else return;
    this.#isolated = null;
  }

  /**
   * The backup of a region that needs no other cannot tell that it was declared lost, so the operator has to
   * stop it (guides/restore.md).
   */
  #stopBackup(region: string): void {
    this.#hasStoppedBackup = true;
    this.#backedUp = this.#backedUp.filter((each) => each !== region);
    for (const process of this.#cluster.processes) if (process.region === region) process.kill();
  }

  #addRegion(): void {
    const {
      lastId,
      options: { replicas },
    } = this.#sim;
    const region = REGIONS.find((each) => !this.#connected.includes(each));
    if (
      region === undefined ||
      lastId === this.#regionNumbers.length ||
      !this.#request({ kind: "add-region", region })
    )
      return;
    for (const member of this.#sim.members)
      if (member.id <= lastId && !isActive(this.#topology.members.find(({ id }) => id === member.id)))
        member.kill();
    this.#sim.healLinks(this.#sim.ids);
    for (let at = lastId; at < lastId + replicas; at++) {
      this.#regionNumbers[at] = REGIONS.indexOf(region) + 1;
      join(this.#sim, this.#sim.member(this.#membersOf(this.#connected[0] ?? "")[0] ?? 0));
      this.#sim.pass(1_000);
    }
    this.#request({ kind: "add-region", region });
  }

  #create(): void {
    const random = this.#random;
    const spec = {
      name: pick(random, ["carts", "orders", "locks", "visits"]),
      policy: pick(random, CONFLICT_POLICIES),
      n: this.#sim.options.replicas,
      timeoutMs: 2_000,
      ...(oneIn(random, 2) ? {} : { regions: this.#someOf(this.#connected) }),
    };
    this.#client.finish(
      this.#client.request(this.#connected[0] ?? "", (api, ended) =>
        api.createNamespace(spec, { onNamespaceCreated: (_tag, code, text) => ended(code, text) }, 0),
      ),
    );
  }

  #changeNamespace(): void {
    const random = this.#random;
    if (oneIn(random, 5)) return this.#create();
    const { id: namespace } = pickFrom(random, this.#topology.namespaces);
    const regions = pick(random, [
      this.#someOf(this.#connected),
      [pickFrom(random, this.#connected)],
      this.#connected.toReversed(),
      null,
    ]);
    const settings = { database: random.below(3), multiKey: pick(random, ["batch", "refuse"] as const) };
    this.#request(
      pick<TopologyRequest>(random, [
        { kind: "place", namespace, regions },
        { kind: "place", namespace, regions },
        { kind: "decide", namespace, regions },
        { kind: "policy", namespace, policy: pick(random, ["merge", "strong"] as const) },
        { kind: "set", namespace, settings },
        { kind: "delete", namespace },
      ]),
    );
  }

  #settle(): void {
    this.#sim.pass(1_500);
    if (this.#isolated === null && !this.#sim.passUntil(60_000, () => isSettled(this.#topology)))
      throw new Error("the cluster does not settle");
    for (const process of this.#cluster.processes) {
      if (this.#connected.includes(process.region)) process.users = Uint8Array.of(this.#users);
      const hasExisted = this.#sim.ids.some(
        (id) => id <= this.#sim.lastId && this.#cluster.regionOf(id) === process.region,
      );
      if (this.#backedUp.includes(process.region) && hasExisted) process.start();
    }
  }

  #write(): void {
    const random = this.#random;
    const tasks = this.#topology.namespaces.flatMap((info) =>
      regionsWith(this.#topology, info).flatMap((region) => {
        const key = keyBytes(`${region} ${pick(random, ["a", "b"])}`);
        const value = oneIn(random, 4) ? null : keyBytes(String(random.u32()));
        const increment = {
          ...PLAIN,
          ...toyChange("add"),
          namespace: info.id,
          key: keyBytes(COUNTER),
          timeoutMs: 1_000,
        };
        return [
          this.#client.write(
            region,
            info.id,
            key,
            value,
            value !== null && oneIn(random, 3) ? this.#cluster.nowMs + 86_400_000 : 0,
          ),
          this.#client.request(region, (api, ended) =>
            api.conditional(increment, { onConditional: (_tag, { code, text }) => ended(code, text) }, 0),
          ),
        ];
      }),
    );
    this.#client.finish(this.#cluster.code.all(tasks));
  }

  #noteState(): void {
    const topology = this.#topology;
    this.#sim.pass(QUIET_MS);
    const values = valuesOf(this.#client, topology, this.#isolated === null ? KEYS : KEYS.slice(1));
    const reporting = this.#cluster.processes.filter(
      ({ region }) => this.#backedUp.includes(region) && regionNames(topology).includes(region),
    );
    // No instant can be restored before the first snapshot is complete.
    const haveSnapshots = (): boolean => reporting.every(({ reportedMs }) => reportedMs > 0);
    if (this.#isolated === null && !haveSnapshots()) this.#sim.passUntil(30_000, haveSnapshots);
    this.#sim.pass(300);
    const isBackedUp = (info: NamespaceInfo): boolean =>
      regionsWith(topology, info).some((region) => this.#backedUp.includes(region));
    const checkpoint = {
      atMs: this.#cluster.nowMs,
      regions: regionNames(topology),
      settings: settingsOf(topology),
      values,
      users: String(this.#users),
      isHealthy: this.#isolated === null && topology.namespaces.every(isBackedUp),
    };
    this.#checkpoints.push(checkpoint);
    this.#sim.pass(QUIET_MS);
    // A restore of the latest state may lack the last 15 seconds without a warning.
    if (!checkpoint.isHealthy) this.#sim.pass(10_000);
    const restored = this.#cluster.restored();
    // The latest state of an archive that no backup writes to is simply old.
    if (reporting.length > 0 || !this.#hasStoppedBackup) this.#check(restored, checkpoint, LATEST);
    const isReported = reporting.every(({ reportedMs }) => reportedMs >= checkpoint.atMs);
    if (topology.namespaces.every(isBackedUp) && isReported && !restored.vouchesFor(checkpoint.atMs))
      this.#problems.push(
        `step ${this.#checkpoints.length}: the backups report an instant that a restore warns about`,
      );
    if (checkpoint.isHealthy && !isReported)
      this.#problems.push(`step ${this.#checkpoints.length}: a healthy backup is reported as behind`);
  }

  /** Compares the archive with a checkpoint, and returns whether a restore would exit with 0. */
  #check(restored: RestoreChecker, checkpoint: Checkpoint, instant: number): boolean {
    const { code } = this.#cluster;
    const report = (text: string) =>
      this.#problems.push(
        `step ${this.#checkpoints.indexOf(checkpoint) + 1}${instant === LATEST ? ", latest" : ""}: ${text}`,
      );
    const omissions = new Omissions();
    const choice = restored.choose(instant, omissions);
    if (choice === null || !omissions.isEmpty) {
      if (checkpoint.isHealthy)
        report(`a healthy cluster cannot be restored: ${omissions.warnings.join("; ")}`);
      return false;
    }
    if (restored.usersAt(instant) !== checkpoint.users) report("the restore has other users");
    for (const [name, values] of checkpoint.values) {
      const { id = 0, policy = "siblings" } = choice.namespaces.find((each) => each.name === name) ?? {};
      const records = restored.recordsAt([instant], id);
      for (const [key, served] of values) {
        const found = versionText(
          backupOf(code)
            .liveValues(records.get(key)?.[0] ?? null, policy, checkpoint.atMs)
            .at(-1) ?? null,
        );
        if (found !== served)
          report(`the restore has "${found}" for ${key} in ${name}, but the cluster served "${served}"`);
      }
    }
    const scope = { namespace: null, slots: { first: 0, last: SLOTS - 1 } };
    const periods = backupOf(code).restorablePeriods(restored.deps().catalog, scope);
    if (instant !== LATEST && !periods.some(({ fromMs, toMs }) => fromMs <= instant && instant <= toMs))
      report("a verification does not list a restorable instant");
    return true;
  }

  /**
   * Restores into a new cluster. The first run is killed while it changes the namespaces, and the last one
   * must find nothing to do.
   */
  #rebuild(restored: RestoreChecker, { atMs, regions, settings, values }: Checkpoint): void {
    const { code } = this.#cluster;
    const { replicas, policy } = this.#sim.options;
    const regionNumbers = regions.flatMap((region) =>
      Array.from({ length: replicas }, () => REGIONS.indexOf(region) + 1),
    );
    // The operator may have forgotten the policy of the default namespace, if it is one that can be set
    // later.
    const initial = policy !== "lww" && oneIn(this.#random, 2) ? "siblings" : policy;
    const script = new Script({
      members: regionNumbers.length,
      code,
      change: { ...OPTIONS, replicas, regions: REGIONS.length, regionNumbers, policy: initial },
    });
    script.form();
    script.sim.pass(2_000);
    const client = new RegionalClient(script.sim, code);
    const omissions = new Omissions();
    const choice = restored.choose(atMs, omissions);
    if (choice === null) return;
    for (const changesMax of [between(this.#random, 0, 6), Infinity, 0]) {
      const failure = client.finish(
        client.restore(
          pickFrom(this.#random, regions),
          { ...restored.deps(), instant: atMs, choice, omissions },
          changesMax,
        ),
      );
      script.sim.pass(500);
      if (failure instanceof Error && (changesMax === Infinity || !failure.message.includes("killed")))
        this.#problems.push(`the rebuild failed: ${failure.message}`);
    }
    const topology = script.sim.latestTopology;
    const rebuilt = { settings: settingsOf(topology), values: valuesOf(client, topology, KEYS) };
    for (const [name, expected] of settings) {
      const found = rebuilt.settings.get(name);
      const isReported = omissions.warnings.some((text) => text.includes(`namespace ${name} `));
      if (found !== expected && !(isReported && expected.includes("with a lost region")))
        this.#problems.push(`${name} was rebuilt as ${found}, but was ${expected}`);
      for (const [key, served] of values.get(name) ?? [])
        if (rebuilt.values.get(name)?.get(key) !== served)
          this.#problems.push(`the rebuilt cluster has another value for ${key} in ${name}`);
    }
  }
}

/** Whether no region but `region` can acknowledge a write to the namespace. */
function writesAlone(topology: Topology, info: NamespaceInfo, region: string): boolean {
  const writers =
    info.policy === "strong" ? namesOfRegions(topology, info.decision.regions) : regionsWith(topology, info);
  return writers.every((each) => each === region);
}

function isSettled({ regions, namespaces, systemDecision }: Topology): boolean {
  return (
    [...regions, ...namespaces].every(({ change }) => change === undefined) &&
    namespaces.every(({ decision }) => decision.from === undefined) &&
    systemDecision.from === undefined
  );
}

function settingsOf(topology: Topology): Map<string, string> {
  const textOf = (info: NamespaceInfo): string => {
    const { policy, database = 0, multiKey = "refuse" } = info;
    const regions =
      info.regions === undefined ? "all regions" : regionsWith(topology, info).toSorted().join();
    const text = `${policy}, database ${database}, ${multiKey}, in ${regions}`;
    if (policy === "merge" || regionNames(topology).length === 1) return text;
    const deciders = namesOfRegions(topology, info.decision.regions);
    // No command can choose two deciding regions, so a restore has to report such a list.
    return `${text}, decided by ${deciders.join()}${deciders.length === 2 ? " with a lost region" : ""}${followsRegions(info) ? " automatically" : ""}`;
  };
  return new Map(topology.namespaces.map((info) => [info.name, textOf(info)]));
}

/** Reads each key in the region that writes it, or else in any region that answers. */
function valuesOf(client: RegionalClient, topology: Topology, keys: readonly string[]): Checkpoint["values"] {
  const read = (info: NamespaceInfo, key: string): [string, string][] => {
    const regions = regionsWith(topology, info).toSorted(
      (a, b) => Number(key.startsWith(b)) - Number(key.startsWith(a)),
    );
    for (const region of regions) {
      const value = client.finish(client.read(region, info.id, keyBytes(key)));
      if (!(value instanceof Error)) return [[key, value]];
    }
    return [];
  };
  return new Map(
    topology.namespaces.map((info) => [info.name, new Map(keys.flatMap((key) => read(info, key)))]),
  );
}

/** Runs the scenario for one seed and returns a description of each problem found. */
export function rebuildScenario(seed: number, code: CoreCode): readonly string[] {
  return new Scenario(seed, code).run();
}
