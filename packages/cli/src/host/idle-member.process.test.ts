/** Run this test with Node 20 and with Node 24: they disable the memory reducer in different ways. */
import { type ChildProcess, spawn } from "node:child_process";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { CHECKOUT_LAUNCHER, until } from "@kvorum/testkit";
import { afterEach, expect, test } from "vitest";
import { sandboxForFile } from "../fixtures/kvorum-process.fixture.ts";

const { sandbox, base } = await sandboxForFile();
const TRACE = process.versions.node.startsWith("20.") ? "--trace-gc-verbose" : "--trace-memory-reducer";
/** V8 prints this whenever the memory reducer's timer fires, first about eight seconds after the start. */
const REDUCER = "Memory reducer: ";

const children: ChildProcess[] = [];
afterEach(() => {
  for (const child of children) child.kill("SIGKILL");
});

/** Starts a member, and returns a function that returns its output so far. */
function start(id: number, ...words: string[]): () => string {
  const [resp, http, peer] = [0, 100, 200].map((offset) => `127.0.0.1:${base + offset + id}`);
  const members = [{ id, name: "apple", host: "one", peer, resp, http }];
  const config = sandbox.path(`${id}.yaml`);
  writeFileSync(config, JSON.stringify({ cluster: "test", dir: sandbox.path(`data-${id}`), members }));
  const child = spawn(process.execPath, [TRACE, ...words, "--config", config]);
  children.push(child);
  let output = "";
  for (const stream of [child.stdout, child.stderr]) stream.on("data", (chunk) => (output += String(chunk)));
  return () => output;
}

test("V8's memory reducer, which discards optimized code, does not run in an idle member", async () => {
  const tuned = start(1, CHECKOUT_LAUNCHER, "start");
  await until("the member has started", () => tuned().includes(" is waiting: "));
  // The untuned member starts later, so the first member's timer would fire before this one's.
  const untuned = start(2, join(CHECKOUT_LAUNCHER, "../../dist/bundle/main.js"));
  await until("the memory reducer runs in an untuned member", () => untuned().includes(REDUCER));
  expect(tuned()).not.toContain(REDUCER);
});
