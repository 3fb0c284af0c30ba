/**
 * Checks the settings that `kvorum start` gives Node. Run it with Node 20 and with Node 24: they take
 * different paths.
 */
import { readdirSync, readFileSync, writeFileSync } from "node:fs";
import { processesOf } from "@kvorum/testkit";
import { expect, test } from "vitest";
import { sandboxForFile } from "../fixtures/kvorum-process.fixture.ts";

const { sandbox, base } = await sandboxForFile();

const at = (offset: number): string => `"127.0.0.1:${base + offset}"`;
const member = `{ id: 1, name: apple, host: one, peer: ${at(1)}, resp: ${at(2)}, http: ${at(3)} }`;
writeFileSync(sandbox.path("kvorum.yaml"), `cluster: test\ndir: data\nmembers: [${member}]\n`);

/** Starts a member with only the given tuning variables, and returns what the kernel knows of its process. */
async function started(variables = "") {
  const shell = `unset UV_THREADPOOL_SIZE MALLOC_ARENA_MAX NODE_OPTIONS; export LC_ALL=C ${variables}`;
  const running = sandbox.begin(["start", "--config", sandbox.path("kvorum.yaml")], { shell });
  await running.says(" is waiting: ");
  expect(processesOf(sandbox.root)).toEqual([running.pid]);
  const read = (name: string): string => readFileSync(`/proc/${running.pid}/${name}`, "utf8");
  const found = {
    words: read("cmdline"),
    env: read("environ").split("\0"),
    threads: readdirSync(`/proc/${running.pid}/task`).length,
  };
  const { code, err } = await running.stop("SIGTERM");
  expect(code).toBe(0);
  expect(err).not.toContain("Warning");
  return found;
}

test("a member has eight threads in its pool, unless the user sets another number", async () => {
  const { threads } = await started();
  expect(threads - (await started("UV_THREADPOOL_SIZE=3")).threads).toBe(5);
});

// Node has `process.execve` since 22.15.
if ("execve" in process)
  test("a member sets the heap size and malloc arenas unless the user overrides them", async () => {
    const tuned = await started();
    expect(tuned.words).toContain("--max-semi-space-size=32");
    expect(tuned.env).toContain("MALLOC_ARENA_MAX=2");
    expect(tuned.env).toContainEqual(expect.stringMatching(/^MALLOC_MMAP_THRESHOLD_=\d+$/));
    const ownHeap = await started("NODE_OPTIONS=--max_semi_space_size=8");
    expect(ownHeap.words).not.toContain("semi");
    expect(ownHeap.env).toContain("MALLOC_ARENA_MAX=2");
    expect((await started("MALLOC_ARENA_MAX=4")).env).toContain("MALLOC_ARENA_MAX=4");
  });
