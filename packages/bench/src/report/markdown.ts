/** Markdown tables, padded the same way as by the repository's formatter. */

export type Align = "left" | "right";

export function markdownTable(
  head: readonly string[],
  align: readonly Align[],
  rows: readonly (readonly string[])[],
): string {
  const widths = head.map((_, column) =>
    Math.max(3, ...[head, ...rows].map((row) => (row[column] ?? "").length)),
  );
  const line = (cells: readonly string[]): string => {
    const padded = widths.map((width, column) => {
      const cell = cells[column] ?? "";
      return align[column] === "right" ? cell.padStart(width) : cell.padEnd(width);
    });
    return `| ${padded.join(" | ")} |`;
  };
  const rule = widths.map((width, column) =>
    align[column] === "right" ? `${"-".repeat(width - 1)}:` : "-".repeat(width),
  );
  return [line(head), line(rule), ...rows.map(line)].join("\n");
}

/** Rounds a number and formats it with thousands separators. */
export function grouped(number: number): string {
  return Math.round(number).toLocaleString("en-US");
}

export function percent(part: number): string {
  return `${(100 * part).toFixed(0)} %`;
}

/** Formats the range of `values` as "min to max". */
export function rangeText(values: readonly number[], digits = 1): string {
  return `${Math.min(...values).toFixed(digits)} to ${Math.max(...values).toFixed(digits)}`;
}
