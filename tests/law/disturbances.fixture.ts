/** Faults of a simulated cluster of five members, during which a majority of every key's replicas still answers. */
import { Prng } from "@kvorum/core";
import type { VirtualSite } from "./virtual-site.fixture.ts";

/** Member 5 stops for 200 ms of every 300. */
export function stutter(site: VirtualSite): void {
  site.world.member(5).pause();
  site.after(200_000, () => site.world.member(5).resume());
  site.after(300_000, () => stutter(site));
}

/** Member 5 is killed, and starts again 50 ms later, every 300 ms. */
export function crash(site: VirtualSite): void {
  site.world.member(5).kill();
  site.after(50_000, () => site.world.member(5).boot());
  site.after(300_000, () => crash(site));
}

/** Every 20 ms, other directions between members become up to 50 times slower, so messages overtake each other far. */
export function lag(site: VirtualSite, random = new Prng(site.world.options.seed)): void {
  const { ids, network } = site.world;
  for (const from of ids)
    for (const to of ids)
      if (from !== to) network.slow(from, to, random.below(4) === 0 ? 1 + random.below(50) : 1);
  site.after(20_000, () => lag(site, random));
}
