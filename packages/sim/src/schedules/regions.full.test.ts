/**
 * Tests replication between regions, by default two regions of two members. Unless a test turns anti-entropy on, writes
 * cross only through the region backlog's references.
 */
import { DEFAULT_LIMITS, type GetResult } from "@kvorum/core";
import { patch } from "../mutants/mutant.ts";
import { keyBytes } from "../workloads/key-bytes.ts";
import type { CoreCode } from "../environment/core-code.ts";
import type { SimConfig } from "../environment/config.ts";
import { testPlanted } from "./planted.fixture.ts";
import { decide, keyIn } from "./regions.fixture.ts";
import { RegionalKeys } from "../scenarios/regional-keys.ts";
import { Script } from "../scenarios/script.ts";

/** A slowdown factor that makes a one-way delay at least 100 ms. */
const SLOW = 2_000;

function formed(code: CoreCode, change: Partial<SimConfig> = {}): Script {
  const { members = 4 } = change;
  const script = new Script({ members, code, change: { replicas: 2, regions: 2, ...change } });
  script.form();
  return script;
}

/** Overwrites a key faster than its records reach the other region. The last write must still arrive. */
function writeOften(code: CoreCode, writes: number): readonly string[] {
  const script = formed(code);
  const { sim } = script;
  const key = script.keyAt(1, 2);
  for (const a of [1, 2]) for (const b of [3, 4]) sim.network.slow(a, b, SLOW);
  for (let i = 0; i < writes; i++) {
    script.ok(script.put(1, key));
    sim.pass(40);
  }
  const last = script.recorder.operations.length;
  sim.healLinks(sim.ids);
  sim.pass(10_000);
  const found = [3, 4].flatMap((member) => script.valuesAt(member, key));
  return found.every((id) => id === last) ? [] : [`the other region has ${found.join()}, not ${last}`];
}

/** Each replica in the other region must have the write, so that it can answer a read alone. */
function readAlone(code: CoreCode): readonly string[] {
  const script = formed(code);
  const { id } = script.ok(script.put(1, "key"));
  script.sim.pass(10_000);
  return [3, 4].flatMap((member) => {
    const { values } = script.ok(script.get(member, "key", { replicas: 1 }));
    return values.join() === String(id) ? [] : [`member ${member} has ${values.join()}`];
  });
}

/** A key is written while the regions are isolated from each other. The write must cross after the link heals. */
function writeWhileCut(code: CoreCode): readonly string[] {
  const script = formed(code);
  const { sim } = script;
  for (const a of [1, 2]) for (const b of [3, 4]) sim.cut(a, b);
  sim.pass(2_000);
  const { id } = script.ok(script.put(2, "key"));
  // Cut the power of both members, including the one that has the write in its backlog, which must therefore be on disk.
  for (const member of [1, 2]) sim.member(member).powerCut();
  sim.pass(1_000);
  sim.healAll();
  script.awaitFullyUp();
  sim.pass(40_000);
  const found = script.valuesAt(4, "key");
  return found.join() === String(id) ? [] : [`the other region has ${found.join()}, not ${id}`];
}

/**
 * The deciding region is lost after it has acknowledged a conditional write that has reached only one replica of the
 * other region. That replica is not asked when the next write is decided. Both writes must survive.
 */
function loseDecider(code: CoreCode): readonly string[] {
  const script = new Script({ members: 6, code, change: { replicas: 3, regions: 2 } });
  script.form();
  const { sim } = script;
  const key = keyIn(sim, [5, 6, 4]);
  decide(script, 1, key, "first");
  sim.pass(2_000);
  for (const member of [5, 6]) sim.member(member).kill();
  sim.pass(2_000);
  decide(script, 1, key, "second");
  sim.pass(5_000);
  for (const member of [1, 2, 3]) sim.member(member).kill();
  for (const member of [5, 6]) sim.member(member).boot();
  const left = [4, 5, 6];
  sim.passUntil(60_000, () => left.every((id) => sim.member(id).hasRecovered));
  sim.pass(5_000);
  let answer = "";
  const change = { kind: "abandon", members: [1, 2, 3] } as const;
  sim.member(5).process?.api?.changeMembers(change, 3_000, (outcome, text) => (answer = `${outcome}${text}`));
  if (!sim.passUntil(10_000, () => answer === "OK")) return [`the region was not abandoned: ${answer}`];
  sim.member(4).pause();
  sim.pass(2_000);
  decide(script, 5, key, "third");
  sim.member(4).resume();
  sim.pass(5_000);
  const read: string[] = [];
  const onGet = (_: number, result: GetResult): void =>
    void read.push(...result.versions().map(({ value }) => new TextDecoder().decode(value)));
  const request = { namespace: 1, key: keyBytes(key), r: 3, metadataOnly: false, repair: "none" } as const;
  sim.member(5).process?.api?.get({ ...request, timeoutMs: 3_000 }, { onGet }, 0);
  sim.pass(4_000);
  const found = read.toSorted().join();
  return found === "second,third" ? [] : [`the key has ${found}: an acknowledged write is gone`];
}

/**
 * Each member that may compare the key with the other region is awake only in every second anti-entropy interval, and
 * the backlog is off. The write must still cross.
 */
function missIntervals(code: CoreCode): readonly string[] {
  const turnMs = 300;
  const limits = {
    ...DEFAULT_LIMITS,
    repairIntervalMs: 1e9,
    regionRepairIntervalMs: turnMs,
    regionWindowMax: 0,
  };
  return [0, turnMs].flatMap((laterMs) => {
    const script = formed(code, { limits });
    const { sim } = script;
    // Wake members in the middle of an interval, so that no interval begins while a member is awake.
    const passToMiddle = (): void =>
      sim.pass((1.5 * turnMs - ((sim.scheduler.nowUs / 1_000) % turnMs)) % turnMs);
    passToMiddle();
    const { id } = script.ok(script.put(1, "key", { replicas: 2 }));
    sim.member(1).pause();
    sim.member(2).pause();
    sim.pass(turnMs / 2);
    passToMiddle();
    sim.pass(laterMs);
    for (let i = 0; i < 20; i++) {
      const member = sim.member(1 + (i % 2));
      member.resume();
      sim.pass(turnMs / 4);
      member.pause();
      sim.pass((turnMs * 3) / 4);
    }
    const { values } = script.ok(script.get(3, "key", { replicas: 2 }));
    return values.includes(id) ? [] : ["the write did not reach the other region"];
  });
}

/** A namespace is stored in one region only. The other region must not get it, neither from the backlog nor by anti-entropy. */
function writeApart(code: CoreCode): readonly string[] {
  const limits = { ...DEFAULT_LIMITS, repairIntervalMs: 1_000, regionRepairIntervalMs: 300 };
  const script = formed(code, { members: 6, replicas: 3, limits });
  const apart = new RegionalKeys(script.sim, ["region-1"]);
  apart.create(5);
  for (let i = 0; i < 10; i++) {
    apart.write(1 + (i % 3));
    script.ok(script.put(1 + (i % 6), `key-${i}`));
  }
  script.sim.pass(10_000);
  return apart.judge(script.sim.ids);
}

testPlanted([
  {
    bug: "a region receives keys of a namespace that it does not store",
    problem: /holds keys of apart, which its region does not have/,
    patches: [
      patch("cluster/topology/key-placement.ts", "&& isIn(info, region);", ";"),
      patch("cluster/topology/key-placement.ts", "isIn(info, this.#topology.region)", "true"),
    ],
    run: writeApart,
  },
  {
    bug: "a new deciding region reuses the previous actor ID for conditional writes",
    problem: /the key has third: an acknowledged write is gone/,
    patches: [
      patch(
        "coordinator/cas/batch-rules.ts",
        "const { actorEpoch } = placement.decisionOf(namespace);",
        "const actorEpoch = 0;",
      ),
      patch("coordinator/cas/conditional-dispatch.ts", "run: this.#actorEpoch,", "run: 0,"),
    ],
    run: loseDecider,
  },
  {
    bug: "a record that changes while in flight is marked as delivered",
    problem: /the other region has 1,1, not 2/,
    patches: [patch("repair/hints/hint-sender.ts", "revision === hint.revision", "true")],
    // Try several counts, because the bug shows only if the last write comes while a record is in flight.
    run: (code) => [2, 3, 4, 5].flatMap((writes) => writeOften(code, writes)),
  },
  {
    bug: "a write from another region is not forwarded to the other local replicas",
    problem: /member 3 has $/,
    patches: [patch("repair/hints/region-delivery.ts", "member === this.deps.self", "true")],
    run: readAlone,
  },
  {
    bug: "the region backlog is not persisted",
    problem: /the other region has , not 1/,
    patches: [patch("repair/hints/backlog.ts", 'storage.append(key, row, "os", STORED, 0);', "")],
    run: writeWhileCut,
  },
  {
    bug: "the clock alone selects the replica that runs an exchange with another region",
    problem: /the write did not reach the other region/,
    patches: [
      patch(
        "repair/antientropy/routine-exchanges.ts",
        "(this.#turns.get(region.id) ?? Math.floor(clock.readingMs() / limits.regionRepairIntervalMs)) + 1",
        "Math.floor(clock.readingMs() / limits.regionRepairIntervalMs)",
      ),
    ],
    run: missIntervals,
  },
]);
