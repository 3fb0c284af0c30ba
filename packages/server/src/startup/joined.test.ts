import { mkdirSync, readdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { IDENTITY_FILE, PROTOCOL_MAX } from "@kvorum/core";
import { encodeIdentity } from "@kvorum/core/testing";
import { expect, test } from "vitest";
import { loadConfig } from "../config/load-config.ts";
import { joiningMember, withJoined } from "./joined.ts";
import { temporaryDirectory } from "../fixtures/storage/temporary-directory.fixture.ts";

function newcomerIn(dir: string) {
  const config = join(dir, "kiwi.yaml");
  const [peer, resp, http] = ["127.0.0.1:7601", "127.0.0.1:7401", "127.0.0.1:7501"];
  const member = `{ id: 1, name: kiwi, host: kiwi, peer: "${peer}", resp: "${resp}", http: "${http}" }`;
  writeFileSync(config, `cluster: orchard\njoin: ["apple:7400"]\nmembers: [${member}]\n`);
  return { config, dir: join(dir, "data"), self: null };
}

test.each([
  ["NEWER_FORMAT", { format: PROTOCOL_MAX + 1 }],
  ["OLDER_FORMAT", { format: 2 }],
  ["OTHER_CLUSTER", { cluster: "grove" }],
])("a directory that is refused with %s does not join, and is left unchanged", async (code, difference) => {
  const choice = newcomerIn(temporaryDirectory());
  const identity = { format: PROTOCOL_MAX, cluster: "orchard", member: 1, createdBy: "test", ...difference };
  mkdirSync(choice.dir);
  writeFileSync(join(choice.dir, IDENTITY_FILE), encodeIdentity(identity));
  await expect(joiningMember(choice, [])).rejects.toMatchObject({ code });
  expect(readdirSync(choice.dir)).toEqual([IDENTITY_FILE]);
});

test("a member configured to join a cluster never starts as a separate cluster", async () => {
  const dir = temporaryDirectory();
  const choice = newcomerIn(dir);
  expect(() => withJoined(choice.config, loadConfig(choice))).toThrow(
    /has not joined yet; to join, run: kvorum start --config/,
  );
  await expect(joiningMember(choice, [])).rejects.toThrow(
    /the cluster's secret is missing; copy it .* to .*orchard.secret/,
  );
  writeFileSync(join(dir, "orchard.secret"), "x".repeat(64));
  expect((await joiningMember(choice, []))?.servers).toEqual(["apple:7400"]);
  expect((await joiningMember(choice, ["pear:7400"]))?.servers).toEqual(["pear:7400"]);
});
