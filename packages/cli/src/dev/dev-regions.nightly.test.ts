/** End-to-end test of `kvorum dev --regions`: regions with WAN latency that are cut off and reconnected. */
import { eventually } from "@kvorum/testkit";
import { expect, test } from "vitest";
import { sandboxForFile } from "../fixtures/kvorum-process.fixture.ts";

const { sandbox, base } = await sandboxForFile();

/** Runs a command against one member. Members 1 and 2 are in region-1, members 3 and 4 in region-2. */
const at = (member: number, ...words: string[]) =>
  sandbox.run(...words, "--server", `127.0.0.1:${base + member}`);
const say = (...words: string[]) => sandbox.run("dev", ...words, "--dir", "far");

test("both regions keep serving during a network partition, and catch up afterward", async () => {
  const far = ["--regions", "2", "--members", "2", "--wan-latency-ms", "60"];
  const dev = await sandbox.dev(...far, "--dir", "far", "--port-base", String(base));
  expect((await at(1, "put", "cart", "apples")).out).toContain("(members ");
  await eventually(async () => expect((await at(4, "get", "cart")).out).toBe("apples\n"));

  expect((await say("partition", "region-2")).out).toBe(
    "region-2 and the other regions are partitioned from each other; reconnect with: kvorum dev heal region-2\n",
  );
  expect((await at(1, "put", "cart", "pears")).code).toBe(0);
  expect((await at(3, "put", "basket", "plums")).code).toBe(0);
  expect((await at(3, "get", "cart")).out).toBe("apples\n");
  await eventually(async () => {
    const { out } = await sandbox.run("status", "--dir", "far");
    expect(out).toContain("region-1 cannot reach region-2.");
    expect(out.replaceAll(/\s+/g, " ")).toContain("replication from region-1 to region-2 is");
  });
  // Conditional writes are decided by region-1, so they fail in region-2 during the cut.
  const refused = await at(4, "put", "lock", "mine", "--if-absent");
  expect(refused).toMatchObject({ code: 4 });
  expect(refused.err).toContain("nothing was written");

  expect((await say("heal", "region-2")).code).toBe(0);
  await eventually(async () => {
    expect((await at(4, "get", "cart")).out).toBe("pears\n");
    expect((await at(2, "get", "basket")).out).toBe("plums\n");
  });
  await eventually(async () => expect((await at(4, "put", "lock", "mine", "--if-absent")).code).toBe(0));
  const everywhere = await at(3, "put", "cart", "figs", "--w", "each_quorum");
  expect(everywhere.out).toContain("region-1, region-2");
  expect((await at(2, "get", "cart")).out).toBe("figs\n");

  // Make region-2 the deciding region, then switch back.
  const second = await at(1, "namespace", "deciders", "default", "region-2");
  expect(second.out).toBe("region-2 decides conditional writes for namespace default\n");
  expect((await at(1, "put", "lock", "yours", "--if-absent")).code).not.toBe(0);
  expect((await at(2, "namespace", "list")).out).toMatch(/default +siblings +3 +region-2/);
  expect((await at(4, "namespace", "deciders", "default", "region-1")).code).toBe(0);

  // The namespace `letters` exists only in region-1, and is lost with that region below.
  const letters = ["--namespace", "letters"];
  const created = await at(3, "namespace", "create", "letters", "--regions", "region-1");
  expect(created.out).toContain("in region-1 only");
  expect((await at(3, "namespace", "list")).out).toMatch(/letters +siblings +3 +region-1 +region-1 /);
  expect((await at(1, "put", "ann", "dear", ...letters)).code).toBe(0);
  const unreachable = await at(3, "get", "ann", ...letters);
  expect(unreachable).toMatchObject({ code: 4, out: "" });
  expect(unreachable.err).toContain(
    "namespace letters is stored only in region-1, not in region-2; nothing was done",
  );
  expect((await at(3, "verify")).out).toMatch(/in default, letters: all replicas are in sync/);
  expect((await at(3, "region", "remove", "region-1")).err).toContain(
    "first run: kvorum namespace regions letters region-1,region-2",
  );

  // The namespace `notes` starts in region-1, is extended to both regions, and ends up in region-2 only.
  const notes = ["--namespace", "notes"];
  expect((await at(1, "namespace", "create", "notes", "--regions", "region-1")).code).toBe(0);
  expect((await at(1, "put", "ann", "hello", ...notes)).code).toBe(0);
  const placed = await at(3, "namespace", "regions", "notes", "region-1,region-2");
  expect(placed).toMatchObject({ code: 0, out: "notes is in region-1 and region-2 only\n" });
  expect((await at(4, "get", "ann", ...notes)).out).toBe("hello\n");
  expect((await at(4, "put", "bob", "hi", ...notes)).code).toBe(0);
  // Only a pinned deciding region needs the operator. Any other follows the namespace's regions.
  expect((await at(3, "namespace", "deciders", "notes", "region-1")).code).toBe(0);
  expect((await at(3, "namespace", "regions", "notes", "region-2")).err).toContain(
    "first run: kvorum namespace deciders notes auto",
  );
  expect((await at(3, "namespace", "deciders", "notes", "auto")).code).toBe(0);
  expect((await at(3, "namespace", "regions", "notes", "region-2")).out).toMatch(
    /^notes is in region-2 only\nregion-1 is deleting its copy of notes, /,
  );
  expect((await at(2, "get", "ann", ...notes)).err).toContain(
    "notes is stored only in region-2, not in region-1",
  );
  expect((await at(3, "namespace", "list")).out).toContain("region-2, region-1 (deleting)");

  // Lose region-1 permanently.
  await Promise.all([say("kill", "1"), say("kill", "2")]);
  const loss = (await at(3, "region", "lost", "region-1")).err;
  expect(loss).toContain("member-1, member-2 would be permanently barred from rejoining");
  expect(loss).toContain("No other region stores these namespaces, so they would be lost: letters.");
  expect(loss).toContain("may lack the latest ones. The affected namespaces are: default.");
  expect(loss).toContain("a single member would apply it without a vote");
  expect((await at(3, "region", "lost", "region-1", "--yes")).code).toBe(0);
  expect((await at(4, "put", "lock", "yours", "--if-value", "mine")).code).toBe(0);
  expect((await at(4, "namespace", "list")).out).toMatch(/letters +siblings +3 +none: lost/);
  expect((await at(4, "get", "ann", ...notes)).out).toBe("hello\n");
  expect((await at(4, "get", "ann", ...letters)).err).toContain("regions that stored it were lost");
  expect((await at(4, "namespace", "create", "letters")).code).toBe(0);
  expect((await at(4, "put", "ann", "again", ...letters)).code).toBe(0);
  expect((await say("start", "1")).code).not.toBe(0);
  expect((await dev.stop()).code).toBe(0);
});
