/**
 * A member whose disk hangs notices it: soon after `diskStallMs`, it counts itself as absent. That it serves again
 * afterwards is checked by the requests that must succeed after healing.
 */
import { type Violation, violation } from "../history/history.ts";
import type { SimProcess } from "../world/sim-member.ts";
import type { World } from "../world/world.ts";

/** Heartbeats that it may take beyond `diskStallMs`: one to see the call, and others because timers are late. */
const BEATS_MORE = 4;

export class StallChecker {
  readonly violations: Violation[] = [];
  readonly #world: World;
  /** Since when each process has been seen to serve without a pause. */
  readonly #running = new Map<SimProcess, { readonly pauses: number; readonly sinceUs: number }>();

  constructor(world: World) {
    this.#world = world;
  }

  /** To be called often while faults happen. */
  look(): void {
    const { members, scheduler, options } = this.#world;
    const allowedUs = 1_000 * (options.limits.diskStallMs + BEATS_MORE * options.limits.pingEveryMs);
    for (const { id, process, disk } of members) {
      if (process === null || process.api === null || process.isPaused) continue;
      const running = this.#running.get(process);
      if (running?.pauses !== process.pauses) {
        this.#running.set(process, { pauses: process.pauses, sinceUs: scheduler.nowUs });
        continue;
      }
      const hungUs = scheduler.nowUs - Math.max(disk.hungSinceUs, running.sinceUs);
      if (hungUs <= allowedUs || !process.api.reachable(id) || this.violations.length > 0) continue;
      const text = `the disk of member ${id} has hung for ${Math.round(hungUs / 1_000)} ms, and the member has not noticed`;
      this.violations.push(violation("stalls", text));
    }
  }
}
