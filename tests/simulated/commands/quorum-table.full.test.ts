/**
 * Executes the table "R and W by policy" of docs/concepts/consistency.md, and the rules below it, in three
 * regions of three members.
 */
import { describe, expect, test } from "vitest";
import { read } from "../../conventions/sources.ts";
import { VirtualCluster } from "../../fixtures/virtual-cluster.fixture.ts";

/** The client's member. Its region is the second, and the first one decides under `siblings` and `lww`. */
const CLIENT = 4;
const FAULTS = {
  none: [],
  "one local": [6],
  "two local": [5, 6],
  "the first region": [1, 2, 3],
  "both other regions": [1, 2, 3, 7, 8, 9],
  "two local, and two in each other region": [1, 2, 5, 6, 7, 8],
} as const;
type Fault = keyof typeof FAULTS;

/** For each term of the table, the faults that make a request fail, also as part of a larger fault. */
const FAILS_WITH: Readonly<Record<string, readonly string[]>> = {
  "one local": [],
  "local majority": ["two local"],
  "all local": ["one local", "two local"],
  "majority of regions": ["both other regions", "two in each other region"],
  "majority in each region": ["two local", "the first region", "both other regions"],
};

const PLAIN_WRITES = ["SET $key 1", "MSET $key 1 $key2 2", "KV.PUT $key 1", "SET $key 1 ; DEL $key"];
const CONDITIONAL_WRITES = [
  "INCR $key",
  "HSET $key f 1",
  "SET $key 1 NX",
  "EVAL return(redis.call('INCR',KEYS[1])) 1 $key",
  "MULTI ; INCR $key ; EXPIRE $key 100 ; EXEC",
  "SADD $key2 a ; SMOVE $key2 $key a",
  "KV.PUT $key 1 IFABSENT",
  "KV.INCR $key 1",
  "KV.FIELDS $key SET f 1",
];

const TABLE = (read("docs/concepts/consistency.md").split("## R and W by policy")[1] ?? "")
  .split("\n")
  .filter((line) => line.startsWith("| `"))
  .map((line) =>
    line
      .split("|")
      .slice(1, -1)
      .map((cell) => cell.replaceAll("`", "").trim()),
  );
const READ_COLUMN = 1;
/** Each row of the table applies to R and to W. A read without R is described below the table. */
const optionsUnder = (policy: string): (readonly [option: string, row: readonly string[]])[] => [
  ["", ["", policy === "strong" ? "Majority of regions" : "Local majority"]],
  ...TABLE.flatMap((row) => ["R", "W"].map((name) => [`${name} ${row[0]}`, row] as const)),
];

test("the table has a row for each named quorum", () => {
  expect(TABLE.map(([name]) => name)).toEqual(["one", "quorum", "all", "each_quorum"]);
});

describe.each([
  ["siblings", 1, 3],
  ["lww", 1, 3],
  ["merge", 2, 2],
  ["strong", 3, 3],
] as const)("under %s", (policy, plainColumn, conditionalColumn) => {
  const cluster = new VirtualCluster({ members: 9, regions: 3, policy });
  const { sim } = cluster;
  let keys = 0;
  const next = (): string => `{key-${++keys}}`;
  cluster.ask(CLIENT, "KV.ADMIN SET-NAMESPACE default MULTI-KEY batch");

  /** Sends a command with an R or W. KV commands take it as an option, and others from the connection. */
  const ask = (option: string, command: string, key = next()): unknown => {
    const isOption = command.startsWith("KV.");
    const defaults = `KV.DEFAULTS RESET ; KV.DEFAULTS TIMEOUT 1000${isOption || option === "" ? "" : ` ${option}`}`;
    const text = isOption ? `${command} ${option}`.trim() : command;
    return cluster.ask(CLIENT, `${defaults} ; ${text.replaceAll("$key", key)}`);
  };
  /**
   * The number of members in each region whose record of the key equals that of the client's member, or of
   * one of its neighbors.
   */
  const copiesOf = (key: string): number[] => {
    const records = sim.ids.map((id) => cluster.stored(id, key)?.join());
    const regions = [0, 3, 6].map((first) => records.slice(first, first + 3));
    const [, local = []] = regions;
    const latest = local.find((record, at) => local.indexOf(record) < at);
    return regions.map(
      (region) => region.filter((record) => record !== undefined && record === latest).length,
    );
  };

  test.each([...PLAIN_WRITES, ...CONDITIONAL_WRITES])("%s is on disk wherever its W says", (command) => {
    const [all, each] = [next(), next()];
    sim.member(6).disk.slowness = 100;
    ask("W all", command, all);
    expect(copiesOf(all)[1]).toBe(3);
    sim.member(6).disk.heal();
    ask("W each_quorum", command, each);
    expect(Math.min(...copiesOf(each))).toBeGreaterThanOrEqual(2);
  });

  test.each([
    ["SADD $key a", "SADD $key a"],
    ["SET $key 1", "SET $key 2 NX"],
    ["SET $key 1 ; DEL $key", "DEL $key"],
    ["SET $key 1 ; EXPIREAT $key 1900000000", "EXPIREAT $key 1900000000"],
    ["SET $key 1", "PERSIST $key"],
  ])("after %s, %s waits although it changes nothing", (first, second) => {
    const key = next();
    ask("", first, key);
    ask("W each_quorum", second, key);
    expect(Math.min(...copiesOf(key))).toBeGreaterThanOrEqual(2);
  });

  test.each(Object.keys(FAULTS) as Fault[])("the table says which requests fail without %s", (fault) => {
    sim.isolate(FAULTS[fault]);
    sim.pass(3_000);
    const wrong = optionsUnder(policy).flatMap(([option, row]) => {
      const cases: (readonly [string, number])[] = option.startsWith("W")
        ? [
            ["SET $key 1", plainColumn],
            // Without a majority, a member can delete only a value that it has.
            [option === "W one" ? "SET $key 1 ; DEL $key" : "DEL $key", plainColumn],
            ["INCR $key", conditionalColumn],
          ]
        : [["KV.GET $key", READ_COLUMN]];
      return cases.flatMap(([command, column]) => {
        const reply = ask(option, command);
        const terms = (row[column] ?? "").toLowerCase().split(", and ");
        const mustFail = terms.some((term) => FAILS_WITH[term]?.some((each) => fault.includes(each)));
        const isRefused = String(reply).startsWith("-QUORUM");
        const isRight = mustFail ? isRefused : !String(reply).startsWith("-");
        return isRight && terms.every((term) => term in FAILS_WITH)
          ? []
          : `${command} ${option}: ${JSON.stringify(reply)}`;
      });
    });
    sim.healAll();
    sim.passUntil(30_000, () => sim.isFullyUp(sim.ids));
    expect(wrong).toEqual([]);
  });

  test("a cluster client that checks the state can connect wherever a read succeeds", () => {
    sim.isolate(FAULTS["two local"]);
    sim.pass(3_000);
    const state = String(ask("", "GET $key")).startsWith("-") ? "fail" : "ok";
    const info = ask("", "CLUSTER INFO");
    sim.healAll();
    sim.passUntil(30_000, () => sim.isFullyUp(sim.ids));
    expect(info).toContain(`cluster_state:${state}`);
  });

  test("writes with W each_quorum survive the destruction of their region", () => {
    const key = next();
    expect(ask("W each_quorum", "INCR $key ; INCR $key", key)).toBe(2);
    for (const id of [4, 5, 6]) sim.member(id).loseDisk();
    for (const id of [1, 7]) expect(cluster.ask(id, `GET ${key}`)).toBe("2");
  });
});

const REQUESTS = [
  "SET $key 2",
  "DEL $key",
  "DEL $key-absent",
  "EXPIRE $key 100",
  "PERSIST $key",
  "KV.PUT $key 2 CONTEXT $context",
  "KV.DEL $key CONTEXT $context",
  "INCR $key",
  "SET $key 2 NX",
  "MULTI ; INCR $key ; EXPIRE $key 100 ; EXEC",
  "FLUSHDB",
  "KV.GET $key R $quorum",
];

describe.each([1, 2, 3])("with a replication factor of %i", (replicas) => {
  test.each(["siblings", "lww", "merge", "strong"] as const)(
    "a quorum that is out of reach is refused under %s, and nothing is written",
    (policy) => {
      const cluster = new VirtualCluster({ members: 9, regions: 3, policy, replicas });
      const { sim } = cluster;
      const names = Array.from({ length: 40 }, (_, i) => `{${i * i}-key}`);
      for (const name of names) cluster.ask(1, `KV.PUT ${name} 1`);
      sim.pass(3_000);
      const records = (): unknown[] =>
        sim.ids.flatMap((id) => names.map((name) => cluster.stored(id, name)?.join()));
      const before = records();
      // The first client is in the deciding region.
      const wrong = [1, CLIENT].flatMap((client) => {
        const neighbor = client + 1;
        const key = names.find((name) => cluster.stored(neighbor, name) !== null) ?? "";
        const { context } = cluster.ask(client, `KV.GET ${key}`) as { context: string };
        const cases = [
          { absent: [neighbor], quorums: replicas === 1 ? ["all"] : ["all", String(replicas)] },
          { absent: [7, 8, 9], quorums: ["each_quorum"] },
        ];
        return cases.flatMap(({ absent, quorums }) => {
          sim.isolate(absent);
          sim.pass(3_000);
          const found = quorums.flatMap((quorum) =>
            REQUESTS.flatMap((request) => {
              const text = request
                .replaceAll("$key", key)
                .replace("$context", context)
                .replace("$quorum", quorum);
              const reply = JSON.stringify(
                cluster.ask(client, `KV.DEFAULTS W ${quorum} FALLBACKS deny ; ${text}`),
              );
              return reply.startsWith('"-QUORUM') ? [] : `${text} at ${client} with ${quorum}: ${reply}`;
            }),
          );
          cluster.ask(client, "KV.DEFAULTS RESET");
          sim.healAll();
          sim.passUntil(30_000, () => sim.isFullyUp(sim.ids));
          return found;
        });
      });
      expect(wrong).toEqual([]);
      expect(records()).toEqual(before);
    },
  );
});
