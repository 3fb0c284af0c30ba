/** `kvorum status`: prints the cluster's problems, then one line for each member. */
import type { Command } from "commander";
import { adviceOfEach, missedIn } from "../client/advice.ts";
import { askAdmin } from "../client/ask.ts";
import { ADMIN_MS, noAnswer, tellEach, type MemberRow } from "../client/each-member.ts";
import { EXIT, Failure, type ExitCode } from "../shell/failure.ts";
import { adviceText } from "../output/advice.ts";
import { healthOf, serves, type Health, type Seen, type StatusRow } from "../output/health.ts";
import { withCommonOptions, type CommonOptions } from "../shell/options.ts";
import { serversToAsk } from "./servers.ts";
import { regionWaits } from "../output/region-waits.ts";
import { repeat } from "../output/repeat.ts";
import { sharedHosts } from "../output/shared-hosts.ts";
import { indent, table } from "../output/table.ts";
import { printJson, type Terminal } from "../shell/terminal.ts";
import { bytesText, durationText, rateText, shortText } from "../output/units.ts";
import { wrapped } from "../output/wrap.ts";

/** A member's status, together with the raw JSON that it sent. */
interface Answered extends Seen {
  readonly raw: unknown;
}

interface StatusOptions extends CommonOptions {
  readonly watch?: true;
  readonly wide?: true;
}

interface Look {
  readonly seen: readonly Answered[];
  readonly health: Health;
}

const WATCH_MS = 2_000;

export function addStatus(program: Command, terminal: Terminal, done: (code: ExitCode) => void): void {
  withCommonOptions(program.command("status"))
    .summary("whether all is well, and a line for each member")
    .description("problems first, then a line for each member; exits 1 unless all serve and agree")
    .option("--watch", "look again every two seconds, until Ctrl-C; with --json a line each time")
    .option("--wide", "all columns, wider than 80 characters")
    .action(async (options: StatusOptions) => {
      const wide = options.wide === true;
      if (options.watch === true) return watch(options, wide, terminal);
      const { seen, health } = await look(options, terminal);
      if (options.json === true) printJson(terminal, jsonOf(seen, health));
      else terminal.out(statusText(seen, health, { wide }));
      done(health.wrong.length === 0 ? EXIT.yes : EXIT.no);
    });
}

async function look(options: StatusOptions, terminal: Terminal): Promise<Look> {
  const servers = serversToAsk({ server: options.server ?? null, dir: options.dir, env: terminal.env });
  const told = await tellEach(servers, async (server) => {
    const { value, json } = await askAdmin([server], ADMIN_MS, "STATUS");
    return { raw: json, status: value };
  });
  // Skip removed members: they stay in the list until the others know that they have stopped.
  const members = told.filter(({ member }) => member.state !== "left");
  const seen = members.map(({ member, answer, error }): Answered => {
    return { member, raw: answer?.raw ?? null, status: answer?.status ?? null, error };
  });
  const health = healthOf(seen);
  const answering = seen.flatMap(({ member, status }) => (status === null ? [] : [member.resp]));
  const [placement, advice] = await Promise.all([
    placementOf(
      answering.slice(0, 1),
      told.map(({ member }) => member),
    ),
    adviceOfEach(answering),
  ]);
  // Advice on unreachable members goes into `next`. Drop it if such a member answers us: it is not lost, whatever its peers see.
  const isAnswering = (name: string): boolean =>
    seen.some(({ member, status }) => member.name === name && status !== null);
  const problems = advice.filter((each) => missedIn([each]).length === 0).map(adviceText);
  const next = advice.filter((each) => missedIn([each]).length > 0 && !missedIn([each]).some(isAnswering));
  return {
    seen,
    health: {
      wrong: [...health.wrong, ...placement.wrong, ...problems],
      look: [...health.look, ...placement.look],
      next: next.map(adviceText),
    },
  };
}

/**
 * Finds problems with the placement of keys on regions and hosts. Ignores failed requests, because a silent member is
 * reported elsewhere.
 */
async function placementOf(servers: readonly string[], members: readonly MemberRow[]): Promise<Health> {
  try {
    const namespaces = await askAdmin(servers, ADMIN_MS, "NAMESPACES");
    const regions = await askAdmin(servers, ADMIN_MS, "REGIONS");
    const waits = regionWaits(namespaces.value, regions.value);
    const shared = sharedHosts(members, namespaces.value).map(
      (text) =>
        `${text}; add a member on another host. If the host is a mistake, remove that member (kvorum member remove NAME), then let it join with the right host and an empty directory`,
    );
    return { wrong: waits.wrong, look: [...shared, ...waits.look] };
  } catch {
    return { wrong: [], look: [] };
  }
}

async function watch(options: StatusOptions, wide: boolean, terminal: Terminal): Promise<void> {
  let before: readonly Seen[] = [];
  await repeat(terminal, WATCH_MS, async () => {
    const at = new Date().toISOString();
    try {
      const { seen, health } = await look(options, terminal);
      const text =
        options.json === true
          ? `${JSON.stringify({ at, ...jsonOf(seen, health) })}\n`
          : `${at}  ${statusText(seen, health, { wide, before })}\n`;
      before = seen;
      return text;
    } catch (error) {
      // Keep watching if the cluster is unreachable: it may be back at the next poll.
      if (!(error instanceof Failure) || error.exitCode !== EXIT.unreachable) throw error;
      return options.json === true
        ? `${JSON.stringify({ at, healthy: false, wrong: [error.message] })}\n`
        : `${at}  ${error.message}\n\n`;
    }
  });
}

function jsonOf(seen: readonly Answered[], { wrong, look: toLookAt, next = [] }: Health): object {
  return {
    healthy: wrong.length === 0,
    wrong,
    look: toLookAt,
    next,
    members: seen.map(({ member, raw, error }) => ({
      id: member.id,
      name: member.name,
      resp: member.resp,
      answered: raw !== null,
      ...(raw === null ? { error: noAnswer({ error }) } : { status: raw }),
    })),
  };
}

interface TextOptions {
  readonly wide?: boolean;
  /** The previous poll of `--watch`, from which rates are computed. Without it, rates are averages since each member's start. */
  readonly before?: readonly Seen[];
}

/** Formats the status as human-readable text. */
export function statusText(
  seen: readonly Seen[],
  { wrong, look: toLookAt, next = [] }: Health,
  { wide = false, before = [] }: TextOptions = {},
): string {
  const columns = COLUMNS.filter((column) => wide || !column.wide);
  const rows = seen.map(({ member, status, error }) => {
    if (status === null) return [member.name, member.resp, noAnswer({ error })];
    const rates = ratesOf(status, before.find((one) => one.member.id === member.id)?.status ?? null);
    return columns.map(({ cell }) => cell({ member, status, rates }));
  });
  const findings = [
    ...wrong.map((text) => `${wrapped("  wrong: ", text)}\n`),
    ...next.map((text) => `${wrapped("  next: ", text)}\n`),
    ...toLookAt.map((text) => `${wrapped("  look: ", text)}\n`),
  ].join("");
  const heads = columns.map(({ head }) => head);
  return `${title(seen)}\n\n${findings === "" ? "" : `${findings}\n`}${indent(table(heads, rows))}`;
}

function title(seen: readonly Seen[]): string {
  const first = seen.find(({ status }) => status !== null)?.status ?? null;
  if (first === null) return "no member answered";
  const serving = seen.filter(serves).length;
  const all = seen.length === 1 ? "its one member serves" : `all ${seen.length} members serve`;
  const text = serving === seen.length ? all : `${serving} of ${seen.length} members serve`;
  return `${first.cluster}, epoch ${first.epoch}: ${text}`;
}

interface Rates {
  readonly gets: string;
  readonly puts: string;
}

interface Row {
  readonly member: MemberRow;
  readonly status: StatusRow;
  readonly rates: Rates;
}

interface Column {
  readonly head: string;
  /** Only shown with `--wide`. */
  readonly wide: boolean;
  readonly cell: (row: Row) => string;
}

/** Columns of the status table. The ones that are not `wide` fit into 80 characters together. */
const COLUMNS: readonly Column[] = [
  { head: "member", wide: false, cell: ({ member }) => member.name },
  { head: "redis", wide: false, cell: ({ member }) => member.resp },
  {
    head: "state",
    wide: false,
    cell: ({ status }) => (status.clock.suspended ? "no writes" : status.state),
  },
  { head: "peers", wide: true, cell: ({ status }) => peersText(status) },
  { head: "round trip", wide: true, cell: ({ status }) => roundTripText(status) },
  { head: "verified", wide: false, cell: ({ status }) => verifiedText(status) },
  { head: "up for", wide: false, cell: ({ status }) => durationText(status.process.uptimeMs) },
  { head: "release", wide: true, cell: ({ status }) => status.release },
  { head: "gets", wide: true, cell: ({ status }) => String(status.counters.gets) },
  { head: "gets/s", wide: false, cell: ({ rates }) => rates.gets },
  { head: "puts", wide: true, cell: ({ status }) => String(putsOf(status)) },
  { head: "puts/s", wide: false, cell: ({ rates }) => rates.puts },
  { head: "failed", wide: true, cell: ({ status }) => String(failuresOf(status)) },
  { head: "journal", wide: true, cell: ({ status }) => bytesText(status.storage.journalBytes) },
  {
    head: "data",
    wide: false,
    cell: ({ status: { process } }) => (process.dataBytes === null ? "" : bytesText(process.dataBytes)),
  },
  { head: "disk free", wide: true, cell: ({ status }) => bytesText(status.process.diskFreeBytes) },
  { head: "memory", wide: true, cell: ({ status }) => bytesText(status.process.residentBytes) },
];

function putsOf({ counters }: StatusRow): number {
  return counters.puts + counters.deletes;
}

function failuresOf({ counters }: StatusRow): number {
  return Object.values(counters.failures).reduce((sum, count) => sum + count, 0);
}

function ratesOf(status: StatusRow, before: StatusRow | null): Rates {
  // If the member has restarted since the previous poll, its counters were reset, so measure from its start.
  const since = before !== null && before.process.uptimeMs < status.process.uptimeMs ? before : null;
  const overMs = status.process.uptimeMs - (since?.process.uptimeMs ?? 0);
  return {
    gets: rateText(status.counters.gets - (since?.counters.gets ?? 0), overMs),
    puts: rateText(putsOf(status) - (since === null ? 0 : putsOf(since)), overMs),
  };
}

function peersText({ peers }: StatusRow): string {
  return `${peers.filter(({ state }) => state === "up").length} of ${peers.length}`;
}

/** The longest round-trip time to any connected peer. */
function roundTripText({ peers }: StatusRow): string {
  const longest = Math.max(0, ...peers.filter(({ state }) => state === "up").map((peer) => peer.roundTripMs));
  return longest === 0 ? "" : `${shortText(longest)} ms`;
}

/** Age of the member's oldest in-sync verification with any peer. */
function verifiedText({ maintenance }: StatusRow): string {
  if (maintenance.exchanges.length === 0) return "";
  if (maintenance.slotsUnknown > 0) return "reading";
  return durationText(Math.max(...maintenance.exchanges.map(({ verifiedAgeMs }) => verifiedAgeMs)));
}
