/**
 * Tests that each predefined role can do its job with the real commands, and that exports and restores reach
 * the audit log.
 */
import { existsSync, readFileSync } from "node:fs";
import { expect, test } from "vitest";
import { COMPLETE, FEW_SLOTS, RUN, inFewSlots } from "../../fixtures/backups.fixture.ts";
import { startCluster, errorOutputOf } from "../../fixtures/local-cluster.fixture.ts";

const as = (role: string): string => `--user ${role} --password-file ${role}.password`;

test("each role can do its own job and not that of another, and the audit log shows it", async () => {
  const site = await startCluster("--members", "1", "--secure");
  for (const role of ["application", "monitoring", "backup"])
    await site.run(`user set ${role} --role ${role} --new-password-file ${role}.password`);
  const typo = "user set shop --role application --namespaces default,cart --new-password-file shop.password";
  expect(errorOutputOf(await site.begin(typo).ended, 0)).toMatch(/^warning: namespace cart does not exist/);
  const key = inFewSlots("key");
  await site.run(`put ${key} value ${as("application")}`);
  expect(errorOutputOf(await site.begin(`${RUN} ${as("backup")}`).ended, 2)).toContain("needs a key");
  expect(existsSync(site.sandbox.path("archive/archive.json"))).toBe(false);
  await site.run("backup key backup.key");
  await site.begin(`${RUN} --identity backup.key ${as("backup")}`).says(COMPLETE);
  expect(await site.run(`export ${FEW_SLOTS} ${as("backup")}`)).toContain(key);
  expect((await site.begin(`status ${as("monitoring")}`).ended).out).toContain("backup");
  for (const line of [
    `put ${key} other ${as("backup")}`,
    `get ${key} ${as("monitoring")}`,
    `moves pause ${as("application")}`,
  ])
    expect(errorOutputOf(await site.begin(line).ended, 4)).toContain("NOPERM");
  await site.run(
    `restore --from archive --at latest --namespace default --into copy --identity backup.key ${FEW_SLOTS}`,
  );

  const log = readFileSync(site.sandbox.devJson().members[0]?.log ?? "", "utf8");
  expect(log).toMatch(/"action":"export","user":"backup","address":"127.0.0.1:\d+".*"outcome":"success"/);
  expect(log).toMatch(
    /"action":"restore","user":"default".*"what":"restore --from archive .*"outcome":"success"/,
  );
  expect(log.match(/(?<="action":"denial","user":")\w+/g)).toEqual(["backup", "monitoring", "application"]);
});
