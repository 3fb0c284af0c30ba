/** End-to-end tests of `kvorum dev partition` and `kvorum dev heal`. */
import { eventually } from "@kvorum/testkit";
import { expect, test } from "vitest";
import { sandboxForFile } from "../fixtures/kvorum-process.fixture.ts";

const { sandbox, base } = await sandboxForFile();

const say = (...words: string[]) => sandbox.run("dev", ...words, "--dir", "links");
const cuts = () => sandbox.devJson("links").cuts.map(({ from, to }) => `${from}>${to}`);

interface Peer {
  readonly name: string;
  readonly state: string;
}

/** Names of the peers that member 1 sees as up. */
async function reachedBy1(): Promise<string[]> {
  const status = (await sandbox.json("status", "--dir", "links")) as {
    members: readonly { id: number; status: { peers: readonly Peer[] } }[];
  };
  const peers = status.members.find(({ id }) => id === 1)?.status.peers ?? [];
  return peers.filter(({ state }) => state === "up").map(({ name }) => name);
}

async function reaches(...names: string[]): Promise<void> {
  await eventually(async () => expect(await reachedBy1()).toEqual(names));
}

test("links can be partitioned and healed, and each change is reported", async () => {
  const dev = await sandbox.dev("--dir", "links", "--port-base", String(base));
  expect(cuts()).toEqual([]);
  expect((await say("heal")).out).toBe("no links were partitioned\n");

  const cut = "member-1 and member-2 are partitioned from each other; reconnect with: kvorum dev heal 1:2\n";
  expect(await say("partition", "1:2")).toMatchObject({ code: 0, out: cut });
  expect(cuts()).toEqual(["1>2", "2>1"]);
  await reaches("member-3");
  expect(dev.out).toContain(`kvorum: ${cut}`);
  expect((await sandbox.run("put", "cart", "apples", "--server", `127.0.0.1:${base + 1}`)).code).toBe(0);
  expect((await sandbox.run("get", "cart", "--server", `127.0.0.1:${base + 2}`)).out).toBe("apples\n");

  // A second cut isolates member 1 completely.
  expect((await say("partition", "member-3:1")).code).toBe(0);
  expect(cuts()).toEqual(["1>2", "2>1", "1>3", "3>1"]);
  await reaches();
  const refused = await sandbox.run("put", "cart", "pears", "--server", `127.0.0.1:${base + 1}`);
  expect(refused).toMatchObject({ code: 4 });
  expect(refused.err).toContain("QUORUM");

  expect(await say("partition", "1:2")).toMatchObject({
    code: 4,
    err: "kvorum: 1:2 is already partitioned; reconnect with: kvorum dev heal 1:2\n",
  });
  expect((await say("heal", "2:1")).out).toBe("member-2 and member-1 can reach each other again\n");
  expect(await say("heal", "1:2")).toMatchObject({
    code: 4,
    err: "kvorum: the link between member-1 and member-2 is not partitioned; partition it with: kvorum dev partition 1:2\n",
  });
  expect(await say("partition", "1:4")).toMatchObject({
    code: 4,
    err: "kvorum: there is no member 4: members are numbered 1 to 3\n",
  });
  const json = await sandbox.run("dev", "heal", "--dir", "links", "--json");
  expect(JSON.parse(json.out)).toMatchObject({ ok: true, verb: "heal", link: null });
  await reaches("member-2", "member-3");
  expect(cuts()).toEqual([]);
  expect((await sandbox.run("get", "cart", "--server", `127.0.0.1:${base + 1}`)).out).toBe("apples\n");
  expect((await dev.stop()).code).toBe(0);
});

test("one-way partitions apply to running, killed, restarting, and paused members", async () => {
  const dev = await sandbox.dev("--dir", "links", "--port-base", String(base));
  expect((await say("kill", "1")).code).toBe(0);
  expect((await say("partition", "3:1", "--one-way")).out).toBe(
    "traffic from member-3 to member-1 is blocked; reconnect with: kvorum dev heal 3:1\n",
  );
  expect(cuts()).toEqual(["3>1"]);
  // The restarted member 1 cannot connect to member 3, because a new connection needs both directions.
  expect((await say("start", "1")).code).toBe(0);
  await reaches("member-2");
  expect((await say("pause", "1")).code).toBe(0);
  expect((await say("partition", "1:2")).code).toBe(0);
  expect((await say("resume", "1")).code).toBe(0);
  await reaches();
  expect((await say("partition", "1:3", "--one-way")).out).toContain("are partitioned from each other");
  expect((await say("heal")).out).toBe("all links are restored\n");
  await reaches("member-2", "member-3");

  // Cuts do not survive a restart of the cluster.
  expect((await say("partition", "2:3")).code).toBe(0);
  expect((await dev.stop()).code).toBe(0);
  const again = await sandbox.dev("--dir", "links", "--port-base", String(base));
  expect(cuts()).toEqual([]);
  expect((await sandbox.run("status", "--dir", "links")).code).toBe(0);
  expect((await again.stop()).code).toBe(0);
});
