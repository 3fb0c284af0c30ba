/**
 * What a data directory knows about forgetting: the questions that it answered, and the orders to forget that were given.
 *
 * An order goes by the clock of the first question of its round, and a member asks one question after the other. A directory
 * that answered that question already had the tombstones, so it cannot bring back what the order removed. A directory that did
 * not is *outdated*. Orders spread from member to member, so that members who join later can recognise an outdated copy too.
 */
import { ByteReader } from "../base/byte-reader.ts";
import { ByteWriter } from "../base/byte-writer.ts";
import type { Bytes } from "../base/bytes.ts";
import type { MemberId } from "../model/member.ts";
import type { Epoch, RegionId } from "../model/topology.ts";

/** By the member that asks: the latest clock. */
type Clocks = Map<MemberId, number>;

/** In place of a member: all of them. */
const ANYONE: MemberId = 0;

export class ForgetClocks {
  readonly #answered: Clocks = new Map();
  /** By the region whose members were asked. An order says nothing about directories of regions that were not. */
  readonly #orders = new Map<RegionId, Clocks>();
  /** The epoch in which the directory was last known to hold all of its partitions; 0: it may hold none. */
  intactEpoch: Epoch = 0;
  /**
   * The clock at which any member last began a recovery in which some partition had no intact replica; 0: never. The cluster
   * may lack keys since then that older copies of directories still have.
   */
  lastLoss = 0;
  /** The directory has records of partitions that are not its own any more, and their replicas may lack them. */
  hasStrays = false;

  /** A clock at which the directory was still in use. */
  get lastUse(): number {
    return Math.max(0, ...this.#answered.values());
  }

  /** The latest order that members of this region were asked about; 0: none. */
  latestOrder(region: RegionId): number {
    return Math.max(0, ...(this.#orders.get(region)?.values() ?? []));
  }

  answeredTo(member: MemberId): number {
    return this.#answered.get(member) ?? 0;
  }

  noteAnswered(member: MemberId, clock: number): void {
    raise(this.#answered, member, clock);
  }

  /** The directory holds nothing that was forgotten until this clock: as if it had answered all questions until then. */
  noteCurrent(clock: number): void {
    this.noteAnswered(ANYONE, clock);
  }

  noteOrder(region: RegionId, member: MemberId, clock: number): void {
    const orders = this.#orders.get(region) ?? new Map<MemberId, number>();
    this.#orders.set(region, orders);
    raise(orders, member, clock);
  }

  /** Takes over what another directory knows of the cluster's history. */
  learn(other: ForgetClocks): void {
    this.lastLoss = Math.max(this.lastLoss, other.lastLoss);
    for (const [region, orders] of other.#orders)
      for (const [member, clock] of orders) this.noteOrder(region, member, clock);
  }

  /** Whether `other` knows an order whose first question this directory, of this region, has not answered. */
  isOutdatedBy(other: ForgetClocks, region: RegionId): boolean {
    const always = this.answeredTo(ANYONE);
    return [...(other.#orders.get(region) ?? [])].some(
      ([member, clock]) => clock > Math.max(always, this.answeredTo(member)),
    );
  }

  /**
   * Intact epoch u32, last loss u64, strays u8, the answers, then for each region its id u32 and its orders. Answers and orders
   * are a count u32, and as often member u32 and clock u64.
   */
  encode(): Bytes {
    const all = [this.#answered, ...this.#orders.values()];
    const writer = new ByteWriter(all.reduce((sum, { size }) => sum + 8 + 12 * size, 13));
    writer.u32(this.intactEpoch);
    writer.u64(this.lastLoss);
    writer.u8(this.hasStrays ? 1 : 0);
    writeClocks(writer, this.#answered);
    for (const [region, orders] of this.#orders) {
      writer.u32(region);
      writeClocks(writer, orders);
    }
    return writer.copy();
  }

  /** Null: the bytes make no sense. */
  static decode(bytes: Bytes): ForgetClocks | null {
    const reader = new ByteReader(bytes);
    const clocks = new ForgetClocks();
    clocks.intactEpoch = reader.u32();
    clocks.lastLoss = reader.u64();
    clocks.hasStrays = reader.u8() === 1;
    readClocks(reader, (member, clock) => clocks.noteAnswered(member, clock));
    while (reader.left > 0 && !reader.failed) {
      const region = reader.u32();
      readClocks(reader, (member, clock) => clocks.noteOrder(region, member, clock));
    }
    return reader.complete ? clocks : null;
  }
}

function raise(clocks: Clocks, member: MemberId, clock: number): void {
  clocks.set(member, Math.max(clocks.get(member) ?? 0, clock));
}

function writeClocks(writer: ByteWriter, clocks: Clocks): void {
  writer.u32(clocks.size);
  for (const [member, clock] of clocks) {
    writer.u32(member);
    writer.u64(clock);
  }
}

function readClocks(reader: ByteReader, note: (member: MemberId, clock: number) => void): void {
  for (let left = reader.u32(); left > 0 && !reader.failed; left--) note(reader.u32(), reader.u64());
}
