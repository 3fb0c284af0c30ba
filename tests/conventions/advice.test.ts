/**
 * No message may advise discarding data unless a check has shown that other members hold it
 * (`core/src/membership/moves/advice.ts`). The first test finds all such texts in the product, and the second
 * checks the module that may produce them.
 */
import { DEFAULT_LIMITS, type Topology, formTopology, fromAll } from "@kvorum/core";
import { topologyOf } from "@kvorum/core/testing";
import { expect, test } from "vitest";
import { adviceOf } from "../../packages/core/src/membership/moves/advice.ts";
import { adviceText } from "../../packages/server/src/findings/advice.ts";
import { isTestCode, listFiles, read } from "./sources.ts";

const DISCARDS = new RegExp(
  [
    /\bwith an? (empty|new|fresh) (data )?(directory|disk|volume|one)\b/,
    /\b(wipe|erase|reformat) |rm -rf? \S*(data|lib\/kvorum)|delete (pvc|persistentvolume)/,
    /\b(delete|remove|move|rename|discard|replace|clear|empty) (the|its|their|this|that) (\w+ )?(data\b|director|disk|volume)(?! to )/,
    /director(y|ies) can be (deleted|removed)|\bmove .{1,40} (aside|away)/,
    /member abandon|region lost|--lost|--replace|\bdeclare .{1,40} lost|\bor (remove|replace) (it|th(e|at) (\w+ )?member)/,
  ]
    .map(({ source }) => source)
    .join("|"),
  "i",
);

/** The lines that may match, by file. */
const ALLOWED: Readonly<Record<string, RegExp>> = {
  // The second test checks this advice.
  "server/src/findings/advice.ts": /To preview the data loss/,
  // These texts name the command that performs the check first.
  "core/src/storage/journal/fresh-start.ts": /run 'kvorum status' to check .* Only if/,
  "core/src/cluster/topology/topology-request.ts": /to preview the data loss|start it without --replace/,
  "cli/src/host/run-host.ts": /'kvorum member remove \S+', wait for it to stop|do not delete/,
  // These texts describe an option or a command that the operator has asked for.
  "cli/src/commands/member.ts": /\.option\(|Forcibly remove/,
  "cli/src/dev/settings.ts": /--clean/,
  "cli/src/commands/dev.ts": /\.option\("--clean"/,
  "cli/src/commands/start.ts": /\.option\("--replace/,
  "cli/src/client/join.ts": /apply only when joining/,
  // These texts are about a file that holds no keys, and about a password.
  "server/src/startup/joined.ts": /\$\{path\} is corrupt/,
  "cli/src/commands/member-change.ts": /still has the password/,
};

test("only reviewed texts mention a step that discards data", () => {
  const paths = [
    ...["core", "backup", "server", "cli", "client", "console"].flatMap((name) =>
      listFiles(`packages/${name}/src`),
    ),
    ...listFiles("deploy"),
    ...listFiles("docs/examples"),
  ];
  const found = paths
    .filter((path) => !isTestCode(path))
    .flatMap((path) =>
      read(path)
        .replaceAll(/["`] \+\n\s*["`]/g, "")
        .split("\n")
        .filter((line) => !/^\s*(\/\/|\/?\*|#)/.test(line) && DISCARDS.test(line))
        .filter((line) => ALLOWED[path.replace("packages/", "")]?.test(line) !== true)
        .map((line) => `${path}: ${line.trim()}`),
    );
  expect(found).toEqual([]);
});

const STATES = ["up", "down", "recovering", "refused"] as const;

/** The replicas of each partition of each namespace, in all its regions. */
function replicaSets(topology: Topology): number[][] {
  return topology.namespaces.flatMap(({ n, regions }) =>
    topology.preferenceLists.map((_, partition) =>
      fromAll(topology)
        .filter(({ region }) => regions?.includes(region) !== false)
        .flatMap(({ preferenceLists }) => preferenceLists[partition]?.replicas.slice(0, n) ?? []),
    ),
  );
}

test.each([
  ["one region", 1, {}],
  ["a namespace with one replica", 1, { n: 1 }],
  ["two regions", 2, {}],
  ["a namespace in one of two regions", 2, { regions: [2] }],
])(
  "with %s, members are given up only if they are down and others serve their data",
  (_, regions, placement) => {
    const formed = formTopology(
      {
        cluster: "test",
        members: topologyOf([1, 2, 3, 4, 5, 6]).members.map((each) => ({
          ...each,
          region: `region-${Math.ceil((each.id * regions) / 6)}`,
        })),
        namespaces: [{ name: "default", policy: "siblings", n: 3 }],
        partitions: 16,
        maxFallbacks: 0,
      },
      DEFAULT_LIMITS,
    );
    const first = formed.ok ? formed.topology : expect.unreachable();
    const topology = { ...first, namespaces: first.namespaces.map((info) => ({ ...info, ...placement })) };
    const sets = replicaSets(topology);
    const unsafe: string[] = [];
    let advised = 0;
    // Member 1 gives the advice, and the other five go through all combinations of states.
    for (let combination = 0; combination < 4 ** 5; combination++) {
      const state = (id: number) => STATES[((combination << 2) >> (2 * (id - 1))) & 3] ?? "up";
      const links = {
        state,
        linked: (id: number) => state(id) === "up" || state(id) === "recovering",
        reachable: (id: number) => state(id) === "up",
        downMs: () => Infinity,
      };
      const healthy = {
        isRecovering: false,
        held: 0,
        otherSide: "",
        isDiskLow: false,
        isDiskFull: false,
        refusal: null,
      };
      for (const advice of adviceOf({ ...DEFAULT_LIMITS, ...healthy, self: 1, topology, links })) {
        if (!("members" in advice) || !DISCARDS.test(adviceText(advice))) continue;
        advised++;
        const ids = topology.members.flatMap(({ id, name }) => (advice.members.includes(name) ? id : []));
        const isHeld = sets.every((set) => set.some(links.reachable) || !set.some((id) => ids.includes(id)));
        if (!isHeld || ids.some((id) => state(id) !== "down")) unsafe.push(adviceText(advice));
      }
    }
    expect(unsafe).toEqual([]);
    expect(advised > 0).toBe(!("n" in placement));
  },
);
