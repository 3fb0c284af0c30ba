/**
 * Runs each library of docs/libraries.md, unmodified and with the settings of its row, while one of three members hangs.
 *
 * A check (`libraries/checks.mjs`, `libraries/checks.py`) is a process that repeats one round, with new keys each time. It prints
 * a line after its first round, and the member is paused in the midst of the next ones. Its standard input is then closed, after
 * which it runs one more whole round.
 */
import { spawn } from "node:child_process";
import { once } from "node:events";
import { text } from "node:stream/consumers";
import { eventually, LocalCluster, needs, orHang } from "@kvorum/testkit";
import { afterAll, beforeAll, expect, onTestFinished, test } from "vitest";
import { LIBRARIES, checkOf, installLibraries } from "./libraries.fixture.ts";
import { field } from "./requests.fixture.ts";

const HUNG = 3;
const withPython = !needs("python-venv").skip;

let cluster: LocalCluster;
/** For each member, a hash tag whose keys have that member as their first replica, and so as their proposer. */
const tags = new Map<unknown, string>();

beforeAll(async () => {
  await installLibraries(withPython);
  cluster = await LocalCluster.start({ options: ["--allow-flush", "--namespace", "cache:lww"] });
  // The longest timeout, so that a busy machine fails no request. One that waits for the hung member still fails.
  for (const member of cluster.members) cluster.configure(member, "limits: { timeoutMsDefault: 60000 }");
  await cluster.do("stop", ...cluster.members);
  await cluster.mend();
  const client = await cluster.connected(1);
  await eventually(() =>
    client.call("KV.ADMIN", "SET-NAMESPACE", "cache", "SEVERAL-KEYS", "batch", "DATABASE", "1"),
  );
  for (let tag = 0; tags.size < cluster.members.length; tag++) {
    const [first] = field(await client.call("KV.EXPLAIN", `{${tag}}`), "replicas") as unknown[];
    tags.set(first, `{${tag}}`);
  }
  const other = await cluster.connected(2);
  await eventually(() => other.select(1));
});
afterAll(() => cluster.dispose());

for (const library of LIBRARIES)
  test(`${library.name} works`, library.isPython ? needs("python-venv") : {}, async () => {
    await cluster.mend();
    const database = library.needsBatch ? 1 : 0;
    const urls = cluster
      .others(HUNG)
      .map((member) => `redis://127.0.0.1:${cluster.port(member)}/${database}`);
    const [program, ...words] = checkOf(library);
    const check = spawn(program, [...words, ...urls, ...tags.values()]);
    onTestFinished(() => void check.kill("SIGKILL"));
    const ended = Promise.all([once(check, "exit"), text(check.stderr)]);
    await orHang("the first round has ended", Promise.race([once(check.stdout, "data"), ended]));
    await cluster.do("pause", HUNG);
    check.stdin.end();
    const [, errors] = await orHang("the last round has ended", ended);
    expect({ code: check.exitCode, errors }).toEqual({ code: 0, errors: "" });
    expect(cluster.died()).toEqual([]);
  });
