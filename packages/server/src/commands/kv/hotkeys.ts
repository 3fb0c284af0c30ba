/** KV.HOTKEYS: lists the keys that get the most requests at this member. */
import { EMPTY_BYTES, type Bytes, type HotKey, isDeletedNamespace } from "@kvorum/core";
import { latin1, wholeNumber } from "../../protocol/arguments.ts";
import { command, type Command } from "../session/command.ts";
import { isWord } from "../../protocol/command-table.ts";
import { wrongArity } from "../../programs/commands/key-command.ts";
import type { ReplySlot } from "../session/reply-slot.ts";
import type { ReplyValue } from "../../protocol/reply-writer.ts";
import type { Session } from "../session/session.ts";

export const HOTKEYS_COMMAND: Command = command({
  name: "kv.hotkeys",
  arity: -1,
  flags: ["readonly"],
  group: "kvorum",
  summary: "List the most frequently read and written keys on this member, with requests per second",
  effect: "read",
  carriesValues: true,
  run: hotKeys,
  acl: { categories: ["dangerous"], revealsAnyKey: true },
});

const COUNT_DEFAULT = 10;
const COUNT_MAX = 100;
const ECHO_CHARS_MAX = 64;

function hotKeys(session: Session, slot: ReplySlot, args: readonly Bytes[]): void {
  const option = args[1];
  const count = option === undefined ? COUNT_DEFAULT : wholeNumber(args[2] ?? EMPTY_BYTES, 1, COUNT_MAX);
  if (option !== undefined && !isWord(option, "count"))
    slot.error(`ERR unknown option '${latin1(option.subarray(0, ECHO_CHARS_MAX))}'; expected COUNT`);
  else if (args.length > 3) slot.error(wrongArity("kv.hotkeys"));
  else if (Number.isNaN(count)) slot.error(`ERR COUNT must be a number from 1 to ${COUNT_MAX}`);
  else slot.value({ reads: shown(session, "reads", count), writes: shown(session, "writes", count) });
}

/** Returns the `count` hottest keys, only from namespaces that the user may access. */
function shown({ frontend, user }: Session, kind: "reads" | "writes", count: number): ReplyValue {
  const { topology, hotRequests } = frontend.member;
  const names = new Map(topology.namespaces.map(({ id, name }) => [id, name]));
  const mayUse = ({ namespace }: HotKey): boolean =>
    !isDeletedNamespace(topology, namespace) && user.permissions?.mayUse(namespace, topology) !== false;
  return hotRequests
    .hottest(kind, Infinity)
    .filter(mayUse)
    .slice(0, count)
    .map(({ namespace, key, perSecond }) => ({
      namespace: names.get(namespace) ?? "",
      key,
      per_second: Math.ceil(perSecond),
    }));
}
