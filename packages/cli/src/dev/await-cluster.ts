/** Bootstraps a new local cluster, and waits until its members serve requests. */
import { ask, askAdmin, Unreachable } from "../client/ask.ts";
import { bootstrapCluster } from "../client/bootstrap.ts";

const CONNECT_TIMEOUT_MS = 5000;
const POLL_INTERVAL_MS = 50;
const ANSWER_MS = 1000;

/** How long a new cluster's members may take to respond, or to connect, on a busy machine. */
const BOOTSTRAP_TIMEOUT_MS = 120_000;

/**
 * Bootstraps the cluster unless some member already belongs to one. In that case, members with empty
 * directories have lost their data and must not bootstrap a second cluster.
 */
export async function bootstrapIfNew(servers: readonly string[], givenUp: () => boolean): Promise<void> {
  const answers = await Promise.all(servers.map((server) => isBootstrapped(server, givenUp)));
  if (!answers.includes(true)) await bootstrapCluster(servers, BOOTSTRAP_TIMEOUT_MS, 0);
}

/** Retries until `givenUp`, because a new member may be slow, refuse logins, or close connections. */
async function isBootstrapped(server: string, givenUp: () => boolean): Promise<boolean> {
  const untilMs = performance.now() + BOOTSTRAP_TIMEOUT_MS;
  for (;;) {
    try {
      return (await askAdmin([server], "STATUS")).value.isBootstrapped;
    } catch (error) {
      if (!(error instanceof Unreachable) || givenUp() || performance.now() >= untilMs) throw error;
      await new Promise((resolve) => setTimeout(resolve, POLL_INTERVAL_MS));
    }
  }
}

/**
 * Waits until all servers accept requests, and for up to `CONNECT_TIMEOUT_MS` until they reach their peers.
 * Resolves to those that still refuse requests after `BOOTSTRAP_TIMEOUT_MS`, or on `givenUp`.
 */
export async function untilServing(servers: readonly string[], givenUp: () => boolean): Promise<string[]> {
  const startMs = performance.now();
  for (;;) {
    const stages = await Promise.all(servers.map(stageOf));
    const loading = servers.filter((_, at) => stages[at] === "loading");
    const limitMs = loading.length > 0 ? BOOTSTRAP_TIMEOUT_MS : CONNECT_TIMEOUT_MS;
    const isLate = performance.now() - startMs >= limitMs;
    if (stages.every((each) => each === "connected") || isLate || givenUp()) return loading;
    await new Promise((resolve) => setTimeout(resolve, POLL_INTERVAL_MS));
  }
}

async function stageOf(server: string): Promise<"loading" | "serving" | "connected"> {
  try {
    const { state, peers } = (await askAdmin([server], "STATUS", [], { timeoutMs: ANSWER_MS })).value;
    if (state !== "serving") return "loading";
    // Until a member has fetched the users, it answers `STATUS`, but refuses commands such as `TIME`.
    await ask([server], { name: "TIME", words: [], timeoutMs: ANSWER_MS, repeatable: true });
    return peers.every((peer) => peer.state === "up") ? "connected" : "serving";
  } catch (error) {
    // A denial comes from a member that knows the users, which may have changed since the last run.
    return error instanceof Unreachable ? "loading" : "serving";
  }
}
