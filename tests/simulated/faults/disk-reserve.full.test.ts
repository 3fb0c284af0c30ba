/** The disk reserve is for writes that free space (design/storage.md#full-disks). */
import { expect, test } from "vitest";
import { patch } from "../../../packages/sim/src/mutants/mutant.ts";
import type { CoreCode } from "../../../packages/sim/src/environment/core-code.ts";
import { testPlanted } from "../../../packages/sim/src/schedules/planted.fixture.ts";
import { VirtualCluster, type VirtualClusterOptions } from "../../fixtures/virtual-cluster.fixture.ts";

/** Commands on keys that do not exist. `$` stands for a new key. */
const FREEING_NOTHING = [
  "DEL $",
  "UNLINK $ $2",
  "SET $ v PXAT 1",
  "KV.DEL $ W all",
  "MULTI ; DEL $ ; DEL $2 ; EXEC",
  "DEL $ existing",
  "EXPIRE $ -1",
  "HDEL $ f ; HDEL $ f",
  "INCR $ ; EXPIRE $ 5",
];

function atReserve(options: VirtualClusterOptions, full = [1, 2, 3]): VirtualCluster {
  const cluster = new VirtualCluster({ members: 3 * (options.regions ?? 1), ...options });
  cluster.ask(1, "SET existing value");
  for (const id of full) cluster.sim.member(id).isAtReserve = true;
  cluster.sim.pass(3_000);
  return cluster;
}

/** The commands after which a full member has a row for the absent key. */
function usingReserve(cluster: VirtualCluster, client = 1): string[] {
  for (const [at, command] of FREEING_NOTHING.entries())
    cluster.ask(client, command.replaceAll("$", `absent-${at}-`));
  cluster.sim.pass(1_000);
  const keys = cluster.sim
    .member(3)
    .disk.rows()
    .map(([key]) => Buffer.from(key).toString("latin1"));
  const stored = FREEING_NOTHING.filter((_, at) => keys.some((key) => key.includes(`absent-${at}-`)));
  return stored.map((command) => `${command} has used the reserve`);
}

test.each(["siblings", "lww", "strong", "merge"] as const)(
  "%s: only a delete of a value uses it",
  (policy) => {
    const cluster = atReserve({ policy });
    expect(usingReserve(cluster)).toEqual([]);
    expect(["DEL absent", "EXISTS existing"].map((command) => cluster.ask(1, command))).toEqual([0, 0]);
  },
);

test("a delete with a context uses it only if the key has a value", () => {
  const cluster = atReserve({ policy: "siblings" });
  const remove = (key: string) =>
    cluster.ask(
      1,
      `KV.DEL ${key} CONTEXT ${(cluster.ask(1, `KV.GET ${key}`) as { context: string }).context}`,
    );
  expect(remove("absent")).toMatch(/^-DISKFULL .* would free none/);
  expect(remove("existing")).toMatchObject({ existed: 1 });
});

test("under merge, the delete of an absent key is refused if no region has space, as another may have it", () => {
  const cluster = atReserve({ policy: "merge", regions: 2 }, [1, 2, 3, 4, 5, 6]);
  expect(cluster.ask(1, "DEL absent")).toMatch(/^-DISKFULL .* would free none/);
  expect(cluster.ask(1, "DEL existing")).toBe(1);
});

testPlanted([
  {
    bug: "a full region stores the tombstones of absent keys that another region has written",
    run: (code: CoreCode) => usingReserve(atReserve({ policy: "merge", regions: 2, code }), 4),
    patches: [patch("replication/replica/admission.ts", "&& !deletesNothing(record)", "")],
    problem: /^DEL \$ has used the reserve/,
  },
]);
