/**
 * The predefined roles. Each is an ACL category, so `+@monitoring` grants one, and a user gets the commands
 * that later releases add to it. No role contains a command that changes users.
 */
import { type Categorized, categoriesOf } from "./categories.ts";

const admin = (...verbs: string[]): string[] => verbs.map((verb) => `kv.admin|${verb}`);

/** The commands that client libraries send when they connect. */
const CONNECTING = ["ping", "info", "client|setname", "client|setinfo", "acl|whoami"];

/** None of these commands changes anything, or reveals a key or a value. */
const MONITORING = new Set([
  ...CONNECTING,
  ...admin("status", "members", "namespaces", "regions", "deciders", "advice", "moves", "ring"),
  ...admin("partitions", "own-advice", "exchanges", "hints", "compaction", "restart-safe", "topology"),
  ...admin("overview", "member-report", "history"),
  "cluster|info",
  "config|get",
  "latency|latest",
  "latency|histogram",
  "slowlog|get",
  "slowlog|len",
]);

/** The backup role includes monitoring, because a backup is checked with `kvorum status`. */
const BACKUP = new Set([...MONITORING, ...admin("add-backup"), "kv.journal", "kv.export", "acl|export"]);

export function rolesOf(command: Categorized): string[] {
  const { name } = command;
  const isHarmless = CONNECTING.includes(name) || !categoriesOf(command).includes("dangerous");
  return [
    ...(isHarmless ? ["application"] : []),
    ...(BACKUP.has(name) ? ["backup"] : []),
    ...(MONITORING.has(name) ? ["monitoring"] : []),
  ];
}
