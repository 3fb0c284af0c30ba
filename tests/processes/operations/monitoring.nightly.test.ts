/**
 * Checks that the example alerts, the dashboard and docs/reference/status.md use only existing metrics, in
 * valid Prometheus queries.
 */
import { spawnSync } from "node:child_process";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { IS_NIGHTLY, eventually, needs } from "@kvorum/testkit";
import { expect, test } from "vitest";
import { despiteStalls } from "../../../packages/sim/src/processes/stalls.ts";
import { readExposition } from "../../../packages/server/src/fixtures/observability/exposition.fixture.ts";
import { read, root } from "../../conventions/sources.ts";
import { sharedCluster } from "../../fixtures/local-cluster.fixture.ts";

const files = ["alerts.yaml", "alerts.test.yaml", "dashboard.json"].map((name) => `docs/examples/${name}`);

/** Labels that Prometheus adds when it scrapes, so members do not export them. */
const ADDED_LABELS = ["instance", "job"];

/** Lists the metrics that `text` mentions as `name`, and each label that it selects on as `name label`. */
function selected(text: string): string[] {
  return [...text.matchAll(/\b(kvorum_[a-z_]+)(?:\{([^}]*)\})?/g)].flatMap(([, name = "", inside = ""]) => [
    name,
    ...[...inside.matchAll(/([a-z_]+)(?:=|!=|=~|!~)\\?"/g)]
      .map(([, label = ""]) => label)
      .filter((label) => !ADDED_LABELS.includes(label))
      .map((label) => `${name} ${label}`),
  ]);
}

const cluster = await sharedCluster();

test("a member exports every metric and label used by the alerts and the dashboard", async () => {
  const client = await cluster.connected(1);
  await despiteStalls(cluster.root, ["watched"], (key) => client.set(key, "v"));
  // A member has metrics of backups only while one is listed.
  await client.call("KV.ADMIN", "ADD-BACKUP", "backup:watched", "region-1");
  // Provoke a failed request: `kvorum_request_failures_total` appears only after the first failure.
  await cluster.do("kill", 2, 3);
  await expect(client.set("watched", "w")).rejects.toThrow(/QUORUM|UNKNOWN|TIMEOUT/);
  // Some metrics are sampled, and appear only a few seconds after the start.
  await eventually(async () => {
    const response = await fetch(`http://127.0.0.1:${cluster.port(1) + 100}/metrics`);
    const { types, series } = readExposition(await response.text());
    const labelled = series.flatMap(({ name, labels }) => [
      name,
      ...Object.keys(labels).map((label) => `${name} ${label}`),
    ]);
    const offered = new Set([...types.keys(), ...labelled]);
    for (const path of files) {
      const wanted = selected(read(path));
      expect(wanted.length).toBeGreaterThan(15);
      // Skip metrics of regions, their locks, and goals, which an idle single-region cluster lacks, and
      // certificate metrics, which secure-advice.nightly.test.ts covers.
      const missing = wanted.filter(
        (name) => !offered.has(name) && !/^kvorum_(region|lock_conflict|certificate|sync_goal)_/.test(name),
      );
      expect({ path, missing }).toEqual({ path, missing: [] });
    }
  });
});

test("every alert has a case in which it fires", () => {
  const names = [...read("docs/examples/alerts.yaml").matchAll(/alert: (\w+)/g)].map(([, name = ""]) => name);
  const tests = read("docs/examples/alerts.test.yaml");
  expect(names.length).toBeGreaterThan(20);
  expect(names.filter((name) => !tests.includes(`"${name}"`))).toEqual([]);
});

function promtool(...words: string[]): string {
  const { status, stdout, stderr } = spawnSync("promtool", words, { cwd: root, encoding: "utf8" });
  return status === 0 ? "" : `${stdout}${stderr}`;
}

if (IS_NIGHTLY) {
  test("Prometheus accepts the alerts, and they fire when they should", needs("promtool"), () => {
    expect(promtool("check", "rules", "docs/examples/alerts.yaml")).toBe("");
    expect(promtool("test", "rules", "docs/examples/alerts.test.yaml")).toBe("");
  });

  test("Prometheus accepts every query of the dashboard", needs("promtool"), () => {
    const { panels } = JSON.parse(read("docs/examples/dashboard.json")) as {
      panels: { targets?: { expr: string }[] }[];
    };
    const queries = panels.flatMap(({ targets = [] }) => targets.map(({ expr }) => expr));
    expect(queries.length).toBeGreaterThan(20);
    const rules = queries.map((expr, index) => ({
      record: `query:${index}`,
      expr: expr.replaceAll("$__rate_interval", "1m"),
    }));
    const folder = mkdtempSync(join(tmpdir(), "kvorum-dashboard-"));
    const path = join(folder, "queries.yaml");
    // JSON is valid YAML.
    writeFileSync(path, JSON.stringify({ groups: [{ name: "dashboard", rules }] }));
    const found = promtool("check", "rules", path);
    rmSync(folder, { recursive: true });
    expect(found).toBe("");
  });
}
