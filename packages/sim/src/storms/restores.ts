/**
 * The storm for restores. Several or all members are restored from disk copies of different ages, after tombstones were
 * forgotten and members joined, left and changed weight. The operator then follows the advice. No key that was on any
 * disk may be lost, and no forgotten key may return, unless the operator had to keep an outdated copy.
 */
import {
  type MemberId,
  Prng,
  type TopologyRequest,
  isIn,
  isRecordKey,
  keyOfRecordKey,
  regionOf,
} from "@kvorum/core";
import { checkLastCopies } from "../checkers/last-copies.ts";
import { keyText } from "../workloads/key-bytes.ts";
import type { CoreCode } from "../world/core-code.ts";
import type { DiskCopy } from "../world/disk.ts";
import type { WorldOptions } from "../world/options.ts";
import { infoOf } from "../world/topology.ts";
import type { World } from "../world/world.ts";
import { FORGETS_SOON } from "./forgetting.ts";
import { SETTLING_MS_MAX, followAdvice, join } from "./operator.ts";
import { Script } from "./script.ts";

/** Each call of `write` adds this many permanent keys, and as many keys to be deleted. */
const BATCH = 24;
const FORGETTING_MS_MAX = 12 * FORGETS_SOON.recordAgeMsMax;

/** The keys that have a record on the disk of any of the members `ids`, running or not. */
export function keysOnDisks(world: World, ids: readonly MemberId[] = world.memberIds): Set<string> {
  const keys = ids.flatMap((id) =>
    world
      .member(id)
      .disk.rows()
      .map(([key]) => key),
  );
  return new Set(keys.filter(isRecordKey).map((key) => keyText(keyOfRecordKey(key))));
}

/** The building blocks of a restore scenario, shared by the storm and by scripted schedules. */
export class Restores {
  readonly script: Script;
  readonly world: World;
  readonly #kept: string[] = [];
  readonly #deleted: string[] = [];
  #doomed: string[] = [];
  #survivors: readonly string[] = [];

  constructor(code: CoreCode, members: number, change: Partial<WorldOptions> = {}) {
    this.script = new Script({ members, code, change: { replicas: 3, limits: FORGETS_SOON, ...change } });
    this.world = this.script.world;
    this.world.boot();
    this.settle();
  }

  /** Follows the advice until no partition moves and all members serve. Throws on timeout. */
  settle(): void {
    const [problem] = followAdvice(this.world, false);
    if (problem !== undefined) throw new Error(problem);
  }

  /** Changes the topology, and waits until all data has been moved, copied or cleared. Throws if the change is refused. */
  change(wish: TopologyRequest): void {
    this.begin(wish);
    const isOver = (): boolean => {
      const { regions = [], namespaces } = this.world.latestTopology;
      return [...regions, ...namespaces].every(({ change }) => change === undefined);
    };
    if (!this.world.passUntil(SETTLING_MS_MAX, isOver)) throw new Error(`${wish.kind} does not end`);
    this.settle();
  }

  /** Changes the topology, and returns as soon as the change is decided. */
  begin(wish: TopologyRequest): void {
    let outcome = "";
    const teller = this.world.member(this.#anyone).process?.api;
    teller?.changeMembers(wish, 3_000, (code, text) => (outcome = code === "OK" ? code : `${code} ${text}`));
    this.world.passUntil(10_000, () => outcome !== "");
    if (outcome !== "OK") throw new Error(`${wish.kind} ends in ${outcome}`);
  }

  /** Adds the region of the next spare machine, with all its machines. */
  addRegion(): void {
    const { world } = this;
    const next = (world.latestTopology.lastId ?? world.memberIds.length) + 1;
    const wish = { kind: "add-region", region: infoOf(world.options, next).region } as const;
    this.begin(wish);
    for (const _ of world.regionOf(next)) {
      join(world, world.member(this.#anyone));
      world.pass(1_000);
    }
    this.change(wish);
  }

  /** Makes `heir` decide the conditional writes of the default namespace, and removes `region`. */
  removeRegion(region: string, heir: string): void {
    this.change({ kind: "decide", namespace: 1, region: heir });
    this.change({ kind: "remove-region", region });
  }

  /** Stores the default namespace in exactly these regions. */
  place(...regions: readonly string[]): void {
    this.change({ kind: "place", namespace: 1, regions });
  }

  /** Writes a batch of permanent keys, and a batch that the next `forget` deletes. */
  write(): void {
    for (let i = 0; i < BATCH; i++) {
      const keys = [`kept-${this.#kept.length}`, `deleted-${this.#kept.length}`] as const;
      this.#kept.push(keys[0]);
      this.#doomed.push(keys[1]);
      for (const key of keys) this.script.ok(this.script.put(this.#anyone, key, this.#all));
    }
    this.world.pass(1_000);
  }

  /** Deletes the doomed keys, and waits until they have left the disks of the members `ids`. */
  forget(ids = this.world.memberIds): void {
    const doomed = this.#doomed;
    for (const key of doomed) this.script.ok(this.script.remove(this.#anyone, key, this.#all));
    const isLeft = (): boolean => [...keysOnDisks(this.world, ids)].some((key) => doomed.includes(key));
    for (let ms = 0; isLeft(); ms += 2_000) {
      if (ms > FORGETTING_MS_MAX) throw new Error("no tombstone is forgotten");
      this.world.pass(2_000);
    }
    this.#deleted.push(...doomed);
    this.#doomed = [];
  }

  copy(member: MemberId): [MemberId, DiskCopy] {
    return [member, this.world.member(member).disk.copy()];
  }

  /** Stops the given members, replaces their disks with the copies, and restarts them. A null copy means an empty directory. */
  restore(copies: Iterable<readonly [MemberId, DiskCopy | null]>): void {
    for (const [id, copy] of copies) {
      const member = this.world.member(id);
      const { disk } = member;
      member.kill();
      if (copy === null) disk.lose();
      else {
        disk.goBack(copy);
        disk.doubt = { text: "a copy", resolve: () => void (disk.doubt = null) };
      }
    }
    const onDisks = keysOnDisks(this.world);
    this.#survivors = this.#kept.filter((key) => onDisks.has(key));
    for (const id of this.world.ids)
      if (this.world.member(id).fatals.length === 0) this.world.member(id).boot();
  }

  /**
   * Follows the advice, then returns a description of each problem. Forgotten keys must stay away only if
   * `isRemembered`: some directory still knows of the last order to forget.
   */
  judge(isRemembered = true): readonly string[] {
    const { script, world } = this;
    const stuck = followAdvice(world, false);
    if (stuck.length > 0) return stuck;
    // Wait for the cleanup: a member removes the partitions that it no longer owns a few seconds later.
    world.pass(10_000);
    this.settle();
    const forgotten = isRemembered && script.reported("copy-kept") === 0 ? this.#deleted : [];
    return this.#readers.flatMap((reader) => {
      const isFound = (key: string): boolean =>
        script.ok(script.get(reader, key, this.#all)).values.length > 0;
      const found = new Set([...this.#survivors, ...forgotten].filter(isFound));
      const violations = checkLastCopies({ survivors: this.#survivors, forgotten, found });
      return violations.map(({ text }) => `at member ${reader}, ${text}`);
    });
  }

  /** One member of each region that stores the default namespace. */
  get #readers(): readonly MemberId[] {
    const { latestTopology: topology } = this.world;
    const present = topology.members.filter(({ state }) => state !== "left" && state !== "lost");
    return present
      .filter((member) => present.find(({ region }) => region === member.region) === member)
      .filter(({ id }) => isIn(topology.namespaces[0] ?? {}, regionOf(topology, id)))
      .map(({ id }) => id);
  }

  get #anyone(): MemberId {
    return this.#readers[0] ?? 1;
  }

  get #all(): { readonly replicas: number } {
    return { replicas: this.world.latestTopology.replicas };
  }
}

/** The cluster shapes, as machine count and options: three members, five members, one member that grows, and two regions. */
const SHAPES: readonly (readonly [number, Partial<WorldOptions>])[] = [
  [6, { spares: 3 }],
  [7, { spares: 2 }],
  [5, { spares: 4 }],
  [4, { replicas: 2, regions: 2 }],
];
const ROUNDS = 4;

/** Runs the storm for one seed and returns a description of each problem found. */
export function restoreStorm(seed: number, code: CoreCode): readonly string[] {
  const random = new Prng(seed);
  const [machines, shape] = SHAPES[seed % SHAPES.length] ?? [3, {}];
  const restores = new Restores(code, machines, shape);
  const { world } = restores;
  const anyone = (): MemberId => world.memberIds[random.below(world.memberIds.length)] ?? 1;
  const copies = new Map<MemberId, DiskCopy>();
  const takeCopies = (): void => {
    for (const id of world.memberIds)
      if (!copies.has(id) || random.below(3) === 0) copies.set(...restores.copy(id));
  };
  for (let round = 0; round < ROUNDS; round++) {
    restores.write();
    takeCopies();
    const teller = world.member(anyone());
    const what = world.memberIds.length < 3 ? 0 : random.below(4);
    const wish =
      what === 1 && world.memberIds.length > 3 && shape.regions === undefined
        ? ({ kind: "remove", member: anyone(), state: "leaves" } as const)
        : ({ kind: "weigh", member: anyone(), weight: 1 + random.below(4) } as const);
    if (what === 0) join(world, teller);
    else teller.process?.api?.changeMembers(wish, 3_000, () => undefined);
    // Wait only briefly, so that some copies are taken during a move.
    world.pass(random.below(2_500));
    if (random.below(2) === 0) takeCopies();
    restores.settle();
    restores.forget();
  }
  const { memberIds } = world;
  const isAll = random.below(2) === 0;
  const chosen = [...copies].filter(([id]) => memberIds.includes(id) && (isAll || random.below(2) === 0));
  // If all members are restored, give one a current copy. Otherwise all copies might predate a member's removal, and
  // the operator would have to abandon that member.
  if (chosen.length === memberIds.length) chosen.push(restores.copy(anyone()));
  restores.restore(chosen);
  return restores.judge();
}
