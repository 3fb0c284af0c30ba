/** `kvorum region`: lists, adds and removes regions, and abandons one that is permanently lost. */
import { setTimeout as sleep } from "node:timers/promises";
import { type Command, Option } from "commander";
import type { AdminAnswers } from "@kvorum/server/admin-answers";
import { SYSTEM_NAME } from "@kvorum/server/findings/region-handovers";
import { askAdmin } from "../client/ask.ts";
import { endedReaders } from "../client/previews.ts";
import { askPlacement, handoverNotices, takenOver } from "../client/takeovers.ts";
import {
  type ConfirmationOptions,
  confirm,
  withConfirmation,
  withoutLostKeys,
} from "../client/confirmation.ts";
import { usage, refusal } from "../shell/failure.ts";
import { withCommonOptions, type CommonOptions } from "../shell/options.ts";
import { absencesText, limitsText } from "../output/survival.ts";
import { table } from "../output/table.ts";
import { printJson, type Terminal } from "../shell/terminal.ts";
import { lossPreview } from "./member.ts";
import { abandonMembers } from "./member-change.ts";

const POLL_INTERVAL_MS = 500;

export function addRegion(program: Command, terminal: Terminal): void {
  const region = program.command("region").description("list, add, or remove regions");
  withCommonOptions(region.command("list"))
    .description("list regions and their states")
    .action((options: CommonOptions) => list(terminal, options));
  withCommonOptions(region.command("add"))
    .summary("add a region")
    .description(
      "Add a region. First, run this command to register the region's name. Next, install the region's machines with the scripts from kvorum setup, or start its members by hand. When they have joined, run this command again to copy all data to the region, which then starts serving clients. From the third region on, conditional writes (such as INCR) need a majority of the regions, so they survive the loss of one, and take round trips between regions.",
    )
    .argument("<name>")
    .option("--witness", "add a witness, which only breaks ties between the other regions")
    .option("--wait", "wait until enough members have joined and the region is serving")
    // Scripts for 1.0.0-rc.3 pass this option, which has no effect.
    .addOption(new Option("--yes").hideHelp())
    .action((name: string, options: AddOptions) => add(terminal, name, options));
  withConfirmation(withCommonOptions(region.command("remove")))
    .summary("remove a region")
    .description(
      "Remove a region. It stops serving clients immediately, hands its data over to another region, and then leaves the cluster. Requires --yes if a backup or a feed reads from the region.",
    )
    .argument("<name>")
    .action(async (name: string, options: CommonOptions & ConfirmationOptions) => {
      const { servers } = options;
      const members = (await askAdmin(servers, "MEMBERS")).value;
      const staying = members.filter((each) => each.region !== name);
      const kept = staying.map((each) => each.region);
      await confirm(options, async () => withoutLostKeys(await endedReaders(servers, kept)));
      // Follow the progress through other regions' members, because the members of the removed region stop.
      const others = staying.filter(({ reachable }) => reachable).map(({ resp }) => resp);
      await askAdmin(servers, "REMOVE-REGION", [name]);
      report(terminal, options, name, await settled(terminal, others, name));
      terminal.err(limitsText(await askPlacement(others)));
    });
  withConfirmation(withCommonOptions(region.command("lost")))
    .summary("forcibly remove a permanently lost region")
    .description(
      "Forcibly remove a permanently lost region. Do not use this for a temporary outage, which needs no action. The remaining regions take over its part in deciding conditional writes (such as INCR). Tombstones, which accumulate while a region is down, can then be purged.",
    )
    .argument("<name>")
    .action(async (name: string, options: CommonOptions & ConfirmationOptions) => {
      const { servers } = options;
      const all = (await askAdmin(servers, "MEMBERS")).value;
      const names = all.filter((member) => member.region === name).map((member) => member.name);
      if (names.length === 0) {
        const regions = [...new Set(all.map((member) => member.region))].join(", ");
        throw usage(
          `there is no region ${name}`,
          `it may have been removed already; these remain: ${regions}`,
        );
      }
      if (names.length === all.length)
        throw usage(`cannot remove region ${name}: it contains all of the cluster's members`);
      await confirm(options, () => lossPreview(servers, names, "abandon"));
      await abandonMembers(terminal, options, names);
    });
}

async function list(terminal: Terminal, options: CommonOptions): Promise<void> {
  const { value, json, server } = await askAdmin(options.servers, "REGIONS");
  if (options.json === true) return printJson(terminal, json);
  const members = (await askAdmin([server], "MEMBERS")).value;
  const unreachable = `not reachable from ${members.find(({ self }) => self)?.name ?? server}`;
  const rows = value.map((each) => {
    const isReached = members.some(
      ({ region, reachable, self }) => region === each.name && (reachable || self),
    );
    return [
      each.isWitness ? `${each.name} (witness)` : each.name,
      String(each.members),
      isReached || each.state !== "serving" ? stateText(each) : unreachable,
    ];
  });
  terminal.out(table(["region", "members", "state"], rows));
}

interface AddOptions extends CommonOptions {
  readonly witness?: true;
  readonly wait?: true;
}

async function add(terminal: Terminal, name: string, options: AddOptions): Promise<void> {
  const { servers } = options;
  await askAdmin(servers, "ADD-REGION", options.witness === true ? [name, "WITNESS"] : [name]);
  const regions = await (options.wait === true ? serving : settled)(terminal, servers, name);
  report(terminal, options, name, regions);
  if (regions.find((each) => each.name === name)?.state !== "serving") return;
  const placement = await askPlacement(servers);
  terminal.err(limitsText(placement) + absencesText(placement, name));
}

type Regions = AdminAnswers["REGIONS"];

/** Waits until a region has finished joining or leaving, and for the automatic takeovers that go with it. */
async function settled(terminal: Terminal, servers: readonly string[], name: string): Promise<Regions> {
  const notify = handoverNotices(terminal, servers);
  for (;;) {
    const regions = (await askAdmin(servers, "REGIONS")).value;
    const region = regions.find((each) => each.name === name);
    if (region?.state === "announced") return regions;
    if (region === undefined || region.state === "serving")
      return (await takenOver(terminal, servers, (each, isAutomatic) => isAutomatic || each === SYSTEM_NAME))
        .regions;
    await notify(`${name} is ${stateText(region)}`);
    await sleep(POLL_INTERVAL_MS);
  }
}

/** Waits until an announced region has enough members, lets it copy the data, and waits until it serves. */
async function serving(terminal: Terminal, servers: readonly string[], name: string): Promise<Regions> {
  for (let reportedHosts = -1; ; await sleep(POLL_INTERVAL_MS)) {
    const regions = await settled(terminal, servers, name);
    const region = regions.find((each) => each.name === name);
    if (region === undefined)
      throw refusal("REGION", `the addition of ${name} was canceled`, "see: kvorum region list");
    const { state, hosts, hostsNeeded } = region;
    if (state === "serving") return regions;
    if (hosts >= hostsNeeded) await askAdmin(servers, "ADD-REGION", [name]);
    else if (hosts !== reportedHosts)
      terminal.err(`waiting: ${name} has members on ${hosts} of ${hostsNeeded} hosts\n`);
    reportedHosts = hosts;
  }
}

function report(terminal: Terminal, options: AddOptions, name: string, regions: Regions): void {
  if (options.json === true) return printJson(terminal, regions);
  const region = regions.find((each) => each.name === name);
  if (region === undefined) return terminal.out(`${name} has been removed, and its members are stopping\n`);
  terminal.out(`${name} is ${stateText(region)}\n`);
  // Repeating the command keeps its options, such as --config.
  if (region.state === "announced")
    terminal.out(
      `Next, run the script from kvorum setup on each of its machines, and then repeat this command with --wait.\nWithout such scripts, see "Change regions by hand" in docs/guides/change-regions.md\n`,
    );
}

function stateText({ isWitness, state, other, hosts, hostsNeeded }: Regions[number]): string {
  if (state === "syncing") return `receiving data from ${other}`;
  if (state === "leaving") return `handing data over to ${other}`;
  if (state === "serving") return isWitness ? "voting" : "serving clients";
  return `accepting members (${hosts} of ${hostsNeeded} hosts have joined) until kvorum region add is repeated`;
}
