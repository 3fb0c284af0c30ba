import type { Placement } from "@kvorum/server/findings/deciders";
import { survivalOf, survivalTexts } from "@kvorum/server/findings/survival";
import { expect, test } from "vitest";
import { absencesText, limitsText } from "./survival.ts";

type Namespace = Placement["namespaces"][number];

function clusterOf(
  names: string,
  ...changes: Partial<Namespace>[]
): Pick<Placement, "namespaces" | "regions"> {
  const region = { state: "serving", other: "", ready: 0, members: 3, hosts: 3, hostsNeeded: 3 };
  const settings = { id: 1, name: "a", policy: "merge", n: 3, multiKey: "refuse", database: null } as const;
  return {
    regions: names.split(" ").map((name) => ({
      ...region,
      name,
      isWitness: name === "tie",
      hasBackup: false,
      tolerates: ["nothing", "nothing", "zone"],
    })),
    namespaces: changes.map((change) => ({
      ...settings,
      regions: null,
      decides: [],
      before: [],
      isAutomatic: false,
      change: null,
      ...change,
    })),
  };
}

const strong = (...decides: (string | null)[]) => ({ policy: "strong" as const, decides });
const lww = (...decides: string[]) => ({ policy: "lww", decides, hasGlobalKeys: true }) as const;

test.each<[string, Partial<Namespace>, string]>([
  ["eu", { policy: "siblings" }, "zone"],
  ["eu", { n: 2 }, "nothing; warning; create NAME --policy merge --n 3"],
  ["eu", { regions: [] }, "nothing; warning; create a --policy merge"],
  ["eu us", {}, "region"],
  ["eu us", strong("eu"), "zone; note; region add NAME"],
  ["eu us", strong("eu", null, "us"), "zone; warning; deciders a auto"],
  ["eu us au", strong("eu", "us", "au"), "region"],
  ["eu us au", strong("us"), "zone; warning; deciders a auto"],
  ["eu us au za", strong("eu", "us", "au", "za", null), "region; warning; deciders a auto"],
  ["eu us au", lww("eu", "us", "au"), "region"],
  ["eu us au", lww("us"), "region-plain; warning; deciders a auto"],
  ["eu us au", { policy: "lww", decides: ["us"] }, "region-plain; note"],
  ["eu us", lww("us"), "region-plain; note; region add NAME"],
  ["eu us au", { ...lww("us"), regions: ["eu", "us"] }, "region-plain; warning; regions a eu,us,au"],
  ["eu us tie", { ...lww("us"), regions: ["eu", "us"] }, "region-plain; note; regions a eu,us,tie"],
  ["eu us tie", lww("eu", "us", "tie"), "region"],
  ["us tie", { policy: "lww", decides: ["us"], regions: ["us"] }, "zone; warning; region add NAME"],
  ["eu us tie", { regions: ["eu", "us"] }, "region"],
  ["eu us tie", { ...strong("eu"), regions: ["eu", "us"] }, "zone; warning; regions a eu,us,tie"],
  ["us tie", { regions: ["us"] }, "zone; warning; region add NAME"],
  ["us tie au", { regions: ["us"] }, "zone; warning; regions a us,au"],
  ["us tie au", { policy: "lww", decides: ["us"], regions: ["us"] }, "zone; warning; regions a us,au"],
  ["us au", { regions: ["us", "au"], change: { region: "au", state: "syncing", other: "us" } }, "zone"],
])("in the regions %s, the namespace %j survives: %s", (regions, namespace, expected) => {
  const cluster = clusterOf(regions, namespace);
  const survives = cluster.namespaces.map((each) => survivalOf(each, cluster).survives);
  // Matching within lines also shows that no command is wrapped.
  const advice = limitsText(cluster)
    .replaceAll("kvorum namespace", "kvorum")
    .match(/^\w+|(?<=kvorum )[^;\n]+/gm);
  expect([...survives, ...(advice ?? [])].join("; ")).toBe(expected);
});

test("pinned namespaces share a warning, which names the cost of a majority", () => {
  expect(survivalTexts(clusterOf("eu us au", lww("us"), { ...lww("us"), name: "b" }), "warning")).toEqual([
    expect.stringMatching(
      /^namespace a needs us for conditional writes.* The same applies to b\..* round trips between regions, even in us\./,
    ),
  ]);
});

test("a new region names the namespaces that it does not serve, unless it is a witness", () => {
  const cluster = clusterOf("eu us au tie", { regions: ["eu", "us"] });
  expect(absencesText(cluster, "au")).toContain("kvorum namespace regions a eu,us,au\n");
  expect(absencesText(cluster, "tie")).toBe("");
});
