/**
 * Finds the system calls of a trace that come before a sync on which they depend. Writes are followed by
 * their *tags*: words such as `tag-17;` in keys and values, which can be seen in sockets, in the journal and
 * in the engine's files.
 */
import { basename, dirname } from "node:path";
import { inflateRawSync } from "node:zlib";
import { decode, readJournal } from "@kvorum/core";
import { chunkHeader } from "../../../../packages/backup/src/archive.ts";
import { FRAME_HEADER_BYTES, FrameHeader } from "../../../../packages/core/src/wire/frame.ts";
import { MESSAGE_HEADER_BYTES } from "../../../../packages/core/src/wire/message.ts";
import * as messages from "../../../../packages/core/src/wire/data-messages.ts";
import type { Call } from "./strace.fixture.ts";
import { type Change, TracedDisk } from "./traced-disk.fixture.ts";

export const RULES = {
  client: "a client gets its reply after the write is synced",
  replicate: "a replica acknowledges a write after it is synced",
  accept: "an acceptor accepts after the proposal is synced",
  rename: "a file is renamed after its contents are synced",
  output: "a thread sends nothing while a file that it has changed is not synced",
  exit: "a command succeeds after its files are synced",
  segmentUse: "a journal segment is used after its header and name are synced",
  segmentStart: "a journal segment begins after the earlier ones and the identity are synced",
  spare: "a spare segment is overwritten after its name is synced",
  flush: "a journal segment is removed after the engine has synced its writes",
  segmentOrder: "a journal segment is removed after the previous removal is synced",
  rebuild: "a corrupt engine is discarded after the loss marker and the new engine are synced",
  position: "a backup releases a journal after its chunk is synced",
  prune: "a backup removes a snapshot after a newer one is synced",
  feed: "a feed is acknowledged after its output is synced",
} as const;

export type Rule = keyof typeof RULES;

const SEGMENT = /\/journal-[\da-f]+\.seg$/;
const SPARE = /\/spare-[\da-f]+\.seg$/;
/** RocksDB's logs, lock and settings, whose loss does no harm. */
const DISPENSABLE = /\/engine(\.new|\.old)?\/(\d+\.log|LOG.*|LOCK|OPTIONS.*|IDENTITY|SESSION_ID)$/;

/**
 * By the type of a request between members, the type of its reply. Both begin with an id, and the reply
 * continues with a code.
 */
const REPLIES = new Map<number, { type: number; rule: Rule }>([
  [messages.encodeReplicate.type, { type: messages.encodeReplicated.type, rule: "replicate" }],
  [messages.encodeAccept.type, { type: messages.encodeAccepted.type, rule: "accept" }],
]);

interface Request {
  readonly rule: Rule;
  readonly tags: readonly string[];
  readonly at: number;
}

export class SyncOrder {
  readonly violations = new Set<string>();
  /**
   * The rules that had something to check. A test requires those that it is about, so that it cannot pass by
   * seeing nothing.
   */
  readonly applied = new Set<Rule>();
  readonly #root: string;
  readonly #disk = new TracedDisk();
  /**
   * The requests with tags that have no reply yet, by socket, and between members also by the type and id of
   * the reply.
   */
  readonly #requests = new Map<string, Request>();
  /** The writes of each tag to the journal. */
  readonly #journaled = new Map<string, Change[]>();
  /** The tags of each segment, without those of the earlier segment whose file it has overwritten. */
  readonly #segmentTags = new Map<string, string[]>();
  /**
   * The tags that the engine has been seen to hold durably. A compaction may have replaced the file since.
   */
  readonly #flushed = new Set<string>();
  /** When the current process first synced each file or directory. */
  readonly #synced = new Map<string, number>();
  /**
   * The segments that the current process has written to. What a killed one has left unsynced is replayed and
   * flushed instead.
   */
  readonly #written = new Set<string>();
  #lines = 0;

  /** Only files below `root` are checked. */
  constructor(root: string) {
    this.#root = root;
  }

  /**
   * Checks the calls of one process. The next process finds the files as this one has left them, synced or
   * not.
   */
  check(calls: readonly Call[]): this {
    const offset = this.#lines;
    this.#synced.clear();
    this.#written.clear();
    for (const each of calls) {
      const call = { ...each, began: each.began + offset, ended: each.ended + offset };
      this.#disk.now = call.began;
      this.#lines = Math.max(this.#lines, 1 + (Number.isFinite(call.ended) ? call.ended : call.began));
      if (call.kind === "receive") this.#onReceive(call);
      else if (call.kind === "send") this.#onSend(call);
      else if (call.kind === "exit") this.#onExit();
      else if (`${call.path}/`.startsWith(`${this.#root}/`)) this.#onFileCall(call);
    }
    return this;
  }

  #require(rule: Rule, subject: string, isKept: boolean): void {
    this.applied.add(rule);
    if (!isKept) this.violations.add(`${RULES[rule]}: ${subject.replace(`${this.#root}/`, "")}`);
  }

  #onReceive({ path, data, began: at }: Call): void {
    if (/^(\*\d\r\n\$3\r\nSET|PUT )/i.test(data))
      this.#requests.set(path, { rule: "client", tags: tagsIn(data), at });
    for (const { type, body } of messagesIn(data)) {
      const reply = REPLIES.get(type);
      if (reply !== undefined && mustSync(type, body))
        this.#requests.set(`${path} ${reply.type} ${body.slice(0, 4)}`, { ...reply, tags: tagsIn(body), at });
    }
  }

  #onSend({ path, data, thread }: Call): void {
    const disk = this.#disk;
    this.#onReply(path, !/^(-|HTTP\/1\.1 [45])/.test(data));
    for (const { type, body } of messagesIn(data))
      this.#onReply(`${path} ${type} ${body.slice(0, 4)}`, body[4] === "\0");
    // These are the blocking calls, such as those for markers. Files older than the trace, like the output,
    // have other rules.
    for (const [file, { name }] of disk.within(this.#root))
      if (name?.call.thread === thread && !DISPENSABLE.test(file))
        this.#require("output", file, disk.survives(file));
    if (/KV\.FEED\r\n\$3\r\nACK\r\n/.test(data))
      for (const [file] of disk.within(this.#root)) this.#require("feed", file, disk.hasDurableData(file));
    for (const [match, length] of data.matchAll(/KV\.JOURNAL\r\n\$(\d+)\r\n/g)) {
      const at = data.indexOf(match) + match.length;
      this.#onJournalRequest(data.slice(at, at + Number(length)));
    }
  }

  #onReply(key: string, isSuccess: boolean): void {
    const request = this.#requests.get(key);
    this.#requests.delete(key);
    if (request === undefined || !isSuccess) return;
    for (const tag of request.tags) {
      const writes = this.#journaled.get(tag) ?? [];
      // A request that was sent twice causes no second write.
      const write = writes.find(({ call }) => call.began > request.at) ?? writes[0];
      this.#require(request.rule, tag, write !== undefined && this.#disk.isDurable(write));
    }
  }

  #onJournalRequest(encoded: string): void {
    const saved = decode(readJournal.request, Buffer.from(encoded, "latin1"))?.saved ?? null;
    if (saved === null || saved.commit === 0) return;
    const isStored = this.#disk
      .within(this.#root)
      .filter(([path]) => /\/log\/(\d{5}\/\d|\d$)/.test(path) && this.#disk.survives(path))
      .flatMap(([, { changes }]) => positionsOfChunk(textOf(changes)))
      .includes(JSON.stringify(saved));
    this.#require("position", `commit group ${saved.commit}`, isStored);
  }

  #onExit(): void {
    // Tables have the rule about flushes, and so do the segments that a killed process has left.
    const isExempt = (path: string): boolean =>
      DISPENSABLE.test(path) ||
      SPARE.test(path) ||
      path.endsWith(".sst") ||
      (SEGMENT.test(path) && !this.#written.has(path));
    for (const [path] of this.#disk.within(this.#root))
      if (!isExempt(path)) this.#require("exit", path, this.#disk.survives(path));
  }

  #onFileCall(call: Call): void {
    const { kind, path } = call;
    const isMoved = kind === "rename" || kind === "link";
    if (kind === "sync" && !this.#synced.has(path)) this.#synced.set(path, call.ended);
    if (kind === "write" && (SEGMENT.test(path) || SPARE.test(path))) return this.#onJournalWrite(call);
    if (isMoved || kind === "remove") this.#beforeRemoval(path);
    // A segment or an engine is renamed when it is discarded, and a rebuild also links the tables that a
    // compaction has not finished.
    if (isMoved && !SEGMENT.test(path) && basename(path) !== "engine" && !path.endsWith(".sst"))
      for (const file of [path, ...this.#disk.within(path).map(([inner]) => inner)])
        if (!DISPENSABLE.test(file)) this.#require("rename", file, this.#disk.hasDurableData(file));
    this.#disk.apply(call);
  }

  #onJournalWrite(call: Call): void {
    const [disk, { path, data }] = [this.#disk, call];
    const [directory, { changes }] = [dirname(path), disk.file(path)];
    const isHeader = (text: string): boolean => text.startsWith("kvorumjl");
    if (SPARE.test(path)) {
      // An earlier process may have been killed between the rename and its sync.
      const isSynced = (this.#synced.get(directory) ?? Infinity) < disk.now;
      this.#require("spare", path, isSynced && disk.hasDurableName(path));
    }
    if (isHeader(data)) {
      for (const file of [...this.#written, `${directory}/identity`])
        this.#require("segmentStart", file, disk.survives(file));
    } else {
      const header = changes.findLast((change) => isHeader(change.call.data)) ?? null;
      this.#require("segmentUse", path, disk.isDurable(header) && disk.hasDurableName(path));
      this.#written.add(path);
      this.#segmentTags.set(path, [...(this.#segmentTags.get(path) ?? []), ...tagsIn(data)]);
    }
    disk.apply(call);
    for (const tag of tagsIn(data))
      this.#journaled.set(tag, [...(this.#journaled.get(tag) ?? []), ...changes.slice(-1)]);
  }

  /** Checks that nothing is lost when `path` is removed or renamed. */
  #beforeRemoval(path: string): void {
    const [disk, directory] = [this.#disk, dirname(path)];
    if (path.endsWith(".sst")) this.#noteFlushed(directory);
    if (SEGMENT.test(path)) {
      this.#noteFlushed(`${directory}/engine`);
      for (const tag of this.#segmentTags.get(path) ?? [])
        this.#require("flush", path, this.#flushed.has(tag));
      this.#segmentTags.delete(path);
      this.#written.delete(path);
      for (const change of disk.file(directory).changes)
        if (change.call.kind !== "create" && SEGMENT.test(change.call.path))
          this.#require("segmentOrder", path, disk.isDurable(change));
    }
    if (basename(path) === "engine")
      this.#require("rebuild", path, disk.survives(`${directory}/copy-marker`));
    if (basename(path) === "engine-corrupt")
      this.#require("rebuild", path, disk.hasDurableName(`${directory}/engine`));
    if (/\/snapshots\/\d/.test(path)) {
      const shard = path.slice(0, directory.length + "/000-".length);
      const newer = disk.within(directory).filter(([other]) => other.startsWith(shard) && other > path);
      this.#require(
        "prune",
        shard,
        newer.some(([other]) => disk.survives(other)),
      );
    }
  }

  /**
   * A table file counts when it is durable, and so is a later write to the MANIFEST, which lists the tables.
   */
  #noteFlushed(engine: string): void {
    const files = this.#disk.within(engine).filter(([path]) => this.#disk.hasDurableName(path));
    const listings = files.flatMap(([path, { changes }]) => (path.includes("/MANIFEST-") ? changes : []));
    const listedAt = Math.max(...listings.filter(this.#disk.isDurable).map(({ call }) => call.began));
    for (const [path, { changes }] of files)
      if (path.endsWith(".sst") && changes.every(({ durableAt }) => durableAt < listedAt))
        for (const tag of tagsIn(textOf(changes))) this.#flushed.add(tag);
  }
}

/** After the id and the deadline, a REPLICATE has its flags. */
function mustSync(type: number, body: string): boolean {
  return type !== messages.encodeReplicate.type || body.charCodeAt(12) === 1;
}

function tagsIn(text: string): string[] {
  return [...new Set(text.match(/tag-\d+;/g))];
}

function textOf(changes: readonly Change[]): string {
  return changes.map(({ call }) => call.data).join("");
}

/** The messages of the frames that begin in `data`. */
function messagesIn(data: string): { type: number; body: string }[] {
  const [found, bytes, header] = [
    [] as { type: number; body: string }[],
    Buffer.from(data, "latin1"),
    new FrameHeader(),
  ];
  for (const { index } of data.matchAll(/KVF1/g)) {
    if (index + FRAME_HEADER_BYTES > bytes.length || header.read(bytes, index, Infinity) !== null) continue;
    const end = Math.min(bytes.length, index + FRAME_HEADER_BYTES + header.length);
    for (let at = index + FRAME_HEADER_BYTES; at + MESSAGE_HEADER_BYTES <= end;) {
      const next = at + 4 + bytes.readUInt32BE(at);
      found.push({
        type: bytes.readUInt8(at + 4),
        body: data.slice(at + MESSAGE_HEADER_BYTES, next),
      });
      at = next;
    }
  }
  return found;
}

/**
 * The journal positions in a chunk, as JSON. Its header is the third field after the magic (see
 * open-archive.ts).
 */
function positionsOfChunk(data: string): string[] {
  const bytes = Buffer.from(data, "latin1");
  let at = "kvorumbk".length;
  for (let field = 0; field < 2; field++) at += 4 + bytes.readUInt32BE(at);
  const head = decode(chunkHeader, inflateRawSync(bytes.subarray(at + 4, at + 4 + bytes.readUInt32BE(at))));
  return (head?.coverage.cursors ?? []).map(({ position }) => JSON.stringify(position));
}
