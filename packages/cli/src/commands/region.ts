/** `kvorum region`: lists, adds and removes regions while the cluster serves, and gives up a region that is permanently lost. */
import { setTimeout as sleep } from "node:timers/promises";
import type { Command } from "commander";
import type { AdminAnswers } from "@kvorum/server/admin-answers";
import { SYSTEM_NAME } from "@kvorum/server/findings/region-waits";
import { askAdmin } from "../client/ask.ts";
import { ADMIN_MS } from "../client/each-member.ts";
import { askPlacement, handoverNotices, takenOver } from "../client/takeovers.ts";
import { decisionLines } from "../output/loss.ts";
import {
  type ConfirmationOptions,
  givenUpLine,
  unconfirmed,
  withConfirmation,
} from "../shell/confirmation.ts";
import { EXIT, Failure, usage } from "../shell/failure.ts";
import { withCommonOptions, type CommonOptions } from "../shell/options.ts";
import { table } from "../output/table.ts";
import { printJson, type Terminal } from "../shell/terminal.ts";
import { abandonMembers } from "./member-change.ts";
import { serversToAsk } from "./servers.ts";

const CHANGE_MS = 60_000;
const LOOK_EVERY_MS = 500;

export function addRegion(program: Command, terminal: Terminal): void {
  const region = program.command("region").description("regions, which come and go while the cluster serves");
  withCommonOptions(region.command("list"))
    .description("all of them, and what they wait for")
    .action(async (options: CommonOptions) => {
      const { value, json } = await askAdmin(serversOf(terminal, options), ADMIN_MS, "REGIONS");
      if (options.json === true) return printJson(terminal, json);
      const rows = value.map((each) => [each.name, String(each.members), stateText(each)]);
      terminal.out(table(["region", "members", "state"], rows));
    });
  withCommonOptions(region.command("add"))
    .summary("let a new region join")
    .description(
      "lets members join a region that is new; when there are enough, run it again: they get all data, and then serve",
    )
    .argument("<name>")
    .option("--wait", "also wait for its members to join, and end only when the region serves")
    .action(async (name: string, options: CommonOptions & { readonly wait?: true }) => {
      const servers = serversOf(terminal, options);
      await askAdmin(servers, CHANGE_MS, "ADD-REGION", [name]);
      if (options.wait === true)
        return report(terminal, options, name, await serving(terminal, servers, name));
      return report(terminal, options, name, await settled(terminal, servers, name));
    });
  withCommonOptions(region.command("remove"))
    .summary("let a region leave")
    .description(
      "lets a region leave when another one has all its data; its clients are refused from the beginning",
    )
    .argument("<name>")
    .action(async (name: string, options: CommonOptions) => {
      const servers = serversOf(terminal, options);
      // Follow the progress through other regions' members, because the members of the removed region stop.
      const members = (await askAdmin(servers, ADMIN_MS, "MEMBERS")).value;
      const others = members.filter((each) => each.region !== name && each.reachable).map(({ resp }) => resp);
      await askAdmin(servers, CHANGE_MS, "REMOVE-REGION", [name]);
      return report(terminal, options, name, await settled(terminal, others, name));
    });
  withConfirmation(withCommonOptions(region.command("lost")))
    .summary("go on without a region that will never return")
    .description(
      "go on without a region that will never return: the others forget deleted keys again, and take over what it decided alone; a region that is only cut off needs no command",
    )
    .argument("<name>")
    .action(async (name: string, options: CommonOptions & ConfirmationOptions) => {
      const servers = serversToAsk({ server: options.server ?? null, dir: options.dir, env: terminal.env });
      const all = (await askAdmin(servers, ADMIN_MS, "MEMBERS")).value;
      const names = all.filter((member) => member.region === name).map((member) => member.name);
      if (names.length === 0) {
        const regions = [...new Set(all.map((member) => member.region))].join(", ");
        throw usage(`there is no region ${name}`, `the cluster has ${regions}`);
      }
      if (names.length === all.length) throw usage(`all members are in ${name}; nothing would be left`);
      if (options.yes === true) return abandonMembers(terminal, options, names);
      throw unconfirmed([givenUpLine(names), ...decisionLines(names, all, await askPlacement(servers))]);
    });
}

type Regions = AdminAnswers["REGIONS"];

function serversOf(terminal: Terminal, { server, dir }: CommonOptions): readonly string[] {
  return serversToAsk({ server: server ?? null, dir, env: terminal.env });
}

/** Waits until a region has finished joining or leaving, and for the takeover of the system namespace that goes with it. */
async function settled(terminal: Terminal, servers: readonly string[], name: string): Promise<Regions> {
  const tell = handoverNotices(terminal, servers);
  for (;;) {
    const regions = (await askAdmin(servers, ADMIN_MS, "REGIONS")).value;
    const region = regions.find((each) => each.name === name);
    if (region?.state === "announced") return regions;
    if (region === undefined || region.state === "serves")
      return (await takenOver(terminal, servers, (namespace) => namespace === SYSTEM_NAME)).regions;
    await tell(`${name} ${stateText(region)}`);
    await sleep(LOOK_EVERY_MS);
  }
}

/** Waits until an announced region has enough members, lets it copy the data, and waits until it serves. */
async function serving(terminal: Terminal, servers: readonly string[], name: string): Promise<Regions> {
  for (let toldHosts = -1; ; await sleep(LOOK_EVERY_MS)) {
    const regions = await settled(terminal, servers, name);
    const region = regions.find((each) => each.name === name);
    if (region === undefined)
      throw new Failure(
        EXIT.refused,
        "REGION",
        `the addition of ${name} was cancelled`,
        "see: kvorum region list",
      );
    const { state, hosts, hostsNeeded } = region;
    if (state === "serves") return regions;
    if (hosts >= hostsNeeded) await askAdmin(servers, CHANGE_MS, "ADD-REGION", [name]);
    else if (hosts !== toldHosts)
      terminal.err(`waiting: ${name} has members on ${hosts} of ${hostsNeeded} hosts\n`);
    toldHosts = hosts;
  }
}

function report(terminal: Terminal, options: CommonOptions, name: string, regions: Regions): void {
  if (options.json === true) return printJson(terminal, regions);
  const region = regions.find((each) => each.name === name);
  terminal.out(
    region === undefined ? `${name} has left, and its members stop\n` : `${name} ${stateText(region)}\n`,
  );
}

function stateText({ name, state, other, hosts, hostsNeeded }: Regions[number]): string {
  if (state === "fills") return `gets its data from ${other}`;
  if (state === "leaves") return `hands its data to ${other}`;
  if (state === "serves") return "serves clients";
  const next = `start ${hostsNeeded - hosts} more with kvorum start --join, then: kvorum region add ${name}`;
  return `can be joined, and has members on ${hosts} of ${hostsNeeded} hosts; ${next}`;
}
