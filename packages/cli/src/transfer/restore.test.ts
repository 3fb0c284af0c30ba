/** Tests `kvorum restore` with `--at` and with `--undo`, against a cluster and an archive in memory. */
import { syncBuiltinESMExports } from "node:module";
import timers from "node:timers/promises";
import type { Archive } from "@kvorum/backup";
import {
  type ExportRequest,
  type Version,
  contextWith,
  dotText,
  encodeRecord,
  recordKey,
  slotOf,
  versionsOf,
} from "@kvorum/core";
import { archiveOf, written } from "@kvorum/backup/testing";
import { afterAll, beforeAll, expect, test, vi } from "vitest";
import type { OpenArchive } from "../archive/open-archive.ts";
import type { Words } from "../client/connection.ts";
import { type RegionLink, isTransient } from "../client/region-link.ts";
import { EXIT, Failure } from "../shell/failure.ts";
import { pipe } from "../fixtures/terminal.fixture.ts";
import { type RestoreOptions, restore } from "./restore.ts";
import { undo } from "./undo.ts";

const PLAIN = {
  policy: "siblings",
  n: 3,
  regions: null,
  multiKey: "refuse",
  database: null as number | null,
};
const TIMEOUT = new Failure(EXIT.unreachable, "UNREACHABLE", "no answer");
const held = (values: string, ms = 8_500, more = {}) => versionsOf(written(ms, "k", values, more).record);
const reply = (...words: unknown[]) =>
  words.map((word) => (typeof word === "string" ? Buffer.from(word) : word));
const claim = (context: Uint8Array, { dot }: Version) => contextWith(context, dot.member, 1, dot.clock);
type Options = RestoreOptions & { yes?: boolean };

/** Virtual time: a sleep ends immediately, and advances the monotonic clock. */
let sleptMs = 0;
beforeAll(() => {
  vi.spyOn(performance, "now").mockImplementation(() => sleptMs);
  vi.spyOn(timers, "setTimeout").mockImplementation(async (ms = 0) => {
    if ((sleptMs += ms) > 60_000) throw new Error("the command waits forever");
  });
  syncBuiltinESMExports();
});
afterAll(() => {
  vi.restoreAllMocks();
  syncBuiltinESMExports();
});

class Cluster {
  namespaces = [{ id: 1, name: "default", ...PLAIN }];
  nowMs = 8_000;
  regions = ["a", "b"];
  pipelines = 0;
  /** How long each export of a page takes. */
  exportMs = 0;
  importUsers = async (...words: Words) => [/alice/.exec(words.join()), []];
  /** By namespace and key, as in `default:k`. */
  readonly keys = new Map<string, Version[]>();
  readonly #notes = new Map<string, string>();
  #commands = 0;
  /** Gets the number of each command on a key, from 1 on, and runs it or not. */
  intercept = (_number: number, run: () => unknown): unknown => run();

  get values(): string {
    const textOf = (versions: Version[]) => versions.map(({ value }) => Buffer.from(value)).join("|");
    const texts = [...this.keys].map(([name, versions]) => `${name}=${textOf(versions)}`);
    return texts.sort().join(" ");
  }

  /** Returns the exit code, and all that the command has printed. */
  async run(archive: Archive, at: number | "latest" | [number, number], options: Options = {}) {
    const one = (use: string, words: Words) =>
      this.intercept(++this.#commands, () => this.#execute(use, words.map(String)));
    const pipeline = async (_: number, [use, , ...rest]: Words[]) => {
      this.pipelines++;
      return [null, null, ...rest.map((words) => one(String(use?.[1]), words))];
    };
    const connection = { pipeline, call: this.importUsers };
    const withRetries = (attempt: () => Promise<unknown>): unknown =>
      attempt().catch((error: Error) => (isTransient(error) ? attempt() : Promise.reject(error)));
    const link: RegionLink = {
      cluster: { clusterId: 1, region: "a" },
      inRegion: async () => link,
      nowMs: () => this.nowMs,
      withRetries,
      topology: async () => this.#topology(),
      admin: async (...words: string[]) => this.#admin(words),
      export: async (request: ExportRequest) => ({ rows: this.#rows(request), next: [] }),
      atAny: (use: (connection: object) => unknown) => use(connection),
    } as unknown as RegionLink;
    const open = { ...archive, isReadable: true, manifest: { id: "test", clusterId: 1 } } as OpenArchive;
    let text = "";
    sleptMs = 0;
    const terminal = pipe({ out: (more) => (text += String(more)), err: (more) => (text += more) });
    const ended = Array.isArray(at)
      ? undo(link, open, { fromMs: at[0], toMs: at[1] }, options, terminal)
      : restore(link, open, at, options, terminal);
    return ended.then(
      (code) => `${code} ${text}`,
      ({ exitCode, message, next }: Failure) => `${exitCode} ${text}${message}; ${next}`,
    );
  }

  #topology() {
    const namespaces = this.namespaces.map(({ multiKey, database, ...rest }) => ({
      ...rest,
      regions: undefined,
      decision: { regions: [1], since: 0, actorEpoch: 0 },
      ...(multiKey === "batch" ? { multiKey } : {}),
      ...(database === null ? {} : { database }),
    }));
    return {
      namespaces,
      members: [],
      region: 1,
      regions: this.regions.map((name, at) => ({ id: at + 1, name })),
    };
  }

  #execute(namespace: string, [verb, key, value = "", ...rest]: string[]): unknown {
    const versions = this.keys.get(`${namespace}:${key}`)?.filter(({ kind }) => kind === "value") ?? [];
    const context = versions.map(({ dot }) => dotText(dot)).join();
    const shown = versions.map(({ dot, value: bytes, type, expiryMs }) =>
      reply("dot", dotText(dot), "value", Buffer.from(bytes), "type", type, "expires_ms", expiryMs),
    );
    if (verb === "KV.GET") return reply("context", context, "versions", shown, "tombstones", 0);
    if ([value, ...rest].includes("IFCONTEXT") && rest.at(-1) !== context)
      return new Failure(EXIT.no, "CONDITION", "");
    const seen = rest.includes("CONTEXT") ? String(rest.at(-1)) : context;
    const kept = versions.filter(({ dot }) => !seen.includes(dotText(dot)));
    const dot = { member: 10 + this.#commands, start: 1, clock: 9_000 };
    const added = held(value).map((each) => ({ ...each, dot }));
    this.keys.set(`${namespace}:${key}`, verb?.endsWith("DEL") === true ? [] : [...kept, ...added]);
    return [];
  }

  #rows({ namespace }: ExportRequest) {
    sleptMs += this.exportMs;
    const rows = [...this.keys].flatMap(([name, versions]) => {
      const id = this.namespaces.find((each) => name.startsWith(each.name))?.id ?? 0;
      const key = Buffer.from(name.split(":")[1] ?? "");
      const value = encodeRecord(versions.reduce(claim, new Uint8Array(0)), versions);
      return [0, id].includes(namespace) ? [{ key: recordKey(slotOf(key), id, key), value }] : [];
    });
    return rows.sort((a, b) => Buffer.compare(a.key, b.key));
  }

  #admin([verb, name = "", ...words]: string[]): unknown {
    const [text, found] = [this.#notes.get(name) ?? "", this.namespaces.find((each) => each.name === name)];
    if (verb === "MEMBERS" || verb === "SPACE") return [];
    if (verb === "NOTE" && words[0] === text) this.#notes.set(name, words[1] ?? "");
    const settings = { multiKey: words[1], database: words[3] === "none" ? null : Number(words[3]) };
    if (verb === "SET-NAMESPACE") Object.assign(found ?? {}, settings);
    if (verb !== "CREATE-NAMESPACE") return verb === "NOTE" ? { text } : this.namespaces;
    if (found !== undefined || (words[3] ?? "3") !== "3") throw new Failure(EXIT.refused, "ERR", "");
    this.namespaces.push({ ...PLAIN, id: this.namespaces.length + 1, name });
    return this.namespaces.at(-1);
  }
}

const KEYS = [written(2_000, "a", "old"), written(6_000, "a", "new"), written(2_000, "b", "x|y")];
KEYS.push(written(2_000, "c2", "z"));

test.each<[number | "latest", RestoreOptions, string, RegExp]>([
  [5_000, {}, "default:a=old default:b=x|y second:c2=z", /^0 .*3 keys; .*users alice\n$/s],
  ["latest", { namespace: "second" }, "second:c2=z", /^0 .*1 key; skipped 0 keys that had expired\n$/s],
  [5_000, { into: "copy" }, "copy:a=old copy:b=x|y", /^0 restoring default into copy .*expired\n$/s],
  [5_000, { prefix: "a" }, "default:a=old", /^0 .*expired\n$/s],
  [5_000, { slots: { first: 15_000, last: 16_000 } }, "default:a=old", /^0 .*expired\n$/s],
  [5_000, { prefix: "a*" }, "", /^0 .*no key matched --prefix 'a\*'; the prefix is literal/s],
  [5_000, { namespace: "other" }, "", /^2 the archive has no namespace other/],
  [500, {}, "", /^4 the archive is not complete at \S+; it covers the time from/],
  [9_500, { prefix: "a", incomplete: true }, "default:a=new", /^6 .*contains every write up to/s],
  [500, { prefix: "a", incomplete: true }, "", /^6 .*expired\nkvorum: the result is incomplete/s],
])("a restore to %s with %j writes only the selected keys", async (at, options, values, output) => {
  const cluster = new Cluster();
  expect(await cluster.run(archiveOf(KEYS), at, options)).toMatch(output);
  expect(cluster.values).toBe(values);
});

test.each<[string, Options, number, (cluster: Cluster) => unknown, RegExp]>([
  ["a deleted key", {}, 5_000, ({ keys }) => keys.set("default:d", held("")), /^0 .*in addition to 3 from/s],
  ["a new key", {}, 5_000, ({ keys }) => keys.set("second:d", held("v")), /^4 .*written d.*with --undo/s],
  ["other keys", { prefix: "d" }, 4_000, ({ keys }) => keys.set("default:a", held("v")), /^0 /],
  ["another instant", { prefix: "b" }, 4_000, () => undefined, /^4 .*under the prefix b is not empty/s],
  [
    "one namespace",
    {},
    5_000,
    (it) => it.keys.delete("second:c2") && it.namespaces.pop(),
    /^4 .*is not empty/s,
  ],
])("a repeated restore that finds %s", async (_, options, atMs, change, output) => {
  const cluster = new Cluster();
  await cluster.run(archiveOf(KEYS), 5_000, options);
  change(cluster);
  expect(await cluster.run(archiveOf(KEYS), atMs, options)).toMatch(output);
});

test("a slow repeated restore says that it is comparing", async () => {
  const cluster = Object.assign(new Cluster(), { exportMs: 10_000 });
  await cluster.run(archiveOf(KEYS), 5_000);
  expect(await cluster.run(archiveOf(KEYS), 5_000)).toContain("%, comparing with the earlier run");
});

test.each<[string, number | [number, number], number]>([
  ["a restore whose first", 5_000, 1],
  ["a restore whose last", 5_000, 2],
  ["an undo whose first", [1_500, 5_000], 3],
  ["an undo whose last", [1_500, 5_000], 4],
])("%s write is rejected says that other keys may have been written", async (_, at, rejected) => {
  const cluster = new Cluster();
  cluster.namespaces.push({ ...PLAIN, id: 2, name: "second" });
  const names = ["{k}a", "{k}b"];
  const writes = names.map((name) => written(2_000, name, "x"));
  if (Array.isArray(at))
    for (const [i, { record }] of writes.entries())
      cluster.keys.set(`default:${names[i]}`, versionsOf(record));
  const before = cluster.values;
  const denied = new Failure(EXIT.refused, "NOPERM", "denied; nothing was written", "log in");
  cluster.intercept = (number, run) => (number === rejected ? denied : run());
  expect(await cluster.run(archiveOf(writes), at, { yes: true })).toMatch(
    /denied; log in; then run the same command again. Some keys may already have been written$/,
  );
  expect(cluster.values).not.toBe(before);
  expect(await cluster.run(archiveOf(writes), at, { yes: true })).toMatch(/^[06] /);
  expect(cluster.values).toBe(
    names.map((name) => `default:${name}=${Array.isArray(at) ? "" : "x"}`).join(" "),
  );
});

test.each<[string, Partial<Cluster>, boolean, RegExp]>([
  [
    "warns if the users are refused",
    { importUsers: () => Promise.reject(TIMEOUT) },
    false,
    /^6 .*users were not/s,
  ],
  [
    "does not turn a bug into a warning",
    { importUsers: () => Promise.reject(new Error("bug")) },
    false,
    /ago\nbug;/,
  ],
  [
    "does not choose regions for a restricted namespace",
    { regions: ["b", "c"] },
    true,
    /^4 .*second was restricted/s,
  ],
  ["creates a restricted namespace in the only region", { regions: ["b"] }, true, /^0 /],
])("a restore %s", async (_, change, isBound, output) => {
  expect(await Object.assign(new Cluster(), change).run(archiveOf(KEYS, { isBound }), 5_000)).toMatch(output);
});

test.each([
  [
    { name: "default", policy: "lww" },
    false,
    /^4 .*'siblings' policy in the archive but the 'lww'.* --into OTHER;/,
  ],
  [{ name: "second", policy: "merge" }, false, /^4 .*but the 'merge'.* --namespace second --into OTHER;/],
  [{ name: "second" }, true, /^4 namespace second was restricted .* kvorum namespace regions second NAMES;/],
])(
  "a restore into %j writes nothing until the different settings are accepted",
  async (existing, isBound, output) => {
    const [cluster, archive] = [
      new Cluster(),
      archiveOf([written(2_000, "a", "x"), written(2_000, "c2", "z")], { isBound }),
    ];
    cluster.regions = ["b", "c"];
    cluster.namespaces = [{ id: 1, ...PLAIN, ...existing }];
    expect(await cluster.run(archive, 5_000)).toMatch(output);
    expect([cluster.values, cluster.namespaces.length]).toEqual(["", 1]);
    expect(await cluster.run(archive, 5_000, { keepTargetSettings: true })).toMatch(/^0 /);
    expect(cluster.values).toBe("default:a=x second:c2=z");
  },
);

const BATCH = { multiKey: "batch" };

test.each<[Parameters<typeof archiveOf>[1], object, RestoreOptions, object]>([
  [{ database: 4, n: 1 }, {}, {}, { database: 4, multiKey: "refuse" }],
  [{ allowsBatches: true }, {}, {}, { database: null, ...BATCH }],
  [{ allowsBatches: true, database: 4 }, {}, { into: "copy" }, { database: null, ...BATCH }],
  [{ allowsBatches: true, database: 4 }, { name: "second", database: 4 }, {}, { database: 4, ...BATCH }],
  [{ database: 4 }, { name: "second", ...BATCH }, {}, { database: null, ...BATCH }],
  [{ database: 4 }, { name: "second", database: 5 }, {}, { database: 5 }],
])("settings %j are restored alongside %j with %j", async (source, existing, options, settings) => {
  const cluster = new Cluster();
  cluster.namespaces = [{ id: 1, name: "default", ...PLAIN, ...existing }];
  const output = await cluster.run(archiveOf([], source), 5_000, { namespace: "second", ...options });
  expect([output[0], cluster.namespaces.at(-1)]).toMatchObject(["0", settings]);
});

test("a restore is not complete if a client's SELECT has taken the database number", async () => {
  const cluster = new Cluster();
  cluster.namespaces = [{ id: 1, name: "db4", ...PLAIN, database: 4 }];
  const output = await cluster.run(archiveOf([], { database: 4 }), 5_000, { namespace: "second" });
  expect(output[0]).not.toBe("0");
  expect(output).toContain("set db4 --database none && kvorum namespace set second --database 4");
});

/**
 * A key that had the first of `states` before the period from 2,000 to 4,000 ms, the second in it, and the
 * third after it.
 */
function changed(states: string, current?: Version[]): [Cluster, Archive] {
  const cluster = new Cluster();
  cluster.namespaces.push({ ...PLAIN, id: 2, name: "second" });
  const changes = states.split(",").map((values, at) => written(1_500 + 2_000 * at, "k2", values));
  cluster.keys.set("second:k2", current ?? versionsOf(changes.at(-1)?.record ?? null));
  return [cluster, archiveOf([...changes, written(1_500, "{k2}untouched", "v")])];
}

async function expectUndo([cluster, archive]: [Cluster, Archive], outcome: string, values: string) {
  const output = await cluster.run(archive, [2_000, 4_000], { yes: true, json: true });
  const counts = outcome === "left" ? ["6", '"left": 1', '"count": 1'] : ["0", `"${outcome}": 1`];
  expect(output.match(/^\d|"\w+": [1-9]/g)).toEqual(counts);
  expect(cluster.values).toBe(`second:k2=${values}`);
}

test.each<[string, string, string, string, Version[]?]>([
  ["a,b", "nothing", "restored", "a"],
  [",b", "nothing", "deleted", ""],
  ["a|b,c", "nothing", "restored", "a|b"],
  ["a,,", "a second delete", "left", ""],
  ["a,b,a", "a write of the old value", "already", "a"],
  ["a,b", "a write that the archive lacks", "left", "c", held("c")],
  ["a,b", "a sibling", "left", "b|c", held("b|c", 3_500)],
  ["a,b", "a new expiry", "left", "b", held("b", 3_500, { expiryMs: 99_000 })],
  ["a,b", "the old value with an expiry", "left", "a", held("a", 8_500, { expiryMs: 99_000 })],
  ["a,b", "the old bytes as another type", "left", "a", held("a", 8_500, { type: "set" })],
  ["a,b", "the old value and a sibling", "left", "a|c", held("a|c")],
  ["a|b,c", "one of the old siblings", "left", "a", held("a")],
])("an undo of the states %s, followed by %s, counts the key as %s", (states, _, outcome, values, current) =>
  expectUndo(changed(states, current), outcome, values),
);

test.each<[number, string, string, string, string?]>([
  [1, "fails", "restored", "a|b"],
  [2, "fails", "restored", "a|b"],
  [3, "fails", "restored", "a|b"],
  [3, "loses its reply", "restored", "a|b"],
  [2, "fails", "left", "d", "d"],
  [2, "fails", "left", "", ""],
])("command %i of an undo %s: the key is %s as %j", (faulty, fault, outcome, values, write) => {
  const [cluster, archive] = changed("a|b,c");
  cluster.intercept = (number, run) => {
    if (number === faulty && write !== undefined) cluster.keys.set("second:k2", held(write));
    if (number === faulty && fault === "loses its reply") run();
    return number !== faulty || fault === "runs" ? run() : TIMEOUT;
  };
  return expectUndo([cluster, archive], outcome, values);
});

test.each([
  ["siblings", "strong", "a|b", "b", 6],
  ["siblings", "merge", "a|b", "a|b", 0],
  ["siblings", "strong", "a|", "a", 0],
  ["lww", "strong", "a|b", "b", 0],
  ["lww", "merge", "a|b", "b", 0],
  ["lww", "strong", "a|", "", 0],
] as const)(
  "after a change from %s to %s, an undo and a restore turn the concurrent writes %j into %j",
  async (firstPolicy, policy, earlier, value, exitCode) => {
    const changes = [written(1_500, "k2", earlier), written(3_500, "k2", "c")];
    const archive = archiveOf(changes, { firstPolicy, policy });
    const [live, empty] = [new Cluster(), new Cluster()];
    live.namespaces.push({ ...PLAIN, id: 2, name: "second", policy });
    empty.namespaces = live.namespaces;
    live.keys.set("second:k2", held("c", 3_500));
    const outputs = [await live.run(archive, [2_000, 4_000], { yes: true }), await empty.run(archive, 2_000)];
    expect(outputs.map((output) => Number(output[0]))).toEqual([exitCode, exitCode]);
    expect([live.values, empty.values]).toEqual([`second:k2=${value}`, value && `second:k2=${value}`]);
  },
);

test.each<[string, number | [number, number], number]>([
  ["before an undo", [2_000, 4_000], 0],
  ["during an undo", [2_000, 4_000], 1],
  ["during a restore", 5_000, 1],
])("a namespace that is deleted and created again %s is named", async (_, at, command) => {
  const [cluster, archive] = changed("a,b", Array.isArray(at) ? undefined : []);
  const recreate = () => cluster.namespaces.splice(1, 1, { ...PLAIN, id: 3, name: "second" });
  if (command === 0) recreate();
  cluster.intercept = (number, run) => {
    if (number === command) recreate();
    return run();
  };
  expect(await cluster.run(archive, at, { yes: true })).toMatch(
    /^6 .*namespace second (was|has been) deleted/s,
  );
});

test.each([
  ["a,b", 4, "1 key reverted"],
  ["a,b,a", 1, "1 key already reverted"],
  ["a|b,c", 4, "1 key reverted"],
])("an undo of %s takes %i round trips if a third reply is lost", async (states, pipelines, output) => {
  const [cluster, archive] = changed(states);
  cluster.intercept = (number, run) => {
    const answer = run();
    return number === 3 ? TIMEOUT : answer;
  };
  expect(await cluster.run(archive, [2_000, 4_000], { yes: true })).toContain(output);
  expect(cluster.pipelines).toBe(pipelines);
});

test.each<[number, number, object, RegExp, string]>([
  [
    2_000,
    8_000,
    {},
    /^4 .*revert k2 \(second\)\n.*1 key would be reverted.*would be deleted \(.*\)\nthis requires confirmation/s,
    "b",
  ],
  [2_000, 8_000, { json: true }, /^4 .*"isWritten": false.*\}\n$/s, "b"],
  [2_000, 3_000, { yes: true }, /^2 --undo ends at/, "b"],
  [
    2_000,
    20_000,
    { yes: true },
    /^4 waiting for the backup to catch up \(at most 30 s\)\nthe archive is complete only until .* running for a and .* --incomplete/,
    "b",
  ],
  [2_000, 8_000, { yes: true, prefix: "k*" }, /^0 .*no key matched --prefix/s, "b"],
  [500, 20_000, { yes: true }, /^4 the archive is not complete from/, "b"],
  [2_000, 20_000, { yes: true, incomplete: true }, /^6 /, "a"],
])("an undo from %i ms, at %i ms with %j", async (fromMs, nowMs, options, output, value) => {
  const [cluster, archive] = changed("a,b");
  expect(await Object.assign(cluster, { nowMs }).run(archive, [fromMs, 4_000], options)).toMatch(output);
  expect(cluster.values).toBe(`second:k2=${value}`);
  // Only a backup that has the start of the period and lags behind the present is worth waiting for.
  expect(sleptMs).toBe(fromMs === 2_000 && nowMs === 20_000 ? 30_000 : 0);
});
