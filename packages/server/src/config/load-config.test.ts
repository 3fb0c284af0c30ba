import { chmodSync, mkdtempSync, rmSync, truncateSync, writeFileSync } from "node:fs";
import { spawnSync } from "node:child_process";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterAll, describe, expect, test } from "vitest";
import { loadConfig } from "./load-config.ts";
import type { MemberConfig } from "./member-config.ts";

const load = (config: string, dir: string | null): MemberConfig => loadConfig({ config, dir, self: null });

const folder = mkdtempSync(join(tmpdir(), "kvorum-config-"));
afterAll(() => rmSync(folder, { recursive: true, force: true }));

const good = `cluster: c\nmembers:\n  - { id: 1, name: a, host: h, peer: "[::1]:1", resp: "[::1]:2", http: "[::1]:3" }\n`;

function file(name: string, content: string | Uint8Array): string {
  const path = join(folder, name);
  writeFileSync(path, content);
  return path;
}

test("relative paths are resolved against the file's directory", () => {
  expect(load(file("good.yaml", `${good}dir: data\n`), null).dir).toBe(join(folder, "data"));
  expect(load(file("good.yaml", good), join(folder, "other")).dir).toBe(join(folder, "other"));
});

test("a byte order mark is ignored", () => {
  expect(load(file("bom.yaml", `\uFEFF${good}`), folder).self).toBe(1);
});

test.each([
  ["dir", "dir: ~/data"],
  ["dir", "dir: $HOME/data"],
  ["secretFile", "secretFile: ~ann/secret"],
  ["passwordFile", "passwordFile: ~/password"],
  ...["dir", "ca", "cert", "key"].map((key) => [`tls.${key}`, `tls: { ${key}: ~/certs }`]),
])("%s is refused if only a shell could expand it", (setting, line) => {
  expect(() => load(file("home.yaml", `${good}${line}\n`), folder)).toThrow(
    new RegExp(`${setting}:? begins with ~ or \\$, which kvorum does not expand`),
  );
});

test("a folder that is named ~ can still be used", () => {
  expect(load(file("tilde.yaml", `${good}dir: ./~/data\n`), null).dir).toBe(join(folder, "~", "data"));
});

test("the error for a removed setting names its replacement", () => {
  expect(() => load(file("old.yaml", `${good}clients: { maxBufferBytes: 1 }\n`), folder)).toThrow(
    /clients.maxBufferBytes:? is no longer a setting; delete it, and set memoryBytes/,
  );
});

describe("an unreadable file is rejected with the path and the reason", () => {
  test.each([
    [join(folder, "absent.yaml"), "does not exist; pass the path to kvorum.yaml with --config"],
    [folder, "is a directory; specify the configuration file, such as kvorum.yaml"],
    [file("empty.yaml", ""), "is empty; the settings cluster and members are required"],
    [
      file("bytes.yaml", Uint8Array.of(0x63, 0xff, 0xfe)),
      "is not UTF-8 text; save it as UTF-8, not as UTF-16 or Latin-1",
    ],
  ])("a path that is not a configuration file (%#)", (path, reason) => {
    expect(() => load(path, folder)).toThrow(`${path}: ${reason}`);
  });

  test("a named pipe, without blocking", () => {
    const path = join(folder, "pipe");
    expect(spawnSync("/bin/sh", ["-c", 'mkfifo "$1"', "sh", path]).status).toBe(0);
    expect(() => load(path, folder)).toThrow(`${path}: is not a regular file`);
  });

  test("a file larger than 1 MiB, but not one at or below that size", () => {
    const path = file("large.yaml", `${good}#`);
    for (const size of [1024 * 1024 - 1, 1024 * 1024]) {
      writeFileSync(path, `${good}#${"x".repeat(size - good.length - 1)}`);
      expect(load(path, folder).self).toBe(1);
    }
    truncateSync(path, 1024 * 1024 + 1);
    expect(() => load(path, folder)).toThrow(
      `${path}: is larger than 1 MiB; check that this is the configuration file`,
    );
  });

  test("a file without read permission", () => {
    const path = file("secret.yaml", good);
    chmodSync(path, 0o000);
    // Root can read any file, so switch to the user `nobody` (65534).
    const superuser = process.geteuid?.() === 0;
    if (superuser) process.seteuid?.(65_534);
    try {
      expect(() => load(path, folder)).toThrow(
        `${path}: is not readable by this user; check its permissions`,
      );
    } finally {
      if (superuser) process.seteuid?.(0);
    }
  });
});
