/**
 * A record that passes its checksum but cannot be decoded fails only its own key. A failed assertion would
 * end a simulated member, and with it the test.
 */
import { encodeRecord, contextOf, isRecordKey, keyOfRecordKey, versionsOf } from "@kvorum/core";
import { beforeAll, expect, test } from "vitest";
import { SAMPLES, commandsOf } from "../../fixtures/samples.fixture.ts";
import { VirtualCluster } from "../../fixtures/virtual-cluster.fixture.ts";

/** The first region would store the joins, so it stays cut off until the records have been damaged. */
const [FIRST, B, C] = [1, 2, 3];
const KEYS = ["counter", "hash", "siblings", "replaced", "deleted"];
const cluster = new VirtualCluster({ members: 3, regions: 3, policy: "merge" });
const { sim } = cluster;
const ask = (text: string) => cluster.ask(C, text);
const CORRUPT: unknown = expect.stringMatching(/^-CORRUPT .*cannot be decoded.*replace the key with SET/);

/** Restarts a member, with the last byte cut off the entry tables of `KEYS`. */
function damage(member: number): void {
  const { disk } = sim.member(member);
  const rows = disk
    .rows()
    .filter(([key]) => isRecordKey(key) && KEYS.includes(Buffer.from(keyOfRecordKey(key)).toString()));
  const onOpened = disk.onOpened.bind(disk);
  disk.onOpened = (storage) => {
    for (const [key, record] of rows) {
      const versions = versionsOf(record).map(({ merge, ...version }) => ({
        ...version,
        ...(merge && { merge: { ...merge, entryTable: merge.entryTable.subarray(0, -1) } }),
      }));
      const ignored = { onStored: () => undefined, onRows: () => undefined };
      storage.append(key, encodeRecord(contextOf(record), versions).slice(), "fsync", ignored, 0);
    }
    onOpened(storage);
  };
}

beforeAll(() => {
  ask(
    "KV.FEED CREATE changes ; SET intact 1 ; INCR counter ; HINCRBY hash n 1 ; INCR replaced ; INCR deleted",
  );
  sim.pass(1_000);
  cluster.cutOff([FIRST]);
  cluster.askConcurrently([B, C].map((member) => [member, "INCR siblings"]));
  sim.pass(5_000);
  for (const member of [FIRST, B, C]) damage(member);
  for (const member of [FIRST, B, C]) sim.member(member).kill();
  sim.healAll();
  cluster.start([FIRST, B, C]);
  sim.pass(30_000);
});

test.each(["counter", "hash", "siblings"])("commands that look inside the key %s fail as corrupt", (key) => {
  const reads = ["GET $", "KV.GET $", "KV.GET $ R each_quorum", "KV.GET $ SERIAL", "HGETALL $"];
  for (const command of [...reads, "INCR $", "GETDEL $"])
    expect([command, ask(command.replace("$", key))]).toEqual([command, CORRUPT]);
  expect(ask(`KV.EXPLAIN ${key}`)).toHaveProperty("views");
  expect(ask("INCRBY intact 0")).toBe(1);
});

test("a scan lists the keys, and a feed delivers the others with a warning", () => {
  expect((ask("KEYS *") as string[]).toSorted()).toEqual([...KEYS, "intact"].toSorted());
  expect(ask("KV.FEED READ changes BLOCK 500")).toMatchObject({
    events: [{ key: "intact" }],
    warnings: [expect.stringMatching(/^the key "\w+" is missing, because its record is corrupt/)],
  });
});

test("SET and DEL repair the key in all regions", () => {
  expect([ask("SET replaced 5"), ask("INCR replaced"), ask("DEL deleted")]).toEqual(["OK", 6, 1]);
  sim.pass(5_000);
  for (const member of [FIRST, B, C])
    expect(cluster.ask(member, "MGET replaced deleted")).toEqual(["6", null]);
});

test("no command ends a member, and a flush deletes the keys", () => {
  const line = cluster.connect(C);
  // A sample that replaces the key would repair it for the later ones.
  const samples = SAMPLES.filter(
    ({ words }) => !words.some((word) => /^(P?SETEX|M?SET|DEL|UNLINK|KV\.(PUT|DEL)|RESTORE)$/.test(word)),
  );
  for (const key of ["hash", "siblings"]) {
    for (const [number, sample] of samples.entries())
      cluster.exchange(line, commandsOf({ sample, number }, key, cluster.wallMs()));
    expect(ask(`KV.GET ${key}`)).toEqual(CORRUPT);
  }
  expect([ask("FLUSHDB"), ask("KEYS *")]).toEqual(["OK", []]);
});
