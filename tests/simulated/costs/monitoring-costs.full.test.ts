/**
 * Tests that what monitoring collects from a member does not grow with the cluster
 * (`server/src/observability/listed-peers.ts`).
 */
import { IS_NIGHTLY } from "@kvorum/testkit";
import { expect, test } from "vitest";
import { ADMIN_ANSWERS } from "../../../packages/server/src/admin/answers.ts";
import { membersOf } from "../../../packages/server/src/admin/members-of.ts";
import { healthOf } from "../../../packages/server/src/findings/health.ts";
import { withOtherPeers } from "../../../packages/server/src/findings/other-peers.ts";
import { testHost } from "../../../packages/server/src/fixtures/resp/resp-server.fixture.ts";
import { carriedByRegion, metricsText } from "../../../packages/server/src/metrics/metrics.ts";
import { FixedHistogram } from "../../../packages/server/src/observability/fixed-histogram.ts";
import { VirtualCluster } from "../../fixtures/virtual-cluster.fixture.ts";

const SIZES = IS_NIGHTLY ? [48, 120] : [24, 48];
const RARE_PINGS = { pingEveryMs: 500, suspectAfterMs: 1_500, distantPingsMax: 8 };

/** The commands of an ordinary application. Each has series of its own. */
const COMMANDS = [
  ..."GET s,SET s 1,INCR s,EXPIRE s 99,TTL s,EXISTS s,MGET s,DEL s,HSET h f 1,HGET h f,HGETALL h".split(","),
  ..."SADD t 1,SMEMBERS t,ZADD z 1 a,ZRANGE z 0 1,LPUSH l 1,LRANGE l 0 1,PING,CLIENT ID".split(","),
].map((command) => command.split(" "));

function admin(cluster: VirtualCluster, id: number, verb: string): string {
  const [reply = ""] = cluster.exchange(cluster.connect(id), [["KV.ADMIN", verb]]);
  return reply.slice(reply.indexOf("{"), -2);
}

/** The most that any of these members reports. */
async function costsOf(cluster: VirtualCluster, ids: readonly number[]) {
  const most = { statusBytes: 0, adviceBytes: 0, consoleBytes: 0, series: 0 };
  for (const id of ids) {
    const resp = cluster.serverOf(id);
    const { member } = resp;
    const page = await metricsText({
      member,
      resp,
      http: { refused: 0 },
      loop: { delays: new FixedHistogram(1).read(0) },
      host: testHost,
      carried: carriedByRegion(member, () => new Map(cluster.sim.ids.map((peer) => [peer, 1]))),
    });
    const report = member.reports.answer(1, JSON.stringify({ kind: "report", missed: [] })) ?? "";
    most.statusBytes = Math.max(most.statusBytes, admin(cluster, id, "STATUS").length);
    most.adviceBytes = Math.max(most.adviceBytes, admin(cluster, id, "OWN-ADVICE").length);
    most.consoleBytes = Math.max(most.consoleBytes, report.length);
    most.series = Math.max(most.series, page.match(/^kvorum_/gm)?.length ?? 0);
  }
  return most;
}

/**
 * Measures a healthy cluster, and then one that has lost every third member, keeps hints for them, and has
 * isolated member 20.
 */
async function measure(members: number) {
  const cluster = new VirtualCluster({ seed: 1, members, partitions: 256, limits: RARE_PINGS });
  const { sim } = cluster;
  for (const id of sim.ids) cluster.exchange(cluster.connect(id), COMMANDS);
  const healthy = await costsOf(cluster, sim.ids);

  const running = sim.ids.filter((id) => id % 3 !== 0);
  for (const id of sim.ids) if (id % 3 === 0) sim.member(id).kill();
  sim.pass(2_000);
  cluster.exchange(
    cluster.connect(1),
    Array.from({ length: 500 }, (_, i) => ["SET", `key-${i}`, "1"]),
  );
  const cutOff = running.filter((id) => id < 20);
  for (const id of cutOff) sim.cut(id, 20);
  sim.pass(20_000);
  const outage = await costsOf(cluster, running);

  const seen = membersOf(cluster.serverOf(1).member).map((member) => ({
    member,
    error: "",
    status: running.includes(member.id)
      ? ADMIN_ANSWERS.STATUS.parse(JSON.parse(admin(cluster, member.id, "STATUS")))
      : null,
  }));
  expect(
    seen.filter(({ status }) => (status?.replication.hintTargets.length ?? 0) > 0).length,
  ).toBeGreaterThan(members / 2);
  const { errors } = healthOf(withOtherPeers(seen));
  const aboutLinks = errors.filter((text) => !text.includes("is not responding"));
  expect(aboutLinks).toEqual([`member-20 is cut off from ${cutOff.map((id) => `member-${id}`).join(", ")}`]);
  return { healthy, outage };
}

test(`status and metrics are as small with ${SIZES[1]} members as with ${SIZES[0]}, and name every broken link`, async () => {
  const [few, many] = [await measure(SIZES[0] ?? 0), await measure(SIZES[1] ?? 0)];
  for (const state of ["healthy", "outage"] as const) {
    for (const { statusBytes, series } of [few[state], many[state]]) {
      expect(statusBytes).toBeLessThan(20_000);
      expect(series).toBeLessThan(500);
    }
    for (const cost of ["statusBytes", "adviceBytes", "consoleBytes", "series"] as const)
      expect(many[state][cost] / few[state][cost], `${cost}, ${state}`).toBeLessThan(1.1);
  }
});
