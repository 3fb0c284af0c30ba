/** Tests that `kvorum init` says truthfully whether it has changed anything, whichever member answers. */
import { HANG_MS } from "@kvorum/testkit";
import { expect, test } from "vitest";
import { fake } from "../fixtures/fake-member.fixture.ts";
import { healthy } from "../fixtures/status-row.fixture.ts";
import { EXIT } from "../shell/failure.ts";
import { bootstrapCluster } from "./bootstrap.ts";

// Replies to STATUS.
const EMPTY = { ...healthy, state: "recovering", isBootstrapped: false };
const SERVING = healthy;
// Replies to INIT.
const ACCEPTED = { error: "" };
const REFUSED = { error: "m2 is not responding" };
// Closes the connection instead of replying.
const LOST = null;

/** Bootstraps through members that give these replies to `KV.ADMIN`, in order, and then stop replying. */
async function init(timeoutMs: number, ...members: (object | null)[][]): Promise<boolean> {
  const servers = members.map((replies) =>
    fake((name) => {
      if (name === "ping") return "+PONG\r\n";
      const reply = replies.shift() ?? LOST;
      if (reply === LOST) return null;
      const json = JSON.stringify(reply);
      return `$${json.length}\r\n${json}\r\n`;
    }),
  );
  return (await bootstrapCluster(await Promise.all(servers), timeoutMs, 0)).isNew;
}

test("the cluster is new although a member that has not heard of it yet refuses a second INIT", async () => {
  const startsLate = [LOST, EMPTY, REFUSED, SERVING];
  expect(await init(HANG_MS, startsLate, [EMPTY, ACCEPTED])).toBe(true);
});

test("the cluster is new although the reply to INIT is lost", async () => {
  expect(await init(HANG_MS, [EMPTY, LOST, SERVING])).toBe(true);
});

test("INIT is repeated if the member restarts before it has stored the cluster's ID", async () => {
  expect(await init(HANG_MS, [EMPTY, ACCEPTED, LOST, EMPTY, REFUSED, EMPTY, ACCEPTED, SERVING])).toBe(true);
});

test("the cluster is not new if a member refuses INIT and then meets the cluster that it belongs to", async () => {
  expect(await init(HANG_MS, [EMPTY, REFUSED, SERVING])).toBe(false);
});

test("a refusal says that nothing was changed only if no member can have accepted INIT", async () => {
  await expect(init(0, [EMPTY, REFUSED])).rejects.toMatchObject({
    exitCode: EXIT.refused,
    message: "nothing was changed: m2 is not responding",
  });
  await expect(init(0, [LOST, EMPTY, REFUSED], [EMPTY, ACCEPTED])).rejects.toMatchObject({
    exitCode: EXIT.unknown,
    message: "the cluster may have been initialized (outcome unknown): m2 is not responding",
  });
});

test("the outcome is unknown if the members stop replying after INIT was sent, but not before", async () => {
  await expect(init(0, [EMPTY, LOST])).rejects.toMatchObject({ exitCode: EXIT.unknown });
  await expect(init(0, [EMPTY, ACCEPTED, LOST])).rejects.toMatchObject({ exitCode: EXIT.unknown });
  await expect(init(0, [LOST])).rejects.toMatchObject({ exitCode: EXIT.unreachable });
});
