/**
 * Writes to a namespace that is in some of the regions only, and what has to become of them: those regions have all that was
 * acknowledged, and no other one has a trace of it. Each key is written once, and may be deleted once.
 */
import {
  type GetResult,
  type MemberApi,
  type MemberChange,
  type MemberId,
  type NamespaceId,
  type NamespaceInfo,
  type OutcomeCode,
  type PutResult,
  QUORUM,
  isIn,
  regionOf,
} from "@kvorum/core";
import { keyBytes } from "../workloads/key-bytes.ts";
import { infoOf } from "../world/topology.ts";
import type { World } from "../world/world.ts";

const NAME = "apart";
const TIMEOUT_MS = 3_000;

interface Key {
  /** Who wrote it. Another region may not have it yet, and could delete nothing. */
  readonly writer: MemberId;
  /** `unknown`: the last write of it was not acknowledged. */
  state: "unknown" | "written" | "deleted";
}

export class ApartKeys {
  readonly #world: World;
  /** Those that it was ever to be in. */
  readonly #regions: Set<string>;
  /** Replicas in each region. */
  readonly #n: number;
  readonly #keys = new Map<string, Key>();

  constructor(world: World, regions: readonly string[], n = 3) {
    this.#world = world;
    this.#regions = new Set(regions);
    this.#n = n;
  }

  create(member: MemberId): void {
    let code: OutcomeCode | null = null;
    const onNamespaceCreated = (_tag: number, outcome: OutcomeCode): void => void (code = outcome);
    const what = { name: NAME, policy: "siblings", n: this.#n, regions: [...this.#regions] };
    const wish = { ...what, timeoutMs: TIMEOUT_MS };
    this.#apiOf(member)?.createNamespace(wish, { onNamespaceCreated }, 0);
    this.#world.passUntil(2 * TIMEOUT_MS, () => code !== null);
    if (code !== "OK") throw new Error(`the namespace ${NAME} is not created: ${code ?? "no answer"}`);
  }

  /** It comes to be in these regions. */
  place(member: MemberId, regions: readonly string[]): void {
    for (const region of regions) this.#regions.add(region);
    this.#change(member, { kind: "place", namespace: this.#namespace?.id ?? 0, regions });
  }

  /** This region comes to decide its conditional writes: it can be taken away from others then. */
  decide(member: MemberId, region: string): void {
    this.#change(member, { kind: "decide", namespace: this.#namespace?.id ?? 0, region });
  }

  /** Which region comes to have it, or has it no more; empty: none. */
  get waits(): string {
    return JSON.stringify(this.#namespace?.change) ?? "";
  }

  write(member: MemberId): void {
    const name = `${NAME}-${this.#keys.size}`;
    this.#keys.set(name, { writer: member, state: "unknown" });
    this.#put(member, name, "put");
  }

  /** One that its region has written. */
  remove(member: MemberId): void {
    const local = this.#world.regionOf(member);
    const found = [...this.#keys].find(
      ([, { state, writer }]) => state === "written" && local.includes(writer),
    );
    if (found === undefined) return;
    const [name, key] = found;
    key.state = "unknown";
    this.#put(member, name, "delete");
  }

  /** What is wrong when all is calm, in words. */
  judge(serving: readonly MemberId[]): readonly string[] {
    const having = serving.filter((member) => this.#namespaceAt(member) !== 0);
    if (having.length === 0) return [`no region has the namespace ${NAME} any more`];
    const wrong = [...this.#keys].flatMap(([name, { state }]) =>
      having.flatMap((member) => {
        const found = state === "unknown" ? "" : this.#read(member, name);
        return found === (state === "written" ? name : "")
          ? []
          : [`${name} was ${state}, and member ${member} reads ${found === "" ? "nothing" : found}`];
      }),
    );
    return [...this.traces(), ...wrong];
  }

  /** Members that hold something of it though their region does not have it, or never had when it left. */
  traces(): readonly string[] {
    const { latestTopology: topology, options, members } = this.#world;
    const isAbsent = (member: MemberId): boolean =>
      regionOf(topology, member) < 0
        ? !this.#regions.has(infoOf(options, member).region)
        : this.#namespaceAt(member) === 0;
    return members
      .filter(({ id }) => isAbsent(id))
      .filter(({ disk }) => disk.rows().some(([key]) => Buffer.from(key).includes(`${NAME}-`)))
      .map(({ id }) => `member ${id} holds keys of ${NAME}, which its region does not have`);
  }

  get #namespace(): NamespaceInfo | undefined {
    return this.#world.latestTopology.namespaces.find(({ name }) => name === NAME);
  }

  #change(member: MemberId, change: MemberChange): void {
    this.#apiOf(member)?.changeMembers(change, TIMEOUT_MS, () => undefined);
  }

  #put(member: MemberId, name: string, kind: "put" | "delete"): void {
    const onPut = (_tag: number, { code }: PutResult): void => {
      const key = this.#keys.get(name);
      if (code === "OK" && key !== undefined) key.state = kind === "put" ? "written" : "deleted";
    };
    const what = { kind, namespace: this.#namespaceAt(member), key: keyBytes(name), value: keyBytes(name) };
    const how = { w: QUORUM, durability: "fsync", fallbacks: "deny", timeoutMs: TIMEOUT_MS } as const;
    const rest = { context: null, expiryMs: 0, wantReceipt: false };
    this.#apiOf(member)?.put({ ...what, ...how, ...rest }, { onPut }, 0);
  }

  #read(member: MemberId, name: string): string {
    let found: string | null = null;
    const onGet = (_tag: number, result: GetResult): void => {
      const live = result.versions().filter(({ kind }) => kind === "value");
      const values = live.map(({ value }) => Buffer.from(value).toString()).join();
      found = result.code === "OK" ? values : result.code;
    };
    const what = {
      namespace: this.#namespaceAt(member),
      key: keyBytes(name),
      r: this.#n,
      headOnly: false,
    } as const;
    this.#apiOf(member)?.get({ ...what, repair: "none", timeoutMs: TIMEOUT_MS }, { onGet }, 0);
    this.#world.passUntil(2 * TIMEOUT_MS, () => found !== null);
    return found ?? "no answer";
  }

  /** Null: it does not run. */
  #apiOf(member: MemberId): MemberApi | null {
    const { process } = this.#world.member(member);
    return process?.admits({ onDue: () => undefined }, 0) === true ? process.api : null;
  }

  /** 0: its region does not have the namespace. */
  #namespaceAt(member: MemberId): NamespaceId {
    const { latestTopology: topology } = this.#world;
    const info = this.#namespace;
    return info !== undefined && isIn(info, regionOf(topology, member)) ? info.id : 0;
  }
}
