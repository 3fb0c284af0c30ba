/** Formats the report on the disk and memory that deleted keys occupy. */
import { machineLine } from "../rounds/machine.ts";
import type { Deletes } from "../runs/run-deletes.ts";
import { WALKS } from "../runs/time-walks.ts";
import { grouped, markdownTable } from "./markdown.ts";

const MB = 1e6;

export function deletesText({ at, machine, perSecond, samples, report, walks }: Deletes): string {
  const [steady] = report.phases;
  const rows = samples.map(({ second, diskBytes, residentBytes, waiting }) => [
    (second / 60).toFixed(0),
    grouped(diskBytes / MB),
    grouped(residentBytes / MB),
    grouped(waiting),
  ]);
  const head = ["minute", "disk, MB", "memory, MB", "records to forget"];
  return [
    `${at.slice(0, 10)}; ${machineLine(machine)}.`,
    `Each second ${grouped(perSecond)} keys are written and deleted, beside as many reads; p99 ${steady?.p99Ms.toFixed(0) ?? "?"} ms. All members together:`,
    markdownTable(head, ["right", "right", "right", "right"], rows),
    "The last row is from when nearly all was forgotten. Commands that look at all keys, over the empty database, median in ms:",
    markdownTable(
      ["", "before", "after"],
      ["left", "right", "right"],
      WALKS.map((walk) => [`\`${walk}\``, walks.before[walk].toFixed(1), walks.after[walk].toFixed(1)]),
    ),
    "",
  ].join("\n\n");
}
