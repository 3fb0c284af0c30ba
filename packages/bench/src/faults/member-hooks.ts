/**
 * Fault hooks that are preloaded into a member (`node --import`). They let a benchmark slow the member's disk or force
 * compactions, while everything else runs as in production. The parent process sends these messages:
 *
 *     { kind: "sync-delay", ms }     delays every fdatasync by `ms`. 0 ends the delay, and the reply is
 *                                    { kind: "synced", count }: the number of delayed calls
 *     { kind: "compact", isOn }      compacts the whole engine in a loop. When the loop has been turned off and has
 *                                    ended, the reply is { kind: "compacted", count }
 *
 * The counts prove that the fault really happened.
 */
import fs from "node:fs";
import { syncBuiltinESMExports } from "node:module";
import RocksDB from "rocksdb-native";
import { pause } from "../processes/pause.ts";

const COMPACT_MS_MIN = 50;

let delayMs = 0;
let delayed = 0;
let isCompacting = false;
const databases: RocksDB[] = [];

const sync = fs.fdatasync;

function slowSync(file: number, done: fs.NoParamCallback): void {
  if (delayMs === 0) {
    sync(file, done);
    return;
  }
  delayed++;
  setTimeout(() => sync(file, done), delayMs);
}

fs.fdatasync = Object.assign(slowSync, sync);
syncBuiltinESMExports();

/** Patches `RocksDB.ready` to capture the member's database handle when it is opened. */
function watchOpening(): void {
  const property = Object.getOwnPropertyDescriptor(RocksDB.prototype, "ready");
  const ready: unknown = property?.value;
  if (typeof ready !== "function") throw new TypeError("rocksdb-native has no ready()");
  Object.defineProperty(RocksDB.prototype, "ready", {
    ...property,
    value(this: RocksDB): unknown {
      databases.push(this);
      return Reflect.apply(ready, this, []);
    },
  });
}

watchOpening();

async function compact(): Promise<void> {
  let count = 0;
  while (isCompacting) {
    // Make each pass last a minimum time: with nothing to compact, `compactRange` returns at once and the loop would spin.
    await Promise.all([...databases.map((database) => database.compactRange()), pause(COMPACT_MS_MIN)]);
    count += databases.length;
  }
  process.send?.({ kind: "compacted", count });
}

function delaySyncs(ms: number): void {
  if (ms === 0) process.send?.({ kind: "synced", count: delayed });
  delayed = 0;
  delayMs = ms;
}

process.on("message", (message) => {
  if (typeof message !== "object" || message === null || !("kind" in message)) return;
  if (message.kind === "sync-delay" && "ms" in message) delaySyncs(Number(message.ms));
  if (message.kind === "compact" && "isOn" in message) {
    isCompacting = message.isOn === true;
    if (isCompacting) void compact();
  }
});
