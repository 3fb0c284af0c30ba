/** Formats messages between members as lines of text, for the transcripts. */
import { RECORDS } from "../antientropy/tree-parts.ts";
import type { Bytes } from "../base/bytes.ts";
import { latin1Decode } from "../base/utf8.ts";
import type { MemberId } from "../model/member.ts";
import { type Ballot, isBallot } from "../paxos/ballot.ts";
import { keyOfRecordKey } from "../storage/keyspace.ts";
import { isHeadOnly, versionsOf } from "../version/record.ts";
import { FrameParser } from "../wire/frame-parser.ts";
import { MessageDecoder } from "../wire/message-decoder.ts";
import type { LinkHandler } from "../wire/link-handler.ts";
import { ANY_REPLICA, type Hello, type MessageHandler, WRITE_DELETE } from "../wire/messages.ts";
import { readScanRows } from "../wire/scan-rows.ts";

const FRAME_BYTES_MAX = 2 ** 24;
/** Names of the TREE message levels, indexed by the numbers in `antientropy/tree-parts.ts`. */
const TREE_LEVELS = [
  "partition sums",
  "slot sums",
  "leaf sums",
  "leaf rows",
  "acceptor rows",
  "records",
  "what can be forgotten",
  "an order to forget",
  "last order to forget",
];

/**
 * Formats a record: `a | b` for siblings, `(deleted)` for a tombstone, `(nothing)` for no record, `(head)` if values were left out.
 */
function recordText(record: Bytes): string {
  if (record.length === 0) return "(nothing)";
  const texts = versionsOf(record).map(({ kind, value, term }) => {
    const amended = (term?.amended.clock ?? 0) === 0 ? "" : " (amended)";
    return kind === "tombstone" ? "(deleted)" : latin1Decode(value).replace(/\n.*/s, " ...") + amended;
  });
  return isHeadOnly(record) ? "(head)" : texts.toSorted().join(" | ");
}

/** For each message type, a function that formats the message as one line. */
type Texts = {
  readonly [Name in keyof MessageHandler]: (...told: Parameters<MessageHandler[Name]>) => string;
};

export class MessageText {
  /** Whether to print handshake messages too. */
  showsLinks = false;
  readonly #print: (line: string) => void;
  readonly #decoder: MessageDecoder;
  readonly #ballots: string[] = [];
  #from = 0;
  #to = 0;

  constructor(print: (line: string) => void) {
    this.#print = print;
    const texts = Object.entries<(...told: never[]) => string>(this.#texts);
    const handler = texts.map(([name, text]) => [name, (...told: never[]) => this.#say(text(...told))]);
    this.#decoder = new MessageDecoder(Object.fromEntries(handler) as MessageHandler);
  }

  /** Decodes and prints the messages in `bytes`, which must be whole frames. */
  read(from: MemberId, to: MemberId, bytes: Bytes): void {
    this.#from = from;
    this.#to = to;
    const link = this.#link();
    const onFrame = (frame: Bytes, start: number, end: number): boolean =>
      this.#decoder.decode(frame, start, end, link);
    new FrameParser({ onFrame }, FRAME_BYTES_MAX).push(bytes);
    if (this.#decoder.failure !== "") throw new Error(this.#decoder.failure);
  }

  /** Ballots are numbered as they appear: `b1 of 2` is the first, and member 2 made it. */
  #ballot(ballot: Ballot): string {
    const name = `${ballot.clock}.${ballot.member}`;
    if (!this.#ballots.includes(name)) this.#ballots.push(name);
    return `b${this.#ballots.indexOf(name) + 1} of ${ballot.member}`;
  }

  #say(text: string): void {
    this.#print(`${this.#from} -> ${this.#to}  ${text}`);
  }

  #link(): LinkHandler {
    const say = (text: string): void => {
      if (this.showsLinks) this.#say(text);
    };
    return {
      peer: this.#from,
      up: true,
      open: true,
      onHello: ({ lane, isRecovering }: Hello) => say(`HELLO ${lane}${isRecovering ? ", recovering" : ""}`),
      onTopology: () => say("TOPOLOGY"),
      onRefuse: (code, text) => say(`REFUSE ${code} ${text}`),
      onAddresses: () => undefined,
      onPing: () => undefined,
      onPong: () => undefined,
      onLeave: () => this.#say("LEAVE"),
      onLeaveReply: () => this.#say("LEAVE_REPLY"),
    };
  }

  readonly #texts: Texts = {
    onReplicate: (_peer, _id, _deadline, _fsync, overwrite, key, record) =>
      `REPLICATE ${keyText(key)} = ${recordText(record)}${overwrite ? ", overwrite" : ""}`,
    onHint: (_peer, _id, _deadline, _fsync, _overwrite, target, key, record) => {
      const elsewhere = target === ANY_REPLICA ? "for your region" : `for ${target}`;
      const whose = target === this.#to ? "that you missed" : elsewhere;
      return `HINT ${whose}: ${keyText(key)} = ${recordText(record)}`;
    },
    onReplicated: (_peer, _id, code, fsynced, isSibling, claims) => {
      const rest = isSibling
        ? ", holds what the write does not cover"
        : claims.length > 0
          ? ", has other claims"
          : "";
      return `REPLICATED ${code}${fsynced ? " fsynced" : ""}${rest}`;
    },
    onKeep: (_peer, _id, _deadline, target, key) =>
      `KEEP ${keyText(key)} for ${target === ANY_REPLICA ? "the other regions" : target}`,
    onProbe: () => "PROBE",
    onProbed: () => "PROBED",
    onRead: (_peer, _id, _deadline, headOnly, _latest, key) =>
      `READ ${keyText(key)}${headOnly ? ", head only" : ""}`,
    onReadReply: (_peer, _id, code, _headOnly, bytes) =>
      `READ_REPLY ${code === "OK" ? recordText(bytes) : code}`,
    onWrite: (_peer, _id, _deadline, flags, _namespace, _w, _expiryMs, key, value) => {
      const what = (flags & WRITE_DELETE) === 0 ? ` = ${latin1Decode(value)}` : ", delete";
      return `WRITE ${latin1Decode(key)}${what}`;
    },
    onWritten: (_peer, _id, code, _was, _text, receipt) =>
      `WRITTEN ${code}${receipt === null ? "" : `, replicas ${receipt.replicas.join(" ")}`}`,
    onCount: (_peer, _id, _deadline, _namespace, partitions) => `COUNT ${partitions.length} partitions`,
    onCounted: (_peer, _id, code, keys) => `COUNTED ${code === "OK" ? keys : code}`,
    onScan: (_peer, _id, _deadline, _namespace, rows) => `SCAN at most ${rows} rows`,
    onScanned: (_peer, _id, code, next, rows) =>
      `SCANNED ${code}: ${rowsText(rows)}${next.length === 0 ? ", the range is done" : ", there is more"}`,
    onConflicts: (_peer, _id, _deadline, query) => `CONFLICTS at most ${query.count}`,
    onConflictsPage: (_peer, _id, code, rows) => `CONFLICTS_PAGE ${code}, ${rows.length} entries`,
    onTree: (_peer, _id, _deadline, level, ids) =>
      level === RECORDS
        ? `TREE records of slots ${ids.join(" to ")}`
        : `TREE ${TREE_LEVELS[level]} of ${ids.length}`,
    onTreeReply: (_peer, _id, code, _next, bytes) => `TREE_REPLY ${code}, ${bytes.length} bytes`,
    onPrepare: (_peer, _id, _deadline, ballot, key) =>
      `PREPARE ${keyText(key)}${isBallot(ballot) ? `, ballot ${this.#ballot(ballot)}` : ", no ballot"}`,
    onPrepared: (_peer, _id, code, { promised, unfinished, same, committed }) => {
      if (code !== "OK") return `PREPARED ${code}, promised ${this.#ballot(promised)}`;
      const left = unfinished.length === 0 ? "" : `, accepted and not committed: ${recordText(unfinished)}`;
      return `PREPARED OK, ${same ? "the same record" : `committed ${recordText(committed)}`}${left}`;
    },
    onAccept: (_peer, _id, _deadline, _flags, key, { record, ballot }) =>
      `ACCEPT ${keyText(key)} = ${recordText(record)}, ballot ${this.#ballot(ballot)}`,
    onAccepted: (_peer, _id, code, promised) =>
      `ACCEPTED ${code}${code === "CONFLICT" ? `, promised ${this.#ballot(promised)}` : ""}`,
    onConditional: (_peer, _id, _deadline, { key, condition, change }, { mustRecord, carried }) => {
      const ours = carried === null ? "" : `, this region has ${recordText(carried)}`;
      return `CONDITIONAL ${latin1Decode(key)}: if ${condition}, ${change}${mustRecord ? ", again" : ""}${ours}`;
    },
    onConditionalDone: (_peer, _id, { code, standing, record }) =>
      `CONDITIONAL_DONE ${code}, ${standing}${record.length === 0 ? "" : `, now ${recordText(record)}`}`,
  };
}

function keyText(storageKey: Bytes): string {
  return latin1Decode(keyOfRecordKey(storageKey));
}

function rowsText(rows: Bytes): string {
  const keys = (readScanRows(rows, Infinity) ?? []).map(({ storageKey }) => keyText(storageKey));
  return keys.length === 0 ? "no keys" : keys.join(" ");
}
