/** The interfaces that handle a whole namespace. Their costs are those of one key with a value of 1 kB. */
import { join } from "node:path";
import { runProgram } from "../processes/run-program.ts";
import { BenchFailure } from "../processes/failure.ts";
import { keyName } from "../open-loop/key-chooser.ts";
import { distinctValue } from "../scale/filled-rows.ts";
import { askAdmin } from "../systems/ask.ts";
import { type Side, type Workload, clusterOf, listOf, pipeline, repeat } from "./workload.ts";

const VALUE_BYTES = 1_000;

/** Returns a function that calls `make` once for each side, and then repeats its result. */
function once<Result>(make: (side: Side) => Promise<Result>): (side: Side) => Promise<Result> {
  const results = new Map<Side, Promise<Result>>();
  return (side) => {
    const result = results.get(side) ?? make(side);
    results.set(side, result);
    return result;
  };
}

function setCommand(index: number): unknown[] {
  return ["set", keyName(index), distinctValue(index, VALUE_BYTES)];
}

async function scan({ redis }: Side, keys: number, ...options: string[]): Promise<void> {
  let [cursor, found] = ["0", 0];
  do {
    const [next, page] = (await redis.call("SCAN", cursor, ...options)) as [string, string[]];
    [cursor, found] = [next, found + page.length];
  } while (cursor !== "0" && found < keys);
  if (found < keys) throw new BenchFailure("LOAD", `SCAN found ${found} of ${keys} keys`);
}

/** Runs a backup until its first snapshot is complete, and returns the archive. */
async function backUp(side: Side, name: string): Promise<string> {
  const cluster = clusterOf(side);
  const archive = side.resources.make(name);
  const startMs = Date.now();
  const words = cluster.commandLine("backup", "run", "--to", archive, "--every", "1s");
  const backup = side.resources.spawn(name, process.execPath, words);
  const backups = async () => (await askAdmin(cluster.port(0), "STATUS"))?.backups ?? [];
  await backup.answers(async () => (await backups()).some(({ completeMs }) => completeMs > startMs), 250);
  await backup.stop();
  return archive;
}

/** Stops the members from retaining their journals for the backups so far. */
async function unregisterBackups(side: Side): Promise<void> {
  const cluster = clusterOf(side);
  for (const { name } of (await askAdmin(cluster.port(0), "STATUS"))?.backups ?? [])
    await cluster.command("backup", "unregister", name.replace("backup:", ""), "--yes");
}

/** Exports the default namespace through a shell, as users do, and returns the file. */
async function exportAll(side: Side): Promise<string> {
  const file = join(side.resources.root, `${side.name}.ndjson`);
  const words = [process.execPath, ...clusterOf(side).commandLine("export")];
  await runProgram("/bin/sh", ["-c", '"$@" > "$0"', file, ...words]);
  return file;
}

/** The workloads that add or delete keys come last, so that the others find exactly `keys` keys. */
export function bulkWorkloads(keys: number): Workload[] {
  const write = ({ redis }: Side) =>
    repeat(keys / 100, 4, (page) =>
      pipeline(
        redis,
        listOf(100, (at) => setCommand(100 * page + at)),
      ),
    );
  const fill = once(write);
  let names = 0;
  const newName = (): string => `copy-${++names}`;
  const exported = once((side) => fill(side).then(() => exportAll(side)));
  const archived = once(async (side) => {
    await fill(side);
    const archive = await backUp(side, newName());
    await unregisterBackups(side);
    return archive;
  });
  const command = { count: keys, isKvorumOnly: true, runsCommand: true } as const;
  let target = "";
  return [
    { name: "SCAN", count: keys / 5, prepare: fill, run: (side) => scan(side, keys / 5) },
    { name: "SCAN COUNT 1000", count: keys, prepare: fill, run: (side) => scan(side, keys, "COUNT", "1000") },
    { ...command, name: "kvorum export", prepare: fill, run: exportAll },
    {
      ...command,
      name: "kvorum backup run",
      prepare: (side) => fill(side).then(() => unregisterBackups(side)),
      run: (side) => backUp(side, newName()),
    },
    {
      ...command,
      name: "kvorum restore",
      prepare: (side) => unregisterBackups(side).then(() => archived(side)),
      run: async (side) =>
        clusterOf(side).run("restore", "--from", await archived(side), "--at", "latest", "--into", newName()),
    },
    {
      ...command,
      name: "kvorum import",
      async prepare(side) {
        await Promise.all([exported(side), unregisterBackups(side)]);
        await clusterOf(side).command("namespace", "create", (target = newName()));
      },
      run: async (side) => clusterOf(side).run("import", await exported(side), "--namespace", target),
    },
    { name: "FLUSHDB", count: keys, prepare: write, run: ({ redis }) => redis.flushdb() },
  ];
}
