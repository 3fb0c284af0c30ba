/**
 * Stops and restarts the members one by one, while popular clients write and read. No request
 * may fail, and no acknowledged write may be lost.
 */
import { once } from "node:events";
import { type AddressInfo, type Socket, connect, createServer } from "node:net";
import { pipeline } from "node:stream";
import { launcherOfSet, IS_NIGHTLY, LocalCluster } from "@kvorum/testkit";
import { Cluster, Redis } from "ioredis";
import { createClient, createCluster } from "redis";
import { expect, onTestFinished, test } from "vitest";
import {
  expectNoViolations,
  ioredis,
  libraryLoad,
  NODE_REDIS_DEFAULTS,
  nodeRedis,
} from "../../fixtures/load.fixture.ts";

const ROUNDS = IS_NIGHTLY ? 3 : 1;

/** Passes each connection to the first of `ports` that accepts it. Resolves to its own port. */
async function startBalancer(ports: readonly number[]): Promise<number> {
  const pass = (client: Socket, at: number): void => {
    const member = connect(ports[at % ports.length] ?? 0, "127.0.0.1");
    const retry = (): void =>
      void (client.destroyed || at > ports.length ? client.destroy() : pass(client, at + 1));
    member.once("error", retry).once("connect", () => {
      member.off("error", retry);
      pipeline(client, member, client, () => undefined);
    });
  };
  const server = createServer((client) =>
    pass(
      client.on("error", () => undefined),
      0,
    ),
  );
  await once(server.listen(0, "127.0.0.1"), "listening");
  onTestFinished(() => void server.close());
  return (server.address() as AddressInfo).port;
}

test("no client notices when members are stopped and started in turn", async () => {
  const cluster = await LocalCluster.start({ launcher: await launcherOfSet(), warmsUp: IS_NIGHTLY });
  onTestFinished(() => cluster.dispose());
  const socket = { host: "127.0.0.1", port: cluster.port(1) };
  const load = libraryLoad(cluster.root);
  load.add("ioredis", ioredis(new Redis(socket)));
  load.add("ioredis-cluster", ioredis(new Cluster([socket])));
  const balanced = { ...socket, port: await startBalancer(cluster.members.map((id) => cluster.port(id))) };
  load.add("node-redis", await nodeRedis(createClient({ socket: balanced, maintEndpointType: "none" })));
  // Without that option, node-redis can fail a request as its connection closes, but must keep its address.
  const standalone = createClient({ socket: { ...balanced } });
  await nodeRedis(standalone);
  load.add(
    "node-redis-cluster",
    await nodeRedis(createCluster({ rootNodes: [{ socket }], ...NODE_REDIS_DEFAULTS })),
  );
  await load.makesProgress();
  for (let round = 0; round < ROUNDS; round++) {
    for (const member of cluster.members) {
      await cluster.do("stop", member);
      await cluster.do("start", member);
      await cluster.serves();
      await load.makesProgress();
      expect(standalone.options.socket).toMatchObject(balanced);
    }
  }
  await expectNoViolations(load);
});
