/** Checks the policy, regions and deciding regions that a restore gives to a namespace with global keys. */
import { Omissions, type TargetAdmin } from "@kvorum/backup";
import * as core from "@kvorum/core";
import { type CoreCode, backupOf } from "../../../packages/sim/src/environment/core-code.ts";
import { patch } from "../../../packages/sim/src/mutants/mutant.ts";
import { testPlanted } from "../../../packages/sim/src/schedules/planted.fixture.ts";
import { EU, Regions } from "./regions.fixture.ts";

interface Archived {
  readonly policy?: core.ConflictPolicy;
  /** Regions by their numbers, as in `3,1`. The target cluster has the first three. */
  readonly regions?: string;
  readonly deciders: string;
  readonly isAutomatic: boolean;
}

const namesOf = (numbers: string): string[] =>
  numbers.match(/\d/g)?.map((number) => `region-${number}`) ?? [];

/** Prepares the namespace `default` of a new cluster for a restore, and compares the result with `wanted`. */
function rebuilding({ policy = "siblings", regions, deciders, isAutomatic }: Archived, wanted: string) {
  return (code: CoreCode): string[] => {
    const c = new Regions(code, { members: 3 });
    const api = c.sim.member(EU).process?.api;
    core.assert(api !== undefined && api !== null, "the cluster has formed");
    const atOnce = <Value>(value: Value) => code.wait<Value>((resume) => resume(value));
    const admin: TargetAdmin = {
      topology: () => atOnce(api.topology),
      create: () => atOnce(c.check("the namespace", "missing", "there")),
      change(_name, request) {
        const refusal = c.run<string>((done) =>
          c.inProcess(EU, () => api.changeMembers(request, 5_000, (_code, text) => done(text))),
        );
        c.check(JSON.stringify(request), refusal, "");
        return atOnce(undefined);
      },
      pause: () => atOnce(c.settle()),
    };
    const listed = regions === undefined ? null : namesOf(regions);
    const source = {
      id: 1,
      name: "default",
      policy,
      firstPolicy: policy,
      n: 1,
      allowsBatches: false,
      database: 0,
      isBound: listed !== null,
      absentSince: null,
      placement: {
        regions: listed,
        deciders: namesOf(deciders),
        isAutomatic,
        clusterRegions: namesOf("123"),
      },
    };
    const omissions = new Omissions();
    const rebuild = new (backupOf(code).Rebuild)({
      admin,
      region: "region-1",
      sources: [source],
      existing: "change",
      omissions,
    });
    code.runTask(rebuild.prepare(source, "default"), (result) =>
      c.check("the rebuild", result instanceof Error ? result.message : "ends", "ends"),
    );
    const info = api.topology.namespaces.find(({ name }) => name === "default");
    const decided = policy === "merge" ? "" : ` by ${info?.decision.regions.join()}`;
    const found = `${info?.policy} in ${info?.regions?.join() ?? "all"}${decided}${info?.isPinned === true ? " pinned" : ""}`;
    c.check("the namespace", found, wanted);
    c.check("the warnings", omissions.warnings, []);
    return c.problems;
  };
}

const REBUILD = "backup/rebuild.ts";
const NO_DECIDERS = [patch(REBUILD, "?? decidersStep(topology, info, source)", "")];
const problem = /the namespace|the rebuild/;

testPlanted([
  ...(
    [
      [{ deciders: "3,1,2", isAutomatic: true }, "siblings in all by 3,1,2"],
      [{ deciders: "2,3,1", isAutomatic: false }, "siblings in all by 2,3,1 pinned"],
      // 1.0.0-rc.3 has archived every such namespace like this.
      [{ deciders: "2", isAutomatic: false }, "siblings in all by 2 pinned"],
      [{ regions: "2,3", deciders: "3", isAutomatic: true }, "siblings in 2,3 by 3"],
    ] as const
  ).map(([archived, wanted]) => ({
    bug: `a restore does not rebuild ${wanted}`,
    patches: NO_DECIDERS,
    run: rebuilding(archived, wanted),
    problem,
  })),
  {
    bug: "a restore keeps all deciding regions, although a change of policy needs a single region",
    patches: [patch(REBUILD, "deciders.slice(0, 1)", "deciders")],
    run: rebuilding({ policy: "merge", deciders: "", isAutomatic: false }, "merge in all"),
    problem,
  },
  {
    bug: "a restore keeps releasing the deciding region of a namespace that is left with one region",
    patches: [patch(REBUILD, "info.isPinned === true", "!current.isAutomatic")],
    run: rebuilding({ regions: "2,4", deciders: "4", isAutomatic: true }, "siblings in 2 by 2"),
    problem,
  },
]);
