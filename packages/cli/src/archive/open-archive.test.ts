/** Tests the errors for objects that change while an archive is open, and follows their advice. */
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { expect, onTestFinished, test } from "vitest";
import { promised } from "../client/tasks.ts";
import { EXIT } from "../shell/failure.ts";
import { blobsAt } from "./blobs.ts";
import { openArchive, prepareArchive } from "./open-archive.ts";

const NAME = "a.0-16383/log/1";
const BODY = Uint8Array.of(1, 2, 3);
const REPLACE = "replace the object with an intact copy";
const REPLACE_OR_MOVE = "replace the object with an intact copy, or move it out of the archive";

test.each<[string, string, string, (path: string, intact: Buffer) => void]>([
  ["deleted", "MISSING", REPLACE, (path) => rmSync(path)],
  ["truncated", "DAMAGED", REPLACE_OR_MOVE, (path, intact) => writeFileSync(path, intact.subarray(0, -40))],
  ["overwritten", "FOREIGN", REPLACE_OR_MOVE, (path) => writeFileSync(path, "another file")],
])("an object that was %s is reported as %s until it is replaced", async (_, code, advice, spoil) => {
  const folder = mkdtempSync(join(tmpdir(), "kvorum-archive-"));
  onTestFinished(() => rmSync(folder, { recursive: true }));
  const blobs = await blobsAt(folder, {});
  await prepareArchive(blobs, { cluster: "test", clusterId: 1 }, []);
  const archive = await openArchive(blobs, undefined);
  await promised(archive.put(NAME, new Uint8Array(0), BODY));
  const path = join(folder, NAME);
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
