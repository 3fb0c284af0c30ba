/**
 * The ACL command: users and their permissions, in Redis's syntax. A majority of members agrees on each change, and all
 * members know of it within a second.
 */
import { randomBytes } from "node:crypto";
import type { Bytes } from "@kvorum/core";
import { DEFAULT_USER, newAccount, readAccounts, type Account } from "../../access/account.ts";
import type { LogEntry } from "../../access/access-log.ts";
import { passwordId } from "../../access/password.ts";
import { edit, PASSWORD_WORD, RuleError, wordsOf } from "../../access/rules.ts";
import { importUsers } from "../../access/user-import.ts";
import { StoreError } from "../../access/user-store.ts";
import type { User } from "../../access/users.ts";
import { argument, latin1, wholeNumber } from "../../protocol/arguments.ts";
import { audit } from "../session/audit.ts";
import type { Command } from "../session/command.ts";
import { isWord } from "../../protocol/command-table.ts";
import { decimalOf } from "../../protocol/decimal.ts";
import { NOT_AN_INTEGER } from "../../programs/commands/expiry-time.ts";
import { denialText, findCommand } from "../session/dispatch.ts";
import type { ReplySlot } from "../session/reply-slot.ts";
import type { Session } from "../session/session.ts";
import { container } from "../session/subcommands.ts";

const USER_NAME = /^[!-~]{1,128}$/;
const BAD_NAME =
  "UNSUPPORTED a username must consist of 1 to 128 printable ASCII characters, without spaces; nothing was written";
const GENPASS_BITS = 256;
const LOG_SHOWN = 10;
const flags: readonly string[] = ["admin", "noscript", "loading", "stale"];
const since = "6.0.0";

export const ACL_COMMAND: Command = container({
  name: "acl",
  arity: -2,
  flags,
  group: "server",
  since,
  summary: "Manage users and their permissions",
  subcommands: [
    {
      name: "setuser",
      arity: -3,
      since,
      summary: "Create or modify a user with the given rules",
      run: setUser,
    },
    { name: "getuser", arity: 3, since, summary: "Return the rules of a user", run: getUser },
    {
      name: "deluser",
      arity: -3,
      since,
      summary: "Delete users; their connections lose all permissions",
      run: delUser,
    },
    {
      name: "list",
      arity: 2,
      since,
      summary: "Return all users with their rules",
      run: ({ frontend }, slot) =>
        slot.value(
          frontend.users.all().map(({ name, account }) => ["user", name, ...wordsOf(account)].join(" ")),
        ),
    },
    {
      name: "users",
      arity: 2,
      since,
      summary: "Return the names of all users",
      run: ({ frontend }, slot) => slot.value(frontend.users.all().map(({ name }) => name)),
    },
    {
      name: "whoami",
      arity: 2,
      flags: ["noscript", "loading", "stale"],
      since,
      summary: "Return the name of this connection's user",
      run: ({ user }, slot) => slot.text(user.name),
    },
    {
      name: "cat",
      arity: -2,
      flags: ["noscript", "loading", "stale"],
      since,
      summary: "List the categories, or the commands in a category",
      run: cat,
    },
    {
      name: "dryrun",
      arity: -4,
      since: "7.0.0",
      summary: "Check whether a user may run a command",
      run: dryRun,
    },
    {
      name: "log",
      arity: -2,
      since,
      summary: "List this member's recent authentication and permission failures, or clear them (RESET)",
      run: log,
    },
    {
      name: "genpass",
      arity: -2,
      flags: ["noscript", "loading", "stale"],
      since,
      summary: "Generate a random password",
      run: genPass,
    },
    {
      name: "export",
      arity: 2,
      since,
      summary: "Return all users with their password hashes, for kvorum backup",
      run: exportUsers,
    },
    {
      name: "import",
      arity: 3,
      since,
      summary: "Create missing users from the output of ACL EXPORT; used by kvorum restore",
      run: addUsers,
    },
    ...["save", "load"].map((name) => ({
      name,
      arity: 2,
      since,
      summary: "Not supported: the cluster persists users automatically",
      run: (_session: Session, slot: ReplySlot) =>
        slot.error(
          "UNSUPPORTED the cluster persists users automatically; ACL SETUSER applies to all members",
        ),
    })),
  ],
});

function setUser(session: Session, slot: ReplySlot, args: readonly Bytes[]): void {
  const name = latin1(argument(args, 2));
  if (!USER_NAME.test(name)) {
    slot.error(BAD_NAME);
    return;
  }
  const { users } = session.frontend;
  const words = args.slice(3).map(latin1);
  const change = users.change(name, async (before) => {
    const account = await edit(before ?? newAccount(name), words, users.catalog);
    if (users.needsPasswords && account.isOn && account.needsNoPassword)
      throw new RuleError(
        "UNSUPPORTED every user needs a password because passwordFile is set; use >password instead of nopass",
      );
    return account;
  });
  const shown = words.map((word) => (PASSWORD_WORD.test(word) ? `${word[0]}…` : word));
  answer(session, slot, change, `ACL SETUSER ${[name, ...shown].join(" ")}`, () => slot.ok());
}

function delUser(session: Session, slot: ReplySlot, args: readonly Bytes[]): void {
  const { users } = session.frontend;
  const names = args.slice(2).map(latin1);
  if (names.includes(DEFAULT_USER)) {
    slot.error("ERR The 'default' user cannot be removed");
    return;
  }
  // This member's copy of the users may be outdated, so only the stored users show which exist.
  const removed = new Set<string>();
  const remove = async (): Promise<void> => {
    for (const name of new Set(names))
      await users.change(name, async (old) => {
        if (old !== null) removed.add(name);
        return null;
      });
  };
  answer(
    session,
    slot,
    remove(),
    `ACL DELUSER ${names.filter((name) => USER_NAME.test(name)).join(" ")}`,
    () => slot.integer(removed.size),
  );
}

function exportUsers(session: Session, slot: ReplySlot): void {
  answer(session, slot, session.frontend.users.document(), null, (document) => slot.value(document));
}

function addUsers(session: Session, slot: ReplySlot, args: readonly Bytes[]): void {
  const accounts = readAccounts(Buffer.from(argument(args, 2)).toString())?.users ?? null;
  if (accounts === null || !accounts.every(({ name }) => USER_NAME.test(name))) {
    slot.error("ERR ACL IMPORT requires the output of ACL EXPORT from the same release; nothing was written");
    return;
  }
  const what = `ACL IMPORT ${accounts.map(({ name }) => name).join(" ")}`;
  answer(session, slot, importUsers(session.frontend.users, accounts), what, ({ added, problems }) =>
    slot.value([added, problems]),
  );
}

/** Replies when `change` has finished. On success, also writes `what` to the audit log, unless it is null. */
function answer<Result>(
  session: Session,
  slot: ReplySlot,
  change: Promise<Result>,
  what: string | null,
  reply: (result: Result) => void,
): void {
  change.then(
    (result) => {
      if (what !== null) audit(session, what);
      if (slot.wanted()) reply(result);
    },
    (error: unknown) => {
      if (!slot.wanted()) return;
      const isKnown = error instanceof RuleError || error instanceof StoreError;
      slot.error(isKnown ? error.message : `ERR the users could not be changed: ${String(error)}`);
    },
  );
}

function getUser({ frontend }: Session, slot: ReplySlot, args: readonly Bytes[]): void {
  const user = frontend.users.find(latin1(argument(args, 2)));
  if (user === null) {
    slot.value(null);
    return;
  }
  const { isOn, needsNoPassword, passwords, commands, keys, namespaces, workload }: Account = user.account;
  slot.value({
    flags: [
      isOn ? "on" : "off",
      ...(needsNoPassword ? ["nopass"] : []),
      ...(workload === undefined ? [] : [`workload:${workload}`]),
    ],
    passwords: passwords.map(passwordId),
    commands: commands.join(" "),
    keys: keys.join(" "),
    channels: "",
    selectors: [],
    namespaces: namespaces.join(" "),
  });
}

function cat({ frontend }: Session, slot: ReplySlot, args: readonly Bytes[]): void {
  const { catalog } = frontend.users;
  const [, , word] = args;
  const found = word === undefined ? catalog.categories : catalog.namesIn(latin1(word).toLowerCase());
  if (args.length > 3)
    slot.error("ERR unknown subcommand or wrong number of arguments for 'cat'. Try ACL HELP.");
  else if (found === null) slot.error(`ERR Unknown category '${latin1(argument(args, 2)).slice(0, 64)}'`);
  else slot.value([...found]);
}

function dryRun({ frontend, namespace }: Session, slot: ReplySlot, args: readonly Bytes[]): void {
  const user: User | null = frontend.users.find(latin1(argument(args, 2)));
  const words = args.slice(3);
  const found = findCommand(frontend.commands, words);
  if (user === null) slot.error(`ERR User '${latin1(argument(args, 2)).slice(0, 64)}' not found`);
  else if (found === null) slot.error(`ERR Command '${latin1(argument(words, 0)).slice(0, 64)}' not found`);
  else {
    const reason = user.permissions?.denial(found, words, namespace, frontend.member.topology) ?? null;
    if (reason === null) slot.ok();
    else slot.text(denialText(reason, user.name, found.name));
  }
}

function log({ frontend }: Session, slot: ReplySlot, args: readonly Bytes[]): void {
  const [, , word] = args;
  if (word !== undefined && isWord(word, "reset")) {
    frontend.accessLog.clear();
    slot.ok();
    return;
  }
  const count = word === undefined ? LOG_SHOWN : wholeNumber(word, 0, Number.MAX_SAFE_INTEGER);
  if (Number.isNaN(count)) slot.error(NOT_AN_INTEGER);
  else slot.value(frontend.accessLog.entries.slice(0, count).map(entryOf));
}

/** Formats an entry of ACL LOG with Redis's fields, in Redis's order. */
function entryOf(entry: LogEntry): Record<string, string | number | Bytes> {
  return {
    count: entry.count,
    reason: entry.reason,
    context: entry.context ?? "toplevel",
    object: Buffer.from(entry.object, "latin1"),
    username: entry.username,
    "age-seconds": ((Date.now() - entry.createdMs) / 1_000).toFixed(3),
    "client-info": `addr=${entry.address}`,
    "entry-id": entry.id,
    "timestamp-created": entry.createdMs,
    "timestamp-last-updated": entry.updatedMs,
  };
}

function genPass(_session: Session, slot: ReplySlot, args: readonly Bytes[]): void {
  const [, , word] = args;
  const bits = word === undefined ? GENPASS_BITS : decimalOf(word);
  if (Number.isNaN(bits)) {
    slot.error(NOT_AN_INTEGER);
    return;
  }
  if (bits < 1 || bits > 4_096) {
    slot.error(
      "ERR ACL GENPASS argument must be the number of bits for the output password, a positive number up to 4096",
    );
    return;
  }
  const digits = Math.ceil(bits / 4);
  slot.text(
    randomBytes(Math.ceil(digits / 2))
      .toString("hex")
      .slice(0, digits),
  );
}
