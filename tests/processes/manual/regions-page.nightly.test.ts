/**
 * Runs the commands of the pages on regions as they are written, on simulated machines with a delay between
 * regions. Within a suite, each test continues the previous one.
 */
import { appendFileSync, cpSync } from "node:fs";
import { basename, dirname, join } from "node:path";
import { installedPackage, needs, CliSandbox } from "@kvorum/testkit";
import { afterAll, beforeAll, describe, expect, test } from "vitest";
import { type Deployment, expectToSurvive, testAnyRegionCanFail } from "../clients/any-region.fixture.ts";
import { soon } from "../../fixtures/containers.fixture.ts";
import { Machines } from "../../fixtures/machines.fixture.ts";
import { blockWith } from "../../fixtures/manual.fixture.ts";

const ROUND_TRIP_MS = 80;
const NEEDS = needs("network-namespaces", "tap-devices", "redis-tools");
const { folder, tarball } = await installedPackage();

let machines: Machines;

function block(words: string): string {
  return blockWith(
    folder,
    ["guides/deploy-regions.md", "runbooks/region-down.md", "guides/change-regions.md"],
    words,
  );
}

function namesIn(region: string): string[] {
  return region === "witness" ? ["tie"] : [1, 2, 3].map((at) => `${region}-${at}`);
}

/** Gives the current suite the machines of these regions. The operator is at a further site. */
function useRegions(regions: readonly string[], roundTripMs = ROUND_TRIP_MS): void {
  const sandbox = new CliSandbox();
  beforeAll(() => {
    const names = regions.flatMap(namesIn);
    machines = new Machines(sandbox, names);
    machines.preinstall(dirname(tarball), names);
    const sites = Object.fromEntries(regions.map((region) => [region, namesIn(region)]));
    machines.lab.divide({ ...sites, office: ["desk"] }, roundTripMs / 2);
    // Each name also has an IPv6 address that cannot be reached.
    appendFileSync(sandbox.path("hosts"), names.map((name, at) => `fd79::${at + 1} ${name}\n`).join(""));
    cpSync(tarball, join(machines.desk, basename(tarball)));
  });
  afterAll(() => {
    machines.dispose();
    sandbox.dispose();
  });
}

/** Runs commands with the page's variables and function. */
function follow(commands: string, from?: string): Promise<string> {
  return machines.output(`${block("export KVORUM_SERVER")}${commands}`, from);
}

/** Sends a command as a client within `region`. Rejects if the reply is an error. */
function redis(region: string, command: string): Promise<string> {
  return follow(`redis -h ${region}-2 ${command}`, `${region}-1`);
}

function untilReply(region: string, command: string, reply: string): Promise<void> {
  return soon(async () => expect(await redis(region, command)).toBe(reply));
}

/** Tries to take a lock in the name of `region`, and resolves to its holder. */
function contend(region: string, lock: string): Promise<string> {
  return soon(async () => (await redis(region, `set ${lock} ${region} nx get`)) || region);
}

/** Increments a counter once for `region`, even if a timeout makes it repeat the request. */
async function count(region: string): Promise<void> {
  const script = `if redis.call("hsetnx", KEYS[1], ARGV[1], 1) == 1 then redis.call("hincrby", KEYS[1], "sum", 1) end`;
  await soon(() => redis(region, `eval '${script}' 1 visits ${region}`));
}

async function untilHealthy(): Promise<void> {
  await soon(() => follow("kvorum status"));
}

function destroy(region: string): Promise<void> {
  return machines.erase(namesIn(region));
}

function deploymentOf(...regions: string[]): Deployment {
  return {
    regions,
    runScript: (script, region, words) =>
      follow(
        `NODE_EXTRA_CA_CERTS=$KVORUM_CA node ${script} rediss://default:$(cat orchard/password)@${region}-1:7401 ${words.join(" ")}`,
        `${region}-1`,
      ),
    async isolated(region) {
      machines.lab.uplink(region, "down");
      return async () => machines.lab.uplink(region, "up");
    },
    async destroyed(region) {
      await destroy(region);
      return () =>
        follow(block("for machine in asia-1").replace(/asia-1.*;/, `${namesIn(region).join(" ")};`));
    },
  };
}

/** Counts the commands of a script. Those in a loop count once for each machine. */
function countCommands(script: string): number {
  const unrolled = script.replaceAll(
    /^for machine in (.*); do\n([^]*?)done\n/gm,
    (_, names: string, body: string) => body.repeat(names.split(" ").length),
  );
  return unrolled.trim().split(/\n|&&|\||;(?! })/).length;
}

/** Runs `kvorum setup`, and then the commands that it prints. */
async function followSetup(words: string): Promise<void> {
  const steps =
    (await machines.output(`kvorum setup orchard ${words}`)).match(/^ {2}(kvorum|scp|ssh) .*/gm) ?? [];
  for (const step of steps) await machines.output(step);
}

/**
 * Cuts off `unreachable`, and expects that only `other` can take a lock and add a user. Both must reach
 * `unreachable` after its return.
 */
async function expectToOutlast(unreachable: string, other: string): Promise<void> {
  expect(await contend(unreachable, `before-${unreachable}`)).toBe(unreachable);
  machines.lab.uplink(unreachable, "down");
  expect(await contend(other, `before-${unreachable}`)).toBe(unreachable);
  expect(await contend(other, `without-${unreachable}`)).toBe(other);
  await untilReply(other, `acl setuser without-${unreachable} on '>secret' '~*' +@read`, "OK");
  await expectRefusals(unreachable);
  await untilReply(unreachable, `set session:${unreachable} apart`, "OK");
  machines.lab.uplink(unreachable, "up");
  expect(await contend(unreachable, `without-${unreachable}`)).toBe(other);
  for (const region of [unreachable, other])
    await untilReply(
      region,
      `--user without-${unreachable} --pass secret get session:${unreachable}`,
      "apart",
    );
  await untilHealthy();
}

async function expectRefusals(region: string): Promise<void> {
  for (const command of ["set alone yes nx", "incr lonely", "acl setuser alone on"])
    await expect(redis(region, command)).rejects.toThrow(/QUORUM|TIMEOUT|UNKNOWN/);
}

/** Expects that `region` has all that was written before and during the cut of `asia`. */
async function expectAllData(region: string): Promise<void> {
  await untilReply(region, "--user oncall --pass choose-a-password get session:ann", "hello");
  await untilReply(region, "hget visits sum", "3");
  expect(await contend(region, "lock:report")).toBe("ann");
  expect(await contend(region, "lock:invoice")).toBe("bob");
}

describe("three regions", NEEDS, () => {
  useRegions(["eu", "us", "asia", "au"]);

  test("serve sessions and locks with TLS, across a delay", async () => {
    await machines.output(block("asia/asia-1"));
    await soon(() => follow(block("session:ann")));
    await untilHealthy();
    await untilReply("eu", "get session:ann", "hello");
    const holders = await Promise.all(["eu", "us", "asia"].map((region) => contend(region, "contested")));
    expect(new Set(holders).size).toBe(1);
    await expect(follow("redis-cli -e -h eu-1 -p 7401 ping")).rejects.toThrow(/TLS|reset|closed/);
    const [fastestMs] = (await follow("redis -h us-1 --latency", "eu-1")).split(" ");
    expect(Number(fastestMs)).toBeGreaterThanOrEqual(ROUND_TRIP_MS);
  });

  test("take a lock and add a user while the oldest region is isolated, and that region catches up afterward", async () => {
    // Among the regions that bootstrap a cluster, the first in alphabetical order is the oldest.
    machines.lab.uplink("asia", "down");
    await soon(() => follow(block("acl setuser")));
    expect(await contend("eu", "lock:report")).toBe("ann");
    await expectRefusals("asia");
    for (const region of ["eu", "us"]) await count(region);
    await untilReply("eu", "hget visits sum", "2");
    await untilReply("asia", "get session:ann", "hello");
    await expect(follow("kvorum status")).rejects.toThrow("asia");

    machines.lab.uplink("asia", "up");
    await count("asia");
    for (const region of ["eu", "us", "asia"]) await expectAllData(region);
    await untilHealthy();
  });

  test("rebuild the oldest region after it has lost all disks", async () => {
    await destroy("asia");
    expect(await contend("us", "while-destroyed")).toBe("us");
    await untilReply("us", "acl setuser rescuer on", "OK");
    await follow(block("for machine in asia-1"));
    await expectAllData("asia");
    expect(await contend("asia", "while-destroyed")).toBe("us");
    await untilHealthy();
  });

  test("replace the oldest region with a new one, then survive the isolation of the next oldest", async () => {
    machines.lab.uplink("asia", "down");
    await destroy("asia");
    await soon(() => follow(block("region lost")));
    await expectAllData("us");
    expect(await machines.output(block("region add au"))).toMatch(/au is serving clients$/);
    await expectAllData("au");
    await untilHealthy();
    await expectToOutlast("eu", "au");
  });

  testAnyRegionCanFail(deploymentOf("au", "eu", "us"));
});

describe("two regions and a witness", NEEDS, () => {
  useRegions(["eu", "us", "witness", "au"]);
  const archive = "--from /var/lib/kvorum-backup/archive --identity /etc/kvorum-backup/backup.key";

  test("take at most 25 commands on seven machines, with a backup of both regions", async () => {
    const script = ["--witness tie", "export KVORUM_SERVER", "session:ann", "backup/install.sh"]
      .map(block)
      .join("");
    expect(countCommands(block("npm install") + script)).toBeLessThanOrEqual(25);
    await machines.output(script);
    expect(await follow("ls orchard/*.sh | wc -l")).toBe("7");
    await soon(() =>
      follow(
        `ssh root@tie 'for region in eu us; do grep "backup is complete" /var/lib/log-backup-$region || exit; done'`,
      ),
    );
    expect(await follow(`ssh root@tie kvorum backup history session:ann ${archive}`)).toContain("hello");
    await soon(async () => expect(await follow("kvorum status")).not.toContain("warning"));
  });

  test("the witness stores database 0", async () => {
    await untilReply("eu", "get session:ann", "hello");
    const search = 'grep -rahoE "lock:report|session:ann" /var/lib/kvorum | sort -u';
    await soon(async () => expect(await follow(`ssh root@tie '${search}'`)).toBe("lock:report\nsession:ann"));
  });

  test("commands need no options on a member's machine", async () => {
    await soon(() => follow("ssh root@tie kvorum status"));
    for (const options of ["", "--server eu-1:7401"])
      expect(await follow(`ssh root@us-2 kvorum get session:ann ${options}`)).toBe("hello");
    await expect(follow("ssh root@us-2 'cd /; setpriv --reuid 65534 kvorum status'")).rejects.toThrow(
      "with sudo",
    );
  });

  test("Prometheus finds and scrapes all nine members", needs("promtool"), async () => {
    await follow("ssh root@tie 'id prometheus || /usr/sbin/useradd --system prometheus'");
    await follow(blockWith(folder, ["guides/monitor.md"], "user set monitor").replace("@metrics", "@tie"));
    await follow(
      "ssh root@tie 'prometheus --config.file /etc/prometheus/orchard/scrape.yaml >log 2>&1 & echo $! >pid'",
    );
    await soon(async () =>
      expect(await follow("promtool query instant http://10.79.0.7:9090 'sum(up)'")).toContain("=> 9 @"),
    );
    await follow("ssh root@tie 'kill $(cat pid)'");
  });

  testAnyRegionCanFail(deploymentOf("eu", "us", "witness"));

  test("a lost region gets no new certificates, and the printed steps replace it", async () => {
    await soon(() => follow("kvorum restart-safe tie --dry-run"));
    await destroy("eu");
    await expect(follow("kvorum restart-safe tie --dry-run")).rejects.toThrow("the witness's vote");
    await soon(() => follow(block("region lost").replace("asia", "eu")));
    const revoked = await follow("cat orchard/certs/eu-1.pem");
    expect((await follow("kvorum setup orchard --renew")).match(/(?<=root@)\S+/g)).toEqual([
      ...namesIn("us"),
      "tie",
    ]);
    expect(await follow("cat orchard/certs/eu-1.pem")).toBe(revoked);
    await followSetup("au/au-1 au/au-2 au/au-3");
    expect(await follow("ssh root@tie sh < orchard/backup/install.sh")).toMatch(
      /stopped the backup of eu[^]*started the backup of us au/,
    );
    await untilReply("au", "get session:ann", "hello");
    await expectToSurvive(deploymentOf("au", "us", "witness"), "us", "isolated");
  });

  test("once the other old region is lost too, the new one does not depend on the witness", async () => {
    await destroy("us");
    const inAu = (command: string) => follow(`kvorum ${command} --server au-1:7401`);
    await soon(() => inAu("region lost us --yes"));
    await soon(async () => expect(await inAu("region list")).toMatch(/witness \(witness\) +3 +voting/));
    await destroy("witness");
    expect(await contend("au", "lock:other")).toBe("au");
    await inAu("namespace create carts --policy strong --regions au");
  });
});

describe("a cluster that began in one region", NEEDS, () => {
  useRegions(["eu", "us", "witness"], 2);

  test("gets a second region and a witness by the printed steps", async () => {
    // After losing its disk, each of these machines waits for the second process of the other.
    await follow("for machine in eu-1 eu-2; do ssh root@$machine 'echo 4 >/etc/cores'; done");
    await machines.output(block("asia/asia-1").replaceAll(/ (asia|us)[\w/-]+/g, ""));
    await untilReply("eu", "set greeting hello", "OK");
    await soon(async () => expect(await follow("kvorum status")).toContain("all 5 members are serving"));
    await follow("kvorum moves --wait");
    await followSetup("us/us-1 us/us-2 us/us-3 --witness tie");
    const advice = /kvorum namespace regions default .*/;
    const command = await soon(async () => {
      const status = await follow("kvorum status");
      expect(status).toMatch(advice);
      return advice.exec(status)?.[0] ?? "";
    });
    expect(await follow(command)).toContain("default is in eu and us and witness");
    await untilReply("us", "get greeting", "hello");
  });

  test("lets the user of the connect guide take a lock in the new region", async () => {
    await machines.output(blockWith(folder, ["guides/connect.md"], "user set shop"));
    const password = await follow("cat shop.password");
    const lock = `--user shop --pass ${password} --no-auth-warning set lock:shop ann nx get`;
    await soon(async () => expect(await redis("us", lock)).toBe("ann"));
  });

  test("survives the loss of its first region, which then recovers", async () => {
    await expectToSurvive(deploymentOf("eu", "us", "witness"), "eu", "destroyed");
  });

  test("is still reached through its directory, which forgets machines that had joined later", async () => {
    await destroy("witness");
    await soon(() => follow("kvorum region lost witness --yes"));
    expect(await follow("kvorum setup orchard")).toContain("no longer members: tie.");
    await followSetup("--witness tie");
    await destroy("eu");
    expect(await machines.output("kvorum get greeting --config orchard/kvorum.yaml")).toBe("hello");
  });
});

/** Runs `kvorum` on a machine of `region`, against a member of that region. */
function kvorumIn(region: string, command: string): Promise<string> {
  return follow(`kvorum ${command} --server ${region}-1:7401`, `${region}-1`);
}

describe("two regions that are 300 ms apart", NEEDS, () => {
  useRegions(["eu", "us", "au"], 300);

  test("are reached by each other, the command and the client, and listen on IPv6 too", async () => {
    await machines.output(block("asia/asia-1").replaceAll(/ asia[\w/-]+/g, ""));
    await untilReply("eu", "set greeting hello", "OK");
    await untilReply("us", "get greeting", "hello");
    expect(await follow("redis -h ::1 ping", "us-1")).toBe("PONG");
    const program = `
      import { readFileSync as read } from "node:fs";
      import { connect } from "${new URL("../../../packages/client/dist/index.js", import.meta.url).href}";
      const [password, ca] = [read("orchard/password", "utf8").trim(), read("orchard/certs/ca.pem")];
      const store = await connect({ seeds: ["us-1:7401"], password, tls: { ca }, timeoutMs: 30000 });
      await store.close();`;
    await follow(`node --input-type=module -e '${program}'`);
  });

  test("replace a disk in an isolated region, where a revoked password stays revoked", async () => {
    for (const password of ["old", "new"]) {
      await untilReply("eu", `acl setuser app on resetpass '>${password}' '~*' +@read`, "OK");
      await untilReply("us", `--user app --pass ${password} get greeting`, "hello");
    }
    machines.lab.uplink("us", "down");
    await follow("ssh root@us-2 'kill -9 $(cat /var/lib/pid); rm -rf /var/lib/pid /var/lib/kvorum'");
    await follow("ssh root@us-2 systemctl enable --now kvorum");
    await untilReply("us", "--user app --pass new get greeting", "hello");
    await expect(redis("us", "auth app old")).rejects.toThrow("WRONGPASS");
    await soon(() => follow("ssh root@us-2 grep peer-unreachable /var/lib/log"));
  });

  test("report a split brain on both sides, which the documented steps resolve", async () => {
    await soon(() => kvorumIn("eu", "region lost us --yes"));
    await soon(() => kvorumIn("us", "region lost eu --yes"));
    await untilReply("us", "set only-in-us saved", "OK");
    machines.lab.uplink("us", "up");
    for (const region of ["eu", "us"]) {
      await soon(() => expect(kvorumIn(region, "status")).rejects.toThrow(/ended with 1:[^]*Split brain/));
      await soon(() => follow(`ssh root@${region}-1 grep split-brain /var/lib/log`));
      expect(await redis(region, "kv.admin overview")).toContain("has split in two");
    }
    await follow(blockWith(folder, ["runbooks/split-brain.md"], "> us-default.ndjson"));
    await untilHealthy();
    await follow(blockWith(folder, ["runbooks/split-brain.md"], "kvorum import"));
    await follow(block("region add au"));
    expect(await soon(() => kvorumIn("au", "get only-in-us --namespace from-us"))).toBe("saved");
    await untilHealthy();
  });
});
