/** FLUSHALL and FLUSHDB. */
import type { Bytes } from "@kvorum/core";
import { argument } from "../../protocol/arguments.ts";
import { audit } from "../session/audit.ts";
import { command, type Command } from "../session/command.ts";
import { isWord } from "../../protocol/command-table.ts";
import { Flush } from "../keyspace/flush.ts";
import type { ReplySlot } from "../session/reply-slot.ts";
import type { Session } from "../session/session.ts";

const group = "server";

export const SERVER_COMMANDS: readonly Command[] = ["flushall", "flushdb"].map((name) =>
  command({
    name,
    arity: -1,
    flags: ["write"],
    group,
    summary: "Delete every key in the namespace, one by one; requires the allowFlush setting",
    effect: "write",
    run: (session, slot, args) => flush(session, slot, args, name.toUpperCase()),
    acl: { categories: ["keyspace", "dangerous"] },
  }),
);

/** Runs FLUSHALL or FLUSHDB. `ASYNC` and `SYNC` are accepted and ignored: the reply always comes after the keys are deleted. */
function flush(session: Session, slot: ReplySlot, args: readonly Bytes[], name: string): void {
  const { frontend, namespace, address } = session;
  const { name: what = "" } = frontend.member.topology.namespaces.find(({ id }) => id === namespace) ?? {};
  audit(session, slot, "flush", `${name} in namespace ${what}`);
  if (!frontend.allowFlush) {
    slot.error(
      `UNSUPPORTED ${name} is disabled because it deletes every key; to enable it, set allowFlush: true in this member's configuration`,
    );
    return;
  }
  if (args.length > 2 || (args.length === 2 && !isFlushWord(argument(args, 1)))) {
    slot.error("ERR syntax error");
    return;
  }
  const text = `a client is deleting all keys in namespace ${what}`;
  frontend.events.event("warn", "flush", text, { command: name, namespace: what, address });
  new Flush(session, slot).resume();
}

function isFlushWord(word: Bytes): boolean {
  return isWord(word, "async") || isWord(word, "sync");
}
