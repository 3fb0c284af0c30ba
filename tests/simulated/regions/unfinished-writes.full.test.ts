/**
 * A region answers a conditional write and is destroyed at that instant, before its commit has reached
 * another region (design/conditional-writes.md#unfinished-writes). The write must survive whatever follows.
 */
import {
  type ExportPage,
  SLOTS,
  TaskError,
  bucketStart,
  keyOfRecordKey,
  preferenceListOf,
  runTask,
  seenBy,
  slotOf,
} from "@kvorum/core";
import type { CoreCode } from "../../../packages/sim/src/environment/core-code.ts";
import { patch } from "../../../packages/sim/src/mutants/mutant.ts";
import { FAST_GC } from "../../../packages/sim/src/scenarios/tombstone-gc.ts";
import { change } from "../../../packages/sim/src/scenarios/topology-steps.ts";
import { linesOf } from "../../../packages/sim/src/schedules/one-key.fixture.ts";
import { testSlowPlanted } from "../../../packages/sim/src/schedules/planted.fixture.ts";
import type { VirtualClusterOptions } from "../../fixtures/virtual-cluster.fixture.ts";
import { Regions } from "./regions.fixture.ts";

const LOCK_SLOT = slotOf(Buffer.from("lock"));
const FILE = "coordinator/cas/unfinished-writes.ts";
const NEVER_COMPLETED = patch(
  FILE,
  "else this.#complete(entry, storageKey);",
  "else this.#end(entry, null);",
);

class Destroyed extends Regions {
  readonly home: readonly number[];
  /** The only other region that has accepted the write, and the one that has never heard of it. */
  readonly informed: readonly number[];
  readonly unaware: readonly number[];

  /** `home` is the number of the region that is destroyed. `before` are earlier commands on the key. */
  constructor(code: CoreCode, home: number, options: VirtualClusterOptions = {}, before = "GET lock") {
    super(code, options);
    const { sim } = this;
    const regionAt = (offset: number) => sim.regionOf((((home + offset) % 3) + 1) * (this.members / 3));
    [this.home, this.informed, this.unaware] = [regionAt(2), regionAt(0), regionAt(1)];
    const [client = 0] = this.home;
    this.ask(client, before);
    this.settle();
    this.#hold(this.informed, /REPLICATE |DeliverToRegion/);
    this.#hold(this.unaware, /ACCEPT /);
    this.expect(client, "SET lock mine NX", "OK");
    for (const id of this.home) sim.member(id).loseDisk();
    sim.isolate(this.home);
    const holders = this.survivors.filter((id) =>
      String(Buffer.from(this.stored(id, "lock") ?? [])).includes("mine"),
    );
    this.check("the survivors that have the commit", holders, []);
  }

  get survivors(): readonly number[] {
    return [...this.informed, ...this.unaware];
  }

  #hold(region: readonly number[], first: RegExp): void {
    for (const from of this.home)
      for (const to of region)
        this.sim.network.hold(from, to, (chunk) => linesOf(chunk).some((line) => first.test(line)));
  }

  change(request: Parameters<typeof change>[2]): void {
    change(this, this.unaware[0] ?? 0, request);
  }

  declareLost(): void {
    this.sim.pass(1_000);
    this.change({ kind: "abandon", members: this.home });
  }

  /** Checks that plain reads in both surviving regions find the write after `ms`. */
  expectAfter(ms: number): string[] {
    this.sim.pass(ms);
    const { members } = this.sim.latestTopology;
    const isThere = (member: number): boolean =>
      members.some(({ id, state }) => id === member && state !== "left");
    for (const region of [this.informed, this.unaware])
      this.expect(region.find(isThere) ?? 0, "GET lock", "mine");
    return this.problems;
  }
}

function alone(code: CoreCode): string[] {
  return [1, 2, 3].flatMap((home) => new Destroyed(code, home).expectAfter(2_000));
}

function powerFailure(code: CoreCode): string[] {
  const c = new Destroyed(code, 2, { policy: "lww" });
  for (const id of c.survivors) c.sim.member(id).powerCut();
  for (const id of c.survivors) c.sim.member(id).boot();
  c.reconnect(c.survivors);
  return c.expectAfter(3_000);
}

function declaredLost(code: CoreCode): string[] {
  return [1, 2].flatMap((home) => {
    const c = new Destroyed(code, home, { limits: { completeAfterMs: 60_000 } });
    c.declareLost();
    return c.expectAfter(10_000);
  });
}

/** The members that have accepted the value are no acceptors any more when they complete it. */
function takenOver(code: CoreCode): string[] {
  const c = new Destroyed(code, 1, { limits: { completeAfterMs: 60_000 } });
  c.change({ kind: "decide", namespace: 1, regions: ["region-3"] });
  c.sim.pass(5_000);
  c.check("the takeover", c.sim.latestTopology.namespaces[0]?.decision.from, undefined);
  return c.expectAfter(5_000);
}

function moved(code: CoreCode): string[] {
  const c = new Destroyed(code, 1, { members: 15, limits: { completeAfterMs: 240_000 } });
  const replicas = (): readonly number[] =>
    preferenceListOf(seenBy(c.sim.latestTopology, c.informed[0] ?? 0), LOCK_SLOT).replicas;
  const leaving = replicas().slice(0, 2);
  c.declareLost();
  for (const member of leaving) c.change({ kind: "remove", member, state: "leaving" });
  c.sim.pass(25_000);
  c.check(
    "the replicas that were to leave",
    leaving.filter((id) => replicas().includes(id)),
    [],
  );
  return c.expectAfter(10_000);
}

function snapshot(code: CoreCode): string[] {
  const c = new Destroyed(code, 1);
  const request = { from: bucketStart(LOCK_SLOT, 0, 0), lastSlot: SLOTS - 1, namespace: 0 };
  const member = c.informed[0] ?? 0;
  const page = c.run<ExportPage | TaskError>((done) =>
    c.inProcess(member, () => {
      const task = c.sim.member(member).process?.api?.changes.export(request);
      if (task !== undefined) runTask(task, done);
    }),
  );
  const keys =
    page instanceof TaskError
      ? page.code
      : page.rows.map(({ key }) => String(Buffer.from(keyOfRecordKey(key))));
  c.check("the snapshot", keys, ["lock"]);
  return c.problems;
}

/** No member completes the value, while GC wants to purge the tombstone that it has replaced. */
function collected(code: CoreCode): string[] {
  const limits = { ...FAST_GC, completeAfterMs: 3_600_000 };
  const c = new Destroyed(code, 1, { limits }, "INCR lock ; DEL lock ; SET other 1 ; DEL other");
  c.declareLost();
  c.sim.pass(8 * FAST_GC.recordAgeMsMax);
  c.check("another tombstone is purged", c.stored(c.informed[0] ?? 0, "other"), null);
  c.expect(c.unaware[0] ?? 0, "SET lock stolen NX", null);
  return c.expectAfter(1_000);
}

testSlowPlanted([
  {
    bug: "tombstone GC clears a value that is not committed",
    patches: [
      patch("repair/tombstone-gc/gc-server.ts", "if (!isCommitted && placement", "if (false && placement"),
    ],
    run: collected,
    problem: /stolen/,
  },
  { bug: "nobody completes the write", patches: [NEVER_COMPLETED], run: alone, problem: /GET lock/ },
  {
    bug: "a restart forgets the write",
    patches: [patch(FILE, "if (entry.isMarked || ", "if (true || ")],
    run: powerFailure,
    problem: /GET lock/,
  },
  {
    bug: "the write is lost with its region",
    patches: [NEVER_COMPLETED],
    run: declaredLost,
    problem: /GET lock/,
  },
  { bug: "a takeover hides the write", patches: [NEVER_COMPLETED], run: takenOver, problem: /GET lock/ },
  { bug: "a move hides the write", patches: [NEVER_COMPLETED], run: moved, problem: /GET lock/ },
  {
    bug: "a snapshot does not wait for the write",
    patches: [patch("changes/export-page.ts", "if (page === null || !awaited", "if (true || !awaited")],
    run: snapshot,
    problem: /the snapshot/,
  },
]);
