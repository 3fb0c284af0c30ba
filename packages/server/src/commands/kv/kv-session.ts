/** KV.DEFAULTS and KV.USE: quorums and namespace of a connection. */
import type { Bytes } from "@kvorum/core";
import { argument } from "../../protocol/arguments.ts";
import { command, type Command } from "../session/command.ts";
import { isWord } from "../../protocol/command-table.ts";
import { wrongArity } from "../../programs/commands/key-command.ts";
import { namespaceToUse } from "./namespaces.ts";
import type { ReplySlot } from "../session/reply-slot.ts";
import { initialDefaults, replicasText } from "../session/request-defaults.ts";
import type { Session } from "../session/session.ts";
import { parseKvOptions, type KvOption } from "./kv-options.ts";

const DEFAULTS_OPTIONS: readonly KvOption[] = ["r", "w", "durability", "fallbacks", "timeout"];

export const KV_SESSION_COMMANDS: readonly Command[] = [
  command({
    name: "kv.defaults",
    arity: -1,
    flags: ["loading", "stale", "fast"],
    group: "kvorum",
    summary: "Set or show this connection's default request options",
    run: defaults,
  }),
  command({
    name: "kv.use",
    arity: -1,
    flags: ["loading", "stale", "fast"],
    group: "kvorum",
    summary: "Select or show this connection's namespace",
    run: use,
    // Access to namespaces is a separate permission.
    acl: { openTo: "users" },
  }),
];

function defaults(session: Session, slot: ReplySlot, args: readonly Bytes[]): void {
  if (args.length === 1) {
    show(session, slot);
    return;
  }
  if (args.length === 2 && isWord(argument(args, 1), "reset")) {
    session.defaults = initialDefaults(session.frontend.member.limits);
    slot.ok();
    return;
  }
  const { error, r, w, durability, fallbacks, timeoutMs } = parseKvOptions(
    session,
    args,
    1,
    DEFAULTS_OPTIONS,
  );
  if (error !== "") {
    slot.error(error);
    return;
  }
  session.defaults = { r, w, durability, fallbacks, timeoutMs };
  slot.ok();
}

function show(session: Session, slot: ReplySlot): void {
  const { r, w, durability, fallbacks, timeoutMs } = session.defaults;
  slot.value({ r: replicasText(r), w: replicasText(w), durability, fallbacks, timeout_ms: timeoutMs });
}

function use(session: Session, slot: ReplySlot, args: readonly Bytes[]): void {
  const { topology } = session.frontend.member;
  if (args.length === 1) {
    slot.text(topology.namespaces.find(({ id }) => id === session.namespace)?.name ?? "");
    return;
  }
  if (args.length > 2) {
    slot.error(wrongArity("kv.use"));
    return;
  }
  const found = namespaceToUse(session, argument(args, 1));
  if (typeof found === "string") {
    slot.error(found);
    return;
  }
  session.namespace = found.id;
  session.choice.onChosen();
  slot.ok();
}
