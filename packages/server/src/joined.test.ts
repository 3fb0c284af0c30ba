import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { expect, test } from "vitest";
import { loadConfig } from "./config/load-config.ts";
import { joiningMember, withJoined } from "./joined.ts";
import { temporaryDirectory } from "./fixtures/storage/temporary-directory.fixture.ts";

test("a member configured to join a cluster never starts as a separate cluster", async () => {
  const dir = temporaryDirectory();
  const config = join(dir, "kiwi.yaml");
  const [peer, resp, http] = ["127.0.0.1:7601", "127.0.0.1:7401", "127.0.0.1:7501"];
  const member = `{ id: 1, name: kiwi, host: kiwi, peer: "${peer}", resp: "${resp}", http: "${http}" }`;
  writeFileSync(config, `cluster: orchard\njoin: ["apple:7400"]\nmembers: [${member}]\n`);
  const choice = { config, dir: join(dir, "data"), self: null };
  expect(() => withJoined(config, loadConfig(choice))).toThrow(
    /has not joined yet; to join, run: kvorum start --config/,
  );
  await expect(joiningMember(choice, [])).rejects.toThrow(
    /the cluster's secret is missing; copy it .* to .*orchard.secret/,
  );
  writeFileSync(join(dir, "orchard.secret"), "x".repeat(64));
  expect((await joiningMember(choice, []))?.servers).toEqual(["apple:7400"]);
  expect((await joiningMember(choice, ["pear:7400"]))?.servers).toEqual(["pear:7400"]);
});
