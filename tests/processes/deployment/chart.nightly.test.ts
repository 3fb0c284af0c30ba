/** Checks what the packaged Helm chart renders. kubernetes.nightly.test.ts runs the chart on real nodes. */
import { join } from "node:path";
import { RELEASE } from "@kvorum/server";
import { installedPackage, needs } from "@kvorum/testkit";
import { describe, expect, test } from "vitest";
import { parse, parseAllDocuments } from "yaml";
import { read } from "../../conventions/sources.ts";
import { output } from "../../fixtures/containers.fixture.ts";

interface Manifest {
  readonly kind: string;
  readonly spec?: { readonly template?: object; readonly ingress?: readonly { readonly from?: object[] }[] };
}

const CUSTOMIZED = [
  "backup.to=/backup/a,backup.claim=c,backup.keySecret=k,backup.envSecret=e,image.pullSecrets={p},storage.className=s",
  "nodeSelector.disk=ssd,tolerations[0].operator=Exists,podAnnotations.a=b,podLabels.team=shop,commonLabels.tier=data",
  "resources.limits.memory=1.5Gi,service.type=LoadBalancer,service.annotations.c=d,extraEnv[0].name=TZ,extraEnv[0].value=UTC",
  "podSecurityContext.runAsUser=2000,serviceAccount.create=false,serviceAccount.name=shop",
  "extraVolumes[0].name=v,extraVolumeMounts[0].name=v,extraVolumeMounts[0].mountPath=/v",
  "affinity.podAntiAffinity.preferredDuringSchedulingIgnoredDuringExecution[0].weight=1,topologySpreadConstraints[0].maxSkew=2",
].join(",");
const OPERATORS = "tls.issuerRef.name=ca,monitoring.enabled=true,monitoring.authSecret=m";

async function helm(command: readonly string[], values: string): Promise<string> {
  const chart = join((await installedPackage()).folder, "deploy", "helm", "kvorum");
  return output("helm", [...command, chart, "-n", "shop", "--set", `image.repository=kvorum,${values}`]);
}

/** Renders the chart, and returns the objects of the given kind. */
async function renderAll(kind: string, values: string, release = "kvorum"): Promise<Manifest[]> {
  const documents = parseAllDocuments(await helm(["template", release], values));
  return documents.map((document) => document.toJS() as Manifest).filter((object) => object.kind === kind);
}

async function render(kind: string, values: string, release?: string): Promise<Manifest> {
  const [found] = await renderAll(kind, values, release);
  if (found === undefined) throw new Error(`the chart rendered no ${kind}`);
  return found;
}

const podTemplate = async (values: string) => (await render("StatefulSet", values)).spec?.template;
const allowedSources = async (values: string) =>
  (await render("NetworkPolicy", values)).spec?.ingress?.map(({ from }) => from);
const including = (...items: unknown[]): unknown => expect.arrayContaining(items);

test("the chart, the Compose file and their documentation refer to the current release", () => {
  expect(parse(read("deploy/helm/kvorum/Chart.yaml"))).toMatchObject({
    version: RELEASE,
    appVersion: RELEASE,
  });
  const texts = ["deploy/compose/compose.yaml", "docs/guides/containers.md"]
    .map((path) => read(path))
    .join("\n");
  expect(new Set(texts.match(/(?<=kvorum[:-])\d+\.\d+\.\d+(-\w+\.\d+|-dev)?/g))).toEqual(new Set([RELEASE]));
});

describe("the chart", needs("helm"), () => {
  test("passes helm lint", async () => {
    expect(await helm(["lint", "--strict"], `${CUSTOMIZED},${OPERATORS}`)).toContain("0 chart(s) failed");
  });

  test.each([
    ["image.repository=", "set image.repository"],
    ["resources.limits.memory=2GB", "not a valid amount of memory"],
    ["service.typ=NodePort", "typ"],
    ["config.dir=/tmp", "config.dir is managed by the chart"],
    ["tls.secret=a,tls.issuerRef.name=b", "set either tls.secret or tls.issuerRef"],
    ["replicas=2", "replicas"],
    ["replica=4", "replica"],
    ["config.insecure=true", "insecure"],
    ["join=kvorum,config.region=us,seeds={a:7401}", "must be named kvorum-us"],
    ["config.region=us,seeds={a:7401}", "would initialize a new one"],
    ["bootstrap=false,seeds={a}", "seeds"],
    ["domain=*.example.com", "domain"],
    ["policy=siblings", "policy"],
    ["policy=merge,config.namespaces[0].name=locks", "remove locks"],
    ["policy=merge,witness=true", "set join and seeds"],
    ["backup.to=/backup", "set backup.claim"],
    ["backup.workers=257", "workers"],
    ["backup.to=s3://b,backup.pods=2", "every pod needs at least one worker"],
    ["monitoring.enabled=true", "set monitoring.authSecret"],
  ])("rejects %s", async (values, advice) => {
    await expect(podTemplate(values)).rejects.toThrow(new RegExp(`\nError: [^]*${advice}`));
  });

  test("applies the standard pod and Service values", async () => {
    const template = await podTemplate(CUSTOMIZED);
    expect(template).toMatchObject({
      metadata: { labels: { team: "shop", tier: "data" }, annotations: { a: "b" } },
      spec: {
        serviceAccountName: "shop",
        securityContext: { runAsUser: 2000, runAsNonRoot: true },
        affinity: { podAntiAffinity: { preferredDuringSchedulingIgnoredDuringExecution: [{ weight: 1 }] } },
        topologySpreadConstraints: [{ maxSkew: 2 }],
        volumes: including({ name: "v" }),
        containers: [
          {
            env: including({ name: "TZ", value: "UTC" }),
            resources: { limits: { memory: "1.5Gi" } },
            volumeMounts: including({ name: "v", mountPath: "/v" }),
          },
        ],
      },
    });
    expect(JSON.stringify(template)).toMatch(/memoryBytes\W+1610612736\b/);
    expect(await render("Service", CUSTOMIZED)).toMatchObject({
      metadata: { annotations: { c: "d" }, labels: { tier: "data" } },
      spec: { type: "LoadBalancer" },
    });
  });

  test("confirms the replacement of the backup's user, which every pod but the first finds in the cluster", async () => {
    expect(await render("Deployment", "backup.to=s3://b")).toMatchObject({
      spec: { template: { spec: { initContainers: [{ args: including("--yes") }] } } },
    });
  });

  test("divides the backup's workers among pods, each with its own user and resources for its share", async () => {
    const pod = (component: string, workers: string, machine: string, requests: object) => ({
      metadata: { name: `kvorum-${component}` },
      spec: {
        selector: { matchLabels: { "app.kubernetes.io/component": component } },
        template: {
          spec: {
            initContainers: [{ args: including(`kvorum-${component}`) }],
            containers: [
              {
                args: ["backup", "run", "--to", "s3://b", "--workers", workers, "--machine", machine],
                env: including({ name: "KVORUM_USER", value: `kvorum-${component}` }),
                resources: { requests },
              },
            ],
          },
        },
      },
    });
    expect(await renderAll("Deployment", "backup.to=s3://b")).toMatchObject([
      pod("backup", "1", "1/1", { cpu: "250m", memory: "512Mi" }),
    ]);
    const values = "backup.to=s3://b,backup.workers=5,backup.pods=2,backup.resources.requests.cpu=2";
    expect(await renderAll("Deployment", values)).toMatchObject([
      pod("backup", "5", "1/2", { cpu: 2, memory: "912Mi" }),
      pod("backup-2", "5", "2/2", { cpu: 2, memory: "1312Mi" }),
    ]);
  });

  test("restarts pods when config or domain changes, but not when replicas or seeds change", async () => {
    const original = await podTemplate("");
    expect(await podTemplate("replicas=5,bootstrap=false,seeds={a:7401}")).toEqual(original);
    expect(await podTemplate("config.log.level=info")).not.toEqual(original);
    expect(await podTemplate("domain=eu,bootstrap=false")).not.toEqual(original);
  });

  test("records the immutable values in a stable form, and needs no policy for an upgrade", async () => {
    const immutable =
      '{"config":{"namespaces":[{"n":2,"name":"a"}],"partitions":32,"region":"eu"},"join":"","zones":[]}';
    const values =
      "domain=eu,config.region=eu,config.partitions=32,config.namespaces[0].name=a,config.namespaces[0].n=2";
    expect(await helm(["template", "kvorum", "--is-upgrade"], values)).toContain(JSON.stringify(immutable));
  });

  test("requires no cluster-wide permissions if zones are assigned statically", async () => {
    await expect(render("ClusterRole", "zones={a}")).rejects.toThrow("rendered no ClusterRole");
  });

  test("restricts the peer port by default, and the client ports on request", async () => {
    const own = { podSelector: { matchLabels: { "kvorum/cluster": "kvorum" } } };
    const [client, peer] = ["10.1.0.0/16", "10.2.0.0/16"].map((cidr) => ({ ipBlock: { cidr } }));
    const lists =
      "networkPolicy.clients[0].ipBlock.cidr=10.1.0.0/16,networkPolicy.peers[0].ipBlock.cidr=10.2.0.0/16";
    expect(await allowedSources("")).toEqual([undefined, [own]]);
    expect(await allowedSources("domain=eu")).toEqual([undefined, undefined]);
    expect(await allowedSources(`domain=eu,${lists}`)).toEqual([
      [own, peer, client],
      [own, peer],
    ]);
  });

  test("requires seeds for an additional region, and includes the cluster and domain in its certificate", async () => {
    const values = `${OPERATORS},join=kvorum,config.region=us,domain=us.example.com`;
    await expect(render("Certificate", values, "kvorum-us")).rejects.toThrow("set seeds");
    expect((await render("Certificate", `${values},seeds={a:7401}`, "kvorum-us")).spec).toMatchObject({
      dnsNames: including("*.us.example.com"),
      uris: [0, 1, 2].map((ordinal) => `kvorum://kvorum/member/kvorum-us-${ordinal}`),
    });
  });

  test("requests a cert-manager certificate for every member and every form of the Service name", async () => {
    const values = `${OPERATORS},replicas=4,clusterDomain=corp,tls.extraNames={db.example.com}`;
    expect((await render("Certificate", values)).spec).toMatchObject({
      dnsNames: including(
        "kvorum",
        "kvorum.shop",
        "kvorum.shop.svc",
        "kvorum.shop.svc.corp",
        "db.example.com",
      ),
      uris: [0, 1, 2, 3].map((ordinal) => `kvorum://kvorum/member/kvorum-${ordinal}`),
    });
  });

  test("includes the documented alert rules", async () => {
    expect((await render("PrometheusRule", OPERATORS)).spec).toEqual(
      parse(read("docs/examples/alerts.yaml")),
    );
  });
});
