/**
 * Runs the linearizability check of `law.test.ts` on real processes. Redis must pass with no exceptions, which shows that the
 * reference model and the checker describe Redis correctly. A kvorum cluster must pass with the documented exceptions.
 */
import { connect } from "node:net";
import { Prng } from "@kvorum/core";
import { LocalCluster, needs, orHang, RedisServer, until } from "@kvorum/testkit";
import { expect, onTestFinished, test } from "vitest";
import { Planner } from "./plans.fixture.ts";
import { type History, Player } from "./play.fixture.ts";
import { LIMITER_TTL, type Limited, counted, limit } from "./recipes.fixture.ts";
import { FAMILIES, SIBLINGS } from "./samples.fixture.ts";
import { Line, type Site } from "./site.fixture.ts";
import { JUDGE, expectNone } from "./virtual-law.fixture.ts";

/** A `Site` of real servers on `ports`. Each new connection sends the commands in `first` before any other. */
function realSite(ports: readonly number[], first: readonly (readonly string[])[]): Site {
  return {
    members: ports.length,
    expiryUs: 20_000,
    connect(member) {
      const socket = connect({ port: ports[member - 1] ?? 0, host: "127.0.0.1", noDelay: true });
      onTestFinished(() => void socket.destroy());
      const line = new Line((bytes) => socket.write(bytes));
      socket.setEncoding("latin1").on("data", (text: string) => line.receive(text));
      line.send([["HELLO", "3"], ...first], () => undefined);
      return line;
    },
    nowUs: () => 1000 * performance.now(),
    wallMs: () => Date.now(),
    after: (delayUs, then) => void (delayUs < 1000 ? setImmediate(then) : setTimeout(then, delayUs / 1000)),
  };
}

/**
 * Runs `check`, and retries a failure only if members logged a stall or a suspected peer meanwhile. Linearizability is promised
 * only while a majority answers, and on an overloaded machine members consider each other down. `silences` counts such log lines.
 */
async function expectWhileAnswering(silences: () => number, check: () => Promise<void>): Promise<void> {
  let failure: unknown;
  await until(
    () => `this passes, or fails without a silent member: ${String(failure)}`,
    async () => {
      const before = silences();
      try {
        await check();
        return true;
      } catch (error) {
        if (silences() === before) throw error;
        failure = error;
        return false;
      }
    },
  );
}

async function expectLawful(site: Site, system: "redis" | "kvorum", silences = () => 0): Promise<void> {
  const members = Array.from({ length: site.members }, (_, index) => index + 1);
  const isRedis = system === "redis";
  const plans = FAMILIES.flatMap((family) => {
    const samples = family.samples.filter(({ isInRedis }) => isInRedis || !isRedis);
    const planner = new Planner(new Prng(1), {
      ...family,
      samples,
      members,
      spreadUs: 4_000,
      last: isRedis ? [] : [SIBLINGS],
    });
    return [
      // For kvorum, run only every fifth pair: real processes are slow, and `law.full.test.ts` covers all pairs on the same code.
      ...planner.pairs.filter((_, at) => isRedis || at % 5 === 0).map((pair) => planner.race(pair)),
      ...Array.from({ length: 40 }, () => planner.crowd()),
    ];
  });
  const player = new Player(site);
  while (plans.length > 0) {
    const some = plans.splice(0, 128);
    await expectWhileAnswering(silences, async () => {
      const played = new Promise<History[]>((done) => player.play(some, 32, done));
      const histories = await orHang("every command has its reply", played);
      expectNone(JUDGE.violations(histories, isRedis ? "strict" : "with exceptions"));
    });
  }
  let windows = 0;
  await expectWhileAnswering(silences, async () => {
    for (let left = 5; left > 0; left--) {
      const limited = new Promise<Limited>((done) => limit(site, `limit-${windows++}`, 10, done));
      expect(await orHang("the limiter has its replies", limited)).toEqual({
        counts: counted(60),
        ttl: expect.stringMatching(LIMITER_TTL) as string,
      });
    }
  });
}

test("Redis keeps the law, without any exception", needs("redis-server"), async () => {
  const redis = await RedisServer.start();
  onTestFinished(() => redis.dispose());
  await expectLawful(realSite([redis.port], []), "redis");
});

test("five real members keep the law", async () => {
  const cluster = await LocalCluster.start({ members: 5 });
  onTestFinished(() => cluster.dispose());
  const ports = cluster.members.map((member) => cluster.port(member));
  const silences = (): number =>
    cluster.members
      .flatMap((member) => cluster.logOf(member, Infinity).split("\n"))
      .filter((line) => /(peer|disk|loop)-(suspect|speaks|stalled|resumed)/.test(line)).length;
  // Use a long request timeout, so that a busy machine does not cause failures.
  await expectLawful(realSite(ports, [["KV.DEFAULTS", "TIMEOUT", "60000"]]), "kvorum", silences);
});
