import {
  cpSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  renameSync,
  rmSync,
  statSync,
  symlinkSync,
  writeFileSync,
} from "node:fs";
import { join } from "node:path";
import { DEFAULT_JOURNAL_LIMITS, type Events } from "@kvorum/core";
import { corruptBlock } from "@kvorum/testkit";
import { autoIteration, AsyncStorage, storageConformance } from "@kvorum/core/testing";
import { assert, describe, expect, it, onTestFinished } from "vitest";
import { type OpenedStorage, openStorage, type OpenStorageOptions } from "./open-storage.ts";
import { openRocksEngine } from "./rocks-engine.ts";
import { copyOfOpen, temporaryDirectory } from "../fixtures/storage/temporary-directory.fixture.ts";

const fatals: string[] = [];
const events: Events = {
  event: () => undefined,
  fatal: (code, text) => void fatals.push(`${code}: ${text}`),
};

type Options = Partial<OpenStorageOptions>;

/** Opens the storage. Throws a refusal as `CODE: text`. */
async function opened(dir: string, more: Options = {}): Promise<OpenedStorage & { asker: AsyncStorage }> {
  const owner = { cluster: "test", memberId: 1, createdBy: "test 1" };
  const limits = { ...DEFAULT_JOURNAL_LIMITS, segmentBytesMax: 4096 };
  const opening = await openStorage({ dir, ...owner, events, onInput: () => undefined, limits, ...more });
  if (opening.kind === "refused") throw new Error(`${opening.code}: ${opening.text}`);
  return { ...opening, asker: new AsyncStorage(autoIteration(opening.storage)) };
}

/**
 * Builds a directory as after a power cut: the engine has lost its older write-ahead log, with the
 * acknowledged write of `a`, but has kept the newer log.
 */
async function withoutOlderLog(): Promise<string> {
  const dir = temporaryDirectory();
  const { asker, close } = await opened(dir);
  const write = async (key: string): Promise<void> => {
    await asker.append(key, "1");
    // A range read waits until the write has reached the engine.
    await asker.range("a", "z", 1, 1);
  };
  await write("a");
  const cut = copyOfOpen(dir);
  const [log = ""] = readdirSync(join(cut, "engine")).filter((name) => /^\d+\.log$/.test(name));
  const { size } = statSync(join(cut, "engine", log));
  await write("b");
  const after = readFileSync(join(dir, "engine", log)).subarray(size);
  await close();
  // Pretend that RocksDB had started a second log, and that only the second reached the disk.
  writeFileSync(join(cut, "engine", log), "");
  writeFileSync(join(cut, "engine", "000099.log"), after);
  return cut;
}

storageConformance("journal and RocksDB on a disk", async () => {
  const { storage, close } = await opened(temporaryDirectory());
  onTestFinished(close);
  return storage;
});

describe("a subdirectory for the journal", () => {
  const isJournal = (name: string): boolean => /^(journal-|spare-|identity$)/.test(name);

  it("holds the journal of a new member, which does not start without it", async () => {
    const dir = temporaryDirectory();
    const journal = join(dir, "journal");
    mkdirSync(journal);
    const first = await opened(dir);
    await first.asker.append("a", "1");
    await first.close();
    expect(readdirSync(dir).filter(isJournal)).toEqual([]);
    await expect(opened(dir, { cluster: "other" })).rejects.toThrow(/^OTHER_CLUSTER: /);

    const unmounted = join(temporaryDirectory(), "volume");
    renameSync(journal, unmounted);
    mkdirSync(journal);
    await expect(opened(dir)).rejects.toThrow(/^IDENTITY_MISSING: .*mount the journal's volume/);
    renameSync(unmounted, journal);
    rmSync(join(dir, "engine"), { recursive: true });
    await expect(opened(dir)).rejects.toThrow(/^ENGINE_MISSING: /);
  });

  it("is used by an existing member once its files have been moved there", async () => {
    const dir = temporaryDirectory();
    const before = await opened(dir);
    await before.asker.append("a", "1");
    await before.close();
    mkdirSync(join(dir, "journal"));
    await expect(opened(dir)).rejects.toThrow(/^DIRECTORY: .*the journal is still in .*; move the files/);
    for (const name of readdirSync(dir).filter(isJournal))
      renameSync(join(dir, name), join(dir, "journal", name));
    const after = await opened(dir);
    expect([await after.asker.get("a"), after.suspectedLoss]).toEqual(["1", null]);
    await after.close();
  });
});

describe("a storage directory", () => {
  it("is created with owner-only permissions and records its identity", async () => {
    const dir = join(temporaryDirectory(), "deep", "down");
    const { close } = await opened(dir);
    expect(statSync(dir).mode & 0o777).toBe(0o700);
    expect(readFileSync(join(dir, "identity"), "utf8")).toContain(
      "cluster test\nmember 1\ncreated-by test 1\n",
    );
    await close();
  });

  it("keeps its data, with nothing to replay after a clean shutdown", async () => {
    const dir = temporaryDirectory();
    const first = await opened(dir);
    const { asker } = first;
    await Promise.all([asker.append("a", "1"), asker.append("b", "2", "os"), asker.append("a", "3")]);
    await first.close();
    const second = await opened(dir);
    expect(second.report).toMatchObject({ entries: 0, cutBytes: 0 });
    expect([await second.asker.get("a"), await second.asker.get("b")]).toEqual(["3", "2"]);
    await second.close();
    expect(fatals).toEqual([]);
  });

  it("cannot be opened while in use, even through another path", async () => {
    const parent = temporaryDirectory();
    const dir = join(parent, "data");
    const { close } = await opened(dir);
    symlinkSync(dir, join(parent, "other-name"));
    await expect(opened(dir)).rejects.toThrow(/^IN_USE: .* is in use by another process/);
    await expect(opened(join(parent, "other-name"))).rejects.toThrow(/^IN_USE: /);
    await close();
  });

  it("cannot be opened by another member or cluster, and still opens for its owner afterward", async () => {
    const dir = temporaryDirectory();
    await (await opened(dir)).close();
    await expect(opened(dir, { memberId: 2 })).rejects.toThrow(/^OTHER_MEMBER: .* belongs to member 1/);
    await expect(opened(dir, { cluster: "elsewhere" })).rejects.toThrow(/^OTHER_CLUSTER: .*'test'/);
    await (await opened(dir)).close();
  });

  it("is rejected if it contains unrelated files", async () => {
    const dir = temporaryDirectory();
    writeFileSync(join(dir, "thesis.txt"), "do not touch");
    await expect(opened(dir)).rejects.toThrow(/^NOT_EMPTY: .*thesis.txt/);
    expect(readdirSync(dir)).toEqual(["thesis.txt"]);
  });

  it("is rejected when it is a file", async () => {
    const path = join(temporaryDirectory(), "file");
    writeFileSync(path, "");
    await expect(opened(path)).rejects.toThrow(/^DIRECTORY: .*cannot be used/);
  });

  it("is rejected after a crash if its engine, journal or identity file is missing", async () => {
    for (const [victim, code] of [
      ["engine", "ENGINE_MISSING"],
      ["journal", "JOURNAL_MISSING"],
      ["identity", "IDENTITY_MISSING"],
    ] as const) {
      const [running, dir] = [temporaryDirectory(), temporaryDirectory()];
      const { asker, close } = await opened(running);
      await asker.append("a", "1");
      await asker.flush();
      cpSync(running, dir, { recursive: true });
      await close();
      for (const name of readdirSync(dir)) {
        if (name.startsWith(victim)) rmSync(join(dir, name), { recursive: true });
      }
      await expect(opened(dir)).rejects.toThrow(new RegExp(`^${code}: `));
    }
  });

  it("may contain leftovers of an interrupted first start", async () => {
    const dir = temporaryDirectory();
    mkdirSync(join(dir, "lost+found"));
    writeFileSync(join(dir, "identity.tmp"), "kvorum sto");
    const { close } = await opened(dir);
    await close();
    expect(readdirSync(dir)).not.toContain("identity.tmp");
  });

  it("reports data loss once if its engine is older than its journal", async () => {
    const dir = temporaryDirectory();
    const old = join(temporaryDirectory(), "engine");
    const write = async (value: string): Promise<void> => {
      const { asker, close } = await opened(dir);
      await asker.append("a", value);
      await close();
    };
    await write("1");
    cpSync(join(dir, "engine"), old, { recursive: true });
    for (const value of ["2", "3"]) await write(value);
    rmSync(join(dir, "engine"), { recursive: true });
    cpSync(old, join(dir, "engine"), { recursive: true });
    const back = await opened(dir);
    expect(back.suspectedLoss?.text).toContain("older than the journal");
    back.suspectedLoss?.resolve();
    await back.asker.flush();
    const killed = copyOfOpen(dir);
    await back.close();
    const next = await opened(killed);
    expect(next.report.hasLostCommits).toBe(false);
    await next.close();
  });

  it("loses nothing if a power cut lost the older of the engine's two logs", async () => {
    const next = await opened(await withoutOlderLog());
    expect(await next.asker.get("a")).toBe("1");
    expect(next.report.hasLostCommits).toBe(false);
    await next.close();
  });

  it("replays its journal if an older release has merged such logs, and then did not start", async () => {
    const cut = await withoutOlderLog();
    writeFileSync(join(cut, "engine-gaps"), "000004.log 000099.log\n");
    const [path, ignore] = [join(cut, "engine"), () => undefined];
    const engine = await openRocksEngine({
      path,
      createIfMissing: false,
      onAnswered: ignore,
      onCorruption: ignore,
    });
    assert(!("code" in engine));
    await engine.close();
    const next = await opened(cut);
    expect(await next.asker.get("a")).toBe("1");
    expect(next.report.hasLostCommits).toBe(true);
    await next.close();
  });

  it("is rebuilt immediately if recovery hits a corrupt block", async () => {
    const dir = temporaryDirectory();
    const keys = Array.from({ length: 4_000 }, (_, i) => `key-${i}`);
    const fill = async (asker: AsyncStorage, value: string): Promise<void> => {
      await Promise.all(keys.map((key) => asker.append(key, value)));
    };
    const limits = DEFAULT_JOURNAL_LIMITS;
    const first = await opened(dir, { limits });
    await fill(first.asker, "before".repeat(20));
    await first.close();
    const second = await opened(dir, { limits });
    await fill(second.asker, "after".repeat(20));
    const killed = copyOfOpen(dir);
    await second.close();
    const cut = join(temporaryDirectory(), "cut");
    cpSync(killed, cut, { recursive: true });
    const whole = await opened(cut, { limits });
    expect(whole.report.hasLostCommits).toBe(false);
    await whole.close();
    // Corrupt the first block, which holds the markers that recovery reads.
    corruptBlock(join(killed, "engine"), 0);
    const third = await opened(killed, { limits });
    expect(third.suspectedLoss?.text).toMatch(/^the storage engine's files are older than the journal/);
    expect(await third.asker.get("key-7")).toBe("after".repeat(20));
    await third.close();
  });

  it("keeps only a few of RocksDB's info logs", async () => {
    const dir = temporaryDirectory();
    for (let life = 0; life < 6; life++) await (await opened(dir)).close();
    const logs = readdirSync(join(dir, "engine")).filter((name) => name.startsWith("LOG"));
    expect(logs.length).toBeLessThanOrEqual(3);
  });
});

it("members that get the same writes fill their write buffers at different times", async () => {
  const mebibytes: number[] = [];
  for (const memberId of [1, 2, 3]) {
    const dir = temporaryDirectory();
    await (await opened(dir, { memberId })).close();
    const [, bytes] =
      /Options\.write_buffer_size: (\d+)/.exec(readFileSync(join(dir, "engine/LOG"), "utf8")) ?? [];
    mebibytes.push(Math.floor(Number(bytes) / 2 ** 20));
  }
  expect(mebibytes).toEqual([27, 30, 25]);
});
