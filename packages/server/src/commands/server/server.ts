/** FLUSHALL and FLUSHDB. */
import { AUTOMATIC_DATABASE_MAX, type Bytes, type NamespaceInfo } from "@kvorum/core";
import { argument } from "../../protocol/arguments.ts";
import { audit } from "../session/audit.ts";
import { command, type Command } from "../session/command.ts";
import { isWord } from "../../protocol/command-table.ts";
import type { ReplySlot } from "../session/reply-slot.ts";
import type { Session } from "../session/session.ts";

const group = "server";

export const SERVER_COMMANDS: readonly Command[] = ["flushall", "flushdb"].map((name) =>
  command({
    name,
    arity: -1,
    flags: ["write"],
    group,
    summary: "Delete every key in the namespace, one by one; restricted by the allowFlush setting",
    effect: "write",
    run: (session, slot, args) => flush(session, slot, args, name.toUpperCase()),
    acl: { categories: ["keyspace", "dangerous"] },
  }),
);

/** FLUSHALL or FLUSHDB. `ASYNC` and `SYNC` are ignored: `OK` always comes after the deletion. */
function flush(session: Session, slot: ReplySlot, args: readonly Bytes[], name: string): void {
  const { frontend, namespace, address } = session;
  const info = frontend.member.topology.namespaces.find(({ id }) => id === namespace);
  const what = info?.name ?? "";
  audit(session, slot, "flush", `${name} in namespace ${what}`);
  const reason = protectionOf(session, name, info);
  if (reason !== "") {
    frontend.refused.add("flush", name.toLowerCase());
    slot.error(
      `UNSUPPORTED ${name} is disabled ${reason}; nothing was deleted; to enable it everywhere, set allowFlush: true in this member's configuration`,
    );
    return;
  }
  if (args.length > 2 || (args.length === 2 && !isFlushWord(argument(args, 1)))) {
    slot.error("ERR syntax error");
    return;
  }
  const text = `a client is deleting all keys in namespace ${what}`;
  frontend.events.event("warn", "flush", text, { command: name, namespace: what, address });
  const { w, fallbacks, durability, timeoutMs } = session.defaults;
  const deletes = { w, fallbacks, durability, timeoutMs };
  // A client that times out or exits only closes its side, and may then write keys that the flush must keep.
  const isAwaited = (): boolean => !slot.isOrphan && !session.hasClosedInput;
  frontend.member.flush({ namespace, deletes, isAwaited }, (code, failure) => {
    if (!slot.wanted()) return;
    if (code === "OK") slot.ok();
    else slot.fail(code, failure);
  });
}

/**
 * Whether the command `name`, in upper case, is the way in which libraries clear a cache that has a database
 * of its own (design/requests.md#databases).
 */
export function clearsCache(name: string, database: number): boolean {
  return name === "FLUSHDB" && database >= 1 && database <= AUTOMATIC_DATABASE_MAX;
}

/** Why the connection may not flush its namespace, to complete "FLUSHDB is disabled …", or "". */
function protectionOf({ frontend, choice }: Session, name: string, info: NamespaceInfo | undefined): string {
  if (frontend.allowFlush !== undefined) return frontend.allowFlush ? "" : "by allowFlush: false";
  // An operator may have taken the number from the namespace since SELECT, in order to protect it.
  if (!clearsCache(name, choice.database) || info?.database !== choice.database)
    return `because only FLUSHDB in databases 1 to ${AUTOMATIC_DATABASE_MAX} is allowed by default`;
  if (info.name === "default") return `because database ${choice.database} has the same keys as database 0`;
  // After `setup --policy merge`, database 1 holds the locks, and is also where Laravel expects its cache.
  return info.policy === "strong" ? "in strong namespaces" : "";
}

function isFlushWord(word: Bytes): boolean {
  return isWord(word, "async") || isWord(word, "sync");
}
