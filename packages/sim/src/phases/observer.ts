/** Records what the disks of running members hold, from time to time, for the checkers. */
import type { Snapshot } from "../checkers/disk-durability.ts";
import type { Disks } from "../checkers/disks.ts";
import type { World } from "../world/world.ts";

const SNAPSHOT_EVERY_US = 500_000;

export class Observer {
  readonly #world: World;
  readonly snapshots: Snapshot[] = [];
  #snapshotUs = 0;

  constructor(world: World) {
    this.#world = world;
  }

  look(): void {
    if (this.#world.scheduler.nowUs < this.#snapshotUs) return;
    this.#snapshotUs = this.#world.scheduler.nowUs + SNAPSHOT_EVERY_US;
    this.snapshot();
  }

  snapshot(): void {
    const disks = disksOf(this.#world);
    const applyingUs = new Map(this.#world.members.map(({ id, disk }) => [id, disk.applyingUs]));
    this.snapshots.push({ atUs: this.#world.scheduler.nowUs, disks, applyingUs });
  }
}

/**
 * The disks of the members that are running and have opened their storage. A dead member's journal has yet to be
 * replayed into its engine.
 */
function disksOf(world: World): Disks {
  return new Map(
    world.members
      .filter(({ hasRecovered, diskLostUs }) => hasRecovered && diskLostUs === Infinity)
      .map(({ id, disk }) => [id, disk.rows()]),
  );
}
