/** Background work that keeps replicas equal: hints, exchanges, scrub, read repair. */
import { ExpiredServer } from "../forgetting/expired-server.ts";
import { ExpiredValues } from "../forgetting/expired-values.ts";
import { ForgetServer } from "../forgetting/forget-server.ts";
import { Forgetting } from "../forgetting/forgetting.ts";
import { Exchanges, type ExchangeStatus, type Verified } from "../antientropy/exchanges.ts";
import { type RegionExchangeStatus, RegionExchanges } from "../antientropy/region-exchanges.ts";
import { RegionRecovery } from "../recovery/recovery-goal.ts";
import { RestoreCheck } from "../recovery/restore-check.ts";
import type { HashTrees, PartitionSize } from "../hashtree/hash-trees.ts";
import { TreeServer } from "../antientropy/tree-server.ts";
import type { CoordinatorParts } from "../coordinator/operation/coordination.ts";
import type { Hints } from "../hints/hints.ts";
import type { TargetStatus } from "../hints/hint-tally.ts";
import type { RegionBacklog, RegionBacklogStatus } from "../hints/region-backlog.ts";
import type { MemberId } from "../model/member.ts";
import type { Random } from "../ports/random.ts";
import { Scrub } from "../replica/scrub.ts";
import type { AcceptorStore } from "../storage/acceptor-store.ts";

export interface MaintenanceParts extends CoordinatorParts {
  readonly random: Random;
  readonly hints: Hints;
  readonly regions: RegionBacklog;
  /** This member lacks data that it is to have. */
  readonly isBehind: () => boolean;
  /** It has handed this partition over, and deletes it. */
  readonly isEmptied: (partition: number) => boolean;
  readonly acceptors: AcceptorStore;
  readonly isNewDirectory: boolean;
}

export interface MaintenanceStatus {
  /** Slots whose sums are being found out, after a start or a finding of corruption. */
  readonly slotsUnknown: number;
  /** In this time the turn of each peer comes. */
  readonly exchangeEveryMs: number;
  readonly exchanges: readonly ExchangeStatus[];
  /** For each member for which there are hints, or were since the start. */
  readonly hints: readonly TargetStatus[];
  /** For each other region. */
  readonly regions: readonly RegionStatus[];
}

/** What another region is still to get, and what comparing with it has come to. */
export type RegionStatus = RegionBacklogStatus & RegionExchangeStatus;

/** A partition as one of its replicas sees it. */
export interface PartitionStatus extends PartitionSize {
  readonly partition: number;
  readonly replicas: readonly MemberId[];
  /** As this member found it; a peer may have later ones. */
  readonly verified: readonly Verified[];
}

export class Maintenance {
  readonly #parts: MaintenanceParts;
  readonly trees: TreeServer;
  readonly scrub: Scrub;
  readonly forgetServer: ForgetServer;
  readonly restore: RestoreCheck;
  readonly #hashTrees: HashTrees;
  readonly exchanges: Exchanges;
  readonly #regionExchanges: RegionExchanges;
  readonly #regionRecovery: RegionRecovery;
  readonly forgetting: Forgetting;
  readonly #expiredValues: ExpiredValues;
  readonly #hints: Hints;

  constructor(parts: MaintenanceParts, hashTrees: HashTrees) {
    this.#parts = parts;
    this.#hashTrees = hashTrees;
    this.#hints = parts.hints;
    const server = new ForgetServer({ ...parts, isRepairedWithin: (ms) => this.#isRepairedWithin(ms) });
    const isOutdated = (): boolean => this.restore.isPending;
    const expiredServer = new ExpiredServer(parts);
    this.#expiredValues = new ExpiredValues({ ...parts, expiredServer }, hashTrees);
    this.trees = new TreeServer({ ...parts, expiredServer, isOutdated }, hashTrees, server);
    this.forgetServer = server;
    this.forgetting = new Forgetting({ ...parts, server, expiredServer }, hashTrees);
    this.scrub = new Scrub(parts);
    this.exchanges = new Exchanges({ ...parts, hashTrees, forgetServer: server, isOutdated });
    const partners = (): readonly MemberId[] => this.exchanges.peers;
    this.restore = new RestoreCheck({ ...parts, hashTrees, forgetServer: server, partners });
    this.#regionExchanges = new RegionExchanges({ ...parts, hashTrees });
    this.#regionRecovery = new RegionRecovery({ ...parts, hashTrees, exchanges: this.exchanges, isOutdated });
  }

  start(): void {
    this.#hashTrees.start();
    this.forgetServer.start();
    this.exchanges.start();
    this.#regionExchanges.start();
    this.#hints.start();
    this.#parts.regions.start();
    this.scrub.start();
    this.forgetting.start();
    this.#expiredValues.start();
  }

  onTopology(): void {
    this.#hashTrees.onTopology();
    this.exchanges.onTopology();
    this.#hints.readdress();
    this.#parts.regions.start();
    this.#regionExchanges.start();
  }

  /** The clock of the last order to forget that this member was given. */
  get forgotten(): number {
    return this.forgetServer.forgotten;
  }

  /** What this member stores now may be removed with all else. */
  mayRemoveAll(): boolean {
    return this.restore.isPending;
  }

  /** What the average partition of this member holds. */
  partitionBytes(): number {
    return this.#hashTrees.averageBytes();
  }

  /** With whom this member is still to be compared, by exchanges that began since then: other regions come last. */
  unequalSince(sinceMs: number): MemberId[] {
    const near = this.exchanges.unequalSince(sinceMs);
    return near.length > 0 ? near : this.#regionRecovery.lacking();
  }

  /** A recovery ends, whose exchanges have counted since then. */
  endRecovery(sinceMs: number): void {
    const { topology, self } = this.#parts;
    const isLossy = topology.preferenceLists.some(
      ({ replicas }, partition) =>
        replicas.includes(self) &&
        !replicas.some((replica) => this.exchanges.isSoundSince(partition, replica, sinceMs)),
    );
    this.restore.end(isLossy);
  }

  /** Whether all that this member held `ms` ago has reached the other replicas, here and in other regions. */
  #isRepairedWithin(ms: number): boolean {
    const { timers, regions } = this.#parts;
    if (this.exchanges.unequalSince(timers.nowMs() - ms).length > 0) {
      this.exchanges.hurry();
      return false;
    }
    const owed = [...this.#hints.status().filter(({ copies }) => copies > 0), ...regions.status()];
    return owed.every(({ oldestMs }) => oldestMs < ms);
  }

  /** Exchanges with all other replicas follow each other; before the first with each, what its acceptor has accepted. */
  recover(isMet: boolean): void {
    this.restore.recover(isMet);
    this.exchanges.recover();
    if (isMet) this.#regionRecovery.start();
  }

  /** What this member holds is up to date. */
  onRecovered(): void {
    this.#hints.readdress();
  }

  /** It can be reached again. */
  onPeerUp(peer: MemberId): void {
    this.#hints.onPeerUp(peer);
    this.#parts.regions.onPeerUp(peer);
  }

  status(): MaintenanceStatus {
    const { exchangeEveryMs } = this.#parts.limits;
    return {
      slotsUnknown: this.#hashTrees.unknown,
      exchangeEveryMs,
      exchanges: this.exchanges.status(),
      hints: this.#hints.status(),
      regions: this.#regionExchanges.status(this.#parts.regions.status()),
    };
  }

  /**
   * Of `count` partitions from `first` on, those that this member is a replica of. Nothing is read for it: what a slot holds
   * is counted with its sums.
   */
  partitions(first: number, count: number): PartitionStatus[] {
    const { topology, self } = this.#parts;
    return topology.preferenceLists.slice(first, first + count).flatMap(({ replicas }, i) => {
      const partition = first + i;
      if (!replicas.includes(self)) return [];
      const verified = this.exchanges.verifiedOf(partition);
      return [{ partition, replicas, ...this.#hashTrees.sizeOf(partition), verified }];
    });
  }
}
