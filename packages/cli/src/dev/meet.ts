/** Founds a new local cluster, and waits until its members are connected, so that the first command meets a healthy cluster. */
import { askAdmin } from "../client/ask.ts";
import { ADMIN_MS } from "../client/each-member.ts";
import { foundCluster } from "../client/found.ts";

const PATIENCE_MS = 5000;
const LOOK_EVERY_MS = 50;
const ANSWER_MS = 1000;

/** How long the members of a new cluster may take to meet, on a busy machine. */
const FOUNDING_MS = 120_000;

/** If any member belongs to a cluster, those with empty directories have lost their data, and must not found a second one. */
export async function foundIfNew(servers: readonly string[]): Promise<void> {
  const answers = await Promise.all(servers.map((server) => askAdmin([server], ADMIN_MS, "STATUS")));
  if (!answers.some(({ value }) => value.isFounded)) await foundCluster(servers, FOUNDING_MS, 0);
}

/** Resolves when each of the servers is linked to all the others, when that takes too long, or when told to give up. */
export async function untilMet(servers: readonly string[], givenUp: () => boolean): Promise<void> {
  const untilMs = performance.now() + PATIENCE_MS;
  while (performance.now() < untilMs && !givenUp()) {
    const met = await Promise.all(servers.map(hasMet));
    if (met.every((each) => each)) return;
    await new Promise((resolve) => setTimeout(resolve, LOOK_EVERY_MS));
  }
}

async function hasMet(server: string): Promise<boolean> {
  try {
    const { peers } = (await askAdmin([server], ANSWER_MS, "STATUS")).value;
    return peers.every(({ state }) => state === "up");
  } catch {
    return false;
  }
}
