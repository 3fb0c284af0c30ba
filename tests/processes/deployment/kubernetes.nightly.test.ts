/**
 * Follows the Kubernetes guides on three real kubelets. Each test continues from the state that the previous
 * test left.
 */
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { HANG_MS, needs, pause } from "@kvorum/testkit";
import { afterAll, afterEach, beforeAll, beforeEach, describe, expect, onTestFinished, test } from "vitest";
import { LibraryLoad } from "../../../packages/sim/src/processes/library-load.ts";
import { buildImage, podman, soon, unpackPackage } from "../../fixtures/containers.fixture.ts";
import { Kubernetes } from "./kubernetes.fixture.ts";
import { expectNoViolations, inProcess } from "../../fixtures/load.fixture.ts";
import { blockWith } from "../../fixtures/manual.fixture.ts";

const REPOSITORY = `localhost/kvorum-kubernetes-${process.pid}`;
const IMAGES = [`${REPOSITORY}:old`, `${REPOSITORY}:new`, `${REPOSITORY}:pause`] as const;
const CHART = "package/deploy/helm/kvorum";
const TIMEOUT = `--timeout ${HANG_MS / 1_000}s`;
const KEYS = Array.from({ length: 300 }, (_, index) =>
  JSON.stringify({ key: `seed:${index}`, value: `value ${index}` }),
).toSorted();
const VALUES = {
  image: { repository: REPOSITORY, tag: "old" },
  config: { region: "eu", partitions: 32 },
  resources: { requests: { cpu: "100m", memory: "256Mi" } },
  // The grace period exceeds every timeout in this file, so a pod that waits for it to expire fails the test.
  terminationGracePeriodSeconds: 86_400,
};

interface Pod {
  readonly metadata: { readonly name: string; readonly uid: string; readonly deletionTimestamp?: string };
  readonly spec: { readonly nodeName?: string; readonly containers: readonly [{ readonly image: string }] };
  readonly status: {
    readonly containerStatuses?: readonly [{ readonly ready: boolean; readonly restartCount: number }];
  };
}

let kubernetes: Kubernetes;
const shell = (script: string) => kubernetes.shell(script);
const PAGES = ["guides/kubernetes.md", "guides/kubernetes-operations.md", "guides/kubernetes-regions.md"];
const block = (text: string) => blockWith(join(kubernetes.dir, "package"), PAGES, text);
const write = (file: string, text: string) => writeFileSync(join(kubernetes.dir, file), text);
const kvorum = (args: string, pod = "kvorum-0") => shell(`kubectl exec ${pod} -- kvorum ${args}`);
const install = (args: string) => shell(`helm install ${args} --wait --wait-for-jobs ${TIMEOUT}`);
const upgrade = (values: string, flags = "--wait") =>
  shell(`helm upgrade kvorum ${CHART} --reuse-values --set '${values}' ${flags} ${TIMEOUT}`);
const restarts = (pod: Pod | undefined) => pod?.status.containerStatuses?.[0].restartCount;

async function pods(release = "kvorum"): Promise<Pod[]> {
  const selector = `app.kubernetes.io/instance=${release},app.kubernetes.io/component=member`;
  return (JSON.parse(await shell(`kubectl get pods -l ${selector} -o json`)) as { items: Pod[] }).items;
}

/** Values that change whenever a member's pod is replaced or its container restarts. */
async function incarnations(): Promise<string[]> {
  return (await pods()).map((pod) => `${pod.metadata.uid}/${restarts(pod)}`);
}

function untilReady(count: number): Promise<void> {
  return soon(async () => {
    const ready = (await pods()).map(
      ({ metadata, status }) =>
        metadata.deletionTimestamp === undefined && status.containerStatuses?.[0].ready,
    );
    expect(ready).toEqual(Array.from({ length: count }, () => true));
  });
}

async function members(): Promise<{ name: string; zone: string; resp: string }[]> {
  return JSON.parse(await kvorum("members --json")) as Awaited<ReturnType<typeof members>>;
}

async function expectZonesOfNodes(): Promise<void> {
  expect((await members()).map(({ name, zone }) => [name, zone])).toEqual(
    (await pods()).map(({ metadata, spec }) => [metadata.name, `zone-of-${spec.nodeName}`]),
  );
}

async function expectKeys(pod = "kvorum-0", namespace = "default"): Promise<void> {
  const exported = await kvorum(`export --namespace ${namespace} | grep seed:`, pod);
  expect(exported.trim().split("\n").toSorted()).toEqual(KEYS);
}

/**
 * Runs `operation` under load. No request may fail, and the history, which ends with a read of every key,
 * must be linearizable.
 */
async function underLoad(name: string, operation: () => Promise<void>): Promise<void> {
  const directory = kubernetes.dir;
  const load = new LibraryLoad({ directory, memberPath: "/etc/kvorum/", deniesFallbacks: true, restMs: 100 });
  onTestFinished(() => load.close());
  // The clients verify the certificate against different forms of the Service name.
  const hosts = { standalone: "kvorum.kvorum.svc.cluster.local", cluster: "kvorum.kvorum" };
  for (const [mode, host] of Object.entries(hosts)) {
    const client = kubernetes.spawnClient("kubernetes-client.fixture.mjs", directory, mode, host);
    load.add(`${name}-${mode}`, inProcess(client), 2);
  }
  await load.makesProgress();
  await operation();
  await load.makesProgress();
  await expectNoViolations(load);
  await expectKeys();
}

/** Uninstalls a release after saving its values to RELEASE.yaml, and waits until its pods are gone. */
async function uninstall(release: string): Promise<void> {
  await shell(`helm get values ${release} -o yaml > ${release}.yaml; helm uninstall ${release}`);
  await soon(async () => expect(await pods(release)).toHaveLength(0));
}

const requirements = needs("containers", "coredns", "etcd", "helm", "kubelets", "kubernetes", "openssl");

describe("the chart on three Kubernetes nodes", requirements, () => {
  let failedTest: string | null = null;

  beforeAll(async () => {
    kubernetes = new Kubernetes();
    const [oldImage, newImage, pauseImage] = IMAGES;
    const archive = join(kubernetes.dir, "images.tar");
    await buildImage(await unpackPackage(kubernetes.dir), oldImage, "-t", newImage);
    write("Dockerfile", `FROM ${oldImage}\nENTRYPOINT ["sleep"]\nCMD ["infinity"]`);
    await podman("build", "--layers=false", "--format=docker", "-t", pauseImage, kubernetes.dir);
    await podman("save", "--multi-image-archive", "-o", archive, ...IMAGES);
    await podman("rmi", ...IMAGES);
    await kubernetes.start(archive, pauseImage);
  });

  beforeEach(() => {
    if (failedTest !== null) throw new Error(`this test depends on "${failedTest}", which failed`);
  });

  afterEach(async ({ task }) => {
    if (failedTest !== null || task.result?.state !== "fail") return;
    failedTest = task.name;
    const logs = "kubectl logs -l app.kubernetes.io/name=kvorum --all-containers --prefix --ignore-errors";
    console.error(await shell(`kubectl get pods -o wide; kubectl events --types Warning; ${logs}`));
  });

  afterAll(() => kubernetes.stop());

  test("installs in a restricted namespace, generates credentials, and discovers zones", async () => {
    await shell(block("create namespace"));
    await shell("kubectl label namespace kvorum pod-security.kubernetes.io/enforce=restricted");
    write("values.yaml", block("repository:"));
    write("test.yaml", JSON.stringify(VALUES));
    await install(`kvorum ${CHART} -f values.yaml -f test.yaml`);
    await expect(shell("kubectl run unrestricted --image kvorum")).rejects.toThrow("violates PodSecurity");
    await expectZonesOfNodes();
    expect(new Set((await members()).map(({ zone }) => zone)).size).toBe(3);
    expect(await shell("kubectl exec kvorum-0 -- ls -R /etc/kvorum /run")).not.toMatch(/ca\.key|token/);
    await shell(block("base64 -d > password"));
    write("keys.jsonl", `${KEYS.join("\n")}\n`);
    await soon(() => shell("kubectl exec -i kvorum-0 -- kvorum import - < keys.jsonl"));
    await expectKeys();
  });

  test("keeps the survivors in the Service when a failure costs another namespace its quorum", async () => {
    const namespaces = [
      { name: "default", policy: "siblings", n: 3 },
      { name: "pairs", policy: "siblings", n: 2 },
    ];
    write("pairs.yaml", JSON.stringify({ config: { namespaces } }));
    await install(`kvorum-pairs ${CHART} -f test.yaml -f pairs.yaml`);
    // The pod's volume is local to its node, so the pod cannot start again.
    const node = (await pods("kvorum-pairs"))[2]?.spec.nodeName;
    await shell(`kubectl cordon ${node}; kubectl delete pod kvorum-pairs-2 --grace-period 1 ${TIMEOUT}`);
    const put = (args: string) => kvorum(`put ${args} --server kvorum-pairs:7401`, "kvorum-pairs-0");
    const endpoints = async (): Promise<string[]> => {
      const ready = "{.items[*].endpoints[?(@.conditions.ready==true)].targetRef.name}";
      const slices = "kubectl get endpointslices -l kubernetes.io/service-name=kvorum-pairs";
      return (await shell(`${slices} -o 'jsonpath=${ready}'`)).split(" ").toSorted();
    };
    // Two failed readiness probes, two seconds apart, would remove a pod.
    await pause(10_000);
    await soon(async () => expect(await endpoints()).toEqual(["kvorum-pairs-0", "kvorum-pairs-1"]));
    await soon(() => put("key value"));
    let key = 0;
    await soon(() => expect(put(`key-${key++} value --namespace pairs`)).rejects.toThrow("QUORUM"));
    await shell(`kubectl uncordon ${node}`);
    await uninstall("kvorum-pairs");
  });

  test("rejects a misspelled or immutable value without changing any pod", () =>
    underLoad("typo", async () => {
      const before = await incarnations();
      await expect(upgrade("config.limits.valeuBytes=5")).rejects.toThrow("pre-upgrade hooks failed");
      expect(await shell("kubectl logs job/kvorum-preflight")).toContain("valeuBytes");
      for (const value of ["config.partitions=512", "config.region=us"])
        await expect(upgrade(value)).rejects.toThrow("cannot be changed after installation");
      expect(await shell("kubectl get statefulset kvorum -o jsonpath={.metadata.generation}")).toBe("1");
      expect(await incarnations()).toEqual(before);
    }));

  test("keeps serving when two pods are deleted together", () =>
    underLoad("deletion", async () => {
      const before = await incarnations();
      await shell(`kubectl delete pod kvorum-0 kvorum-1 ${TIMEOUT}`);
      await untilReady(3);
      expect((await incarnations()).map((pod) => before.includes(pod))).toEqual([false, false, true]);
    }));

  test("keeps serving while a node is drained, and blocks a second drain", () =>
    underLoad("drain", async () => {
      await shell(`kubectl drain node-2 --delete-emptydir-data ${TIMEOUT}`);
      // The evicted pod's volume is local to its node, so the pod remains pending.
      const name = (await pods()).find(({ spec }) => spec.nodeName === "node-3")?.metadata.name;
      write(
        "eviction.json",
        JSON.stringify({ apiVersion: "policy/v1", kind: "Eviction", metadata: { name } }),
      );
      await expect(
        shell(`kubectl create --raw /api/v1/namespaces/kvorum/pods/${name}/eviction -f eviction.json`),
      ).rejects.toThrow("disruption budget");
      await shell("kubectl uncordon node-2");
      await untilReady(3);
    }));

  test("keeps serving while a member recovers from a lost volume", async () => {
    const volume = () => shell("kubectl get pvc data-kvorum-1 -o jsonpath={.spec.volumeName}");
    const lost = await volume();
    await underLoad("volume", async () => {
      await shell(block("delete pvc data-kvorum-1"));
      await untilReady(3);
    });
    expect(await volume()).not.toBe(lost);
    await expectZonesOfNodes();
    await soon(() => kvorum("verify"));
  });

  test("keeps serving during a rolling upgrade of the image and configuration", () =>
    underLoad("upgrade", async () => {
      await upgrade("image.tag=new,config.log.level=info,spread.nodes=false,domain=eu.example.com");
      await untilReady(3);
      for (const pod of await pods()) expect(pod.spec.containers[0].image).toBe(IMAGES[1]);
      for (const { name, resp } of await members()) expect(resp).toBe(`${name}.eu.example.com:7401`);
      expect(await shell("kubectl get jobs -o name")).toBe("");
    }));

  test("keeps serving while it scales up, without restarting existing pods", () =>
    underLoad("growth", async () => {
      const before = await incarnations();
      await upgrade("replicas=4");
      await kvorum("moves --wait kvorum-3");
      await expectZonesOfNodes();
      expect((await incarnations()).slice(0, 3)).toEqual(before);
    }));

  test("keeps serving while it scales down, and lets the removed member's name be reused", async () => {
    await underLoad("removal", async () => {
      await shell(block("member remove"));
      // The kubelet restarts the removed member's container, which must not rejoin the cluster.
      await soon(async () => expect(restarts((await pods())[3])).toBeGreaterThan(1));
      await soon(async () => expect(await members()).toHaveLength(3));
      await upgrade("replicas=3");
      await shell(`kubectl delete pvc data-kvorum-3 ${TIMEOUT}`);
      await upgrade("replicas=4");
      await kvorum("moves --wait kvorum-3");
    });
    await soon(() => kvorum("verify"));
  });

  test("confines an invalid configuration to one pod if the preflight check is bypassed", async () => {
    await upgrade("config.limits.valeuBytes=5", "--no-hooks");
    await soon(async () => expect(restarts((await pods())[3])).toBeGreaterThan(0));
    await shell("kubectl exec kvorum-0 -- sh -c 'kill 1'");
    await soon(async () => {
      const [first] = await pods();
      expect(first?.status.containerStatuses?.[0]).toMatchObject({ restartCount: 1, started: true });
    });
    await shell(block("helm rollback"));
    await untilReady(4);
  });

  test("backs up to a volume, and restores every key", async () => {
    const spec = { accessModes: ["ReadWriteOnce"], resources: { requests: { storage: "1Gi" } } };
    await kubernetes.create([
      { apiVersion: "v1", kind: "PersistentVolumeClaim", metadata: { name: "archive" }, spec },
    ]);
    await shell(block("backup key"));
    await upgrade(
      "backup.to=/backup/shop,backup.keySecret=kvorum-backup-key,backup.claim=archive,backup.args={--every,1s}",
    );
    await soon(() => shell(block("backup verify").replace("s3://backups", "/backup")));
    await expect(kvorum("put key value", "deploy/kvorum-backup")).rejects.toThrow("NOPERM");
    await shell(
      block("kvorum restore").replace("s3://backups/shop", "/backup/shop --namespace default --into copy"),
    );
    await expectKeys("kvorum-0", "copy");
    await upgrade("backup.to=");
  });

  test("uninstalls without waiting for the grace period, and keeps data and credentials for a reinstall", async () => {
    const credentials = () =>
      ["password", "ca.crt"].map((file) => readFileSync(join(kubernetes.dir, file), "utf8"));
    const before = credentials();
    await uninstall("kvorum");
    await install(`kvorum ${CHART} -f kvorum.yaml --set bootstrap=false`);
    await shell(block("base64 -d > password"));
    expect(credentials()).toEqual(before);
    await expectKeys();
  });

  test("adds a region that has its own Secrets and two processes per pod", async () => {
    await shell(`kubectl get secret kvorum-ca -o 'jsonpath={.data.ca\\.key}' | base64 -d > ca.key
      kubectl create secret generic own-password --from-file password`);
    const variables = "cluster=kvorum release=kvorum-us namespace=kvorum domain=us.example.com";
    await shell(block("openssl req").replace(/.*\n.*/, variables));
    write("us.yaml", block("join: kvorum"));
    const values = "tls.secret=kvorum-tls,passwordSecret=own-password,config.processes=2,zones={a,b,c}";
    await install(`kvorum-us ${CHART} -f test.yaml -f us.yaml --set '${values}'`);
    await soon(async () => expect(await members()).toHaveLength(10));
    await kvorum("moves --wait");
    expect(await members()).toContainEqual(
      expect.objectContaining({ name: "kvorum-us-1.p2", zone: "b", resp: "kvorum-us-1.us.example.com:7402" }),
    );
    await expectKeys("kvorum-us-0");
  });

  test.each([
    ["kvorum-us", "kvorum-0.eu.example.com:7401"],
    ["kvorum", "kvorum-us-0.us.example.com:7401"],
  ])(
    "recovers the release %s from the other region after all its volumes are lost",
    async (release, seed) => {
      await uninstall(release);
      await shell(
        `kubectl delete pvc -l app.kubernetes.io/instance=${release} ${TIMEOUT} | grep data-${release}-2`,
      );
      // The members must keep their registered zones, even if their new nodes have different labels.
      await shell("kubectl label node node-1 --overwrite topology.kubernetes.io/zone=renamed");
      await install(`${release} ${CHART} -f ${release}.yaml --set 'bootstrap=false,seeds={${seed}}'`);
      await kvorum("restart-safe --wait");
      await expectKeys(`${release}-0`);
    },
  );
});
