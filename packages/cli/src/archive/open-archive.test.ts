/** Tests that damaged and forged archives are rejected, and follows the advice of the errors. */
import { cpSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { readCatalog } from "@kvorum/backup";
import { generateX25519Identity } from "age-encryption";
import { expect, onTestFinished, test } from "vitest";
import { promised } from "../client/tasks.ts";
import { EXIT } from "../shell/failure.ts";
import { blobsAt } from "./blobs.ts";
import { type KeyFile, generateKeys, readKeyFile } from "./keys.ts";
import { openArchive, prepareArchive } from "./open-archive.ts";
import { CHECKSUM_SEAL } from "./seal.ts";

const NAME = "a.0-16383/log/1";
const BODY = Uint8Array.of(1, 2, 3);
const REPLACE = "replace the object with an intact copy";
const REPLACE_OR_MOVE = "replace the object with an intact copy, or move it out of the archive";
const CLUSTER = { cluster: "test", clusterId: 1 };

const { privateKey, writerKey } = await generateKeys();

function newFolder(): string {
  const folder = mkdtempSync(join(tmpdir(), "kvorum-archive-"));
  onTestFinished(() => rmSync(folder, { recursive: true }));
  return folder;
}

function keyFile(text: string): Promise<KeyFile | null> {
  const path = join(newFolder(), "key");
  writeFileSync(path, text);
  return readKeyFile(path);
}

/** Creates an archive whose only object is the file `path`. */
async function archiveWith(key: string | null) {
  const blobs = await blobsAt(newFolder(), {});
  const archive = await prepareArchive(blobs, CLUSTER, key === null ? null : await keyFile(key));
  await promised(archive.put(NAME, BODY, BODY));
  let stored = "";
  await blobs.walk("a.0-16383/", (name) => (stored = name));
  return { blobs, archive, path: join(blobs.url, stored), manifestPath: join(blobs.url, "archive.json") };
}

test.each<[string, string, string, (path: string, intact: Buffer) => void]>([
  ["deleted", "MISSING", REPLACE, (path) => rmSync(path)],
  ["truncated", "DAMAGED", REPLACE_OR_MOVE, (path, intact) => writeFileSync(path, intact.subarray(0, -40))],
  ["overwritten", "FOREIGN", REPLACE_OR_MOVE, (path) => writeFileSync(path, "another file")],
])("an object that was %s is reported as %s until it is replaced", async (_, code, advice, spoil) => {
  const { archive, path } = await archiveWith(null);
  const intact = readFileSync(path);

  spoil(path, intact);
  await expect(promised(archive.body(NAME))).rejects.toMatchObject({
    exitCode: EXIT.refused,
    code,
    next: `${advice}; then run kvorum backup verify to list the restorable periods`,
  });
  writeFileSync(path, intact);
  expect(await promised(archive.body(NAME))).toEqual(BODY);
});

test("a writer key writes an archive that only its private key decrypts, even without archive.json", async () => {
  const { blobs, archive, manifestPath } = await archiveWith(writerKey);
  expect(archive).toMatchObject({ isReadable: false, warning: null });
  const wrongKeys = [null, await keyFile((await generateKeys()).privateKey)];
  for (const isLost of [false, true]) {
    if (isLost) rmSync(manifestPath);
    const opened = await openArchive(blobs, await keyFile(privateKey));
    expect(await promised(opened.body(NAME))).toEqual(BODY);
    for (const keys of wrongKeys)
      await expect(prepareArchive(blobs, CLUSTER, keys)).rejects.toMatchObject({ code: "KEY" });
  }
});

test("a mistyped key or a plain age key is rejected without being printed", async () => {
  const mistyped = [privateKey, writerKey].map((key) => key.slice(0, 30) + key.slice(31));
  for (const key of [...mistyped, await generateX25519Identity()])
    await expect(keyFile(key)).rejects.toThrow(/^\S+ contains no valid backup key$/);
});

test("an object is rejected if any byte has changed, or if it has a checksum instead of a tag", async () => {
  const { archive, path } = await archiveWith(privateKey);
  const intact = readFileSync(path);
  const content = intact.subarray(0, -32);
  const flipped = [...intact.keys()].map((at) => intact.map((byte, each) => (each === at ? ~byte : byte)));
  for (const forged of [Buffer.concat([content, CHECKSUM_SEAL.digest([content])]), ...flipped]) {
    writeFileSync(path, forged);
    await expect(promised(archive.header(NAME))).rejects.toThrow(path);
  }
});

test("objects and names from another archive are rejected, even if it has the same key", async () => {
  for (const key of [privateKey, null]) {
    const [{ archive, path }, other] = [await archiveWith(privateKey), await archiveWith(key)];
    cpSync(other.path, path);
    await expect(promised(archive.body(NAME))).rejects.toThrow(`${path} is damaged or forged`);

    await promised(other.archive.put("restore-tests/a.0-16383-5", BODY, BODY));
    cpSync(join(other.blobs.url, "restore-tests"), join(archive.url, "restore-tests"), { recursive: true });
    const { foreign, streams } = await promised(readCatalog(archive));
    expect(streams.filter(({ restoreTestedMs }) => restoreTestedMs > 0)).toEqual([]);
    expect(foreign.join()).toMatch(/restore-tests\/a\.0-16383-5\S* \(authentication failed\)/);
  }
});

test.each<[string, object]>([
  ["another ID", { id: "other" }],
  ["another cluster", { clusterId: 2 }],
  ["no tag", { tag: undefined }],
])("a restarted backup rejects a manifest with %s", async (_, change) => {
  const { blobs, archive, manifestPath } = await archiveWith(writerKey);
  writeFileSync(manifestPath, JSON.stringify({ ...archive.manifest, ...change }));
  await expect(prepareArchive(blobs, CLUSTER, await keyFile(writerKey))).rejects.toThrow(manifestPath);
});

test("a key rejects an archive that was rewritten without authentication", async () => {
  const keys = await keyFile(privateKey);
  const { blobs, manifestPath } = await archiveWith(null);
  await expect(openArchive(blobs, keys)).rejects.toThrow(`${manifestPath} is not authenticated`);
  rmSync(manifestPath);
  await expect(openArchive(blobs, keys)).rejects.toThrow(NAME);
});
