/** CLIENT: information about connections. */
import type { Bytes } from "@kvorum/core";
import { argument, latin1 } from "../../protocol/arguments.ts";
import type { Command } from "../session/command.ts";
import { isWord } from "../../protocol/command-table.ts";
import type { ReplySlot } from "../session/reply-slot.ts";
import type { Session } from "../session/session.ts";
import { container } from "../session/subcommands.ts";
import { clientInfo, clientKill, clientList } from "./client-list.ts";
import { nameError } from "./connection.ts";

const flags: readonly string[] = ["noscript", "loading", "stale"];
const adminFlags: readonly string[] = ["admin", ...flags];

export const CLIENT_COMMAND: Command = container({
  name: "client",
  arity: -2,
  flags,
  group: "connection",
  since: "2.4.0",
  summary: "Inspect and manage client connections",
  subcommands: [
    {
      name: "id",
      arity: 2,
      since: "5.0.0",
      summary: "Return the ID of the current connection",
      run: (session, slot) => slot.integer(session.id),
    },
    {
      name: "getname",
      arity: 2,
      since: "2.6.9",
      summary: "Return the name of the current connection",
      run: getName,
    },
    { name: "setname", arity: 3, since: "2.6.9", summary: "Name the current connection", run: setName },
    {
      name: "setinfo",
      arity: 4,
      since: "7.2.0",
      summary: "Set the client library name (LIB-NAME) or version (LIB-VER) of the current connection",
      run: setInfo,
    },
    {
      name: "info",
      arity: 2,
      since: "6.2.0",
      summary: "Return information about the current connection",
      run: clientInfo,
    },
    {
      name: "list",
      arity: -2,
      flags: adminFlags,
      summary: "List this member's connections, optionally filtered by TYPE or ID",
      run: clientList,
    },
    {
      name: "kill",
      arity: -3,
      flags: adminFlags,
      summary:
        "Close connections of this member, by address or by filters (ID, ADDR, LADDR, TYPE, USER, SKIPME)",
      run: clientKill,
    },
    {
      name: "no-evict",
      arity: 3,
      flags: adminFlags,
      since: "7.0.0",
      summary: "Accepted for compatibility; has no effect",
      run: onOrOff,
    },
    {
      name: "no-touch",
      arity: 3,
      since: "7.2.0",
      summary: "Accepted for compatibility; kvorum does not track access times",
      run: onOrOff,
    },
    {
      name: "maint_notifications",
      arity: -3,
      since: "8.0.0",
      summary: "Turn shutdown notices ON or OFF. They tell a RESP3 client to reconnect",
      run: maintenanceNotifications,
    },
  ],
});

/**
 * `CLIENT MAINT_NOTIFICATIONS ON [moving-endpoint-type TYPE]`, as in Redis Software. Only the type `none`
 * gets a `MOVING` notice before a planned stop. The others ask for an address, which a client keeps in place
 * of its configured one, and node-redis ends its whole process if their notice lacks it.
 */
function maintenanceNotifications(session: Session, slot: ReplySlot, args: readonly Bytes[]): void {
  const isOn = isWord(argument(args, 2), "on");
  const hasType = args.length === 5 && isWord(argument(args, 3), "moving-endpoint-type");
  if ((!isOn && !isWord(argument(args, 2), "off")) || (args.length > 3 && !hasType)) {
    slot.error("ERR syntax error");
    return;
  }
  if (isOn && session.protocol !== 3) {
    slot.error("ERR maintenance notifications need RESP3 (HELLO 3)");
    return;
  }
  const isMoment = hasType && isWord(argument(args, 4), "none");
  if (!isOn) session.wantsMoves = "no";
  else session.wantsMoves = isMoment ? "moment" : "address";
  slot.ok();
}

function onOrOff(_session: Session, slot: ReplySlot, args: readonly Bytes[]): void {
  const word = argument(args, 2);
  if (isWord(word, "on") || isWord(word, "off")) slot.ok();
  else slot.error("ERR syntax error");
}

function getName(session: Session, slot: ReplySlot): void {
  slot.value(session.name === "" ? null : session.name);
}

function setName(session: Session, slot: ReplySlot, args: readonly Bytes[]): void {
  const name = argument(args, 2);
  const error = nameError(name);
  if (error !== "") {
    slot.error(error);
    return;
  }
  session.name = latin1(name);
  slot.ok();
}

function setInfo(session: Session, slot: ReplySlot, args: readonly Bytes[]): void {
  const attribute = argument(args, 2);
  const value = argument(args, 3);
  const isName = isWord(attribute, "lib-name");
  if (!isName && !isWord(attribute, "lib-ver")) {
    slot.error(`ERR Unrecognized option '${latin1(attribute.subarray(0, 128))}'`);
    return;
  }
  const error = nameError(value, isName ? "lib-name" : "lib-ver");
  if (error !== "") {
    slot.error(error);
    return;
  }
  if (isName) session.libraryName = latin1(value);
  else session.libraryVersion = latin1(value);
  slot.ok();
}
