/** Adapters that give core's backup and restore code access to this process and to the cluster. */
import { createCipheriv, createDecipheriv, randomBytes, randomInt, randomUUID } from "node:crypto";
import { type FileHandle, open, rm } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import type { BackedUpRegion, BackupHost, Spill, SpillFile } from "@kvorum/backup";
import { type Task, wait } from "@kvorum/core";
import { CALL_MS, type RegionLink } from "../client/region-link.ts";
import { awaited, plainBytes } from "../client/tasks.ts";
import { errorMessageOf, refusal } from "../shell/failure.ts";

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
    origin: (member) => awaited(link.origin(member)),
    lag: () => awaited(link.lag()),
    export: (request) => awaited(link.export(request)),
    users: () => awaited(usersOf(link)),
  };
}

async function usersOf(link: RegionLink): Promise<Uint8Array> {
  return plainBytes((await link.atAny((connection) => connection.call(CALL_MS, "ACL", "EXPORT"))) as Buffer);
}

const SORT_MEMORY_BYTES = 32 * 1024 * 1024;

/**
 * Runs `use` with temporary files. They have no names, so they disappear even after a crash. Their blocks may
 * stay on the disk, so each file is encrypted with a key that exists only in memory.
 */
export async function withSpill<Result>(use: (spill: Spill) => Promise<Result>): Promise<Result> {
  const files = new Set<FileHandle>();
  const create = async (): Promise<SpillFile> => {
    const path = join(tmpdir(), `kvorum-spill-${randomUUID()}`);
    const file = await open(path, "wx+", 0o600);
    files.add(file);
    await rm(path);
    const secret = ["aes-256-ctr", randomBytes(32), randomBytes(16)] as const;
    const [cipher, decipher] = [createCipheriv(...secret), createDecipheriv(...secret)];
    let [writtenBytes, readBytes] = [0, 0];
    /** Each piece follows its length, because a list of the lengths would grow with the file. */
    const append = async (piece: Uint8Array): Promise<void> => {
      await file.writeFile(
        Buffer.concat([cipher.update(Uint32Array.of(piece.length)), cipher.update(piece)]),
      );
      writtenBytes += 4 + piece.length;
    };
    const take = async (length: number): Promise<Buffer> => {
      const { buffer, bytesRead } = await file.read(new Uint8Array(length), 0, length, readBytes);
      if (bytesRead < length) throw new Error("the temporary file was truncated");
      readBytes += length;
      return decipher.update(buffer);
    };
    const read = async (): Promise<Uint8Array | null> => {
      if (readBytes < writtenBytes) return plainBytes(await take((await take(4)).readUInt32LE()));
      files.delete(file);
      await file.close();
      return null;
    };
    return { append: (piece) => sorting(append(piece)), read: () => sorting(read()) };
  };
  try {
    return await use({ memoryBytes: SORT_MEMORY_BYTES, create: () => sorting(create()) });
  } finally {
    for (const file of files) await file.close();
  }
}

function sorting<Value>(work: Promise<Value>): Task<Value> {
  return awaited(
    work.catch((error: unknown) => {
      throw refusal(
        "SPILL",
        `cannot sort the backup log in ${tmpdir()}: ${errorMessageOf(error)}`,
        "set TMPDIR to a directory with free space for twice the uncompressed log",
      );
    }),
  );
}
