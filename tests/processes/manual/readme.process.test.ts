/** Runs the README's examples on the cluster that it starts. */
import { needs } from "@kvorum/testkit";
import { expect, test } from "vitest";
import { read, root } from "../../conventions/sources.ts";
import { blocksOf, runExample } from "./examples.fixture.ts";
import { startCluster } from "../../fixtures/local-cluster.fixture.ts";

const readme = read("README.md");
const withoutPid = (text: string): string => text.replace(/pid \d+/, "pid");

test("the README's examples print the replies that it shows", needs("redis-tools"), async () => {
  const [session = ""] = blocksOf(readme, "Try it", "console");
  const [program = ""] = blocksOf(readme, "Use it", "js");
  expect(readme.match(/^```\w*\n[^]*?^```$/gm)).toHaveLength(3);
  expect(readme).toContain("`kvorum dev --demo`");
  const site = await startCluster("--demo");

  const script = `cd ${root}; node --input-type=module <<'END'\n${program}END`;
  expect(await runExample(site, script)).toEqual({ code: 0, output: "1\n" });
  expect(await (await site.retryingClient(3)).mget("user:42", "visits")).toEqual(["ann", "1"]);

  const steps = [...session.matchAll(/^\$ (.+?) +# .+\n(.+\n)/gm)];
  expect(steps.map(([step]) => step).join("")).toBe(session);
  for (const [, command = "", reply = ""] of steps) {
    // The option makes redis-cli print what it prints to a terminal.
    const { code, output } = await runExample(site, command.replace("redis-cli", "redis-cli --no-raw"));
    expect([command, code, withoutPid(output)]).toEqual([command, 0, withoutPid(reply)]);
  }
});
