/** Tests that long-running commands outlast a change of their CA and password. */
import { cpSync, rmSync, writeFileSync } from "node:fs";
import { makeCertificateFiles } from "@kvorum/server/certificate-files";
import { expect, test } from "vitest";
import { DevDirectory } from "../../../packages/cli/src/dev/dev-directory.ts";
import { COMPLETE, RUN } from "../../fixtures/backups.fixture.ts";
import { startCluster } from "../../fixtures/local-cluster.fixture.ts";

test("long-running commands name certificate and login errors, and resume when their files change", async () => {
  const site = await startCluster("--members", "1", "--secure");
  const { caFile, certificatesDir: dir } = new DevDirectory(site.sandbox.path(".kvorum"));
  const admin = await site.retryingClient(1);
  await admin.call("ACL", "SETUSER", "keeper", "on", ">old", "~*", "allnamespaces", "+@all");
  cpSync(caFile, site.sandbox.path("ca.pem"));
  writeFileSync(site.sandbox.path("password"), "old");
  await site.run("feed changes --create");
  const begin = (command: string) =>
    site.begin(
      `${command} --server 127.0.0.1:${site.base + 1} --ca ca.pem --user keeper --password-file password`,
    );
  await site.run("backup key backup.key");
  const backup = begin(`${RUN} --identity backup.key`);
  const feed = begin("feed changes");
  const status = begin("status --watch --json");
  const allSay = (text: string) => Promise.all([backup, feed, status].map((each) => each.says(text)));
  await admin.set("before", "1");
  await Promise.all([backup.says(COMPLETE), feed.says('"before"'), status.says('"members"')]);

  await admin.call("ACL", "SETUSER", "keeper", ">new", "<old");
  await site.run("dev kill 1");
  await allSay("ECONNREFUSED");
  const { cluster, members } = site.sandbox.devJson();
  const certificates = members.map(({ name }) => ({ name, hosts: [], use: "member" as const }));
  rmSync(dir, { recursive: true });
  await makeCertificateFiles({ dir, cluster, certificates, days: 365, renew: false, newAuthority: false });
  await site.run("dev start 1");
  await allSay("certificate");
  cpSync(caFile, site.sandbox.path("ca.pem"));
  await allSay("WRONGPASS");
  status.out = "";
  writeFileSync(site.sandbox.path("password"), "new");

  await (await site.retryingClient(1)).set("after", "1");
  await Promise.all([site.backedUp(1), feed.says('"after"'), status.says('"members"')]);
  expect(feed.err.match(/ECONNREFUSED/g)).toHaveLength(1);
});
