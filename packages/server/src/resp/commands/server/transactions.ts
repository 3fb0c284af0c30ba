/**
 * MULTI, EXEC, DISCARD, WATCH and UNWATCH. kvorum has no transactions, and a client that sends `MULTI` expects all or
 * nothing, so every command up to `EXEC` is refused and `EXEC` fails.
 *
 * `MULTI` itself succeeds, because every client then behaves as when Redis refuses to queue a command. If `MULTI`
 * failed, some clients would leave the transaction open or replies unread.
 */
import { command, type Command } from "../../session/command.ts";
import { WITHOUT_MULTI } from "../../session/dispatch.ts";

const shared = {
  group: "transactions",
  flags: ["noscript", "loading", "stale", "fast"],
  duringMulti: true,
} as const;

export const TRANSACTION_COMMANDS: readonly Command[] = [
  command({
    ...shared,
    name: "multi",
    arity: 1,
    since: "1.2.0",
    summary: "Refuse all commands until EXEC or DISCARD: there are no transactions",
    run(session, slot) {
      if (session.inMulti) {
        slot.error("ERR MULTI calls can not be nested");
        return;
      }
      session.inMulti = true;
      slot.ok();
    },
  }),
  command({
    ...shared,
    name: "exec",
    arity: 1,
    flags: ["noscript", "loading", "stale"],
    since: "1.2.0",
    summary: "End what MULTI began with an error; nothing was run",
    run(session, slot) {
      const text = `EXECABORT Transaction discarded: there are no transactions here, and nothing was run; ${WITHOUT_MULTI}`;
      slot.error(session.inMulti ? text : "ERR EXEC without MULTI");
      session.inMulti = false;
    },
  }),
  command({
    ...shared,
    name: "discard",
    arity: 1,
    since: "2.0.0",
    summary: "End what MULTI began; nothing was run",
    run(session, slot) {
      if (session.inMulti) slot.ok();
      else slot.error("ERR DISCARD without MULTI");
      session.inMulti = false;
    },
  }),
  command({
    ...shared,
    name: "watch",
    arity: -2,
    since: "2.2.0",
    summary: "Refused: there are no transactions; conditional writes do what it is for",
    run: (session, slot) =>
      slot.error(
        session.inMulti
          ? "ERR WATCH inside MULTI is not allowed"
          : "ERR WATCH is for transactions, and there are none here; to write only if a key has not changed use SET key value IFEQ old, or KV.PUT with IFCONTEXT",
      ),
  }),
  command({
    ...shared,
    name: "unwatch",
    arity: 1,
    since: "2.2.0",
    summary: "Accepted: no key is ever watched",
    duringMulti: false,
    run: (_session, slot) => slot.ok(),
  }),
];
