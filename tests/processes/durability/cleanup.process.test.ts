/** Checks that a cleanup job which runs on every member at once loses no acknowledged write. */
import { execFileSync } from "node:child_process";
import { until } from "@kvorum/testkit";
import { expect, test } from "vitest";
import { startCluster } from "../../fixtures/local-cluster.fixture.ts";

test("no acknowledged write is lost when files are deleted on all members", async () => {
  const cluster = await startCluster();
  const { members } = cluster;
  const remove = (pattern: string): void => {
    execFileSync("find", [...members.map((id) => cluster.dataOf(id)), "-name", pattern, "-delete"]);
  };
  const restart = async (keys: number): Promise<void> => {
    await cluster.clearFaults();
    const client = await cluster.retryingClient(1);
    const wanted = Array.from({ length: keys }, (_, at) => `value ${at}`);
    expect(await client.mget(wanted.map((_, at) => `old:${at}`))).toEqual(wanted);
  };

  await cluster.fill(1, 100);
  remove("*.log");
  await cluster.fill(1, 200);
  await until("every member has noticed", () =>
    members.every((id) => cluster.logOf(id, 100).includes("engine-log-removed")),
  );
  await cluster.do("kill", ...members);
  await restart(200);

  await cluster.fill(1, 300);
  remove("journal-*");
  await until("every member has stopped", () => cluster.died().length === members.length);
  for (const id of members) expect(cluster.logOf(id)).toContain("files-removed");
  await restart(300);
});
