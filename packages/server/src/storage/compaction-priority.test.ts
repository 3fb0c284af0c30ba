import { readdirSync, readFileSync } from "node:fs";
import { getPriority } from "node:os";
import { join } from "node:path";
import { expect, it } from "vitest";
import { openEngine } from "../fixtures/storage/rocks-engine.fixture.ts";
import { temporaryDirectory } from "../fixtures/storage/temporary-directory.fixture.ts";

/** Nice values of this process's threads whose names start with `name`. */
function prioritiesOf(name: string): number[] {
  const tasks = "/proc/self/task";
  const named = readdirSync(tasks).filter((id) =>
    readFileSync(`${tasks}/${id}/comm`, "utf8").startsWith(name),
  );
  return named.map((id) => getPriority(Number(id)));
}

it("compactions run at a lower priority than requests, and flushes at the same priority", async () => {
  const { engine } = await openEngine(join(temporaryDirectory(), "engine"));
  const own = getPriority();
  const compacting = prioritiesOf("rocksdb:low");
  expect(compacting.length).toBeGreaterThan(0);
  expect(Math.min(...compacting)).toBeGreaterThan(own);
  expect(new Set(prioritiesOf("rocksdb:high"))).toEqual(new Set([own]));
  await engine.close();
});
