/**
 * Rolls the data directories of a region back in a way that its members cannot detect, as a volume snapshot
 * does.
 */
import { cpSync, readdirSync, rmSync } from "node:fs";
import { basename, dirname, join } from "node:path";
import { LocalCluster, eventually } from "@kvorum/testkit";
import { expect, onTestFinished, test } from "vitest";
import { COPY_MARKER_FILE } from "../../../packages/server/src/storage/copy-marker.ts";

const [HOME, FAR] = [
  [1, 2, 3],
  [4, 5, 6],
];

test("a region that is rolled back erases no write that it had replicated", async () => {
  const cluster = await LocalCluster.start({
    regions: 2,
    options: ["--namespace", "shop:merge"],
  });
  onTestFinished(() => cluster.dispose());
  const ask = async (member: number, namespace: string, line: string): Promise<unknown> => {
    const client = await cluster.connected(member);
    const [name = "", ...words] = line.split(" ");
    await client.call("KV.USE", namespace);
    await client.call("KV.DEFAULTS", "TIMEOUT", "30000");
    return client.call(name, ...words).finally(() => client.disconnect());
  };
  const add = async (amount: number): Promise<void> => {
    for (const namespace of ["default", "shop"]) await ask(1, namespace, `INCRBY n ${amount}`);
  };
  const reaches = (namespace: string, line: string, text: string) =>
    eventually(async () => expect(JSON.stringify(await ask(4, namespace, line))).toContain(`"${text}"`));

  await add(100);
  await cluster.do("stop", ...HOME);
  const directories = readdirSync(cluster.root, { recursive: true, encoding: "utf8" })
    .filter((path) => basename(path) === COPY_MARKER_FILE)
    .map((path) => join(cluster.root, dirname(path)))
    .toSorted()
    .slice(0, HOME.length);
  for (const directory of directories) cpSync(directory, `${directory}.snapshot`, { recursive: true });
  await cluster.clearFaults();
  await add(50);
  for (const namespace of ["default", "shop"]) await reaches(namespace, "GET n", "150");

  for (const near of HOME) for (const far of FAR) await cluster.cut(near, far);
  await cluster.do("kill", ...HOME);
  for (const directory of directories) {
    rmSync(directory, { recursive: true });
    cpSync(`${directory}.snapshot`, directory, { recursive: true });
    // Without its marker, a directory does not look like a copy.
    rmSync(join(directory, COPY_MARKER_FILE));
  }
  await cluster.do("start", ...HOME);
  await cluster.serves(HOME);
  await add(1);
  expect(await ask(1, "shop", "GET n")).toBe("101");
  await cluster.clearFaults();
  await reaches("shop", "GET n", "151");
  await reaches("default", "KV.CONFLICTS KEY n", "150");
});
