/**
 * A data directory's persistent record of forgetting (the removal of tombstones, see `forgetting.ts`): which questions
 * it has answered, and which orders to forget have been given in the cluster.
 *
 * An order is identified by the clock of its round's first question, and each member asks its questions in clock order.
 * A directory that answered that question already had the tombstones, so it cannot bring back the keys that the order
 * removed. A directory that did not answer it is *outdated*. Members pass orders on to each other, so that members that
 * join later can recognise an outdated copy too (ADR 46).
 */
import { type Codec, bool, fields, list, u32, u64 } from "../calls/codec.ts";
import type { MemberId } from "../model/member.ts";
import type { Epoch, RegionId } from "../model/topology.ts";

/** Maps the id of the asking member to the hybrid clock of its latest question or order. */
type Clocks = Map<MemberId, number>;

/** Pseudo member id whose entry in `#answered` applies to the questions of every member. */
const ANYONE: MemberId = 0;

const entries = list(fields({ member: u32, clock: u64 }), 0xffff);
const stored = fields({
  intactEpoch: u32,
  lastLoss: u64,
  hasStrays: bool,
  answered: entries,
  orders: list(fields({ region: u32, given: entries }), 0xffff),
});

export class ForgetClocks {
  readonly #answered: Clocks = new Map();
  /** Known orders, by the region whose members were asked. An order does not outdate directories in other regions. */
  readonly #orders = new Map<RegionId, Clocks>();
  /** The last epoch in which the directory was known to hold all of its partitions. 0 means that it may hold none. */
  intactEpoch: Epoch = 0;
  /**
   * The clock at which any member last began a recovery in which some partition had no intact replica, or 0 if that
   * never happened. Since then the cluster may lack keys that older copies of directories still have.
   */
  lastLoss = 0;
  /** True if the directory has records of partitions that it no longer owns, and their current replicas may lack them. */
  hasStrays = false;

  /** The latest clock at which the directory is known to have been in use: that of the last question it answered. */
  get lastUse(): number {
    return Math.max(0, ...this.#answered.values());
  }

  /** The clock of the latest known order for which members of `region` were asked, or 0 if there is none. */
  latestOrder(region: RegionId): number {
    return Math.max(0, ...(this.#orders.get(region)?.values() ?? []));
  }

  answeredTo(member: MemberId): number {
    return this.#answered.get(member) ?? 0;
  }

  noteAnswered(member: MemberId, clock: number): void {
    raise(this.#answered, member, clock);
  }

  /** Records that the directory holds no key forgotten before `clock`, as if it had answered every question until then. */
  noteCurrent(clock: number): void {
    this.noteAnswered(ANYONE, clock);
  }

  noteOrder(region: RegionId, member: MemberId, clock: number): void {
    const orders = this.#orders.get(region) ?? new Map<MemberId, number>();
    this.#orders.set(region, orders);
    raise(orders, member, clock);
  }

  /** Merges in another directory's orders and `lastLoss`. The questions that it answered are not copied. */
  learn(other: ForgetClocks): void {
    this.lastLoss = Math.max(this.lastLoss, other.lastLoss);
    for (const [region, orders] of other.#orders)
      for (const [member, clock] of orders) this.noteOrder(region, member, clock);
  }

  /** Whether `other` knows an order whose first question this directory has not answered. `region` is this directory's region. */
  isOutdatedBy(other: ForgetClocks, region: RegionId): boolean {
    const always = this.answeredTo(ANYONE);
    return [...(other.#orders.get(region) ?? [])].some(
      ([member, clock]) => clock > Math.max(always, this.answeredTo(member)),
    );
  }

  /** The format in which the history is stored and sent. */
  static get codec(): Codec<ForgetClocks> {
    return {
      layout: stored.layout,
      write: (out, clocks) => {
        const { intactEpoch, lastLoss, hasStrays } = clocks;
        const orders = [...clocks.#orders].map(([region, given]) => ({ region, given: entriesOf(given) }));
        stored.write(out, {
          intactEpoch,
          lastLoss,
          hasStrays,
          answered: entriesOf(clocks.#answered),
          orders,
        });
      },
      read: (reader) => {
        const { answered, orders, ...state } = stored.read(reader);
        const clocks = Object.assign(new ForgetClocks(), state);
        for (const { member, clock } of answered) clocks.noteAnswered(member, clock);
        for (const { region, given } of orders)
          for (const { member, clock } of given) clocks.noteOrder(region, member, clock);
        return clocks;
      },
    };
  }
}

function raise(clocks: Clocks, member: MemberId, clock: number): void {
  clocks.set(member, Math.max(clocks.get(member) ?? 0, clock));
}

function entriesOf(clocks: Clocks) {
  return [...clocks].map(([member, clock]) => ({ member, clock }));
}
