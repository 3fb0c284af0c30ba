/**
 * Rolling upgrades: members of this commit must understand those of frozen releases, and be understood by
 * them.
 */
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { expect, test } from "vitest";
import { protocolLines } from "../../packages/core/src/fixtures/wire/fingerprint.fixture.ts";
import { PROTOCOL_MAX, PROTOCOL_MIN } from "../../packages/core/src/model/protocol.ts";
import { RELEASE } from "../../packages/server/src/process/release.ts";
import { read } from "../conventions/sources.ts";
import { type ReleasedProtocol, folderOf, releases, rollingReleases } from "./releases.fixture.ts";

test("a version other than a development version has its fixtures (npm run release) and its entry in the changelog", () => {
  const isReleased = !RELEASE.endsWith("-dev");
  expect(releases.includes(RELEASE)).toBe(isReleased);
  expect(read("CHANGELOG.md")).toContain(`\n## ${isReleased ? RELEASE : "Unreleased"}`);
});

test.each(rollingReleases)("the protocol of %s is still supported, and has only been extended", (release) => {
  const text = readFileSync(join(folderOf(release), "protocol.json"), "utf8");
  const { protocol, lines } = JSON.parse(text) as ReleasedProtocol;
  expect(PROTOCOL_MIN).toBeLessThanOrEqual(protocol);
  const current = new Set(protocolLines());
  expect(lines.filter((line) => !current.has(line))).toEqual([]);
  const isExtended = current.size > new Set(lines).size;
  expect(PROTOCOL_MAX, "an extended protocol needs a higher PROTOCOL_MAX").toBeGreaterThanOrEqual(
    protocol + Number(isExtended),
  );
});
