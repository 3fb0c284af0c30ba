/** The binary commands that `kvorum backup`, `restore`, `export` and `import` send to a member. */
import {
  BACKUP_PREFIX,
  FEED_PREFIX,
  type Bytes,
  type Codec,
  type MemberApi,
  type Task,
  TaskError,
  decode,
  encode,
  exportFormat,
  journalOrigin,
  readJournal,
  replicationLag,
  topologyText,
} from "@kvorum/core";
import { maxCollectionBytes } from "../programs/commands/stored-form.ts";
import { argument, utf8 } from "../protocol/arguments.ts";
import { auditExport } from "../commands/session/audit.ts";
import { type Command, command } from "../commands/session/command.ts";
import type { ReplySlot } from "../commands/session/reply-slot.ts";
import type { Session } from "../commands/session/session.ts";
import { replyAnswer } from "./admin-copies.ts";
import type { AdminAnswers } from "./answers.ts";
import { changeTimeoutMs } from "../commands/session/change-timeout.ts";
import { isWord } from "../protocol/command-table.ts";

export const BACKUP_COMMANDS: readonly Command[] = [
  pageCommand("kv.journal", "Read a page of this member's journal, for kvorum backup", readJournal, {
    namespaceOf: (request) => request.keysOf,
    *read({ changes }, request) {
      // A request also acknowledges what its reader has saved, which must not discard the changes of a feed.
      if (request.reader.startsWith(FEED_PREFIX))
        throw new TaskError("NOPERM", "a feed can be read only with KV.FEED");
      return yield* changes.journal(request);
    },
  }),
  pageCommand(
    "kv.export",
    "Read a page of records from a majority of their replicas, for kvorum backup and export",
    exportFormat,
    {
      namespaceOf: (request) => request.namespace,
      read: ({ changes }, request) => changes.export(request),
    },
  ),
];

interface PageSource<Request, Reply> {
  /** The namespace that a request reads; 0 for all. */
  namespaceOf(request: Request): number;
  read(member: MemberApi, request: Request): Task<Reply>;
}

function pageCommand<Request, Reply>(
  name: string,
  summary: string,
  format: { readonly request: Codec<Request>; readonly reply: Codec<Reply> },
  source: PageSource<Request, Reply>,
): Command {
  return command({
    name,
    arity: 2,
    flags: ["admin"],
    group: "kvorum",
    summary,
    effect: "read",
    carriesValues: true,
    run(session, slot, args) {
      const {
        frontend: { member },
        user,
        namespace,
      } = session;
      // The lag is part of these commands, so that whoever may read pages can learn if they are complete.
      if (isWord(argument(args, 1), "lag"))
        return slot.task(member.changes.lag(), (lag) => slot.value(encode(replicationLag, lag)));
      if (isWord(argument(args, 1), "origin"))
        return slot.value(encode(journalOrigin, member.changes.origin()));
      const request = decode(format.request, Uint8Array.from(argument(args, 1)));
      const read = member.topology.namespaces.find(
        ({ id }) => request !== null && id === source.namespaceOf(request),
      );
      auditExport(
        session,
        slot,
        `${name.toUpperCase()} of ${read === undefined ? "all namespaces" : `namespace ${read.name}`}`,
      );
      if (request === null)
        slot.error(
          `ERR ${name.toUpperCase()} requires a request encoded by the kvorum CLI of the same release`,
        );
      else if (source.namespaceOf(request) !== namespace && user.permissions?.mayUseAll === false)
        slot.error(`NOPERM User ${user.name} has no permissions to access all namespaces`);
      else slot.task(source.read(member, request), (page) => slot.value(encode(format.reply, page)));
    },
    acl: { deniedWith: ["get"], revealsAnyKey: true },
  });
}

export function topologyOf(member: MemberApi): AdminAnswers["TOPOLOGY"] {
  const { topology, changes, id } = member;
  const { keyBytesMax, maxValueBytes } = member.limits;
  const region = topology.members.find((each) => each.id === id)?.region ?? "";
  return {
    text: topologyText(topology),
    region,
    clusterId: changes.clusterId(),
    nowMs: member.nowMs(),
    keyBytesMax,
    maxValueBytes,
    maxCollectionBytes: maxCollectionBytes(member.limits),
  };
}

/** `KV.ADMIN ADD-BACKUP name region` makes a region keep its journals, until `REMOVE-BACKUP`. */
export function changeReader(
  member: MemberApi,
  slot: ReplySlot,
  verb: "ADD-BACKUP" | "REMOVE-BACKUP",
  words: readonly Bytes[],
): void {
  const [name = "", region = ""] = words.map(utf8);
  if (words.length !== 2 || !name.startsWith(BACKUP_PREFIX))
    return slot.error(
      `ERR KV.ADMIN ${verb} takes a name and a region; the name must begin with '${BACKUP_PREFIX}'`,
    );
  const { members, readers } = member.topology;
  if (verb === "ADD-BACKUP" && !members.some((each) => each.region === region))
    return slot.error("ERR the cluster has no such region; nothing was changed");
  // A backup repeats its registration, which changes nothing and must not fill the audit log.
  if (verb === "ADD-BACKUP" && readers.some((each) => each.name === name && each.region === region))
    slot.onOutcome = null;
  slot.change(
    (ended) =>
      member.changeMembers(
        { kind: "reader", name, region, isListed: verb === "ADD-BACKUP" },
        changeTimeoutMs(member),
        ended,
      ),
    () => replyAnswer(slot, verb, member.topology.readers),
  );
}

/**
 * `KV.ADMIN AUDIT what [error]` adds a restore or an import to the audit log. Those commands write with
 * ordinary requests, so only they know when they begin and how they end.
 */
export function auditRestore(
  { frontend, user, address }: Session,
  slot: ReplySlot,
  words: readonly Bytes[],
): void {
  const [what = "", error = ""] = words.map(utf8);
  frontend.auditLog.record({ action: "restore", user: user.name, address, what, error });
  slot.ok();
}

const NOTE_BYTES_MAX = 1_024;

/** `KV.ADMIN NOTE name [expected new]` reads a note, or replaces the expected one. Empty means none. */
export function replyNote({ frontend }: Session, slot: ReplySlot, words: readonly Bytes[]): void {
  const { changes } = frontend.member;
  const [name, before, after] = words.map((word) => (word.length === 0 ? null : Uint8Array.from(word)));
  if (
    name === undefined ||
    name === null ||
    ![1, 3].includes(words.length) ||
    words.some(({ length }) => length > NOTE_BYTES_MAX)
  )
    return slot.error(
      `ERR KV.ADMIN NOTE takes <name> to read a note, or <name> <old text> <new text> to replace it; each argument can be at most ${NOTE_BYTES_MAX} bytes`,
    );
  function* exchange(note: string): Task<Bytes | null> {
    for (;;) {
      if (before !== undefined && after !== undefined && (yield* changes.replaceNote(note, before, after)))
        return before;
      const found = yield* changes.note(note);
      // The note may have changed to the expected text since, and the reply must not claim a replacement.
      if (before === undefined || textOf(found) !== textOf(before)) return found;
    }
  }
  slot.task(exchange(utf8(name)), (found) => replyAnswer(slot, "NOTE", { text: textOf(found) }));
}

function textOf(note: Bytes | null): string {
  return note === null ? "" : utf8(note);
}
