/**
 * Offers the commands of `programs/commands` to clients. By default, a read applies the command to the result
 * of a quorum read, and a write sends it to the key's proposer as a program. Writes that need not know the
 * old value take a cheaper route (`plain-writes.ts`), and reads of several keys gather them first
 * (`several-reads.ts`).
 */
import { type LiveValue, QUORUM, bytesEqual, heldOf } from "@kvorum/core";
import { keysAmong } from "../../access/key-flags.ts";
import type { KeyCommand } from "../../programs/commands/key-command.ts";
import { KeyState } from "../../programs/commands/key-state.ts";
import { KEY_COMMANDS } from "../../programs/commands/table.ts";
import { applyCommand } from "../../programs/script-runner.ts";
import { argument } from "../../protocol/arguments.ts";
import { fillRead } from "../session/calls.ts";
import { type Command, command } from "../session/command.ts";
import { runProgram } from "../session/conditional-call.ts";
import type { GetReply } from "../session/reply-slot.ts";
import { namespaceOf } from "../session/session.ts";
import { plainWriteOf, usesPaxos } from "./plain-writes.ts";
import { readSeveral, replyWith } from "./several-reads.ts";

export const DATA_COMMANDS: readonly Command[] = KEY_COMMANDS.commands.map((each) =>
  command({ ...each, ...withFollowing(each, routeOf(each)) }),
);

type Route = Pick<Command, "run"> & Partial<Command>;

/**
 * Lets changes of the expiry, and reads with a short reply, run as programs behind a conditional write. Rate
 * limiters pipeline INCR, EXPIRE and TTL, and each would otherwise wait for the fsyncs of the one before.
 * With global keys a read waits instead, because it must be answered even if the write cannot be decided.
 */
function withFollowing(found: KeyCommand, route: Route): Route {
  const isShortRead = found.effect === "read" && !found.carriesValues && found.firstKey === 1;
  const changesExpiry = found.plainWrite === "persist" || typeof found.plainWrite === "object";
  if (!isShortRead && !changesExpiry) return route;
  const conditional = deciding(found);
  return {
    ...route,
    mayFollow: (session) =>
      session.defaults.r === QUORUM &&
      session.transaction.watched === null &&
      usesPaxos(session) &&
      (changesExpiry || namespaceOf(session)?.hasGlobalKeys !== true),
    run: (session, slot, args) =>
      (slot.access === "conditional" ? conditional : route.run)(session, slot, args),
  };
}

function routeOf(found: KeyCommand): Route {
  if (found.effect === "read") return { run: reading(found) };
  if (found.effect === "none")
    return {
      isStateless: found.group === "connection",
      run: ({ frontend: { member } }, slot, args) =>
        replyWith(slot, () => applyCommand(found, new KeyState(null, member.nowMs(), member.limits), args)),
    };
  const plain = plainWriteOf(found);
  const access: Command["access"] = plain?.access ?? (() => "conditional");
  const conditional = deciding(found);
  if (plain === undefined) return { access, run: conditional };
  return {
    access,
    run(session, slot, args) {
      if (!plain.run(session, slot, args)) conditional(session, slot, args);
    },
  };
}

function reading(found: KeyCommand): Command["run"] {
  return (session, slot, args) => {
    if (found.lastKey < 0 && (args.length > 2 || found.eachKey === "list")) {
      readSeveral(found, session, slot, args);
      return;
    }
    const { member } = session.frontend;
    const kept = [...args];
    const reply: GetReply = (asked, result) => {
      const held: LiveValue | null = heldOf(result.newestLive());
      replyWith(asked, () => applyCommand(found, new KeyState(held, result.nowMs, member.limits), kept));
    };
    fillRead(slot.getCall, session, argument(args, 1), found.isMetadataOnly);
    slot.get(member, reply);
  };
}

function deciding(found: KeyCommand): Command["run"] {
  const name = found.name.toUpperCase();
  return (session, slot, args) => {
    const keys = found.lastKey === 1 ? null : keysAmong(found, args);
    const key = argument(args, found.firstKey);
    const { limits } = session.frontend.member;
    // A call without keys, or without its last value, is malformed. The command has Redis's error for it.
    if (keys?.length === 0 || (args.length - 1) % found.step !== 0)
      replyWith(slot, () => applyCommand(found, new KeyState(null, 0, limits), args));
    else if (keys?.some((other) => !bytesEqual(other, key)) === true) {
      session.frontend.refused.add("form", `${found.name} on several keys`);
      slot.error(
        `UNSUPPORTED ${name} supports only one key, because operations are atomic only per key; nothing was written; send a command for each key`,
      );
    } else runProgram(session, slot, key, { protocol: slot.protocol, caller: null, commands: [args] }, true);
  };
}
