/**
 * `kvorum partitions`: shows the keys and bytes of each partition at its replicas, and when these were last
 * verified to be in sync. `kvorum partitions split`: divides partitions into smaller ones.
 */
import type { Command } from "commander";
import { SLOTS } from "@kvorum/core/for-clients";
import type { AdminAnswers } from "@kvorum/server/admin-answers";
import { askAdmin, type AdminReply } from "../client/ask.ts";
import { noAnswer, queryEachMember, type MemberResult } from "../client/each-member.ts";
import {
  type ConfirmationOptions,
  NOT_IN_BACKUP,
  confirm,
  withConfirmation,
} from "../client/confirmation.ts";
import { EXIT, type ExitCode } from "../shell/failure.ts";
import { wholeNumber, withCommonOptions, type CommonOptions } from "../shell/options.ts";
import { changeMembers, withChangeOptions, type ChangeOptions } from "./member-change.ts";
import { tableOf } from "../output/table.ts";
import { printJson, type Terminal } from "../shell/terminal.ts";
import { bytesText, durationText } from "@kvorum/server/findings/units";
import { groupBy } from "@kvorum/server/findings/group-by";

export type PartitionRow = AdminAnswers["PARTITIONS"]["partitions"][number];

/** A partition's state in one region, combined from all its replicas there that answered. */
export interface SeenPartition {
  readonly partition: number;
  readonly region: string;
  readonly replicas: readonly number[];
  readonly copies: readonly (Pick<PartitionRow, "slots" | "slotsKnown" | "keys" | "bytes"> & {
    readonly member: number;
  })[];
  /** For each pair of replicas, how long ago either verified that they are in sync; null if never. */
  readonly verified: readonly {
    readonly between: readonly [number, number];
    readonly ageMs: number | null;
  }[];
}

export function addPartitions(program: Command, terminal: Terminal, done: (code: ExitCode) => void): void {
  const partitions = withCommonOptions(program.command("partitions"))
    .summary("show partition sizes, or split partitions")
    .description(
      "Show the key count and size of each partition on each replica, and when the replicas were last verified to be in sync.",
    )
    .action(async (options: CommonOptions) => {
      const results = await queryEachMember(options.servers, pagesOf);
      const seen = seenPartitions(results);
      const silent = results.filter(({ answer }) => answer === null);
      if (options.json === true) {
        const unanswered = silent.map((each) => ({ member: each.member.id, error: noAnswer(each) }));
        printJson(terminal, { partitions: seen, unanswered });
      } else {
        const lines = silent.map((each) => `${each.member.name}: ${noAnswer(each)}\n`);
        const hasRegions = new Set(results.map(({ member }) => member.region)).size > 1;
        terminal.out(partitionsText(seen, hasRegions) + lines.join(""));
      }
      done(silent.length === 0 ? EXIT.yes : EXIT.no);
    });
  withConfirmation(withChangeOptions(partitions.command("split")))
    .description(
      "split partitions so that data can be spread evenly across more members; splitting moves no data",
    )
    .argument("<count>", "new number of partitions; must be a power of two", wholeNumber(1, SLOTS))
    .action(async (count: number, _: unknown, command: Command) => {
      const options = command.optsWithGlobals<ChangeOptions & ConfirmationOptions>();
      const effects = [`No data would be lost, but the ${count} partitions cannot be merged again.`];
      if (options.dryRun !== true) await confirm(options, () => ({ effects, backup: NOT_IN_BACKUP }));
      await changeMembers(terminal, options, "SPLIT-PARTITIONS", [String(count)]);
      if (options.dryRun !== true && options.json !== true)
        terminal.out(`The cluster now has ${count} partitions.\n`);
    });
}

async function pagesOf(server: string): Promise<PartitionRow[]> {
  const rows: PartitionRow[] = [];
  for (let next: number | null = 0; next !== null;) {
    const { value }: AdminReply<"PARTITIONS"> = await askAdmin([server], "PARTITIONS", [String(next)]);
    rows.push(...value.partitions);
    next = value.next;
  }
  return rows;
}

export function seenPartitions(results: readonly MemberResult<readonly PartitionRow[]>[]): SeenPartition[] {
  return [...groupBy(results, ({ member }) => member.region)].flatMap(([region, own]) => seenIn(region, own));
}

function seenIn(region: string, results: readonly MemberResult<readonly PartitionRow[]>[]): SeenPartition[] {
  const all = results.flatMap(({ member, answer }) =>
    (answer ?? []).map((row) => ({ member: member.id, row })),
  );
  const byPartition = groupBy(all, ({ row }) => row.partition);
  const seen = [...byPartition].map(([partition, views]) => {
    const replicas = views[0]?.row.replicas ?? [];
    const copies = views
      .toSorted((a, b) => replicas.indexOf(a.member) - replicas.indexOf(b.member))
      .map(({ member, row: { slots, slotsKnown, keys, bytes } }) => {
        return { member, slots, slotsKnown, keys, bytes };
      });
    return { partition, region, replicas, copies, verified: verifiedOf(replicas, views) };
  });
  return seen.toSorted((a, b) => a.partition - b.partition);
}

function verifiedOf(
  replicas: readonly number[],
  views: readonly { readonly member: number; readonly row: PartitionRow }[],
): SeenPartition["verified"] {
  const sorted = replicas.toSorted((a, b) => a - b);
  const pairs = sorted.flatMap((first, i) => sorted.slice(i + 1).map((second) => [first, second] as const));
  return pairs.map(([one, other]) => {
    const ages = views.flatMap(({ member, row }) => {
      if (member !== one && member !== other) return [];
      const peer = member === one ? other : one;
      return row.verified.flatMap((last) => (last.peer === peer && last.ageMs !== null ? [last.ageMs] : []));
    });
    return { between: [one, other], ageMs: ages.length === 0 ? null : Math.min(...ages) };
  });
}

function partitionsText(seen: readonly SeenPartition[], hasRegions: boolean): string {
  return tableOf(seen, {
    region: hasRegions && (({ region }) => region),
    partition: ({ partition }) => partition,
    replicas: ({ replicas }) => replicas.join(" "),
    keys: ({ copies }) => eachOnce(copies.map(({ keys }) => String(keys))),
    bytes: ({ copies }) => eachOnce(copies.map(({ bytes }) => bytesText(bytes))),
    "slots loaded": ({ copies }) =>
      eachOnce(copies.map(({ slots, slotsKnown }) => `${slotsKnown} of ${slots}`)),
    "last verified": ({ verified }) =>
      verified
        .map(({ between, ageMs }) => `${between.join("-")} ${ageMs === null ? "none" : durationText(ageMs)}`)
        .join(", "),
  });
}

/** Shows a value once if all replicas agree, otherwise every replica's value in order. */
function eachOnce(texts: readonly string[]): string {
  return new Set(texts).size === 1 ? (texts[0] ?? "") : texts.join(" / ");
}
