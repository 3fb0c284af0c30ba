/** Formats the table of how one slow member affects the clients of the other members. */
import { RESTART, STEADY } from "../faults/slow-member-scenarios.ts";
import type { RequestKind } from "../open-loop/mix.ts";
import { machineLine } from "../rounds/machine.ts";
import { median } from "../rounds/statistics.ts";
import type { SlowMember, SlowMemberRow } from "../runs/run-slow-member.ts";
import { grouped, markdownTable, percent } from "./markdown.ts";

const COLUMNS: readonly (readonly [RequestKind, string])[] = [
  ["read", "GET"],
  ["write", "SET"],
  ["delete", "DEL"],
  ["expire", "EXPIRE"],
  ["increment", "INCR"],
  ["create", "SET NX"],
  ["serial-read", "serial"],
  ["scan", "SCAN"],
];

/** A p99 is marked as too high if it exceeds both `times` × the steady p99 and `ms` milliseconds. */
const GOAL = { times: 2, ms: 15 };

/** The p99 of requests of `kind` during the fault, as the median over the rounds. Null if no such request was answered. */
function p99MsOf({ reports }: SlowMemberRow, kind: RequestKind): number | null {
  const rounds = reports.flatMap(
    ({ phases }) => phases.find(({ name }) => name === "during")?.p99MsByKind[kind] ?? [],
  );
  return rounds.length === 0 ? null : median(rounds);
}

function p99Cell(row: SlowMemberRow, steady: SlowMemberRow, kind: RequestKind): string {
  const ms = p99MsOf(row, kind);
  if (ms === null) return "none";
  const isTooHigh =
    row.scenario !== RESTART && ms > Math.max(GOAL.ms, GOAL.times * (p99MsOf(steady, kind) ?? 0));
  return isTooHigh ? `**${ms.toFixed(1)}**` : ms.toFixed(1);
}

/** Failures summed over all rounds and phases, such as `3 TIMEOUT, 1 UNKNOWN`. */
function failedCell({ reports }: SlowMemberRow): string {
  const counts = new Map<string, number>();
  for (const { codes } of reports.flatMap(({ phases }) => phases))
    for (const [code, count] of Object.entries(codes)) counts.set(code, (counts.get(code) ?? 0) + count);
  return [...counts].map(([code, count]) => `${grouped(count)} ${code}`).join(", ") || "0";
}

export function slowMemberText(run: SlowMember): string {
  const { at, machine, members, perSecond, keys, phaseSeconds, rows, leftOut, compilersShare } = run;
  const table = markdownTable(
    ["one member", "client", ...COLUMNS.map(([, name]) => name), "failed"],
    ["left", "left", ...COLUMNS.map(() => "right" as const), "left"],
    rows.map((row) => {
      const steady = rows.find(({ scenario, client }) => scenario === STEADY && client === row.client) ?? row;
      return [
        row.scenario,
        row.client,
        ...COLUMNS.map(([kind]) => p99Cell(row, steady, kind)),
        failedCell(row),
      ];
    }),
  );
  const blocks = [
    `${at.slice(0, 10)}; ${machineLine(machine)}. ${members} members, ${grouped(perSecond)} requests a second over ${grouped(keys)} keys, none sent to the slow member. p99 in ms from the intended start; medians of ${rows[0]?.reports.length ?? 0} rounds of ${phaseSeconds} s. Bold: above ${GOAL.times} times the steady p99 and above ${GOAL.ms} ms; a restart is not judged. Failed requests are those of all rounds, also while the member comes back; a client gives up after 1 s.`,
    table,
    [...new Set(rows.map(({ scenario, what }) => `- _${scenario}_: ${what}.`))].join("\n"),
    ...(compilersShare === null
      ? []
      : [
          `At the end of its warm-up, Cassandra's compilers used ${percent(compilersShare)} of its CPU time.`,
        ]),
    ...leftOut.map(({ id, reason }) => `Left out: ${id}: ${reason}.`),
  ];
  return `${blocks.join("\n\n")}\n`;
}
