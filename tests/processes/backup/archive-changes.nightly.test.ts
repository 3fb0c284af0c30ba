/**
 * Tests restores and undos across changes of policies, namespaces and backup processes, with real processes.
 */
import { existsSync } from "node:fs";
import { eventually, until } from "@kvorum/testkit";
import { expect, test } from "vitest";
import { COMPLETE, FEW_SLOTS, RUN, inFewSlots, quietInstant } from "../../fixtures/backups.fixture.ts";
import { startCluster, errorOutputOf } from "../../fixtures/local-cluster.fixture.ts";

const KEY = inFewSlots("cart");
const RESTORE = `restore --from archive ${FEW_SLOTS}`;

test("an undo writes the newest value after each change of policy, and names namespaces that were deleted", async () => {
  const site = await startCluster("--members", "1");
  const names = ["siblings-strong", "siblings-merge", "lww-strong", "lww-merge"];
  for (const name of [...names, "gone", "reused"])
    await site.run(`namespace create ${name} --policy ${name.startsWith("lww") ? "lww" : "siblings"}`);
  const backup = site.begin(RUN);
  await backup.says(COMPLETE);
  const clients = await Promise.all(names.map((name) => site.retryingClient(1, name)));
  for (const [at, client] of clients.entries()) {
    const { out } = await site.begin(`get ${KEY} --namespace ${names[at]} --json`).ended;
    const context = /"context": "([^"]*)"/.exec(out)?.[1] ?? "";
    for (const value of ["older", "newer"]) await client.call("KV.PUT", KEY, value, "CONTEXT", context);
  }
  await (await site.retryingClient(1, "gone")).set(KEY, "kept");
  const from = await quietInstant();
  for (const [at, name] of names.entries()) {
    await site.run(`namespace set ${name} --policy ${name.split("-")[1]} --yes`);
    await eventually(() => clients[at]?.del(KEY));
  }
  for (const name of ["gone", "reused"]) await site.run(`namespace delete ${name} --yes`);
  await site.run("namespace create reused");
  const undone = errorOutputOf(
    await site.begin(`${RESTORE} --undo ${from}..${await quietInstant()} --yes`).ended,
    6,
  );
  expect(undone).toMatch(/namespace gone was deleted.*namespace reused was deleted.*--into OTHER/s);
  expect(undone).toMatch(/only the newest was copied \(1 in total\):\s+siblings-strong/);
  expect(await site.run(`get ${KEY} --namespace siblings-merge`)).toContain("older");
  expect(await Promise.all(clients.map((client) => client.get(KEY)))).toEqual(names.map(() => "newer"));
  await site.run(`${RESTORE} --at ${from} --namespace gone`);
  expect(await site.contents(1, "gone")).toEqual({ [KEY]: "kept until -1" });

  await backup.stop();
  await site.run("namespace create brief");
  await (await site.retryingClient(1, "brief")).set(KEY, "unseen");
  const during = await quietInstant();
  await site.run("namespace delete brief --yes");
  site.begin(RUN);
  await site.backedUp(1);
  const restored = await site.begin(`${RESTORE} --at ${during} --namespace brief --into found`).ended;
  expect(errorOutputOf(restored, 6)).toContain("namespace brief");
  expect(await site.contents(1, "found")).toEqual({ [KEY]: "unseen until -1" });
  const status = String(await (await site.retryingClient(1)).call("KV.ADMIN", "STATUS"));
  const [gap] = (JSON.parse(status) as { backups: { gapFromMs: number; gapToMs: number }[] }).backups;
  expect(gap?.gapFromMs).toBeLessThan(Date.parse(during));
  expect(gap?.gapToMs).toBeGreaterThan(Date.parse(during));
});

test("a second region's backup removes no restorable time while it begins, or after it has stopped", async () => {
  const site = await startCluster("--regions", "2", "--members", "1");
  const at = (member: number): string => `--server 127.0.0.1:${site.base + member}`;
  await (await site.retryingClient(2)).set("key", "1");
  await site.begin(`${RUN} ${at(1)}`).says("1 keys match the cluster");
  const second = site.begin(`${RUN} ${at(2)}`);
  await until("the second log has begun", () =>
    existsSync(site.sandbox.path("archive/region-2.0-16383/log")),
  );
  const first = await quietInstant();
  await second.stop("SIGKILL");
  await site.backedUp(1);
  const last = await quietInstant();
  await site.backedUp(1);
  for (const [index, instant] of [first, last, "latest"].entries())
    await site.run(`restore --from archive --at ${instant} --into copy-${index}`);
  expect(JSON.parse(await site.run("backup verify --from archive --json"))).toMatchObject({
    periods: [{}],
    gaps: [],
  });
  expect((await site.begin("status").ended).out).not.toContain("gap");
});
