/** Runs `npm run linearizability` against Redis, against kvorum, and against kvorum with a planted bug. */
import { execFile } from "node:child_process";
import { existsSync, rmSync } from "node:fs";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { IS_NIGHTLY, needs } from "@kvorum/testkit";
import { transformSync } from "esbuild";
import { describe, expect, test } from "vitest";
import { type Patch, patchedSources } from "../mutants/patched-core.ts";

const MAIN = fileURLToPath(new URL("../../dist/linearizability/main.js", import.meta.url));

function run(words: string, env: NodeJS.ProcessEnv = {}): Promise<{ code: unknown; output: string }> {
  return new Promise((resolve) => {
    const options = { env: { ...process.env, ...env } };
    execFile(process.execPath, [MAIN, ...words.split(" ")], options, (error, stdout, stderr) =>
      resolve({ code: error === null ? 0 : error.code, output: stdout + stderr }),
    );
  });
}

function moduleUrl(source: string): string {
  return `data:text/javascript;base64,${Buffer.from(source).toString("base64")}`;
}

/**
 * An environment in which every Node process, and so every member, loads a patched file of core, and bypasses
 * the bundle.
 */
function planted(patch: Patch): NodeJS.ProcessEnv {
  const [source = ""] = patchedSources([patch]).values();
  const tsconfigRaw = { compilerOptions: { useDefineForClassFields: false } };
  const code = transformSync(source, { loader: "ts", tsconfigRaw }).code.replaceAll('.ts"', '.js"');
  const hooks = `export const load = (url, context, next) => url.endsWith("/core/dist/${patch.file.replace(/ts$/, "js")}")
    ? { format: "module", source: ${JSON.stringify(code)}, shortCircuit: true }
    : url.endsWith("/bundle/cli.js")
      ? { format: "module", source: 'export * from "../main.js"', shortCircuit: true }
      : next(url, context);`;
  const register = `import { register } from "node:module"; register("${moduleUrl(hooks)}");`;
  return { NODE_OPTIONS: `--import=${moduleUrl(register)}` };
}

test("without Go, the command explains how to install it", async () => {
  const { code, output } = await run("--minutes 1", { PATH: "" });
  expect(output).toContain("apt-get install golang-go");
  expect(code).toBe(2);
});

describe("with Go", needs("go"), () => {
  if (IS_NIGHTLY)
    test("Redis passes the check", needs("redis-server"), async () => {
      const { code, output } = await run("--redis --minutes 0.05");
      expect(output).toMatch(/\n\d{4,} operations, \d+ keys, 0 faults, 0 failed\n$/);
      expect(code).toBe(0);
    });

  test("kvorum passes the check under faults", async () => {
    const { code, output } = await run("--minutes 0.4 --seed 4");
    expect(output).toMatch(/\n\d{4,} operations, \d+ keys, [1-9]\d* faults, 0 failed\n$/);
    expect(code).toBe(0);
  });

  if (IS_NIGHTLY)
    test("each of two regions passes the check under merge", async () => {
      const { code, output } = await run("--minutes 1 --seed 4 --policy merge --regions 2");
      expect(output).toMatch(/\n\d{4,} operations, \d+ keys, [1-9]\d* faults, 0 failed\n$/);
      expect(code).toBe(0);
    });

  if (IS_NIGHTLY)
    test("three regions that decide by majority pass the check under faults", async () => {
      const { code, output } = await run("--minutes 1 --seed 4 --policy strong --regions 3");
      expect(output).toMatch(/\n\d{4,} operations, \d+ keys, [1-9]\d* faults, 0 failed\n$/);
      expect(code).toBe(0);
    });

  if (IS_NIGHTLY)
    test.for(["siblings", "lww"])("global keys pass the check in three regions under %s", async (policy) => {
      const { code, output } = await run(`--minutes 1 --seed 4 --policy ${policy} --regions 3`);
      for (const name of ["SET", "DEL", "EXPIRE"]) expect(output).toContain(`ok global ${name}`);
      expect(output).toMatch(/\n\d{4,} operations, \d+ keys, [1-9]\d* faults, 0 failed\n$/);
      expect(code).toBe(0);
    });

  if (IS_NIGHTLY)
    test("the other regions keep serving while each of three regions is isolated and then destroyed", async () => {
      const { code, output } = await run("--seed 4 --policy strong --regions 3 --outages");
      expect(output).toMatch(/\n\d{4,} operations, \d+ keys, 6 faults, 0 failed\n$/);
      expect(code).toBe(0);
    });

  if (IS_NIGHTLY)
    test("members that write global keys plainly fail the check", async () => {
      const find = "if (record === null || extensionLength(record) === 0) return false;";
      const bug = planted({ file: "algorithms/version/global-keys.ts", find, replace: "return false;" });
      const { code, output } = await run("--minutes 0 --seed 4 --regions 3 --members 1", bug);
      const [, folder = expect.unreachable(output)] =
        /: not linearizable; see (.*)\/.*\.html\n/.exec(output) ?? [];
      rmSync(folder, { recursive: true });
      expect(code).toBe(1);
    });

  if (IS_NIGHTLY)
    test("members whose EXEC ignores WATCH fail the check, and the history is saved", async () => {
      const find = 'if (request.condition !== "fingerprint")';
      const replace = `if (request.condition === "fingerprint") return true; ${find}`;
      const bug = planted({ file: "coordinator/cas/evaluate.ts", find, replace });
      const { code, output } = await run("--minutes 0 --seed 4", bug);
      expect(output).toMatch(/: not linearizable; see .*\.html\n/);
      const [, folder = "", page = ""] = /see (.*)\/(.*\.html)\n/.exec(output) ?? [];
      const kept = [page, "history.jsonl", ".kvorum/log"].map((name) => existsSync(join(folder, name)));
      rmSync(folder, { recursive: true });
      expect(kept).toEqual([true, true, true]);
      expect(code).toBe(1);
    });
});
