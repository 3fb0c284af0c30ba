/**
 * Checks the table of mechanisms in docs/concepts/dynamo.md. `dynamo-page.nightly.test.ts` runs its commands.
 */
import { expect, test } from "vitest";
import { read } from "../conventions/sources.ts";

const page = read("docs/concepts/dynamo.md");
const [, commands = ""] = /^```sh\n([^]*?)^```$/m.exec(page) ?? [];

const rows = [
  ...page.matchAll(
    /^\| \[?([^\]|]+?)(?:\]\S+)? \|.*\(\.\.\/\.\.\/(\S+\.ts)\).*\(\.\.\/\.\.\/(\S+\.txt)\) \| `(.+)` \|$/gm,
  ),
].map(([, name = "", , , command = ""]) => ({ name, command }));

test("the table lists the mechanisms", () => {
  expect(rows.length).toBeGreaterThan(10);
});

test.each(rows)("the command for $name is among those that are run", (row) => {
  const lines = commands.split("\n").map((line) => line.replaceAll(/^redis-cli -p \d+ | +# .*/g, ""));
  expect(lines).toContain(row.command);
});
