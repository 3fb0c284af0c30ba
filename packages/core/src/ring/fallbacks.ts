/**
 * Chooses each partition's fallbacks, the members that take writes in place of unreachable replicas. A fallback shares no host with
 * the partition's replicas or other fallbacks, and no zone either while an unused zone is left. Fallbacks are spread evenly by
 * weight, both overall and for each replica, so that a dead member's writes go to all other members alike.
 */
import type { Prng } from "../base/prng.ts";
import type { Domains } from "./domains.ts";
import type { Replicas } from "./replica-layout.ts";

const NO_MEMBER = -1;

/** Candidates compared for each choice in a large cluster. The least used of this many is nearly the least used of all. */
const ENOUGH = 64;

/** Returns each partition's fallbacks in order, as member indexes. All partitions get the same number. */
export function chooseFallbacks(
  domains: Domains,
  replicas: Replicas,
  copies: number,
  fallbacksMax: number,
  prng: Prng,
): number[][] {
  const partitions = replicas.length / copies;
  const count = Math.min(fallbacksMax, domains.hosts.length - copies);
  const lists = Array.from({ length: partitions }, (): number[] => []);
  const chooser = new FallbackChooser(domains);
  for (let position = 0; position < count; position++) {
    chooser.nextPosition();
    lists.forEach((list, partition) => {
      const front = partition * copies;
      list.push(chooser.choose(replicas.subarray(front, front + copies), list, prng));
    });
  }
  return lists;
}

class FallbackChooser {
  readonly #domains: Domains;
  /**
   * `#chosen` counts each member's picks at the current fallback position. `#behind` counts, for each (replica, member)
   * pair, the member's picks as a fallback of that replica at any position.
   */
  readonly #chosen: Int32Array;
  readonly #behind: Int32Array;
  /** The last round (one `choose` call) in which each host or zone was in use. Round numbers avoid clearing between rounds. */
  readonly #hostTaken: Int32Array;
  readonly #zoneTaken: Int32Array;
  /** Each member's picks at this position, divided by its weight. Cached, because every choice reads them. */
  readonly #levels: Float64Array;
  #round = 0;
  /** Number of zones that the current partition does not use yet. */
  #zonesLeft = 0;

  constructor(domains: Domains) {
    const members = domains.members.length;
    this.#domains = domains;
    this.#chosen = new Int32Array(members);
    this.#behind = new Int32Array(members * members);
    this.#hostTaken = new Int32Array(domains.hosts.length);
    this.#zoneTaken = new Int32Array(domains.zones.length);
    this.#levels = new Float64Array(members);
  }

  nextPosition(): void {
    this.#chosen.fill(0);
    this.#domains.members.forEach((_, at) => this.#setLevel(at));
  }

  #setLevel(member: number): void {
    this.#levels[member] = ((this.#chosen[member] ?? 0) + 0.5) / (this.#domains.members[member]?.weight ?? 1);
  }

  choose(replicas: Int32Array, fallbacks: readonly number[], prng: Prng): number {
    const { hostOf, zoneOf } = this.#domains;
    const hostTaken = this.#hostTaken;
    const zoneTakenIn = this.#zoneTaken;
    const levels = this.#levels;
    const members = levels.length;
    const round = ++this.#round;
    this.#zonesLeft = zoneTakenIn.length;
    replicas.forEach((replica) => this.#take(replica));
    fallbacks.forEach((fallback) => this.#take(fallback));
    let best = NO_MEMBER;
    let bestZoneTaken = true;
    let bestLevel = Infinity;
    let bestBehind = Infinity;
    // Start the search at a random member, which breaks ties at random.
    let at = prng.below(members) - 1;
    for (let i = 0; i < members; i++) {
      if (i >= ENOUGH && best !== NO_MEMBER && (!bestZoneTaken || this.#zonesLeft === 0)) break;
      at = at + 1 === members ? 0 : at + 1;
      const level = levels[at] ?? 0;
      if (level > bestLevel && !bestZoneTaken) continue;
      if (hostTaken[hostOf[at] ?? 0] === round) continue;
      const zoneTaken = zoneTakenIn[zoneOf[at] ?? 0] === round;
      if (zoneTaken && !bestZoneTaken) continue;
      const better = zoneTaken !== bestZoneTaken || level < bestLevel;
      if (!better && level > bestLevel) continue;
      const behind = this.#behindOf(replicas, at);
      if (!better && behind >= bestBehind) continue;
      best = at;
      bestZoneTaken = zoneTaken;
      bestLevel = level;
      bestBehind = behind;
    }
    this.#note(replicas, best);
    return best;
  }

  #take(member: number): void {
    this.#hostTaken[this.#domains.hostOf[member] ?? 0] = this.#round;
    const zone = this.#domains.zoneOf[member] ?? 0;
    if (this.#zoneTaken[zone] !== this.#round) this.#zonesLeft--;
    this.#zoneTaken[zone] = this.#round;
  }

  #behindOf(replicas: Int32Array, member: number): number {
    let sum = 0;
    const behind = this.#behind;
    const members = this.#levels.length;
    for (let i = 0; i < replicas.length; i++) sum += behind[(replicas[i] ?? 0) * members + member] ?? 0;
    return sum;
  }

  #note(replicas: Int32Array, member: number): void {
    this.#chosen[member] = (this.#chosen[member] ?? 0) + 1;
    this.#setLevel(member);
    for (const replica of replicas) {
      const pair = replica * this.#domains.members.length + member;
      this.#behind[pair] = (this.#behind[pair] ?? 0) + 1;
    }
  }
}
