/** Assigns commands to ACL categories. The names are Redis's, plus `kvorum` for kvorum's own commands. */
export interface Categorized {
  /** Lower-case command name; `container|name` for a subcommand. */
  readonly name: string;
  readonly flags: readonly string[];
  readonly group: string;
  readonly effect: "none" | "read" | "write";
}

/** Commands in `@dangerous` besides the admin commands: they can harm other clients or reveal their activity. */
const DANGEROUS = new Set([
  "cluster|getkeysinslot",
  "config|get",
  "flushall",
  "flushdb",
  "info",
  "keys",
  "kv.conflicts",
  "kv.hotkeys",
  "restore",
  "script|flush",
]);

const GROUPS: ReadonlyMap<string, string> = new Map([
  ["generic", "keyspace"],
  ["sorted-set", "sortedset"],
  ["transactions", "transaction"],
]);

/** Commands that Redis also puts in a second category, besides the category of their group. */
const ALSO: ReadonlyMap<string, string> = new Map([
  ...["dbsize", "flushall", "flushdb"].map((name) => [name, "keyspace"] as const),
  ...["asking", "command", "readonly", "readwrite"].map((name) => [name, "connection"] as const),
]);

export function categoriesOf({ name, flags, group, effect }: Categorized): string[] {
  const isAdmin = flags.includes("admin");
  const also = ALSO.get(name.split("|")[0] ?? "");
  return [
    // As in Redis, `+@read` and `+@write` grant no administrative command.
    ...(effect === "none" || isAdmin ? [] : [effect]),
    GROUPS.get(group) ?? group,
    ...(also === undefined ? [] : [also]),
    ...(isAdmin ? ["admin"] : []),
    ...(isAdmin || DANGEROUS.has(name) ? ["dangerous"] : []),
    flags.includes("fast") ? "fast" : "slow",
  ];
}
