/**
 * Checks that the default namespace and a `strong` one follow the majority of regions through a network
 * partition and the loss, addition, and removal of a region.
 */
import { eventually } from "@kvorum/testkit";
import { expect, test } from "vitest";
import { sandboxForFile } from "../fixtures/kvorum-process.fixture.ts";

const { sandbox, base } = await sandboxForFile();

/** Runs a command against one member. Member N is the only one of region-N. */
const at = (member: number, command: string) =>
  sandbox.run(...command.split(" "), "--server", `127.0.0.1:${base + member}`);
const say = (...words: string[]) => sandbox.run("dev", ...words);
const status = async (): Promise<string> => (await at(2, "status")).out.replaceAll(/\s+/g, " ");
const lock = async (member: number, key: string) =>
  (await at(member, `put ${key} mine --if-absent --namespace locks`)).code;

/** Runs a command that must succeed, and must leave no takeover behind. Returns its output. */
async function done(command: string): Promise<string> {
  const { code, out, err } = await at(2, command);
  expect(code, `${command}: ${err}`).toBe(0);
  expect(await status()).not.toMatch(/are rejected until|are moving to/);
  return out;
}

test("namespaces follow the majority while regions are lost, added and removed", async () => {
  const dev = await sandbox.dev("--regions", "3", "--members", "1", "--port-base", String(base));
  expect((await at(2, "namespace create locks --policy strong")).code).toBe(0);
  expect((await at(2, "namespace deciders locks region-1,region-2")).err).toContain("at least three");
  await done("namespace deciders default region-1");
  expect(await status()).toMatch(
    /default needs region-1 for .* pinned .* kvorum namespace deciders default auto/,
  );
  await done("namespace deciders default auto");
  await done("namespace deciders locks region-1");
  expect(await done("namespace deciders locks auto")).toContain(
    "a majority of region-1, region-2, region-3 decides conditional writes for namespace locks\n",
  );

  await say("partition", "region-1");
  await eventually(async () => {
    const text = await status();
    expect(text).toMatch(
      /region-1 cannot reach region-2, region-3\. Rejected in region-1: conditional writes \(.*\) in namespace default, and reads and writes in namespace locks; cluster changes/,
    );
    expect(text).toContain("all requests still work in region-2, region-3.");
  });
  expect([await lock(1, "door"), await lock(3, "door")]).toEqual([4, 0]);

  await say("kill", "1");
  const { err: loss } = await at(2, "region lost region-1");
  expect(loss).toContain("of a plain key that has not been replicated: default.");
  expect(loss).toContain("would lose no acknowledged write: locks.");
  expect(loss).not.toContain("alone");
  await done("region lost region-1 --yes");
  expect(JSON.parse((await at(2, "namespace list --json")).out)).toMatchObject([
    { decides: ["region-2"], before: [] },
    { decides: ["region-2"], before: [] },
  ]);

  expect((await at(2, "region add region-4")).code).toBe(0);
  expect(await say("add", "region-4")).toMatchObject({ code: 0 });
  expect(await done("region add region-4 --yes")).toBe("region-4 is serving clients\n");
  expect((await at(2, "namespace list")).out).toMatch(
    /a majority of region-2, region-3, region-4 +a region\n/,
  );
  expect(await lock(4, "door")).toBe(1);

  await done("region remove region-3");
  expect([await lock(4, "door"), await lock(4, "gate")]).toEqual([1, 0]);

  expect((await at(2, "namespace delete locks")).err).toContain("all its keys (about 2)");
  await done("namespace delete locks --yes");
  await done("namespace create locks --policy strong --regions region-2");
  expect(await done("namespace regions locks all")).toBe("locks is in all current and future regions\n");
  expect(await lock(4, "door")).toBe(0);
  await dev.stop();
});
