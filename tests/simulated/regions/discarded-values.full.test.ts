/** Checks that no single disk has the only ledger entry of a value (design/versions.md#conflict-ledger). */
import * as core from "@kvorum/core";
import { expect, test } from "vitest";
import type { CoreCode } from "../../../packages/sim/src/environment/core-code.ts";
import { patch } from "../../../packages/sim/src/mutants/mutant.ts";
import { loadPatchedCore } from "../../../packages/sim/src/mutants/patched-core.ts";
import { testSlowPlanted } from "../../../packages/sim/src/schedules/planted.fixture.ts";
import type { VirtualClusterOptions } from "../../fixtures/virtual-cluster.fixture.ts";
import { ASIA, EU, Regions, US } from "./regions.fixture.ts";

const KEYS = Array.from({ length: 12 }, (_, at) => `k${at}`);

interface Page {
  readonly conflicts: readonly { readonly key: string; readonly value: string }[];
  readonly cursor: string;
}

/** The keys of all entries whose value contains `lost`, read in pages of `count` entries. */
function listed(c: Regions, member: number, count: number): string[] {
  const keys: string[] = [];
  for (let from = ""; ;) {
    const { conflicts, cursor } = c.ask(member, `KV.CONFLICTS COUNT ${count}${from}`) as unknown as Page;
    keys.push(...conflicts.flatMap(({ key, value }) => (value.includes("lost") ? key : [])));
    if (cursor === "") return keys.toSorted();
    from = ` CURSOR ${cursor}`;
  }
}

function each(c: Regions, member: number, commands: (key: string) => string): void {
  for (const key of KEYS) c.expect(member, commands(key), /^(?!-)/);
}

function joinedFields(c: Regions): void {
  c.isolate(US);
  each(c, US, (key) => `HSET ${key} field lost`);
  each(c, EU, (key) => `HSET ${key} field kept`);
  c.heal();
}

function makeSiblings(c: Regions): void {
  for (const key of KEYS) {
    const context = c.contextOf(EU, key);
    for (const value of ["lost", "kept"]) c.expect(EU, `KV.PUT ${key} ${value} CONTEXT ${context}`, /^(?!-)/);
  }
}

function replacedSiblings(c: Regions): void {
  makeSiblings(c);
  each(c, EU, (key) => `APPEND ${key} !`);
}

function erasedSiblings(c: Regions): void {
  makeSiblings(c);
  each(c, EU, (key) => `SET ${key} new`);
}

function deletedSiblings(c: Regions): void {
  makeSiblings(c);
  each(c, EU, (key) => `DEL ${key}`);
}

function hiddenValues(c: Regions): void {
  c.isolate(ASIA);
  each(c, EU, (key) => `INCR ${key}`);
  each(c, ASIA, (key) => `SET ${key} lost`);
  c.heal();
  each(c, EU, (key) => `INCR ${key}`);
}

function lastWriters(c: Regions): void {
  c.isolate(US);
  each(c, US, (key) => `SET ${key} lost`);
  each(c, EU, (key) => `SET ${key} kept`);
  c.heal();
}

/** Runs `discard`, loses the disks of the members `lost`, and reads the ledger at the last member. */
function afterLoss(discard: (c: Regions) => void, options: VirtualClusterOptions, lost: readonly number[]) {
  return (code: CoreCode): string[] => {
    const c = new Regions(code, options);
    discard(c);
    for (const id of lost) c.sim.member(id).loseDisk();
    c.settle();
    c.check("the keys in the ledger", [...new Set(listed(c, c.members, 100))], KEYS.toSorted());
    return c.problems;
  };
}

function pagedEntries(code: CoreCode): string[] {
  const c = new Regions(code, { regions: 1, members: 5 });
  replacedSiblings(c);
  for (const count of [1, 2, 5, 100]) c.check(`pages of ${count}`, listed(c, EU, count), KEYS.toSorted());
  c.restart([1, 2, 3]);
  c.check("pages of 1 after a restart", listed(c, EU, 1), KEYS.toSorted());
  return c.problems;
}

const ALONE = [patch("coordinator/cas/acceptors.ts", "protocol < PROTOCOL_SHARED_LEDGER", "true")];

testSlowPlanted([
  ...(
    [
      ["a field that loses a join", afterLoss(joinedFields, { policy: "merge", regions: 2 }, [EU, US])],
      ["a sibling that APPEND replaces", afterLoss(replacedSiblings, { regions: 1 }, [EU])],
      [
        "a sibling that SET replaces under merge",
        afterLoss(erasedSiblings, { policy: "merge", regions: 1 }, [EU]),
      ],
      ["a sibling that DEL replaces", afterLoss(deletedSiblings, { regions: 1 }, [EU])],
      ["a value that a counter hides", afterLoss(hiddenValues, {}, [1, 2, 3])],
      ["a value that a counter hides under lww", afterLoss(hiddenValues, { policy: "lww" }, [1, 2, 3])],
    ] as const
  ).map(([what, run]) => ({
    bug: `only the proposer logs ${what}`,
    patches: ALONE,
    run,
    problem: /the keys in the ledger/,
  })),
  {
    bug: "the copies of an entry are listed",
    patches: [patch("coordinator/inspect/conflicts-operation.ts", "if (!isListed) ", "")],
    run: pagedEntries,
    problem: /pages of/,
  },
]);

test("a proposer logs alone if its acceptors announce an older protocol, and do not know the call", async () => {
  const older = await loadPatchedCore([
    patch("cluster/peers/hello-check.ts", "protocolMax: PROTOCOL_MAX", "protocolMax: 20"),
    patch(
      "replication/calls/calls.ts",
      "handler === undefined",
      "number === 39 && sender.peer !== this.#deps.self",
    ),
  ]);
  expect(afterLoss(replacedSiblings, { regions: 1 }, [])(older)).toEqual([]);
});

test("the replicas log the loser of two plain writes under lww", () => {
  expect(afterLoss(lastWriters, { policy: "lww", regions: 2 }, [EU, US])(core)).toEqual([]);
});
