// Checks that docs/reference/log-events.md lists every event and error code, and that the example systemd
// unit is valid.
import { spawnSync } from "node:child_process";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { IS_NIGHTLY, needs } from "@kvorum/testkit";
import { expect, it, test } from "vitest";
import { OUTCOMES } from "@kvorum/core";
import { isCode, isTestCode, listFiles, read, root } from "../conventions/sources.ts";
import { isNode, parse, walk, type SyntaxNode } from "../conventions/syntax.ts";

const page = read("docs/reference/log-events.md");
const documented = new Set([...page.matchAll(/^\| (.+?) \|/gm)].flatMap(([, cell = ""]) => codesIn(cell)));

function codesIn(cell: string): string[] {
  return [...cell.matchAll(/`([A-Za-z_-]+)`/g)].map(([, name = ""]) => name);
}

/** Names of the functions that log an event or report a fatal error. */
const loggers = /^#?(event|note|tell|lifecycle|fatal|fail)$/;
/**
 * Arguments that look like event names: log levels, and the durability of an entry in the conflict ledger.
 */
const others = new Set(["debug", "info", "warn", "error", "fsync"]);

function calleeName(node: SyntaxNode): string {
  const { callee } = node;
  const named = isNode(callee) && callee.type === "MemberExpression" ? callee["property"] : callee;
  return isNode(named) && typeof named["name"] === "string" ? named["name"] : "";
}

/**
 * Finds event names in a source file: kebab-case string literals passed to `loggers`. Messages differ by
 * containing spaces.
 */
function eventsIn(path: string, text: string): string[] {
  const found: string[] = [];
  for (const { node } of walk(parse(path, text))) {
    if (node.type !== "CallExpression" || !loggers.test(calleeName(node))) continue;
    const args = node["arguments"];
    for (const arg of Array.isArray(args) ? args : []) {
      if (!isNode(arg)) continue;
      const literals = arg.type === "ConditionalExpression" ? [arg["consequent"], arg["alternate"]] : [arg];
      for (const literal of literals) {
        const value = isNode(literal) && literal.type === "Literal" ? literal["value"] : null;
        if (typeof value === "string" && /^[a-z]+(-[a-z]+)*$/.test(value) && !others.has(value))
          found.push(value);
      }
    }
  }
  return found;
}

const sources = ["core", "backup", "server"]
  .flatMap((name) => listFiles(`packages/${name}/src`))
  .filter((path) => isCode(path) && !isTestCode(path));

it("lists every log event and fatal error code", () => {
  const told = new Set(sources.flatMap((path) => eventsIn(path, read(path))));
  expect([...told].filter((name) => !documented.has(name))).toEqual([]);
  // Sanity check that the search finds known events, so that the assertion above cannot pass vacuously.
  for (const name of [
    "peer-refused",
    "clock-resumed",
    "journal-failed",
    "slow-request",
    "ready",
    "topology-changed",
  ])
    expect(told).toContain(name);
});

it("lists every outcome, and whether it is definite", () => {
  const guarantees = read("docs/reference/errors.md");
  for (const [code, { definite }] of Object.entries(OUTCOMES)) {
    const row = new RegExp(`^\\| \`${code}\` +\\| (\\S+) +\\|`, "m").exec(guarantees);
    expect([code, row?.[1]]).toEqual([code, definite ? "definite" : "**unknown**"]);
  }
});

it("lists every reason why a member can fail to start", () => {
  const code = /(?:code: |StartRefusal\(|^ {2}\| )"([A-Z]+(?:_[A-Z]+)*)"/gm;
  const places = sources.filter((path) =>
    /\/(recovery-refusal|open-storage|engine-refusal|rocks-\w+|credentials|listen)\.ts$/.test(path),
  );
  const codes = new Set(
    places.flatMap((path) => [...read(path).matchAll(code)].map(([, name = ""]) => name)),
  );
  expect(codes.size).toBeGreaterThan(8);
  codes.delete("UNKNOWN");
  expect([...codes].filter((name) => !documented.has(name))).toEqual([]);
});

const unit = read("docs/examples/kvorum.service");

test("the systemd unit uses only valid command-line options", () => {
  const [, line = ""] = /^ExecStart=(.+)$/m.exec(unit) ?? [];
  const [launcher = "", verb = "", ...options] = line.split(" ");
  expect(verb).toBe("start");
  expect(launcher).toBe("/opt/kvorum/bin/kvorum");
  const known = ["start", "member-choice"]
    .map((name) => read(`packages/cli/src/commands/${name}.ts`))
    .join("");
  const given = options.filter((word) => word.startsWith("--"));
  expect(given).toEqual(["--config", "--dir"]);
  for (const option of given) expect(known).toContain(`"${option} <`);
  expect(unit).toMatch(/^Restart=on-failure$/m);
  // Exit codes 2 and 4 are errors that an operator must correct (docs/reference/log-events.md), so systemd
  // must not restart.
  expect(unit).toMatch(/^RestartPreventExitStatus=2 4$/m);
  expect(unit).toMatch(/^SystemCallErrorNumber=EPERM$/m);
  expect(Number(/^LimitNOFILE=(\d+)$/m.exec(unit)?.[1])).toBeGreaterThan(20_000);
  expect(unit).toMatch(/^RestrictAddressFamilies=.*AF_NETLINK/m);
});

test.each([
  ["waits for the clock after a boot", 20, 2],
  ["does not wait when a member restarts later", 300, 0],
])("the systemd unit %s", (_, uptime, sleeps) => {
  const [, script = ""] = /^ExecStartPre=-\/usr\/bin\/timeout 30 sh -c '(.+)'$/m.exec(unit) ?? [];
  // The clock is synchronized after two sleeps.
  const stubs = `slept=0; sleep() { slept=$((slept + 1)); }; cut() { echo ${uptime}; }
    timedatectl() { [ $slept = 2 ] && echo NTPSynchronized=yes || echo NTPSynchronized=no; }`;
  const { stdout } = spawnSync("sh", ["-c", `${stubs}; ${script.split("$$").join("$")}; echo $slept`]);
  expect(String(stdout)).toBe(`${sleeps}\n`);
});

if (IS_NIGHTLY)
  test("the unit passes systemd's verification", needs("systemd"), () => {
    const verify = (text: string): string => {
      const folder = mkdtempSync(join(tmpdir(), "kvorum-unit-"));
      const path = join(folder, "kvorum.service");
      writeFileSync(
        path,
        text.replaceAll("/opt/kvorum/bin/kvorum", join(root, "packages/cli/bin/kvorum.js")),
      );
      const { stdout, stderr, status } = spawnSync("systemd-analyze", ["verify", path], { encoding: "utf8" });
      rmSync(folder, { recursive: true });
      // Keep only messages about kvorum: the machine's other units may have problems too.
      const ours = `${stdout}${stderr}`.split("\n").filter((line) => line.includes("kvorum"));
      return status === 0 ? ours.join("\n") : `status ${status}: ${ours.join("\n")}`;
    };
    expect(verify(unit)).toBe("");
    expect(verify(unit.replace("ProtectClock", "ProtectWatch"))).toContain("ProtectWatch");
  });
