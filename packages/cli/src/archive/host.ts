/** Adapters that give core's backup, restore test, and restore code access to this process and to the cluster. */
import { randomInt, randomUUID } from "node:crypto";
import { type FileHandle, open, rm } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { type BackedUpRegion, type BackupHost, type Spill, wait } from "@kvorum/core";
import { CALL_MS, type RegionLink } from "../client/region-link.ts";
import { awaited, plainBytes } from "../client/tasks.ts";
import { EXIT, Failure, errorMessageOf } from "../shell/failure.ts";

/** Once `ended` is aborted, sleeping tasks are no longer resumed, so that the process can exit. */
export function hostOf(events: BackupHost["events"], ended: AbortSignal | null = null): BackupHost {
  return {
    nowMs: () => performance.now(),
    sleep: (ms) => wait((resume) => setTimeout(() => ended?.aborted === true || resume(), ms)),
    random: { u32: () => randomInt(2 ** 32) },
    events,
  };
}

export function regionOf(link: RegionLink): BackedUpRegion {
  return {
    topology: () => awaited(link.topology()),
    register: ({ name, region }) => awaited(link.admin("ADD-BACKUP", name, region).then(() => undefined)),
    journal: (member, request) => awaited(link.journal(member, request)),
    lag: () => awaited(link.lag()),
    export: (request) => awaited(link.export(request)),
    users: () => awaited(usersOf(link)),
  };
}

async function usersOf(link: RegionLink): Promise<Uint8Array> {
  return plainBytes((await link.atAny((connection) => connection.call(CALL_MS, "ACL", "EXPORT"))) as Buffer);
}

/** Runs `use` with a temporary file. The file has no name, so it disappears when the process exits, even after a crash. */
export async function withSpill<Result>(use: (spill: Spill) => Promise<Result>): Promise<Result> {
  const files: FileHandle[] = [];
  const ends = [0];
  const guarded = async <Value>(work: (file: FileHandle) => Promise<Value>): Promise<Value> => {
    try {
      const path = join(tmpdir(), `kvorum-spill-${randomUUID()}`);
      if (files.length === 0)
        await open(path, "wx+", 0o600)
          .then((file) => files.push(file))
          .then(() => rm(path));
      return await work(files[0] as FileHandle);
    } catch (error) {
      throw new Failure(
        EXIT.refused,
        "SPILL",
        `cannot sort the backup log in ${tmpdir()}: ${errorMessageOf(error)}`,
        "set TMPDIR to a directory with enough free space for the uncompressed log",
      );
    }
  };
  const write = async (file: FileHandle, piece: Uint8Array): Promise<number> => {
    await file.writeFile(piece);
    return ends.push((ends.at(-1) ?? 0) + piece.length) - 2;
  };
  const read = async (file: FileHandle, id: number): Promise<Uint8Array> => {
    const [from = 0, to = 0] = ends.slice(id, id + 2);
    const { buffer, bytesRead } = await file.read(new Uint8Array(to - from), 0, to - from, from);
    if (bytesRead < buffer.length) throw new Error("the temporary file was truncated");
    return buffer;
  };
  try {
    return await use({
      write: (piece) => awaited(guarded((file) => write(file, piece))),
      read: (id) => awaited(guarded((file) => read(file, id))),
    });
  } finally {
    await files[0]?.close();
  }
}
