/**
 * Starts and stops the members of a local cluster, and answers its control socket. A member that dies by
 * itself is reported and not restarted, so that users can watch a failure.
 */
import { joinCluster } from "../client/join.ts";
import { errorMessageOf } from "../shell/failure.ts";
import {
  type ControlRequest,
  type LinkRequest,
  type MemberRequest,
  declined,
  type ControlResult,
} from "./control.ts";
import type { DevDirectory } from "./dev-directory.ts";
import { type Cut, type DevMemberState, removeDevFile, writeDevFile } from "./dev-file.ts";
import { Guard } from "./guard.ts";
import { MemberChild, type ChildHandler } from "./member-child.ts";
import { bootstrapIfNew, untilServing } from "./await-cluster.ts";
import { MemberLinks, type LinksHandler } from "./member-links.ts";
import { memberSpecs, portsOf, writeConfig, type DevMemberSpec } from "./member-spec.ts";
import type { ProxyAddress } from "./link-proxy.ts";
import { takenPorts } from "./ports.ts";
import { secure } from "./security.ts";
import { keepSettings, MEMBERS_MAX, type DevSettings } from "./settings.ts";
import { Queues } from "./queues.ts";

/** Delay before reporting a death, because a signal to the process group may reach members first. */
const DEATH_WAIT_MS = 200;

/** The command as the user typed it, for suggestions. npm and npx set `npm_command`. */
export const COMMAND = process.env["npm_command"] === undefined ? "kvorum" : "npx kvorum";

export class Supervisor implements ChildHandler, LinksHandler {
  readonly #directory: DevDirectory;
  #settings: DevSettings;
  readonly #notify: (line: string) => void;
  readonly #children: MemberChild[];
  readonly #guard: Guard;
  readonly #links: MemberLinks;
  readonly #specs: DevMemberSpec[];
  /** Proxy addresses, by the name of the dialing member and then of the dialed member. */
  readonly #overrides = new Map<string, Record<string, string>>();
  /** Serializes the control requests for each member, and the adding of members. */
  readonly #queues = new Queues();
  #stopping = false;

  constructor(
    directory: DevDirectory,
    settings: DevSettings,
    specs: readonly DevMemberSpec[],
    notify: (line: string) => void,
  ) {
    this.#directory = directory;
    this.#settings = settings;
    this.#notify = notify;
    this.#children = specs.map((spec) => new MemberChild(spec, settings, directory, this));
    this.#guard = new Guard(directory);
    this.#specs = [...specs];
    this.#links = new MemberLinks(this.#specs, settings.wanLatencyMs, this);
  }

  get stopping(): boolean {
    return this.#stopping;
  }

  /** Starts all members. Resolves to null when they are up, or to an error message. */
  async start(): Promise<string | null> {
    await this.#links.addWanLatency();
    // A stop that came before this point has found no member to end.
    if (this.#stopping) return null;
    const outcomes = await Promise.all(this.#children.map((child) => child.start()));
    const failed = outcomes.filter(({ ok }, i) => !ok && this.#children[i]?.isRemoved !== true);
    if (failed.length > 0) return failed.map(({ text }) => text).join("\n");
    const servers = this.servers();
    const givenUp = (): boolean => this.#stopping || this.running().length < servers.length;
    try {
      await bootstrapIfNew(servers, givenUp);
    } catch (error) {
      return errorMessageOf(error);
    }
    const loading = await untilServing(servers, givenUp);
    if (loading.length > 0 && !this.#stopping)
      this.#notify(`not serving requests yet: ${loading.join(", ")}; see: ${COMMAND} status`);
    return null;
  }

  /** Stops all members, gracefully where possible, and removes `dev.json`. */
  async stop(): Promise<void> {
    this.#stopping = true;
    const running = this.#children.filter(({ pid }) => pid !== 0);
    await Promise.all(running.map((child) => child.stop()));
    for (const { spec, abnormalExit } of running) {
      if (abnormalExit !== "") this.#notify(`${spec.name} did not stop cleanly: ${abnormalExit}`);
    }
    this.#links.close();
    removeDevFile(this.#directory);
  }

  /** Kills all members without waiting, for when the supervisor must exit now. */
  killNow(): void {
    this.#stopping = true;
    for (const child of this.#children) child.killNow();
  }

  running(): (DevMemberSpec & { pid: number })[] {
    return this.#children.filter(({ pid }) => pid !== 0).map(({ spec, pid }) => ({ ...spec, pid }));
  }

  /** The Redis addresses of all members, or of those in `region`, whether or not they are running. */
  servers(region?: string): string[] {
    return this.#children
      .filter(({ isRemoved, spec }) => !isRemoved && (region === undefined || spec.region === region))
      .map(({ spec }) => respOf(spec));
  }

  /** The members and cuts, for the console. `isolated` members cannot reach most of their region. */
  state(): { members: (DevMemberSpec & { state: DevMemberState })[]; cuts: Cut[]; isolated: string[] } {
    const members = this.#children
      .filter(({ isRemoved }) => !isRemoved)
      .map(({ spec, state }) => ({ ...spec, state }));
    const { cuts } = this.#links;
    const isolated = members.filter(({ id, region }) => {
      const near = members.filter((other) => other.region === region);
      const lost = near.filter((other) => cuts.some(({ from, to }) => from === id && to === other.id));
      return 2 * lost.length >= near.length;
    });
    return { members, cuts, isolated: isolated.map(({ name }) => name) };
  }

  answer(request: ControlRequest): Promise<ControlResult> {
    switch (request.verb) {
      case "add":
        return this.#queues.run("add", () => this.#add(request.region));
      case "partition":
      case "heal":
        return this.#answerForLink(request);
      default:
        return this.#answerForMember(request);
    }
  }

  dialThrough(dialer: DevMemberSpec, target: DevMemberSpec, { host, port }: ProxyAddress): boolean {
    const overrides = { ...this.#overrides.get(dialer.name), [target.name]: `${host}:${port}` };
    this.#overrides.set(dialer.name, overrides);
    const specs = this.#children.map(({ spec }) => spec);
    writeConfig(this.#directory, this.#settings, specs, dialer, overrides);
    const one = this.#find(dialer.name);
    one?.send({ kind: "set-dial-address", peer: target.id, address: { host, port } });
    return one?.state === "up" && this.#find(target.name)?.state === "up";
  }

  onCutsChange(): void {
    if (!this.#stopping) this.#writeDevFile();
  }

  async #answerForLink({ verb, link, oneWay }: LinkRequest): Promise<ControlResult> {
    if (this.#stopping) return declined("the cluster is stopping");
    const result = await (verb === "heal" ? this.#links.heal(link) : this.#links.cut(link, oneWay));
    if (result.ok) this.#notify(result.text);
    return result;
  }

  async #add(region: string): Promise<ControlResult> {
    const { added, addedTo } = this.#settings;
    const regions = Array.from({ length: added }, (_, at) => addedTo[at] ?? "");
    const settings = { ...this.#settings, added: added + 1, addedTo: [...regions, region] };
    const spec = memberSpecs(settings).at(-1);
    if (this.#stopping || spec === undefined || spec.id > MEMBERS_MAX)
      return declined("the cluster is stopping or has reached its member limit");
    const [taken] = await takenPorts(portsOf(spec));
    if (taken !== undefined)
      return declined(`port ${taken.port} (${taken.use}) is in use by another process`);
    await secure(this.#directory, settings, [spec]);
    writeConfig(this.#directory, settings, [...this.#specs, spec], spec);
    await this.#join(spec);
    this.#settings = settings;
    this.#specs.push(spec);
    keepSettings(this.#directory, settings);
    const child = new MemberChild(spec, settings, this.#directory, this);
    this.#children.push(child);
    await this.#links.admit(spec);
    const { ok, text } = await child.start();
    if (ok) this.#notify(text);
    const next =
      region === "" ? `to follow the rebalancing: ${COMMAND} moves --wait` : `see: ${COMMAND} region list`;
    return { ok, text: ok ? `${text}; ${next}` : text };
  }

  /** Joins an added member to the cluster. Also needed at a restart, in case it has lost its directory. */
  async #join({ name, region }: DevMemberSpec): Promise<void> {
    // Ask the member's own region first, because another one may be partitioned.
    const others = this.#children
      .filter(({ spec }) => spec.name !== name)
      .toSorted((a, b) => Number(b.spec.region === region) - Number(a.spec.region === region));
    const up = others.filter(({ state }) => state === "up");
    const servers = (up.length > 0 ? up : others).map(({ spec }) => respOf(spec));
    await joinCluster(
      { config: this.#directory.configFile(name), dir: null, self: null },
      { servers, env: {} },
    );
  }

  async #answerForMember({ verb, member }: MemberRequest): Promise<ControlResult> {
    const child = this.#find(member);
    if (child === null)
      return declined(`there is no member ${member}: members are numbered 1 to ${this.#children.length}`);
    return this.#queues.run(child.spec.name, async () => {
      if (this.#stopping) return declined("the cluster is stopping");
      if (verb === "start" && child.spec.id > this.#settings.members) await this.#join(child.spec);
      const result = await child[verb]();
      if (result.ok) this.#notify(result.text);
      return result;
    });
  }

  onChange(): void {
    this.#guard.watch(this.running().map(({ pid }) => pid));
    if (!this.#stopping) this.#writeDevFile();
  }

  onDeath(child: MemberChild, how: string): void {
    const { id, name } = child.spec;
    if (child.isRemoved) {
      this.#notify(`${name} has left the cluster; its data can be deleted: ${this.#directory.dataDir(name)}`);
      return;
    }
    setTimeout(() => {
      if (this.#stopping) return;
      const log = this.#directory.logFile(name);
      this.#notify(`${name} is down: ${how} (log: ${log}); restart it with: ${COMMAND} dev start ${id}`);
    }, DEATH_WAIT_MS);
  }

  #find(member: string): MemberChild | null {
    return this.#children.find(({ spec }) => spec.name === member || String(spec.id) === member) ?? null;
  }

  #writeDevFile(): void {
    writeDevFile(this.#directory, {
      format: 1,
      cluster: this.#settings.cluster,
      secure: this.#settings.secure,
      pid: process.pid,
      control: this.#directory.controlSocket,
      members: this.#children.map(({ spec, pid, state }) => ({
        id: spec.id,
        name: spec.name,
        pid,
        state,
        resp: respOf(spec),
        http: `127.0.0.1:${spec.httpPort}`,
        peer: `127.0.0.1:${spec.peerPort}`,
        data: this.#directory.dataDir(spec.name),
        log: this.#directory.logFile(spec.name),
      })),
      cuts: this.#links.cuts,
    });
  }
}

function respOf(spec: DevMemberSpec): string {
  return `127.0.0.1:${spec.respPort}`;
}
