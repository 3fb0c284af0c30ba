/** Checks what `kvorum setup` writes and refuses. tests/processes/production-page.nightly.test.ts runs the installers. */
import { X509Certificate } from "node:crypto";
import { mkdtempSync, readdirSync, readFileSync, renameSync, rmSync, statSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { parseConfigText } from "@kvorum/server";
import { afterEach, beforeEach, expect, test } from "vitest";
import { run } from "./program.ts";
import { pipe } from "./terminal.fixture.ts";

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
  const names = readdirSync(dir, { recursive: true, encoding: "utf8" }).filter((name) => name !== "certs");
  return Object.fromEntries(names.map((name) => [name, read(name)]));
}

function machinesIn(region: string, length = 3): string[] {
  return Array.from({ length }, (_, at) => `${region}/${region}-${at + 1}`);
}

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
  for (const name of ["password", "certs/ca.key", "db-1.sh"])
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
  expect((await setup("orchard", "eu/a=x", "eu/b=y", "eu/fd00::3=z", ...machinesIn("us"))).code).toBe(0);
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
  const { text } = await setup("orchard", "region-1/late", ...machinesIn("us"), ...machinesIn("au"));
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
  for (const name of ["password", "certs/ca.pem", "certs/ca.key"]) {
    renameSync(join(dir, name), join(dir, "away"));
    expect((await setup("orchard", "c=west")).text).toContain(`${name} is missing`);
    expect((await setup("orchard")).code).toBe(name === "certs/ca.key" ? 0 : 4);
    renameSync(join(dir, "away"), join(dir, name));
  }
  expect(files()).toEqual(before);

  expect((await setup("orchard", "a", "c=west")).text).toContain("c will join orchard");
  expect(files()).toMatchObject(before);
  expect(read("join-c.yaml")).toContain('join: ["a:7401","b:7401"]');
});

test("an added machine requires client certificates like the others, and gets a new certificate when it is added again", async () => {
  await setup("orchard", "db-1");
  writeFileSync(
    join(dir, "kvorum.yaml"),
    read("kvorum.yaml").replace("tls: {}", "tls: { clientCertificates: require }"),
  );
  await setup("orchard", "db-2");
  expect(read("db-2.sh")).toContain("clientCertificates: require");
  const first = read("certs/db-2.pem");
  await setup("orchard", "db-2");
  expect(read("db-2.sh")).not.toContain(first);
});
