/** `kvorum status`: prints the cluster's problems, then one line for each member, host or zone. */
import { setTimeout as sleep } from "node:timers/promises";
import type { Command } from "commander";
import { adviceOfEach } from "../client/advice.ts";
import { askAdmin } from "../client/ask.ts";
import { isLoginFailure } from "../client/connection.ts";
import { noAnswer, queryEachMember, type MemberRow } from "../client/each-member.ts";
import { topologyOf } from "../client/region-link.ts";
import { askPlacement } from "../client/takeovers.ts";
import { EXIT, Failure, type ExitCode } from "../shell/failure.ts";
import type { Placement } from "@kvorum/server/findings/deciders";
import { type Copy, copiesOf } from "@kvorum/server/findings/copies";
import { findingsOf } from "@kvorum/server/findings/findings";
import {
  isPlaceholder,
  isSlowLink,
  minorityView,
  serves,
  type Health,
  type ObservedMember,
  type StatusRow,
} from "@kvorum/server/findings/health";
import { joiningAmong } from "@kvorum/server/findings/joining";
import { withOtherPeers } from "@kvorum/server/findings/other-peers";
import { regionLinksOf } from "@kvorum/server/findings/region-links";
import { comparedText, replicationOf, targetsText } from "@kvorum/server/findings/replication";
import { withCommonOptions, type CommonOptions } from "../shell/options.ts";
import { type GroupLevel, groupedBy, levelOf } from "@kvorum/server/findings/member-groups";
import { repeat } from "../output/repeat.ts";
import { survivalSection } from "../output/survival.ts";
import { survivalOf } from "@kvorum/server/findings/survival";
import { indent, table, tableOf, type Columns } from "../output/table.ts";
import { printJson, type Terminal } from "../shell/terminal.ts";
import { bytesText, durationText, shortText } from "@kvorum/server/findings/units";
import { wrapped } from "../output/wrap.ts";

/** A member's status, together with the raw JSON that it sent. */
interface Answered extends ObservedMember {
  readonly raw: unknown;
}

interface StatusOptions extends CommonOptions {
  readonly watch?: true;
  readonly wide?: true;
  readonly members?: true;
}

interface StatusSnapshot {
  readonly seen: readonly Answered[];
  readonly health: Health;
  readonly placement: Placement;
  readonly copies: readonly Copy[];
}

const WATCH_MS = 2_000;
/** Together, these outlast the five seconds for which members regard a silent peer as slow. */
const ATTEMPTS_MAX = 4;
const ATTEMPT_MS = 2_000;

export function addStatus(program: Command, terminal: Terminal, done: (code: ExitCode) => void): void {
  withCommonOptions(program.command("status"))
    .summary("show cluster health")
    .description(
      "Show cluster health: any problems, pending hints, under-replicated partitions, and when replicas were last compared, followed by one row per member, host, or zone, and the failures that each namespace survives. Exits with 1 if any error is reported; warnings do not affect the exit code.",
    )
    .option("--watch", "refresh every two seconds until Ctrl-C; with --json, print one line per refresh")
    .option("--wide", "show all columns (wider than 80 characters)")
    .option("--members", "show every problem and every member, even in a large cluster")
    .action(async (options: StatusOptions) => {
      if (options.watch === true) return watch(options, terminal);
      const snapshot = await poll(options);
      const { seen, health, placement } = snapshot;
      if (options.json === true) printJson(terminal, jsonOf(snapshot));
      else terminal.out(statusText(seen, health, options) + survivalSection(placement));
      done(health.errors.length === 0 ? EXIT.yes : EXIT.no);
    });
}

/**
 * Asks every member directly. The console's overview is gathered by one member over its peer links, so it
 * cannot tell a member that is down from one that is cut off (`server/src/overview/overviews.ts`). Both are
 * judged by `findingsOf`.
 */
async function poll({ servers }: StatusOptions): Promise<StatusSnapshot> {
  const seen = await observe(servers);
  const answering = seen.flatMap(({ member, status }) => (status === null ? [] : [member.resp]));
  // An isolated member may have missed changes, so the one with the latest topology is asked.
  const [latest] = seen.toSorted((a, b) => (b.status?.epoch ?? -1) - (a.status?.epoch ?? -1));
  const [placement, advice, moves] = await Promise.all([
    placementOf(
      answering.filter((server) => server === latest?.member.resp),
      seen,
    ),
    adviceOfEach(answering),
    pendingMoves(seen),
  ]);
  return {
    seen,
    placement,
    copies: copiesOf(seen, moves),
    health: findingsOf(seen, placement, advice, moves),
  };
}

/** Asks again while it is unclear whether a member is slow or has failed. */
async function observe(servers: readonly string[], attempt = 1): Promise<Answered[]> {
  const beganMs = performance.now();
  const results = await queryEachMember(servers, (server) => askAdmin([server], "STATUS"));
  // Skip removed members: they stay in the list until the others know that they have stopped.
  const answers = results
    .filter(({ member }) => member.state !== "left")
    .map(({ member, answer, error }) => ({
      member,
      error,
      status: answer?.value ?? null,
      raw: answer?.json ?? null,
    }));
  const seen = withOtherPeers(answers);
  const hung = new Set(results.flatMap(({ member, isHung }) => (isHung === true ? member.name : [])));
  const isUndecided = seen.some(({ status }) =>
    status?.peers.some((link) => isSlowLink(link) || (hung.has(link.name) && link.state === "up")),
  );
  if (!isUndecided || attempt === ATTEMPTS_MAX) return seen;
  await sleep(Math.max(0, beganMs + ATTEMPT_MS - performance.now()));
  return observe(servers, attempt + 1);
}

/** Fetches the moves only while some run, because planning is costly. Null if none do, or on failure. */
async function pendingMoves(seen: readonly ObservedMember[]) {
  const asked = seen.find(({ status }) => status !== null)?.member;
  if (asked === undefined || seen.every(({ member }) => member.arriving === 0)) return null;
  const reply = await askAdmin([asked.resp], "MOVES").catch(() => null);
  return reply?.value ?? null;
}

/** Ignores failed requests, because a silent member is reported elsewhere. */
async function placementOf(servers: readonly string[], seen: readonly ObservedMember[]): Promise<Placement> {
  try {
    const placement = await askPlacement(servers);
    // The topology can take megabytes, so it is fetched only if a finding needs it.
    if (!regionLinksOf(seen).some(({ isCut }) => isCut)) return placement;
    const topology = await askAdmin(servers, "TOPOLOGY")
      .then(({ value }) => topologyOf(value))
      .catch(() => undefined);
    return { ...placement, topology };
  } catch {
    return { namespaces: [], regions: [], deciders: { voters: [], system: { decides: [], before: [] } } };
  }
}

async function watch(options: StatusOptions, terminal: Terminal): Promise<void> {
  let before: readonly ObservedMember[] = [];
  await repeat(terminal, WATCH_MS, async () => {
    const at = new Date().toISOString();
    try {
      const snapshot = await poll(options);
      const { seen, health, placement } = snapshot;
      const text =
        options.json === true
          ? `${JSON.stringify({ at, ...jsonOf(snapshot) })}\n`
          : `${at}  ${statusText(seen, health, { ...options, before })}${survivalSection(placement)}\n`;
      before = seen;
      return text;
    } catch (error) {
      if (!(error instanceof Failure)) throw error;
      // Keep watching through an outage or a password rotation: the next poll may succeed.
      const isRotating = before.length > 0 && isLoginFailure(error);
      if (error.exitCode !== EXIT.unreachable && !isRotating) throw error;
      return options.json === true
        ? `${JSON.stringify({ at, healthy: false, errors: [error.message] })}\n`
        : `${at}  ${error.message}\n\n`;
    }
  });
}

function jsonOf({ seen, health, placement, copies }: StatusSnapshot): object {
  const { errors, warnings, next = [], refused = [], progress = [] } = health;
  return {
    healthy: errors.length === 0,
    errors,
    warnings,
    next,
    refused,
    progress,
    namespaces: placement.namespaces.map((each) => ({
      name: each.name,
      survives: survivalOf(each, placement).survives,
    })),
    replication: replicationOf(seen),
    copies,
    members: seen.map(({ member, raw, error }) => ({
      id: member.id,
      name: member.name,
      region: member.region,
      resp: member.resp,
      answered: raw !== null,
      ...(raw === null ? { error: noAnswer({ error }) } : { status: raw }),
    })),
  };
}

interface TextOptions {
  readonly wide?: boolean;
  /** Whether to show every member and every finding of a large cluster. */
  readonly members?: boolean;
  /** The previous poll of `--watch`, for rates. Without it, rates are averages since each start. */
  readonly before?: readonly ObservedMember[];
}

export function statusText(
  seen: readonly ObservedMember[],
  { errors, warnings, next = [], refused = [], progress = [], ok = [] }: Health,
  { wide = false, members = false, before = [] }: TextOptions = {},
): string {
  const level = members ? null : levelOf(seen.map(({ member }) => member));
  const findings = Object.entries({ error: errors, next, warning: warnings, refused, progress, ok })
    .flatMap(([kind, texts]) =>
      (level === null ? texts : shortened(texts)).map((text) => `${wrapped(`  ${kind}: `, text)}\n`),
    )
    .join("");
  const earlier = new Map(before.map(({ member, status }) => [member.id, status]));
  const rowOf = ({ member, status }: ObservedMember): Row[] =>
    status === null ? [] : [{ member, status, rates: ratesOf(status, earlier.get(member.id) ?? null) }];
  const lines = level === null ? memberTable(seen, rowOf, wide) : groupTable(seen, rowOf, level);
  return `${title(seen)}\n\n${findings === "" ? "" : `${findings}\n`}${replicationText(seen)}${indent(lines)}`;
}

function replicationText(seen: readonly ObservedMember[]): string {
  if (seen.every(({ status }) => status === null)) return "";
  const replication = replicationOf(seen);
  const { hints, hintTargets, partitions, underReplicated, comparedAgeMs, regionBacklog } = replication;
  const partial = replication.unreported === 0 ? "" : " at the members that respond";
  const lost =
    replication.withoutMajority === 0
      ? ""
      : `, and ${replication.withoutMajority} have no reachable majority`;
  const backlog = ({ keys, bytes, oldestMs }: typeof hints, targets = ""): string =>
    keys === 0
      ? "0"
      : `${`${keys} ${targets}`.trim()} (${bytesText(bytes)}, oldest ${durationText(oldestMs)})`;
  const lines = {
    "pending hints": backlog(hints, targetsText(hintTargets)) + (hints.keys === 0 ? partial : ""),
    ...(hasRegions(seen) && { "pending for other regions": backlog(regionBacklog) }),
    "under-replicated partitions": `${underReplicated} of ${partitions}${lost}`,
    "all replicas last compared": `${comparedText(comparedAgeMs)}${hasRegions(seen) ? " (within each region)" : ""}`,
  };
  return `${Object.entries(lines)
    .map(([label, text]) => `${wrapped(`  ${label}:`.padEnd(31), text)}\n`)
    .join("")}\n`;
}

function hasRegions(seen: readonly ObservedMember[]): boolean {
  return seen.some(({ member }) => member.region !== seen[0]?.member.region);
}

/** Limits on the findings per kind, and on the characters per finding, in a large cluster's status. */
const FINDINGS_MAX = 8;
const FINDING_CHARS_MAX = 400;

function shortened(texts: readonly string[]): string[] {
  const shown = texts
    .slice(0, FINDINGS_MAX)
    .map((text) =>
      text.length > FINDING_CHARS_MAX
        ? `${text.slice(0, FINDING_CHARS_MAX).replace(/\S*$/, "")}... (use --members for the full text)`
        : text,
    );
  return texts.length > FINDINGS_MAX
    ? [...shown, `and ${texts.length - FINDINGS_MAX} more (use --members to list all)`]
    : shown;
}

function memberTable(
  seen: readonly ObservedMember[],
  rowOf: (one: ObservedMember) => Row[],
  wide: boolean,
): string {
  const hasRegion = wide || hasRegions(seen);
  const joining = joiningAmong(seen);
  const silentCells = ({ member: { region, name, resp }, error }: ObservedMember): string[] => [
    ...(hasRegion ? [region] : []),
    name,
    isPlaceholder(resp) ? "" : resp,
    joining.has(name) ? "joining" : noAnswer({ error }),
  ];
  const rows = seen.map((one) => rowOf(one)[0] ?? silentCells(one));
  return tableOf(rows, columnsOf(wide, hasRegion));
}

function groupTable(
  seen: readonly ObservedMember[],
  rowOf: (one: ObservedMember) => Row[],
  level: GroupLevel,
): string {
  // The name of a zone includes its region.
  const hasRegion = level === "host" && hasRegions(seen);
  const rows = [...groupedBy(seen, level)].map(([name, group]) => {
    const names = hasRegion ? [group[0]?.member.region ?? "", name] : [name];
    const answers = group.flatMap(rowOf);
    const serving = `${group.filter(serves).length} of ${group.length}`;
    const sum = (of: (row: Row) => number): number => answers.reduce((total, row) => total + of(row), 0);
    if (answers.length === 0) return [...names, serving, "no response"];
    return [
      ...names,
      serving,
      ageText(replicationOf(group).comparedAgeMs),
      shortText(sum(({ rates }) => rates.gets)),
      shortText(sum(({ rates }) => rates.puts)),
      bytesText(sum(({ status }) => status.process.dataBytes ?? 0)),
    ];
  });
  return table(
    [...(hasRegion ? ["region"] : []), level, "serving", "compared", "gets/s", "puts/s", "data"],
    rows,
  );
}

function title(seen: readonly ObservedMember[]): string {
  const first = seen.find(({ status }) => status !== null)?.status ?? null;
  if (first === null) return "no member responded";
  const serving = seen.filter(serves).length;
  const all = seen.length === 1 ? "the only member is serving" : `all ${seen.length} members are serving`;
  const text = serving === seen.length ? all : `${serving} of ${seen.length} members are serving`;
  return `${first.cluster}, epoch ${first.epoch}: ${text}${minorityView(seen) === null ? "" : ", as seen from here"}`;
}

/** Requests per second. */
interface Rates {
  readonly gets: number;
  readonly puts: number;
}

interface Row {
  readonly member: MemberRow;
  readonly status: StatusRow;
  readonly rates: Rates;
}

/** The columns of the table of members. Without `wide`, they fit into 80 characters together. */
function columnsOf(wide: boolean, hasRegion: boolean): Columns<Row> {
  return {
    region: hasRegion && (({ member }) => member.region),
    member: ({ member }) => member.name,
    redis: ({ member }) => member.resp,
    state: ({ status }) => (status.clock.suspended ? "no writes" : status.state),
    peers: wide && (({ status }) => peersText(status)),
    "round trip": wide && (({ status }) => roundTripText(status)),
    hints: wide && (({ status: { hints } }) => hints.references + hints.copies),
    compared: ({ status }) =>
      status.maintenance.slotsUnknown > 0 ? "loading" : ageText(status.replication.comparedAgeMs),
    // The region takes the place of the uptime, so that the table still fits.
    uptime: (wide || !hasRegion) && (({ status }) => durationText(status.process.uptimeMs)),
    version: wide && (({ status }) => status.release),
    gets: wide && (({ status }) => status.counters.gets),
    "gets/s": ({ rates }) => shortText(rates.gets),
    puts: wide && (({ status }) => putsOf(status)),
    "puts/s": ({ rates }) => shortText(rates.puts),
    failed: wide && (({ status }) => failuresOf(status)),
    journal: wide && (({ status }) => bytesText(status.storage.journalBytes)),
    data: ({ status: { process } }) => (process.dataBytes === null ? "" : bytesText(process.dataBytes)),
    "disk free": wide && (({ status }) => bytesText(status.process.diskFreeBytes)),
    memory: wide && (({ status }) => bytesText(status.process.residentBytes)),
  };
}

function putsOf({ counters }: StatusRow): number {
  return counters.puts + counters.deletes;
}

function failuresOf({ counters }: StatusRow): number {
  return Object.values(counters.failures).reduce((sum, count) => sum + count, 0);
}

function ratesOf(status: StatusRow, before: StatusRow | null): Rates {
  // If the member has restarted since the previous poll, its counters were reset, so measure from its start.
  const since = before !== null && before.process.uptimeMs < status.process.uptimeMs ? before : null;
  const seconds = Math.max(1, status.process.uptimeMs - (since?.process.uptimeMs ?? 0)) / 1_000;
  return {
    gets: (status.counters.gets - (since?.counters.gets ?? 0)) / seconds,
    puts: (putsOf(status) - (since === null ? 0 : putsOf(since))) / seconds,
  };
}

function peersText({ peers, otherPeers = [] }: StatusRow): string {
  const groups = [...peers.map(({ state }) => ({ state, count: 1 })), ...otherPeers];
  const sum = (some: typeof groups): number => some.reduce((total, { count }) => total + count, 0);
  return `${sum(groups.filter(({ state }) => state === "up"))} of ${sum(groups)}`;
}

/** The longest round-trip time to any connected peer. */
function roundTripText({ peers }: StatusRow): string {
  const longest = Math.max(0, ...peers.filter(({ state }) => state === "up").map((peer) => peer.roundTripMs));
  return longest === 0 ? "" : `${shortText(longest)} ms`;
}

function ageText(ageMs: number | null): string {
  return ageMs === null ? "not yet" : ageMs === 0 ? "" : durationText(ageMs);
}
