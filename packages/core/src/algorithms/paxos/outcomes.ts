/**
 * The outcomes of recent conditional writes of one key. They are part of the value that Paxos agrees on, so a
 * request that is sent to a second proposer takes effect once: that proposer finds the outcome and repeats it
 * (design/conditional-writes.md#retries). Compare the client sessions of Ongaro, "Consensus: Bridging Theory
 * and Practice", 2014, section 6.3.
 *
 * A request is identified by the member that received it from the client and an ID, which is a clock of that
 * member. Each request carries a *floor*: the lowest ID that its member still waits for on this key. Outcomes
 * below the floor are dropped, and late copies of those requests are ignored.
 *
 *     only under `merge`: 0 u32, and the start u64, member u32 and latest clock u64 of the actor
 *     for each member: member u32, floor u64, count u32, and `count` outcomes:
 *       ID u64, code u8, flags u8 (1 existed, 2 has bytes, 4 bytes left out), clock u64,
 *       attempt (clock u64, member u32), text and bytes (u16 lengths)
 */
import { ByteReader } from "../../base/byte-reader.ts";
import { ByteWriter } from "../../base/byte-writer.ts";
import { type Bytes, EMPTY_BYTES } from "../../base/bytes.ts";
import { OUTCOMES, type OutcomeCode, outcomeOfWire } from "../../base/outcome.ts";
import { utf8Decode, utf8Encode } from "../../base/utf8.ts";
import type { MemberId } from "../../model/member.ts";
import type { ActorId, Stamp } from "../version/dot.ts";

/** Largest reply value that an outcome records, because outcomes are rewritten in every Paxos round. */
export const ANSWER_BYTES_MAX = 0xffff;
/** Limit on all recorded reply values of a key, because a pipeline may have thousands of requests open. */
export const ANSWERS_BYTES_MAX = 256 * 1024;
/** Answers up to this size, such as those of counters, are always kept. */
const SHORT_ANSWER_BYTES = 32;

export interface RecordedOutcome {
  readonly code: OutcomeCode;
  readonly text: string;
  /** Whether the key had a live value before the request. */
  readonly existed: boolean;
  /** The value that the request asked for; null if there was none, or if it was left out (`isLeftOut`). */
  readonly bytes: Bytes | null;
  readonly isLeftOut: boolean;
  /** Clock of the dot that the request wrote; 0 if it wrote nothing. */
  readonly clock: number;
  /**
   * The ballot of the proposal in which the request was decided, which tells a proposer whether the outcome
   * is its own. `clock` cannot: two proposers may issue the same one.
   */
  readonly attempt: Stamp;
}

interface MemberOutcomes {
  floor: number;
  readonly byId: Map<number, RecordedOutcome>;
}

interface EncodedMember {
  readonly floor: number;
  readonly open: readonly (readonly [id: number, RecordedOutcome])[];
}

const EXISTED = 1;
const HAS_BYTES = 2;
const LEFT_OUT = 4;

export class Outcomes {
  /** In a `merge` namespace, the actor of this region's writes of the key. Null until the first one. */
  actor: ActorId | null = null;
  /** The clock of the latest write of `actor`. */
  actorClock = 0;
  readonly #members = new Map<MemberId, MemberOutcomes>();
  readonly #oldest: number;

  /** Decodes the output of `encode` without copying. Requests with an ID below `oldest` count as finished. */
  constructor(bytes: Bytes, oldest: number) {
    this.#oldest = oldest;
    const reader = new ByteReader(bytes);
    while (reader.left > 0) {
      const requester = reader.u32();
      if (requester === 0) {
        this.actor = { start: reader.u64(), member: reader.u32() };
        this.actorClock = reader.u64();
        continue;
      }
      const member = this.#of(requester);
      member.floor = reader.u64();
      for (let count = reader.u32(); count > 0 && !reader.failed; count--)
        member.byId.set(reader.u64(), readOutcome(reader));
    }
  }

  raiseFloor(requester: MemberId, floor: number): void {
    const member = this.#of(requester);
    member.floor = Math.max(member.floor, floor);
  }

  /** Whether the requester no longer waits for a request, which must then not be applied (again). */
  isOver(requester: MemberId, id: number): boolean {
    return id < Math.max(this.#oldest, this.#members.get(requester)?.floor ?? 0);
  }

  find(requester: MemberId, id: number): RecordedOutcome | null {
    return this.#members.get(requester)?.byId.get(id) ?? null;
  }

  /** The member whose client made the write with this clock; null if its outcome has been dropped. */
  requesterOf(clock: number): MemberId | null {
    for (const [requester, { byId }] of this.#members)
      for (const outcome of byId.values()) if (outcome.clock === clock) return requester;
    return null;
  }

  /** The members that have sent a request since the clock `since`. */
  requestersSince(since: number): MemberId[] {
    return [...this.#members].flatMap(([requester, { byId }]) =>
      [...byId.keys()].some((id) => id >= since) ? requester : [],
    );
  }

  /** Whether a request that the member has sent after `id` has changed the key. */
  hasWriteAfter(requester: MemberId, id: number): boolean {
    return [...(this.#members.get(requester)?.byId ?? [])].some(
      ([other, { clock }]) => other > id && clock !== 0,
    );
  }

  add(requester: MemberId, id: number, outcome: RecordedOutcome): void {
    const isKept = this.#hasCapacityFor(outcome.bytes?.length ?? 0);
    this.#of(requester).byId.set(id, isKept ? outcome : { ...outcome, bytes: null, isLeftOut: true });
  }

  /** Whether any member has a floor, as it does until all its requests are too old to be decided. */
  get hasRequests(): boolean {
    return [...this.#members.values()].some(({ floor }) => floor > 0);
  }

  /**
   * Encodes the outcomes of a key that has become idle. Each member's outcomes are replaced by a floor above
   * them, so a late copy of a request ends in `UNKNOWN` instead of running again. The outcomes of the writes
   * with the clocks `kept` stay, for `requesterOf`.
   */
  encodeTrimmed(kept: readonly number[]): Bytes {
    return this.#encode((_, member) => {
      const all = [...member.byId];
      const floor = all.reduce((highest, [id]) => Math.max(highest, id + 1), member.floor);
      const open = all
        .filter(([, { clock }]) => kept.includes(clock))
        .map(([id, outcome]) => [id, { ...outcome, bytes: null, isLeftOut: true }] as const);
      return { floor: floor > this.#oldest ? floor : 0, open };
    });
  }

  encode(): Bytes {
    return this.#encode((requester, { floor, byId }) => ({
      floor,
      open: [...byId].filter(([id]) => !this.isOver(requester, id)),
    }));
  }

  #encode(select: (requester: MemberId, member: MemberOutcomes) => EncodedMember): Bytes {
    const writer = new ByteWriter();
    if (this.actor !== null) {
      writer.u32(0);
      writer.u64(this.actor.start);
      writer.u32(this.actor.member);
      writer.u64(this.actorClock);
    }
    for (const [requester, member] of this.#members) {
      const { floor, open } = select(requester, member);
      if (open.length === 0 && floor <= this.#oldest) continue;
      writer.u32(requester);
      writer.u64(floor);
      writer.u32(open.length);
      for (const [id, outcome] of open) {
        writer.u64(id);
        writeOutcome(writer, outcome);
      }
    }
    return writer.copy();
  }

  #hasCapacityFor(answerBytes: number): boolean {
    if (answerBytes <= SHORT_ANSWER_BYTES) return true;
    if (answerBytes > ANSWER_BYTES_MAX) return false;
    let total = answerBytes;
    for (const [requester, { byId }] of this.#members)
      for (const [id, { bytes }] of byId)
        if (bytes !== null && !this.isOver(requester, id)) total += bytes.length;
    return total <= ANSWERS_BYTES_MAX;
  }

  #of(requester: MemberId): MemberOutcomes {
    const member = this.#members.get(requester) ?? { floor: 0, byId: new Map<number, RecordedOutcome>() };
    this.#members.set(requester, member);
    return member;
  }
}

function writeOutcome(writer: ByteWriter, outcome: RecordedOutcome): void {
  const { code, text, existed, bytes, isLeftOut, clock, attempt } = outcome;
  writer.u8(OUTCOMES[code].wire);
  writer.u8((existed ? EXISTED : 0) | (bytes === null ? 0 : HAS_BYTES) | (isLeftOut ? LEFT_OUT : 0));
  writer.u64(clock);
  writer.u64(attempt.clock);
  writer.u32(attempt.member);
  for (const part of [text === "" ? EMPTY_BYTES : utf8Encode(text), bytes ?? EMPTY_BYTES]) {
    writer.u16(part.length);
    writer.bytes(part);
  }
}

function readOutcome(reader: ByteReader): RecordedOutcome {
  const code = outcomeOfWire(reader.u8()) ?? "UNKNOWN";
  const flags = reader.u8();
  const clock = reader.u64();
  const attempt = { clock: reader.u64(), member: reader.u32() };
  const text = reader.bytes(reader.u16());
  const bytes = reader.bytes(reader.u16());
  return {
    code,
    text: text.length === 0 ? "" : utf8Decode(text),
    existed: (flags & EXISTED) !== 0,
    bytes: (flags & HAS_BYTES) === 0 ? null : bytes,
    isLeftOut: (flags & LEFT_OUT) !== 0,
    clock,
    attempt,
  };
}
