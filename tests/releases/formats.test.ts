/**
 * No stored or sent format may change under an unchanged protocol version. Each version has a description in
 * `formats`, which `npm run protocol` writes once and never again.
 */
import { execFileSync } from "node:child_process";
import { createHash } from "node:crypto";
import { existsSync, readFileSync, readdirSync, realpathSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { brotliDecompressSync, inflateRawSync } from "node:zlib";
import { exportFormat, journalOrigin, replicationLag } from "@kvorum/core";
import { expect, test } from "vitest";
import { blobsAt } from "../../packages/cli/src/archive/blobs.ts";
import { prepareArchive } from "../../packages/cli/src/archive/open-archive.ts";
import { promised } from "../../packages/cli/src/client/tasks.ts";
import { lineOf, markerOf } from "../../packages/cli/src/transfer/formats.ts";
import { STORED_CODECS, storedSamples } from "./stored-formats.fixture.ts";
import { protocolLines } from "../../packages/core/src/fixtures/wire/fingerprint.fixture.ts";
import { PROTOCOL_MAX, PROTOCOL_STORED } from "../../packages/core/src/model/protocol.ts";
import { OPEN_ACCOUNT, accountsText } from "../../packages/server/src/access/account.ts";
import { ADMIN_ANSWERS } from "../../packages/server/src/admin/answers.ts";
import { encodeBucket } from "../../packages/server/src/commands/session/script-store.ts";
import { temporaryDirectory } from "../../packages/server/src/fixtures/storage/temporary-directory.fixture.ts";
import { encodeScore } from "../../packages/server/src/programs/commands/scores.ts";
import { encodeProgram } from "../../packages/server/src/programs/program.ts";
import { isCore, listCode, read, root } from "../conventions/sources.ts";
import { folderOf } from "./releases.fixture.ts";

const fileOf = (protocol: number): string => join(folderOf("formats"), `${protocol}.txt`);
const linesOf = (protocol: number): string[] => readFileSync(fileOf(protocol), "utf8").trimEnd().split("\n");

const coreSource = listCode().filter(isCore).map(read).join("\n");
const inCore = (pattern: RegExp): string[] =>
  [...new Set([...coreSource.matchAll(pattern)].map(([, name = ""]) => name))].toSorted();

function unpackBody(field: Buffer): string {
  return `${field[0]} ${String(brotliDecompressSync(field.subarray(1)))}`;
}

/**
 * An archive's manifest and the fields of one object. Compressed bytes would depend on the version of zlib.
 */
async function archiveSample(): Promise<string[]> {
  const blobs = await blobsAt(temporaryDirectory(), {});
  const archive = await prepareArchive(blobs, { cluster: "lab", clusterId: 1 }, null);
  await promised(archive.put("folder/name", Buffer.from("header"), Buffer.from("body")));
  const [name = ""] = readdirSync(join(blobs.url, "folder"));
  const object = readFileSync(join(blobs.url, "folder", name));
  const fields = [name, object.toString("latin1", 0, 8)];
  let at = 8;
  for (const unpack of [String, String, inflateRawSync, unpackBody]) {
    const end = at + 4 + object.readUInt32BE(at);
    const field = object.subarray(at + 4, end);
    fields.push(String(unpack(field)).replace(archive.manifest.id, "ID"));
    at = end;
  }
  return [...fields, `${object.length - at} more bytes`];
}

async function describeFormats(): Promise<string[]> {
  const [text, binary] = [Buffer.from("text"), Buffer.of(0, 0, 0, 1, 255)];
  const values = [
    { type: "string", value: text, expiryMs: 1 },
    { type: "list", value: binary, expiryMs: 0 },
  ] as const;
  const stored = {
    ...storedSamples(),
    rows: inCore(/metadataKey\(["`]([\w-]+)/g),
    archive: await archiveSample(),
    scripts: Buffer.from(encodeBucket(new Map([["digest", { text, isPinned: true }]]))).toString("hex"),
    scores: [1.5, 1e21, -Infinity].map((score) => Buffer.from(encodeScore(score)).toString()),
    users: accountsText([{ ...OPEN_ACCOUNT, workload: "batch" }], 1),
    export: [markerOf("ndjson"), lineOf({ key: binary, values }), markerOf("ndjson", 1)].map(String),
  };
  const program = encodeProgram({ protocol: 3, caller: { user: "ann", denied: ["1"] }, commands: [[text]] });
  const lines = [
    ...protocolLines(),
    ...[exportFormat.request, exportFormat.reply, journalOrigin, replicationLag].map(
      ({ layout }) => `backup ${layout}`,
    ),
    `program ${Buffer.from(program).toString("hex")}`,
    ...Object.entries(ADMIN_ANSWERS).map(
      ([verb, schema]) => `admin ${verb} ${JSON.stringify(schema.toJSONSchema())}`,
    ),
    ...Object.entries(stored).map(([name, sample]) => `stored ${name} ${JSON.stringify(sample)}`),
  ];
  const digestOf = (line: string): string => createHash("sha256").update(line).digest("hex").slice(0, 16);
  return lines.map((line) => (line.length > 160 ? `${line.slice(0, 140)}... ${digestOf(line)}` : line));
}

test(`the formats are those of protocol version ${PROTOCOL_MAX}`, async () => {
  const lines = await describeFormats();
  if (process.env["KVORUM_RECORD_PROTOCOL"] === "1" && !existsSync(fileOf(PROTOCOL_MAX)))
    writeFileSync(fileOf(PROTOCOL_MAX), `${lines.join("\n")}\n`);
  expect(existsSync(fileOf(PROTOCOL_MAX)), "describe the new version: npm run protocol").toBe(true);
  expect(lines, "a changed format needs a higher PROTOCOL_MAX, and the old one must stay readable").toEqual(
    linesOf(PROTOCOL_MAX),
  );
});

test("a stored format changes only together with PROTOCOL_STORED, so that older releases refuse it", () => {
  const isStored = (line: string): boolean => /^(stored|payload) /.test(line);
  const current = new Set(linesOf(PROTOCOL_MAX));
  expect(linesOf(PROTOCOL_STORED).filter((line) => isStored(line) && !current.has(line))).toEqual([]);
});

test("every codec that core encodes with is described", () => {
  const described = ["addressRows", "call.reply", "call.request", "codec", "gcCandidates", "u16"];
  const used = inCore(/(?<![.#\w])encode\(\s*([\w.]+),/g);
  expect(used.filter((name) => !(name in STORED_CODECS) && !described.includes(name))).toEqual([]);
});

test("no frozen file has been changed or deleted since the commit that added it", () => {
  const git = (...words: string[]): string[] =>
    existsSync(join(root, ".git"))
      ? execFileSync("git", ["-c", `safe.directory=${realpathSync(root)}`, ...words], {
          cwd: root,
          encoding: "utf8",
        })
          .split("\n")
          .filter(Boolean)
      : [];
  // Prereleases whose data is refused had fixtures too.
  const frozen = [":(glob)tests/releases/*/*", ":!tests/releases/*beta*", ":!tests/releases/1.0.0-rc.1"];
  const added = git(
    "log",
    "--no-renames",
    "--diff-filter=A",
    "--raw",
    "--no-abbrev",
    "--format=",
    "--",
    ...frozen,
  );
  // The log begins with the newest commit, and the first addition of a path counts.
  const blobs = new Map(added.map((line) => [line.split("\t")[1] ?? "", line.split(" ")[3]]));
  const now = git("hash-object", "--", ...blobs.keys());
  expect([...blobs].filter(([, blob], at) => blob !== now[at]).map(([path]) => path)).toEqual([]);
});
