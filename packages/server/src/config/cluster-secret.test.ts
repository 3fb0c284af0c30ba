import { execSync } from "node:child_process";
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

const SECRET = "0123456789abcdef".repeat(2);

test.each([`\ufeff${SECRET}\r\n`, `${SECRET} \n\n`])("the file %j has the same secret", (text) => {
  const path = join(temporaryDirectory(), "orchard.secret");
  writeFileSync(path, text);
  expect(readClusterSecret(path).toString()).toBe(SECRET);
});

test.each([
  ["UTF-16", Buffer.from(`\ufeff${SECRET}\r\n`, "utf16le")],
  ["binary", Buffer.from(`\xff${SECRET}\r\n\0\x80${SECRET}`, "latin1")],
])("a %s secret is refused, and the advised command keeps the secret of earlier releases", (_, bytes) => {
  const path = join(temporaryDirectory(), "my secret");
  writeFileSync(path, bytes);
  expect(() => readClusterSecret(path)).toThrow("is not UTF-8 text");
  try {
    readClusterSecret(path);
  } catch (error) {
    execSync(String(error).replace(/.*: node /, `${process.execPath} `));
  }
  expect(readClusterSecret(path)).toEqual(Buffer.from(bytes.toString().trim()));
});
