/**
 * Stops and restarts the members one by one, while popular clients write and read. No request
 * may fail, and no acknowledged write may be lost.
 */
import { eventually, launcherOfSet, IS_NIGHTLY, LocalCluster } from "@kvorum/testkit";
import { Cluster, Redis } from "ioredis";
import { createClient, createCluster } from "redis";
import { expect, onTestFinished, test } from "vitest";
import { startBalancer } from "../../fixtures/balancer.fixture.ts";
import {
  expectNoViolations,
  ioredis,
  libraryLoad,
  NODE_REDIS_DEFAULTS,
  nodeRedis,
} from "../../fixtures/load.fixture.ts";

const ROUNDS = IS_NIGHTLY ? 3 : 1;

test("no client notices when members are stopped and started in turn", async () => {
  const cluster = await LocalCluster.start({ launcher: await launcherOfSet(), warmsUp: IS_NIGHTLY });
  onTestFinished(() => cluster.dispose());
  const socket = { host: "127.0.0.1", port: cluster.port(1) };
  const load = libraryLoad(cluster.root);
  load.add("ioredis", ioredis(new Redis(socket)));
  load.add("ioredis-cluster", ioredis(new Cluster([socket])));
  const balanced = { ...socket, port: await startBalancer(cluster.members.map((id) => cluster.port(id))) };
  load.add("ioredis-balanced", ioredis(new Redis(balanced)));
  // Outside cluster mode, node-redis can fail a request as its connection closes, but must always come back.
  const standalones = [{}, { maintEndpointType: "none" as const }].map((options) =>
    createClient({ socket: { ...balanced }, ...options }),
  );
  for (const standalone of standalones) await nodeRedis(standalone);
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
      for (const standalone of standalones) expect(standalone.options.socket).toMatchObject(balanced);
    }
  }
  await expectNoViolations(load);
  for (const standalone of standalones) {
    const id = String(await eventually(() => standalone.clientId()));
    await standalone.sendCommand(["CLIENT", "KILL", "ID", id, "SKIPME", "no"]).catch(() => undefined);
    expect(await eventually(() => standalone.ping())).toBe("PONG");
  }
});
