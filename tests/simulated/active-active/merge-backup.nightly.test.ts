/**
 * Backs up a `merge` namespace while random commands run in three regions that are isolated and meet again,
 * and while keys expire, are purged and are recreated. The backup scenario cannot do this: its checkers trace
 * each value to a single write.
 */
import { LATEST, liveValues, readCatalog, replay } from "@kvorum/backup";
import * as core from "@kvorum/core";
import { expect, test } from "vitest";
import {
  BackupProcess,
  MemoryArchive,
  memorySpill,
} from "../../../packages/sim/src/workloads/backup-process.ts";
import { VirtualCluster } from "../../fixtures/virtual-cluster.fixture.ts";

const MEMBERS = [1, 2, 3];
const KEYS = Array.from({ length: 24 }, (_, at) => `key${at}`);
const OF_TYPE = [
  ["INCR k", "INCRBY k ?", "SET k ?"],
  ["HSET k ? ?", "HINCRBY k ? 1", "HDEL k ? ?"],
  ["SADD k ?", "SADD k ? ?", "SREM k ? ?"],
];
const OF_ANY = ["DEL k", "PEXPIRE k ?00", "EXPIRE k ?00", "PERSIST k"];

const atOnce = <Value>(value: Value): core.Task<Value> => core.wait((resume) => resume(value));

/** The latest records in the backup stream of one region, or in all backup streams. */
function recordsIn(stored: MemoryArchive, region: string | null): Map<string, core.Bytes | null> {
  const found = new Map<string, core.Bytes | null>();
  const archive = stored.port(() => atOnce(undefined));
  const spill = memorySpill(core);
  const wish = {
    namespaces: [1],
    slots: { first: 0, last: core.SLOTS - 1 },
    instants: [LATEST],
    accepts: () => true,
  };
  function* read(): core.Task {
    const catalog = yield* readCatalog(archive);
    const concurrency = catalog.streams.filter((stream) => stream.region === (region ?? stream.region));
    yield* replay(archive, { ...catalog, streams: concurrency }, wish, spill, ({ keys }) => {
      for (const { key, records } of keys)
        found.set(Buffer.from(core.keyOfRecordKey(key)).toString(), records[0] ?? null);
      return atOnce(true);
    });
  }
  core.runTask(read(), (error) => expect(error).toBeUndefined());
  return found;
}

test.each([1, 2, 3, 4, 5, 6])("with seed %i, the archive matches the results of reads", (seed) => {
  const cluster = new VirtualCluster({ seed, members: 3, regions: 3, policy: "merge" });
  const [{ sim }, random, archive] = [cluster, new core.Prng(seed), new MemoryArchive(core)];
  for (const member of MEMBERS) new BackupProcess(sim, core, archive, `region-${member}`, member).start();
  sim.pass(5_000);
  let withPastLives = 0;
  const compare = (member: number, region: string | null): void => {
    const records = recordsIn(archive, region);
    for (const key of KEYS) {
      const { context } = cluster.ask(member, `KV.GET ${key}`) as { context: string };
      const record = records.get(key) ?? null;
      const live = liveValues(record, "merge", cluster.wallMs()).toReversed();
      expect(core.isTokenOfJoin(context, live), `${key} in ${region ?? "all regions"}`).toBe(true);
      if (region === null && live !== null && core.versionsOf(record).length > 1) withPastLives++;
    }
  };
  for (let round = 0; round < 6; round++) {
    cluster.cutOff([1 + random.below(3)]);
    for (let step = 0; step < 150; step++) {
      const at = random.below(KEYS.length);
      const commands = random.below(3) === 0 ? OF_ANY : (OF_TYPE[at % 3] ?? []);
      const text = commands[random.below(commands.length)]?.replace("k", `key${at}`) ?? "";
      cluster.ask(
        1 + random.below(3),
        text.replaceAll("?", () => String(1 + random.below(4))),
      );
      sim.pass(random.below(30));
    }
    sim.pass(8_000);
    for (const member of MEMBERS) compare(member, `region-${member}`);
    cluster.heal();
    for (const member of MEMBERS) compare(member, null);
    if (round === 1 || round === 3) sim.pass(900_000);
  }
  expect(withPastLives).toBeGreaterThan(0);
});
