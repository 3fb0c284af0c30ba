/**
 * Lets each region fail in clusters from `kvorum dev` and from the Helm chart. regions-page.nightly.test.ts
 * does so for `kvorum setup`.
 */
import { appendFileSync, rmSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { shellWord } from "@kvorum/server/shell-word";
import { installedPackage, LocalCluster, needs, CliSandbox } from "@kvorum/testkit";
import { afterAll, beforeAll, describe, expect, test } from "vitest";
import { parseAllDocuments } from "yaml";
import { testAnyRegionCanFail } from "./any-region.fixture.ts";
import { output } from "../../fixtures/containers.fixture.ts";
import { Machines } from "../../fixtures/machines.fixture.ts";

const { folder, tarball, launcher } = await installedPackage();

const idsIn = (region: string): number[] => [2, 1, 0].map((back) => 3 * Number(region.at(-1)) - back);

describe("kvorum dev --regions 3", () => {
  let cluster: LocalCluster;
  beforeAll(async () => void (cluster = await LocalCluster.start({ regions: 3, launcher })));
  afterAll(() => cluster.dispose());

  testAnyRegionCanFail({
    regions: ["region-1", "region-2", "region-3"],
    runScript: (script, region, words) =>
      output(process.execPath, [
        script,
        `redis://127.0.0.1:${cluster.port(idsIn(region)[0] ?? 0)}`,
        ...words,
      ]),
    async isolated(region) {
      await cluster.ask({ verb: "partition", link: region, oneWay: false });
      return () => cluster.clearFaults();
    },
    async destroyed(region) {
      await cluster.do("kill", ...idsIn(region));
      for (const id of idsIn(region)) rmSync(cluster.dataOf(id), { recursive: true });
      return () => cluster.clearFaults();
    },
  });
});

interface Container {
  readonly name: string;
  readonly command?: readonly string[];
  readonly args: readonly string[];
  readonly env: readonly { readonly name: string; readonly value?: string }[];
}

interface Manifest {
  readonly spec?: {
    readonly template?: { readonly spec: Partial<Record<"containers" | "initContainers", Container[]>> };
  };
}

const REGIONS = ["eu", "us", "witness"];
const releaseOf = (region: string): string => (region === "eu" ? "kv" : `kv-${region}`);
const podsIn = (region: string): string[] => [0, 1, 2].map((ordinal) => `${releaseOf(region)}-${ordinal}`);
const serverIn = (region: string): string => `${releaseOf(region)}-0.${region}.test:7401`;
const seedOf = (region: string): string => serverIn(region === "eu" ? "us" : "eu");

async function containersOf(region: string, policy = "strong"): Promise<Container[]> {
  const joining = region === "eu" ? "" : `,join=kv,seeds={${seedOf(region)}},witness=${region === "witness"}`;
  const values = `image.repository=kvorum,zones={a,b,c},policy=${policy},config.region=${region},domain=${region}.test${joining}`;
  const text = await output("helm", [
    "template",
    releaseOf(region),
    join(folder, "deploy/helm/kvorum"),
    "-n",
    "shop",
    "--set",
    values,
  ]);
  return parseAllDocuments(text).flatMap((document) => {
    const { containers = [], initContainers = [] } = (document.toJS() as Manifest).spec?.template?.spec ?? {};
    return [...containers, ...initContainers];
  });
}

describe(
  "the rendered chart, with two regions and a witness",
  needs("helm", "network-namespaces", "tap-devices"),
  () => {
    const sandbox = new CliSandbox();
    let machines: Machines;

    beforeAll(async () => {
      const pods = REGIONS.flatMap(podsIn);
      machines = new Machines(sandbox, pods);
      machines.preinstall(dirname(tarball), pods);
      machines.lab.divide(
        { ...Object.fromEntries(REGIONS.map((region) => [region, podsIn(region)])), office: ["desk"] },
        1,
      );
      for (const region of REGIONS)
        for (const pod of podsIn(region))
          appendFileSync(
            sandbox.path("hosts"),
            `10.79.0.${pods.indexOf(pod) + 1} ${pod}.${region}.test ${pod}.${releaseOf(region)}-members.shop.svc\n`,
          );
      // These files take the place of the Secrets that the preflight Job creates.
      await machines.output(
        "kvorum setup kv unused; mkdir -p run/kvorum; cp kv/password kv/certs/ca.key run/kvorum; cp kv/certs/ca.pem run/kvorum/ca.crt",
      );
    });
    afterAll(() => {
      machines.dispose();
      sandbox.dispose();
    });

    /**
     * Runs a container's command with its environment on the machine `pod`. A member is restarted when it
     * exits, as by a kubelet.
     */
    function runContainer(
      containers: readonly Container[],
      wanted: string,
      region: string,
      pod = `${releaseOf(region)}-0`,
    ): Promise<string> {
      const {
        command = ["kvorum"],
        args,
        env,
      } = containers.find(({ name }) => name === wanted) ?? expect.unreachable();
      const variables = env.map(
        ({ name, value }) => `${name}=${value ?? (name === "POD_NAME" ? pod : seedOf(region))}`,
      );
      const line = ["env", ...variables, ...command, ...args]
        .map(shellWord)
        .join(" ")
        .replace("/opt/kvorum/", `${folder}/deploy/`);
      const member = `setsid sh -c ${shellWord(`until ${line}; do sleep 5; done`)} >/var/lib/log 2>&1 </dev/null & echo $! >/var/lib/pid`;
      const script = sandbox.path(`${pod}-${wanted}.sh`);
      writeFileSync(
        script,
        `mount --bind ${machines.desk}/run /run; mkdir -p /etc/kvorum /var/lib/kvorum
      export PATH=/opt/kvorum/bin:$PATH KVORUM_WARM_UP=off; ${wanted === "kvorum" ? member : line}`,
      );
      return machines.output(`ssh root@${pod} sh -e ${script}`);
    }

    async function startPods(region: string): Promise<void> {
      const containers = await containersOf(region);
      for (const name of ["configure", "kvorum"])
        for (const pod of podsIn(region)) await runContainer(containers, name, region, pod);
    }

    test("creates both databases, and keeps the merge database off the witness", async () => {
      for (const region of REGIONS)
        await Promise.all([runContainer(await containersOf(region), "init", region), startPods(region)]);
      const list = `kvorum namespace list --json --server ${serverIn("us")} --ca kv/certs/ca.pem --password-file kv/password`;
      expect(JSON.parse(await machines.output(list))).toMatchObject([
        { name: "default", policy: "strong", regions: null },
        { database: 1, policy: "merge", regions: ["eu", "us"] },
      ]);
      await expect(runContainer(await containersOf("us", "merge"), "init", "us")).rejects.toThrow(
        "with policy: strong",
      );
    });

    testAnyRegionCanFail({
      regions: REGIONS,
      databases: [0, 1],
      runScript: (script, region, words) =>
        machines.output(
          `NODE_EXTRA_CA_CERTS=kv/certs/ca.pem node ${script} rediss://default:$(cat kv/password)@${serverIn(region)} ${words.join(" ")}`,
        ),
      async isolated(region) {
        machines.lab.uplink(region, "down");
        return async () => machines.lab.uplink(region, "up");
      },
      async destroyed(region) {
        await machines.erase(podsIn(region));
        return () => startPods(region);
      },
    });
  },
);
