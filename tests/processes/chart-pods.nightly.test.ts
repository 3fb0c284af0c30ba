/** Runs the containers that the chart renders through the procedures of docs/kubernetes.md. Each test continues the previous one. */
import { mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { eventually, needs } from "@kvorum/testkit";
import { afterAll, beforeAll, describe, expect, test } from "vitest";
import { Pods } from "./chart-pods.fixture.ts";
import { render } from "./chart.fixture.ts";
import { blockWith, buildImage, output, podman, soon } from "./containers.fixture.ts";

const NAME = `kvorum-pods-${process.pid}`;
const IMAGE = `localhost/${NAME}:test`;
const FOUNDERS = ["kvorum-0", "kvorum-1", "kvorum-2"];
const KEYS = Array.from({ length: 300 }, (_, at) =>
  JSON.stringify({ key: `key:${at}`, value: `value ${at}` }),
);

describe("the chart's pods", needs("helm", "containers"), () => {
  let dir: string;
  let pods: Pods;

  async function deploy(replicas: number): Promise<void> {
    const image = `image.repository=localhost/${NAME},image.tag=test`;
    const backup = "backup.to=/backup/shop,backup.claim=archive,backup.args={--every,1s}";
    pods.objects = await render(
      "--set",
      `${image},${backup},zones={a,b,c},config.partitions=32,replicas=${replicas}`,
    );
  }

  const kvorum = (...words: string[]) => pods.exec("kvorum-0", "kvorum", ...words);

  const untilReady = (pod: string) =>
    soon(async () => expect(await pods.probe(pod, "readinessProbe")).toBe(200));

  async function expectKeys(...words: string[]): Promise<void> {
    expect((await kvorum("export", ...words)).trim().split("\n").toSorted()).toEqual(KEYS.toSorted());
  }

  /** Expects that all keys can be read, and that every replica has them. */
  async function expectReplicas(): Promise<void> {
    await expectKeys();
    await soon(() => kvorum("verify"));
  }

  beforeAll(async () => {
    dir = mkdtempSync(join(tmpdir(), "kvorum-pods-"));
    pods = new Pods(dir, NAME);
    await podman("network", "create", NAME);
    await buildImage(dir, IMAGE);
    for (const secret of ["kvorum-tls", "kvorum-password"]) mkdirSync(join(dir, secret));
    const recipe = blockWith(join(dir, "package"), "kubernetes.md", "openssl req").replace(/kubectl[^]*/, "");
    await output("sh", ["-ec", recipe], { cwd: join(dir, "kvorum-tls") });
    writeFileSync(join(dir, "kvorum-password", "password"), "a password\n");
  });

  afterAll(async () => {
    await pods.remove();
    await podman("network", "rm", NAME);
    await podman("rmi", IMAGE);
    rmSync(dir, { recursive: true });
  });

  test("live at once, and become ready when the Job has founded the cluster", async () => {
    await deploy(3);
    await pods.start("Job", "init");
    await pods.start("StatefulSet", "kvorum-0");
    await soon(async () => expect(await pods.probe("kvorum-0", "startupProbe")).toBe(200));
    expect(await pods.probe("kvorum-0", "livenessProbe")).toBe(200);
    expect(await pods.probe("kvorum-0", "readinessProbe")).toBe(503);
    for (const pod of FOUNDERS.slice(1)) await pods.start("StatefulSet", pod);
    expect(await pods.ended("init")).toBe(0);
    for (const pod of FOUNDERS) await untilReady(pod);
    await pods.start("Deployment", "backup");
    writeFileSync(join(pods.volume("kvorum-0", "config"), "keys"), `${KEYS.join("\n")}\n`);
    await kvorum("import", "/etc/kvorum/keys");
    await expectKeys();
  });

  test("hold a stop back while another member is away, and refill a lost volume", async () => {
    await pods.remove(["kvorum-1"]);
    rmSync(pods.volume("kvorum-1", "data"), { recursive: true });
    const said = join(pods.volume("kvorum-2", "data"), "hook.log");
    const logged = ["sh", "-c", '"$@" >/var/lib/kvorum/hook.log 2>&1', "sh"];
    const hook = pods.exec("kvorum-2", ...logged, ...pods.preStopOf("kvorum-2"));
    await eventually(() => expect(readFileSync(said, "utf8")).toContain("waiting: kvorum-2 must stay"));
    expect(await pods.probe("kvorum-2", "readinessProbe")).toBe(200);
    await pods.start("StatefulSet", "kvorum-1");
    await hook;
    expect(await pods.probe("kvorum-1", "readinessProbe")).toBe(200);
    await pods.remove(["kvorum-2"]);
    await pods.start("StatefulSet", "kvorum-2");
    await untilReady("kvorum-2");
    await expectReplicas();
  });

  test("join when replicas is raised, and again after a lost volume", async () => {
    await deploy(4);
    await pods.start("StatefulSet", "kvorum-3");
    await kvorum("moves", "--wait", "kvorum-3");
    await pods.remove(["kvorum-3"]);
    rmSync(pods.volume("kvorum-3", "data"), { recursive: true });
    await pods.start("StatefulSet", "kvorum-3");
    await untilReady("kvorum-3");
    await expectReplicas();
  });

  test("hand their data over before replicas is lowered, and can join again under the same name", async () => {
    await kvorum("member", "remove", "kvorum-3");
    await kvorum("moves", "--wait");
    expect(await pods.ended("kvorum-3")).toBe(4);
    // A kubelet restarts the removed member until replicas is lowered, and that must not bring it back.
    await pods.remove(["kvorum-3"]);
    await pods.start("StatefulSet", "kvorum-3");
    expect(await pods.ended("kvorum-3")).toBe(4);
    await soon(async () => expect(await kvorum("members")).not.toContain("kvorum-3"));
    await pods.remove(["kvorum-3"]);
    rmSync(pods.volume("kvorum-3", "data"), { recursive: true });
    await expectReplicas();
    await pods.start("StatefulSet", "kvorum-3");
    await untilReady("kvorum-3");
    await kvorum("moves", "--wait", "kvorum-3");
    await expectKeys();
  });

  test("keep a backup that restores every key", async () => {
    const inBackup = (...words: string[]) =>
      pods.exec("backup", "kvorum", ...words, "--from", "/backup/shop");
    await soon(() => inBackup("backup", "verify", "--drill"));
    await inBackup("restore", "--at", "latest", "--namespace", "default", "--into", "copy");
    await expectKeys("--namespace", "copy");
  });
});
