/**
 * Does the work of a kubelet with Podman: runs a pod template's container with its arguments, variables, user and volumes. A volume is a
 * directory, and a pod of a StatefulSet has its DNS name in a private network. Limits and the timing of probes are not applied.
 */
import { chmodSync, chownSync, copyFileSync, mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { get } from "node:https";
import { join } from "node:path";
import { type Container, type Manifest, type Volume, ofKind } from "./chart.fixture.ts";
import { output, podman } from "./containers.fixture.ts";

export class Pods {
  /** The objects of the release. Pods that start later use the new ones. */
  objects: readonly Manifest[] = [];
  readonly #dir: string;
  readonly #network: string;
  readonly #domain: string;
  readonly #running = new Map<string, Container>();

  /**
   * `dir` has a directory for each Secret, with a file for each key. `network` is an existing network of Podman. Members also have
   * a name in `domain`, as the operator of several regions must arrange.
   */
  constructor(dir: string, network: string, domain: string) {
    this.#domain = domain;
    this.#dir = dir;
    this.#network = network;
  }

  /** Starts the pod `pod` from the template of the object of this kind. Its volumes keep their files from earlier starts. */
  async start(kind: string, pod: string): Promise<void> {
    const { template, serviceName } = ofKind(this.objects, kind).spec ?? {};
    if (template === undefined) throw new Error(`${kind} has no template`);
    const { containers, volumes, securityContext } = template.spec;
    const [container] = containers;
    const { runAsUser, runAsGroup, fsGroup } = securityContext;
    const fields: Record<string, string> = { "metadata.name": pod };
    const env = new Map(
      container.env.map(({ name, value, valueFrom }) => [
        name,
        value ?? fields[valueFrom?.fieldRef.fieldPath ?? ""],
      ]),
    );
    const mounts = container.volumeMounts.map(({ name, mountPath, readOnly }) => {
      const path = this.volume(pod, name);
      this.#fill(
        path,
        volumes.find((volume) => volume.name === name),
        fsGroup,
      );
      return `--volume=${path}:${mountPath}:${readOnly === true ? "ro" : "rw"}`;
    });
    this.#running.set(pod, container);
    await podman(
      "run",
      "--detach",
      "--no-healthcheck",
      `--name=${this.#idOf(pod)}`,
      `--network=${this.#network}`,
      ...(serviceName === undefined
        ? []
        : [`--network-alias=${pod}.${serviceName}.kvorum.svc`, `--network-alias=${pod}.${this.#domain}`]),
      `--user=${runAsUser}:${runAsGroup}`,
      `--group-add=${fsGroup}`,
      `--read-only=${container.securityContext.readOnlyRootFilesystem}`,
      "--read-only-tmpfs=false",
      ...container.securityContext.capabilities.drop.map((name) => `--cap-drop=${name}`),
      ...[...env].map(([name, value]) => `--env=${name}=${value}`),
      ...mounts,
      container.image,
      ...container.args.map((word) =>
        word.replaceAll(/\$\((\w+)\)/g, (all, name: string) => env.get(name) ?? all),
      ),
    );
    await this.#pinGateway();
  }

  /** The directory that stands for a volume of a pod. */
  volume(pod: string, name: string): string {
    return join(this.#dir, "volumes", pod, name);
  }

  /** The HTTP status that a probe of the pod gets. Like a kubelet, it asks the pod's IP address and verifies no certificate. */
  async probe(
    pod: string,
    kind: "startupProbe" | "livenessProbe" | "readinessProbe",
  ): Promise<number | undefined> {
    const container = this.#running.get(pod);
    const { scheme, port: portName, path } = container?.[kind]?.httpGet ?? {};
    const port = container?.ports?.find(({ name }) => name === portName)?.containerPort;
    const format = "{{range .NetworkSettings.Networks}}{{.IPAddress}}{{end}}";
    const host = (await podman("inspect", "--format", format, this.#idOf(pod))).trim();
    return new Promise((resolve, reject) => {
      get(`${scheme}://${host}:${port}${path}`, { rejectUnauthorized: false, agent: false }, (response) =>
        resolve(response.resume().statusCode),
      ).on("error", reject);
    });
  }

  exec(pod: string, ...words: readonly string[]): Promise<string> {
    return podman("exec", this.#idOf(pod), ...words);
  }

  /** The command of the pod's `preStop` hook. */
  preStopOf(pod: string): readonly string[] {
    return this.#running.get(pod)?.lifecycle?.preStop.exec.command ?? [];
  }

  /** Waits until the pod's container has ended, and resolves to its exit code. */
  async ended(pod: string): Promise<number> {
    return Number(await podman("wait", this.#idOf(pod)));
  }

  /** Kills and removes the pods. */
  async remove(pods = [...this.#running.keys()]): Promise<void> {
    for (const pod of pods) {
      await podman("rm", "--force", "--ignore", "--time=0", this.#idOf(pod));
      this.#running.delete(pod);
    }
  }

  /**
   * Fixes the MAC address of the network's bridge, which exists once a container runs. Otherwise Linux changes it as containers
   * come and go. The bridge is the pods' DNS server, so they could then resolve no name until their ARP entries expire.
   */
  async #pinGateway(): Promise<void> {
    const bridge = (
      await podman("network", "inspect", "--format={{.NetworkInterface}}", this.#network)
    ).trim();
    const address = readFileSync(`/sys/class/net/${bridge}/address`, "utf8").trim();
    await output("ip", ["link", "set", bridge, "address", address]);
  }

  #idOf(pod: string): string {
    return `${this.#network}-${pod}`;
  }

  /** Makes a volume's directory and files. As with `fsGroup`, they belong to root, and the pod reaches them through the group. */
  #fill(path: string, volume: Volume | undefined, group: number): void {
    mkdirSync(path, { recursive: true });
    chownSync(path, 0, group);
    chmodSync(path, 0o2775);
    const files = this.objects.find(
      ({ kind, metadata }) => kind === "ConfigMap" && metadata.name === volume?.configMap?.name,
    );
    for (const [name, text] of Object.entries(files?.data ?? {})) writeFileSync(join(path, name), text);
    const { sources = [], defaultMode = 0o644 } = volume?.projected ?? {};
    for (const { secret } of sources)
      for (const item of secret.items) {
        const file = join(path, item.path);
        copyFileSync(join(this.#dir, secret.name, item.key), file);
        chownSync(file, 0, group);
        chmodSync(file, defaultMode);
      }
  }
}
