/**
 * Runs every command of `kvorum` against a cluster with data, and checks the two rules that hold for all of
 * them: nothing is destroyed without `--yes`, and the exit code is not 0 if output is lost.
 */
import { execFileSync } from "node:child_process";
import { appendFileSync, readFileSync, statSync, truncateSync, writeFileSync } from "node:fs";
import { eventually, needs, until, type Running, type LocalCluster } from "@kvorum/testkit";
import { expect, test } from "vitest";
import { pipe } from "../../../packages/cli/src/fixtures/terminal.fixture.ts";
import { commandTable } from "../../../packages/cli/src/program.ts";
import { startRedis } from "../../fixtures/redis-servers.fixture.ts";
import { RUN, quietInstant } from "../../fixtures/backups.fixture.ts";
import { startCluster, errorOutputOf } from "../../fixtures/local-cluster.fixture.ts";

type Command = ReturnType<typeof commandTable>;

interface Row {
  /** Arguments with which the command succeeds, destroys nothing, and prints something. */
  readonly harmless?: readonly string[];
  /** Arguments with which the command would destroy or overwrite something, and what its preview says. */
  readonly destructive?: Readonly<Record<string, RegExp>>;
  /** The test that runs the command in a state that this file does not set up. */
  readonly elsewhere?: string;
}

const KEY = "key";
const ARCHIVE = "--from archive";
const RESTORABLE = /A backup (could|may not be able to) restore the keys: backup archive-/;
const NO_BACKUP = /A backup could not undo this/;
/** The exit code is 6, unless the command has another one of its own. */
const OUTPUT_LOST = /^[146] [^]*the output is incomplete: /;
const harmless = (...lines: string[]): Row => ({ harmless: lines.length === 0 ? [""] : lines });

/** The rows run in this order. `$run` differs between runs, and `$redis` is the URL of an empty Redis. */
const TABLE: Readonly<Record<string, Row>> = {
  dev: { destructive: { "--dir stopped --clean": /would be deleted, with [\d.]+ \w*B of files/ } },
  "dev pause": harmless("2"),
  "dev resume": harmless("2"),
  "dev partition": harmless("1:2"),
  "dev heal": harmless(),
  "dev stop": { elsewhere: "dev.nightly.test.ts" },
  "dev kill": { elsewhere: "dev.nightly.test.ts" },
  "dev start": { elsewhere: "dev.nightly.test.ts" },
  "dev add": { elsewhere: "member-changes.process.test.ts" },
  tour: { harmless: [""], elsewhere: "tour.process.test.ts" },
  status: harmless("", "--json", "--watch"),
  get: harmless(KEY, `${KEY} --raw`),
  put: harmless("scratch 1"),
  delete: harmless("scratch"),
  "namespace list": harmless(),
  "namespace create": harmless("copy-$run --regions region-1"),
  "namespace set": {
    harmless: ["plain --multi-key refuse"],
    destructive: {
      "plain --policy strong": /would stop working:\n +writes with an outdated context[^]*FLUSHDB/,
    },
  },
  "namespace deciders": harmless("plain region-1"),
  "namespace regions": {
    harmless: ["plain region-1"],
    destructive: {
      "default region-2": /feed unread would lose its unread changes[^]*would stop covering default/,
      "locks region-2": /:\d+\.\n +The backup archive-\w+ of region-1 would stop covering locks.*\n +No keys/,
    },
  },
  "namespace delete": { destructive: { plain: /all its keys \(about \d+\)/, locks: RESTORABLE } },
  "user set": {
    harmless: ["new-$run --role monitoring --new-password-file secret"],
    destructive: { "ann --role monitoring --new-password-file other": /User ann exists/ },
  },
  "user change-password": { elsewhere: "rotated-credentials.nightly.test.ts" },
  setup: harmless("orchard"),
  start: { elsewhere: "disaster-recovery.process.test.ts" },
  init: harmless(),
  "config check": harmless(".kvorum/config/member-1.yaml"),
  "certs create": {
    harmless: ["--config orchard/kvorum.yaml"],
    destructive: { "--config orchard/kvorum.yaml --new-authority": /ca\.key, would be replaced/ },
  },
  "backup run": { elsewhere: "archives.process.test.ts" },
  "backup verify": harmless(ARCHIVE),
  "backup log": harmless(ARCHIVE),
  "backup lost": harmless(`region-1 ${ARCHIVE}`),
  "backup history": harmless(`${KEY} ${ARCHIVE}`),
  "backup unregister": { destructive: { $backup: /has not read the changes of the last/ } },
  "backup key": harmless("-", "key-$run"),
  check: harmless("$redis --watch 1s"),
  restore: {
    harmless: [`${ARCHIVE} --at latest --namespace plain --into copy-$run`],
    destructive: { [`${ARCHIVE} --undo $period`]: /current values of 1 key would be replaced/ },
  },
  import: {
    harmless: ["$redis --namespace locks"],
    destructive: { keys: /replace the values of 1 key,/, $redis: RESTORABLE },
  },
  export: harmless("", "--format resp"),
  feed: {
    harmless: ["new-$run --create", "unread"],
    destructive: { "unread --drop": /would never receive/ },
  },
  members: harmless(),
  "member set-weight": harmless("member-1 50 --dry-run"),
  "member remove": {
    destructive: { "member-2 --lost": /\d+ of \d+ partitions have no other replica in their region/ },
  },
  "member cancel-removal": { elsewhere: "member-changes.process.test.ts" },
  "member abandon": { destructive: { "member-2": RESTORABLE, "member-1": /of region-1 would end/ } },
  "region list": harmless(),
  "region add": harmless("region-2"),
  "region remove": { destructive: { "region-1": /feed unread would lose its unread changes/ } },
  "region lost": {
    destructive: {
      "region-2": /may not be able to restore the keys: .*namespace far is not backed up/,
      "region-1": /feed unread would lose its unread changes/,
    },
  },
  moves: harmless(),
  "moves pause": harmless(),
  "moves resume": harmless(),
  "restart-safe": harmless("--dry-run"),
  partitions: harmless(),
  "partitions split": { harmless: ["512 --dry-run"], destructive: { "512": NO_BACKUP } },
  budget: harmless(),
  compact: harmless("member-1"),
  "recovery keep": { harmless: [""], elsewhere: "lost-data.process.test.ts" },
  explain: harmless(KEY),
  conflicts: harmless(),
  hotkeys: harmless(),
  ring: harmless(),
  hints: harmless(),
  exchanges: harmless(),
  verify: harmless("--namespace plain"),
  completion: harmless("bash"),
};

/** The commands that run without a subcommand, although they have some. */
const PARENTS = ["dev", "moves", "partitions"];

function commandsOf(parent: Command, prefix = ""): [string, Command][] {
  return parent.commands.flatMap((command): [string, Command][] => {
    const name = prefix + command.name();
    const children = commandsOf(command, `${name} `);
    return children.length === 0 || PARENTS.includes(name) ? [[name, command], ...children] : children;
  });
}

test("the table has every command, and each command with --yes is run without it", () => {
  const commands = commandsOf(commandTable(pipe(), () => {}));
  expect(Object.keys(TABLE).toSorted()).toEqual(commands.map(([name]) => name).toSorted());
  const untested = commands.filter(([name, { options }]) => {
    const { destructive, elsewhere } = TABLE[name] ?? {};
    const asks = options.some(({ description }) => description.includes("irreversible"));
    return asks ? (destructive ?? elsewhere) === undefined : destructive !== undefined;
  });
  expect(untested.map(([name]) => name)).toEqual([]);
});

/**
 * The size limit of files, which stands for a full disk: a write that crosses it is cut short, and the next
 * one fails.
 */
const DISK_BYTES = 2 ** 30;

/** Starts a command that appends its output to the file `output`, which can take only `room` more bytes. */
function onFullDisk(site: LocalCluster, line: string, room: number): Running {
  writeFileSync(site.sandbox.path("output"), "");
  truncateSync(site.sandbox.path("output"), DISK_BYTES - room - 1);
  appendFileSync(site.sandbox.path("output"), "\n");
  return site.sandbox.begin(line.split(" "), { shell: `ulimit -f ${DISK_BYTES / 512}; exec >>output` });
}

function intoClosedPipe(site: LocalCluster, line: string): Running {
  const running = site.begin(line);
  running.child.stdout?.destroy();
  return running;
}

/** Everything that a command could destroy. */
async function stateOf(site: LocalCluster): Promise<unknown> {
  const admin = await site.retryingClient(1);
  const { text } = JSON.parse(String(await admin.call("KV.ADMIN", "TOPOLOGY"))) as { text: string };
  const contents = await Promise.all(["default", "plain"].map((name) => site.contents(1, name)));
  const ann = await admin.call("ACL", "GETUSER", "ann");
  return { text, contents, ann, stopped: readFileSync(site.sandbox.path("stopped", "cluster.json"), "utf8") };
}

test(
  "no command destroys data without --yes, or exits with 0 after losing output",
  needs("redis-server"),
  async () => {
    const site = await startCluster("--regions", "2", "--members", "1");
    for (const service of [
      `dev --dir stopped --members 1 --port-base ${site.base + 10}`,
      "start --config stopped/config/member-1.yaml",
    ]) {
      // A service keeps running without its output, and reports the loss when it stops.
      const running = onFullDisk(site, service, 0);
      await eventually(() => site.run(`put a 1 --server 127.0.0.1:${site.base + 11}`));
      expect(errorOutputOf(await running.stop(), 6)).toContain("the output is incomplete");
    }
    const store = await site.retryingClient(1);
    for (const line of [
      "setup orchard 127.0.0.2",
      "namespace create locks --policy strong --database 1",
      "namespace create plain --regions region-1",
      "namespace create far --regions region-2",
      "feed unread --create",
    ])
      await site.run(line);
    await store.call("ACL", "SETUSER", "ann", "on", ">secret", "+@read");
    for (const client of [store, await site.retryingClient(1, "plain")]) await client.set(KEY, "old");
    const backup = intoClosedPipe(site, RUN);
    await site.backedUp(1);
    const from = await quietInstant();
    await store.set(KEY, "new");
    const period = `${from}..${await quietInstant()}`;
    writeFileSync(site.sandbox.path("keys"), `{"key":"${KEY}","value":"imported"}\n`);
    const [, backupName = ""] = /"backup:([\w-]+)/.exec(String(await store.call("KV.ADMIN", "STATUS"))) ?? [];
    const redis = `redis://127.0.0.1:${await startRedis()}`;
    const lineOf = (name: string, words: string, run = ""): string =>
      `${name} ${words}`
        .trim()
        .replace("$run", run)
        .replace("$redis", redis)
        .replace("$backup", backupName)
        .replace("$period", period);

    const before = await stateOf(site);
    const { cluster } = site.sandbox.devJson();
    const localTargets: Record<string, string> = { dev: "stopped", "certs create": "cluster orchard" };
    for (const [name, { destructive = {} }] of Object.entries(TABLE))
      for (const [words, preview] of Object.entries(destructive)) {
        const { code, err } = await site.begin(lineOf(name, words)).ended;
        expect
          .soft({ name, code, err })
          .toEqual({ name, code: 4, err: expect.stringMatching(preview) as string });
        expect.soft(err).toContain(localTargets[name] ?? `The target is cluster ${cluster}, at 127.0.0.1:`);
        expect
          .soft(err)
          .toMatch(
            /requires confirmation; nothing was changed[^]*(backup|archive)[^\n]*\n +next: .* --yes\n$/,
          );
      }
    expect(await stateOf(site)).toEqual(before);

    expect(await site.run("namespace set plain --database 2")).toBe("namespace plain is database 2\n");

    const failures = {
      full: (line: string) => onFullDisk(site, line, 1),
      closed: (line: string) => intoClosedPipe(site, line),
    };
    for (const [run, begin] of Object.entries(failures))
      for (const [name, row] of Object.entries(TABLE))
        for (const words of row.harmless ?? []) {
          const { code, err } = await begin(lineOf(name, words, run)).ended;
          expect.soft(`${code} ${err}`, `${name} ${words}`).toMatch(OUTPUT_LOST);
        }
    expect(await stateOf(site)).toEqual({ ...(before as object), text: expect.any(String) as string });
    expect((await backup.stop()).err).toMatch(/the output is incomplete: .* is archiving region/);
  },
);

test("a feed on a full disk acknowledges nothing that it has not written, and leaves no partial line", async () => {
  const site = await startCluster("--members", "1");
  await site.run("feed mirror --create");
  await site.fill(1, 500);
  const room = 5_000;
  expect(errorOutputOf(await onFullDisk(site, "feed mirror", room).ended, 6)).toContain(
    "output is incomplete",
  );
  const { size } = statSync(site.sandbox.path("output"));
  const written = execFileSync("tail", [
    "-c",
    String(size - (DISK_BYTES - room)),
    site.sandbox.path("output"),
  ]);
  // A run that is killed may leave half a line.
  writeFileSync(site.sandbox.path("changes"), `${String(written)}{"key":"torn`);
  const resumed = site.sandbox.begin(["feed", "mirror"], { shell: "exec >>changes" });
  await eventually(() => {
    const lines = readFileSync(site.sandbox.path("changes"), "utf8").trim().split("\n");
    const keys = lines
      .filter((line) => line !== '{"key":"torn')
      .map((line) => (JSON.parse(line) as { key: string }).key);
    expect(new Set(keys).size).toBe(500);
  });
  await resumed.stop();
});

test("SIGUSR1 does not open a debugger in a member or in a command", async () => {
  const site = await startCluster("--members", "1");
  const watching = site.begin("status --watch");
  await watching.says("member-1");
  const { pid, members } = site.sandbox.devJson();
  for (const each of [pid, watching.pid, ...members.map((member) => member.pid)])
    process.kill(each, "SIGUSR1");
  const printed = watching.out.length;
  await until(
    "the command has polled the member twice more",
    () => watching.out.slice(printed).split("member-1").length > 3,
  );
  expect(watching.err + readFileSync(members[0]?.log ?? "", "utf8")).not.toMatch(/debugger|inspector/i);
});
