import { execFileSync } from "node:child_process";
import { Socket } from "node:net";
import { eventually } from "@kvorum/testkit";
import { closeSync, constants, openSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { expect, onTestFinished, test } from "vitest";
import { temporaryDirectory } from "../fixtures/storage/temporary-directory.fixture.ts";
import { Log, type LogOptions } from "./log.ts";

/** A log in a file of its own. `lines` parses what is in the file. */
function logged(level: LogOptions["level"], onFatal: LogOptions["onFatal"] = () => {}) {
  const path = join(temporaryDirectory(), "log");
  const file = openSync(path, "a");
  onTestFinished(() => closeSync(file));
  const parse = (line: string) => JSON.parse(line) as { time: string; event: string };
  const lines = () => readFileSync(path, "utf8").split("\n").slice(0, -1).map(parse);
  return { log: new Log({ member: "member-1", level, file, onFatal }), lines };
}

test("an event is a line of JSON with its level, its name and its fields", () => {
  const { log, lines } = logged("warn");
  log.event("warn", "peer-down", "gone", { peer: 2 });
  expect(lines()).toMatchObject([
    { level: "warn", member: "member-1", event: "peer-down", msg: "gone", peer: 2 },
  ]);
  expect(lines()[0]?.time).toMatch(/^\d{4}-\d\d-\d\dT[\d:.]+Z$/);
});

const LEVELS = ["debug", "info", "warn", "error"] as const;

test.each(LEVELS)("events below the level %s are omitted, except for start and stop events", (least) => {
  const { log, lines } = logged(least);
  for (const level of LEVELS) log.event(level, level, "", {});
  log.lifecycle("ready", "", {});
  expect(lines().map(({ event }) => event)).toEqual([...LEVELS.slice(LEVELS.indexOf(least)), "ready"]);
});

test("a fatal event is on disk before the process is ended", () => {
  const seen: unknown[] = [];
  const { log, lines } = logged("error", (code, text) => seen.push(code, text, ...lines()));
  log.fatal("journal", "fsync failed");
  expect(seen).toMatchObject([
    "journal",
    "fsync failed",
    { level: "fatal", event: "fatal", code: "journal" },
  ]);
});

test("a failure to write the log does not stop the member", () => {
  const full = openSync("/dev/full", "a");
  let fatal = 0;
  const log = new Log({ member: "member-1", level: "debug", file: full, onFatal: () => fatal++ });
  for (let i = 0; i < 100; i++) log.event("error", "any", "text", {});
  log.fatal("any", "text");
  closeSync(full);
  expect(fatal).toBe(1);
});

test("a slow reader gets whole lines, and every audited change even if other lines are dropped", async () => {
  const path = join(temporaryDirectory(), "pipe");
  execFileSync("mkfifo", [path]);
  const file = openSync(path, constants.O_RDWR | constants.O_NONBLOCK);
  const log = new Log({ member: "member-1", level: "error", file, onFatal: () => undefined });
  for (let i = 0; i < 500; i++) {
    log.event("warn", "audit", "x".repeat(10_000), { action: "login" });
    log.event("info", "audit", "", { action: "flush" });
  }
  let text = "";
  const reader = new Socket({ fd: file }).on("data", (chunk) => (text += String(chunk)));
  onTestFinished(() => void reader.destroy());
  await eventually(() => expect(text.slice(-100)).toContain("log-dropped"));
  const lines = text
    .trim()
    .split("\n")
    .map((line) => JSON.parse(line) as { action?: string });
  expect(lines.filter(({ action }) => action === "flush")).toHaveLength(500);
});

test("recent events ignore the log level, and exclude fields and events about clients", () => {
  const { log } = logged("error");
  log.lifecycle("ready", "started", {});
  log.event("warn", "peer-down", "gone", { detail: "secret" });
  for (const name of ["audit", "slow-request", "unknown"]) log.event("error", name, "secret", {});
  expect(log.recent.list().map(({ text }) => text)).toEqual(["started", "gone"]);
  expect(JSON.stringify(log.recent.list())).not.toContain("secret");
});

test("recent events are limited in number and length, and topology changes do not evict the others", () => {
  const { log } = logged("error");
  for (let i = 0; i < 100; i++) log.event("warn", "peer-down", String(i).padEnd(1_000), {});
  for (let i = 0; i < 100; i++) log.event("info", "topology-adopted", `epoch ${i}`, {});
  const texts = log.recent.list().map(({ text }) => text);
  expect([texts.length, texts[0], texts.at(-1)]).toEqual([20, "81".padEnd(400), "epoch 99"]);
});
