import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { expect, onTestFinished, test } from "vitest";
import { accessOf, currentAccess, useAccess } from "./access.ts";
import { ask } from "./ask.ts";
import { Connection, Unanswered } from "./connection.ts";
import { fake } from "../fixtures/fake-member.fixture.ts";

function fileWith(text: string): string {
  const folder = mkdtempSync(join(tmpdir(), "kvorum-access-"));
  onTestFinished(() => {
    useAccess(accessOf({}, {}));
    rmSync(folder, { recursive: true });
  });
  writeFileSync(join(folder, "file"), text);
  return join(folder, "file");
}

test("a changed file is used, and its contents are kept while it is empty or absent", () => {
  const passwordFile = fileWith("old");
  useAccess(accessOf({ passwordFile }, {}));
  for (const text of ["new", "", null]) {
    if (text === null) rmSync(passwordFile);
    else writeFileSync(passwordFile, text);
    expect(currentAccess().credentials?.password).toBe("new");
  }
});

test.each(["ca", "cert", "key"])(
  "a half-written --%s file fails only the current connection",
  async (option) => {
    const path = fileWith("-----BEGIN CERTIFICATE-----");
    useAccess(accessOf({ tls: true, [option]: path }, {}));
    writeFileSync(path, "-----BEG");
    const opening = Connection.open("127.0.0.1:1");
    await expect(opening).rejects.toThrow(Unanswered);
    await expect(opening).rejects.toThrow("certificate");
  },
);

test("a member that answers a login with LOADING is skipped", async () => {
  useAccess(accessOf({}, { KVORUM_PASSWORD: "secret" }));
  const loading = await fake(() => "-LOADING the users are not known yet\r\n");
  const ready = await fake(() => "+OK\r\n");
  const request = { name: "SET", words: [], timeoutMs: 60_000, repeatable: false };
  expect(await ask([loading, ready], request)).toMatchObject({ server: ready });
  await expect(ask([loading], request)).rejects.toMatchObject({ cause: "loading" });
});

test("a password file with invisible characters is refused, and a CA file from Windows is read", () => {
  expect(() => accessOf({ passwordFile: fileWith("secret \n") }, {})).toThrow("has a space");
  const pem = "-----BEGIN CERTIFICATE-----\n";
  expect(accessOf({ ca: fileWith(`\ufeff${pem.replace("\n", "\r\n")}`) }, {}).tls?.ca).toBe(pem);
});
