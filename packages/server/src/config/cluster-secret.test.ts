import { readFileSync, statSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { expect, test } from "vitest";
import { temporaryDirectory } from "../fixtures/storage/temporary-directory.fixture.ts";
import { readClusterSecret } from "./cluster-secret.ts";

test("the secret is created once with owner-only permissions, and then reused", () => {
  const path = join(temporaryDirectory(), "orchard.secret");
  const made = readClusterSecret(path);
  expect(made).toHaveLength(64);
  expect(statSync(path).mode & 0o777).toBe(0o600);
  expect(readClusterSecret(path)).toEqual(made);
  expect(readFileSync(path, "utf8")).toBe(`${made.toString()}\n`);
});

test("an unusable secret file is rejected with instructions for fixing it", () => {
  const dir = temporaryDirectory();
  const path = join(dir, "short.secret");
  writeFileSync(path, "x".repeat(31));
  expect(() => readClusterSecret(path)).toThrow(
    /has 31 characters, but at least 32 are required; copy .*openssl rand/,
  );
  writeFileSync(path, `${"x".repeat(32)}\n`);
  expect(readClusterSecret(path)).toHaveLength(32);
  expect(() => readClusterSecret(dir)).toThrow(
    /cannot be read \(EISDIR\); check the path in the configuration/,
  );
  expect(() => readClusterSecret(join(dir, "none", "x.secret"))).toThrow(/cannot be written.*openssl rand/);
});
