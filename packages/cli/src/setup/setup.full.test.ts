/**
 * Checks what `kvorum setup` writes and refuses. tests/processes/manual/production-page.nightly.test.ts runs
 * the installers.
 */
import { execFileSync } from "node:child_process";
import { X509Certificate } from "node:crypto";
import { mkdtempSync, readdirSync, readFileSync, renameSync, rmSync, statSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { parseConfigText } from "@kvorum/server";
import { afterEach, beforeEach, expect, test } from "vitest";
import { run } from "../program.ts";
import { textLike } from "../fixtures/matching.fixture.ts";
import { pipe } from "../fixtures/terminal.fixture.ts";

let dir: string;
beforeEach(() => void (dir = mkdtempSync(join(tmpdir(), "kvorum-setup-"))));
afterEach(() => rmSync(dir, { recursive: true }));

async function setup(...words: string[]): Promise<{ code: number; text: string }> {
  let text = "";
  const add = (more: string | Uint8Array): void => void (text += String(more));
  const code = await run(["setup", ...words, "--dir", dir], pipe({ out: add, err: add }));
  return { code, text };
}

function read(name: string): string {
  return readFileSync(join(dir, name), "utf8");
}

function files(): Record<string, string> {
  const names = readdirSync(dir, { recursive: true, encoding: "utf8" }).filter((name) =>
    statSync(join(dir, name)).isFile(),
  );
  return Object.fromEntries(names.map((name) => [name, read(name)]));
}

function machinesIn(region: string, length = 3): string[] {
  return Array.from({ length }, (_, at) => `${region}/${region}-${at + 1}`);
}

const TWO_REGIONS = [...machinesIn("eu"), ...machinesIn("us")];

test("addresses and zones appear in the configuration and the certificates; secrets are private", async () => {
  expect((await setup("orchard", "DB-1=north", "10.0.0.2=south", "fd00::3=7")).code).toBe(0);
  const self = { member: "db-1", source: "test" };
  const { topology } = await parseConfigText({ source: "", text: read("kvorum.yaml"), baseDir: dir, self });
  expect(topology.members.map(({ name, zone, peer }) => [name, zone, peer.host])).toEqual([
    ["db-1", "north", "db-1"],
    ["10.0.0.2", "south", "10.0.0.2"],
    ["fd00--3", "7", "fd00::3"],
  ]);
  expect(new X509Certificate(read("certs/fd00--3.pem")).checkIP("fd00::3")).toBe("fd00::3");
  for (const name of ["password", "certs/ca.key", "db-1.sh", "backup/install.sh", "prometheus/password"])
    expect(statSync(join(dir, name)).mode & 0o777).toBe(0o600);
  const keys = Object.entries(files()).filter(([name]) => name.endsWith(".key"));
  expect(keys.filter(([, key]) => read("db-1.sh").includes(key)).map(([name]) => name)).toEqual([
    "certs/db-1.key",
  ]);
});

test("--policy sets the policy of the namespace default, which a later run cannot change", async () => {
  expect((await setup("orchard", "a", "--policy", "merge")).code).toBe(0);
  const self = { member: "a", source: "test" };
  const { topology } = await parseConfigText({ source: "", text: read("kvorum.yaml"), baseDir: dir, self });
  expect(topology.namespaces).toMatchObject([{ name: "default", policy: "merge", n: 3 }]);
  const before = files();
  expect((await setup("orchard", "b", "--policy", "lww")).text).toContain("has the policy merge");
  expect(files()).toEqual(before);
  expect((await setup("orchard", "b", "--policy", "merge")).code).toBe(0);
});

test("regions appear in the configuration, and only some of them may have zones", async () => {
  expect(
    (await setup("orchard", "--policy", "merge", "eu/a=x", "eu/b=y", "eu/fd00::3=z", ...machinesIn("us")))
      .code,
  ).toBe(0);
  const self = { member: "a", source: "test" };
  const { topology } = await parseConfigText({ source: "", text: read("kvorum.yaml"), baseDir: dir, self });
  expect(topology.members.map(({ region }) => region).join()).toBe("eu,eu,eu,us,us,us");
  const before = files();
  expect((await setup("orchard", "us/a")).text).toContain("cannot move to us");
  expect((await setup("orchard", "d")).text).toContain("the other machines are in eu, us");
  expect((await setup("orchard", "su/d")).text).toContain("check the region's spelling");
  expect(files()).toEqual(before);
});

test("regions are added one at a time, and each member that joins can find the cluster through any region", async () => {
  await setup("orchard", ...machinesIn("region-1", 16));
  await setup("orchard", "early");
  const { text } = await setup(
    "orchard",
    "--policy",
    "merge",
    "region-1/late",
    ...machinesIn("us"),
    ...machinesIn("au"),
  );
  expect(text.match(/(?<=ssh root@)\S+|(?<=region )add .*(?= --config)/g)?.join(", ")).toBe(
    "add au, au-1, au-2, au-3, add au --wait, add us, us-1, us-2, us-3, add us --wait, late",
  );
  for (const name of ["early", "late", "us-2"])
    expect(read(`${name}.sh`)).toContain('join: ["region-1-1:7401","us-1:7401","au-1:7401",');
  expect(read("join-us-1.yaml")).not.toMatch(/^join: .*us-1/m);
});

test.each([
  [["orchard"], "for a new cluster: kvorum setup orchard db-1"],
  [["orchard", "db-1", "--renew"], "run this from the directory of the original setup"],
  [["orchard", "db-1", "--policy", "crdt"], "merge"],
  [["orchard", ...machinesIn("eu"), "--witness", "tie"], "needs two other regions"],
  [["orchard", ...TWO_REGIONS, "--witness", "eu/tie"], "cannot share the region eu"],
  [["orchard", "db-1", "--extra-name", "lb:7401"], "without a port"],
  [["orchard", "db-1", "--backup-to", "/a;b"], "s3://BUCKET/PREFIX"],
  [["orchard", "db-1", "--backup-to", "s3://bucket/env=prod"], "invalid S3 location"],
  [["orchard", "db-1", "--backup-to", "s3://My_Bucket/prod"], "invalid S3 location"],
  [["orchard", "db-1", "--backup-workers", "257"], "256"],
  [["..", "db-1"], "is not a valid name for a cluster"],
  [["orchard", "root@db-1"], "without user or port"],
  [["orchard", "db-1:7401"], "without user or port"],
  [["orchard", "a".repeat(65)], "1 to 64"],
  [["orchard", "db.p2"], "is reserved for additional processes"],
  [["orchard", "ca"], "cannot be called 'ca'"],
  [["orchard", "db-1", "DB-1"], "listed twice"],
  [["orchard", "db-1="], "is not a valid name for a zone"],
  [["orchard", "db-1=north", "db-2"], "db-2=ZONE"],
  [["orchard", "eu/a=north", "eu/b"], "eu/b=ZONE"],
  [["orchard", "eu/a", "b"], "use REGION/b; the other machines are in eu"],
  [["orchard", "/a"], "is not a valid name for a region"],
  [["orchard", "eu/north/a"], "eu/db-1"],
  [["orchard", "10.0.0.1/24"], "REGION/10.0.0.1"],
  [["orchard", "eu/a", "us/a"], "listed twice"],
  [["orchard", ...machinesIn("eu"), "us/a", "us/b"], "us needs at least 3 machines, but has 2"],
  [["orchard", ..."abcdefghi".split("").flatMap((region) => machinesIn(region))], "9 regions"],
])("%j is refused, and nothing is written", async (words, advice) => {
  const { code, text } = await setup(...words);
  expect(text).toContain(advice);
  expect(code).toBe(2);
  expect(files()).toEqual({});
});

test("a later run keeps all files, and never creates a second CA or password", async () => {
  expect((await setup("orchard", "a=north", "b=south")).text).toContain("fewer than three machines");
  const before = files();
  expect((await setup("orchard", "a", "b=south")).text).toContain("No machines were added");
  expect((await setup("orchard", "a=south")).text).toContain("cannot move to south");
  expect((await setup("orchard", "c")).text).toContain("c=ZONE");
  expect((await setup("grove", "c=west")).text).toContain("belongs to cluster orchard");
  for (const name of ["password", "certs/ca.pem", "certs/ca.key", "backup/backup.key"]) {
    renameSync(join(dir, name), join(dir, "away"));
    expect((await setup("orchard", "c=west")).text).toContain(`${name} is missing`);
    expect((await setup("orchard")).code).toBe(name === "certs/ca.key" ? 0 : 4);
    renameSync(join(dir, "away"), join(dir, name));
  }
  expect(files()).toEqual(before);

  expect((await setup("orchard", "a", "c=west")).text).toContain("c will join orchard");
  const kept = Object.entries(before).filter(([name]) => !/setup.json|install.sh/.test(name));
  expect(files()).toMatchObject(Object.fromEntries(kept));
  expect(read("join-c.yaml")).toContain('join: ["a:7401","b:7401"]');
});

test("the backup has one worker by default, and a later run keeps a chosen number", async () => {
  await setup("orchard", "db-1");
  expect(read("backup/install.sh")).toContain("\nworkers=1\n");
  expect((await setup("orchard", "--backup-workers", "8")).text).toContain("also pass a new --backup-to");
  await setup("orchard", "db-2");
  expect(read("backup/install.sh")).toContain("\nworkers=8\n");
});

test("an added machine requires client certificates like the others, and gets a new certificate when it is added again", async () => {
  await setup("orchard", "db-1");
  writeFileSync(
    join(dir, "kvorum.yaml"),
    read("kvorum.yaml").replace("tls: {}", "tls: { clientCertificates: require }"),
  );
  await setup("orchard", "db-2");
  expect(read("db-2.sh")).toContain("clientCertificates: require");
  expect(read("backup/install.sh")).toContain(read("certs/user-backup.key"));
  expect(read("prometheus/scrape.yaml")).toContain("user-monitor.key");
  const first = read("certs/db-2.pem");
  await setup("orchard", "db-2");
  expect(read("db-2.sh")).not.toContain(first);
});

test("several regions get one database with the default policy, which stays off a witness", async () => {
  const { text } = await setup("orchard", ...TWO_REGIONS, "--witness", "at/tie");
  expect(text).toMatch(
    /kvorum init .*\n.*unless the witness stores.*\n +kvorum namespace regions default all /,
  );
  const self = { member: "eu-1", source: "test" };
  const { topology } = await parseConfigText({ source: "", text: read("kvorum.yaml"), baseDir: dir, self });
  expect(topology.namespaces).toMatchObject([{ name: "default", policy: "siblings", regions: [2, 3] }]);
});

test("a cluster grows to several regions without a change of policy or a second database", async () => {
  await setup("orchard", ...machinesIn("eu"));
  const { code, text } = await setup("orchard", ...machinesIn("us"));
  expect(code).toBe(0);
  expect(text).toContain("kvorum region add us");
  expect(text).not.toMatch(/kvorum namespace|merge/);
});

test.each(["merge", "strong"])(
  "with %s in database 0, database 1 has the other policy, and a witness stores only the strong one",
  async (policy) => {
    await setup("orchard", "--policy", policy, ...TWO_REGIONS, "--witness", "at/tie");
    const parse = (member: string, process: number) =>
      parseConfigText({
        source: "",
        text: read("kvorum.yaml"),
        baseDir: dir,
        self: { member, source: "test" },
        process,
      });
    const [{ topology }, third] = [await parse("eu-1", 1), await parse("tie", 3)];
    expect(topology.namespaces).toMatchObject([{ name: "default", policy }, { database: 1 }]);
    expect(
      Object.fromEntries(topology.namespaces.map((each) => [each.policy, each.regions ?? "all"])),
    ).toEqual({ merge: [2, 3], strong: "all" });
    expect(topology.regions.map(({ isWitness }) => isWitness)).toEqual([true, false, false]);
    expect(third).toMatchObject({
      self: 9,
      join: [],
      listen: { peer: { port: 7603 } },
      topology: { digest: topology.digest },
    });
  },
);

/**
 * Runs the sizing step of an installer on a machine that can give `mib` MiB to its member. Returns
 * `memoryBytes` and `processes`.
 */
function sizesOf(name: string, cores: number, mib: number): string {
  const [sized, call] = [/^sized\(\)[^]*?^}/m, /config=\$\(sized [^]*?'\)$/m].map(
    (part) => part.exec(read(`${name}.sh`))?.[0],
  );
  const script = `nproc() { echo ${cores}; }; node() { echo ${mib}; }; ${sized}; ${call}; echo "$config"`;
  return (
    execFileSync("sh", ["-ec", script], { encoding: "utf8" })
      .match(/(?<=^ *(memoryBytes|processes): )\d+/gm)
      ?.join(" ") ?? ""
  );
}

test("an installer sizes its member for the machine, except for the settings that the operator has chosen", async () => {
  const GIB = 2 ** 30;
  await setup("orchard", "a", "b");
  expect(sizesOf("b", 1, 256)).toBe(`${GIB / 2} 1`);
  expect(sizesOf("b", 8, 12_288)).toBe(`${12 * GIB} 4`);
  expect(sizesOf("b", 16, 3072)).toBe(`${3 * GIB} 3`);
  expect(sizesOf("b", 128, 786_432)).toBe(`${128 * GIB} 8`);
  const edited = read("kvorum.yaml").replace('host: "a"', 'host: "a"\n    processes: 3');
  writeFileSync(join(dir, "kvorum.yaml"), `${edited}memoryBytes: ${2 * GIB}\n`);
  await setup("orchard");
  expect([sizesOf("a", 16, 12_288), sizesOf("b", 16, 12_288)]).toEqual([`3 ${2 * GIB}`, `3 2 ${2 * GIB}`]);
});

test("extra names reach existing, renewed and later certificates, whichever command adds them", async () => {
  const namesIn = (name: string) => new X509Certificate(read(`certs/${name}.pem`)).subjectAltName;
  await setup("orchard", "a");
  await setup("orchard", "--extra-name", "DB.example.com");
  expect(namesIn("a")).toContain("DNS:db.example.com");
  const create = [
    "certs",
    "create",
    "--config",
    join(dir, "kvorum.yaml"),
    "--extra-name",
    "*.lb.test",
    "--extra-name",
    "10.0.0.9",
  ];
  const quiet = pipe({ out: () => undefined, err: () => undefined });
  await run(create, quiet);
  const before = files();
  await run(create, quiet);
  expect(files()).toEqual(before);
  await setup("orchard", "b", "--renew");
  for (const name of ["a", "b"])
    expect(namesIn(name)).toContain("DNS:db.example.com, DNS:*.lb.test, IP Address:10.0.0.9");
});

test("the documented rotation of the CA also covers a machine that was added later", async () => {
  await setup("orchard", "a");
  await setup("orchard", "b");
  const oldCa = read("certs/ca.pem");
  const quiet = pipe({ out: () => undefined, err: () => undefined });
  expect(
    await run(["certs", "create", "--new-authority", "--yes", "--config", join(dir, "kvorum.yaml")], quiet),
  ).toBe(0);
  await setup("orchard");
  expect(read("b.sh")).toContain(read("certs/ca.pem"));
  await setup("orchard", "--renew");
  writeFileSync(join(dir, "certs/ca.pem"), read("certs/ca.pem").replace(oldCa, ""));
  await setup("orchard");
  const { publicKey } = new X509Certificate(read("certs/ca.pem"));
  for (const name of ["a", "b"]) {
    expect(new X509Certificate(read(`certs/${name}.pem`)).verify(publicKey)).toBe(true);
    expect(read(`${name}.sh`)).not.toContain(oldCa);
  }
});

test("the printed commands name each file as one word of the shell", async () => {
  const folder = join(dir, "Ann's files");
  const commandsOf = async (...words: string[]): Promise<string[]> => {
    let text = "";
    await run(
      ["setup", "orchard", ...words, "--dir", folder],
      pipe({ out: (more) => (text += String(more)) }),
    );
    return text.split("\n").filter((line) => /^ {2}(kvorum|ssh) /.test(line));
  };
  const commands = [...(await commandsOf("db-1")), ...(await commandsOf("--policy", "merge"))];
  expect(commands.join("\n")).toContain("# read the preview");
  const stubs = `set -e; ssh() { :; }; kvorum() { for last; do case $last in */*) test -f "$last" ;; esac; done; echo "$last"; }`;
  const lastWords = execFileSync("sh", ["-c", [stubs, ...commands].join("\n")], { encoding: "utf8" });
  expect(new Set(lastWords.trim().split("\n"))).toEqual(new Set([join(folder, "kvorum.yaml")]));
});

test("files that were saved on Windows give the same installers", async () => {
  await setup("orchard", "db-1");
  writeFileSync(join(dir, "backup", "env"), "AWS_REGION=eu-west-1\nAWS_ACCESS_KEY_ID=key\n");
  await setup("orchard");
  const before = [read("db-1.sh"), read("backup/install.sh")];
  for (const name of ["kvorum.yaml", "setup.json", "certs/ca.pem", "backup/env", "backup/backup.key"])
    writeFileSync(join(dir, name), `\ufeff${read(name).replaceAll("\n", "\r\n")}`);
  writeFileSync(join(dir, "password"), read("password").replace("\n", "\r\n"));
  expect((await setup("orchard")).code).toBe(0);
  expect([read("db-1.sh"), read("backup/install.sh")]).toEqual(before);
  writeFileSync(join(dir, "password"), `${read("password")}\r\n`);
  expect(await setup("orchard")).toMatchObject({ code: 2, text: textLike(/password has a blank line/) });
});
