/** For tests of the wire: a writer without a link, and messages as plain data. */
import { OUTCOMES, type OutcomeCode } from "../base/outcome.ts";
import { hex, utf8Decode, utf8Encode } from "../base/utf8.ts";
import type { LinkWriter } from "../ports/transport.ts";
import { encodeHint, encodeKeepForRegions, encodeKeepHint } from "./encode-hints.ts";
import * as link from "./encode-link.ts";
import * as paxos from "./encode-paxos.ts";
import { encodeCall, encodeCallReply } from "./encode-calls.ts";
import * as data from "./encode.ts";
import { FrameBuilder } from "./frame-builder.ts";
import { unhex } from "./hex.fixture.ts";
import type { LinkHandler } from "./link-handler.ts";
import {
  type Hello,
  type MessageHandler,
  PROTOCOL_MAX,
  PROTOCOL_MIN,
  typeOfWrite,
  WRITE_DELETE,
  WRITE_FALLBACKS,
  WRITE_FSYNC,
  WRITE_WANT_RECEIPT,
} from "./messages.ts";

/** A `LinkWriter` that grows by exactly the requested bytes, so that an encoder that reserves too little fails. */
export class TestWriter implements LinkWriter {
  bytes = new Uint8Array(0);
  view = new DataView(this.bytes.buffer);
  end = 0;

  ensure(count: number): void {
    const length = this.end + count;
    if (length <= this.bytes.length) return;
    let { buffer } = this.bytes;
    if (length > buffer.byteLength) {
      buffer = new ArrayBuffer(2 * length);
      new Uint8Array(buffer).set(this.bytes.subarray(0, this.end));
    }
    this.bytes = new Uint8Array(buffer, 0, length);
    this.view = new DataView(buffer, 0, length);
  }

  put(bytes: Uint8Array): void {
    this.ensure(bytes.length);
    this.bytes.set(bytes, this.end);
    this.end += bytes.length;
  }

  written(): Uint8Array {
    return this.bytes.slice(0, this.end);
  }

  /** Returns the bytes written since the last `take`, and empties the buffer. */
  take(): Uint8Array {
    const bytes = this.written();
    this.end = 0;
    return bytes;
  }
}

export function frameOf(
  payload: Uint8Array,
  epoch = 1,
  clock = 5,
  round = 0,
  wallMs = 0,
  judgedMs = 0,
): Uint8Array {
  const writer = new TestWriter();
  const builder = new FrameBuilder();
  builder.begin(writer);
  writer.put(payload);
  builder.finish(writer, epoch, clock, round, wallMs, judgedMs);
  return writer.written();
}

/** A HELLO of member 1 of the cluster `test`, which remembers nothing of its receiver. */
export function helloWith(fields: Partial<Hello>): Hello {
  return {
    protocolMin: PROTOCOL_MIN,
    protocolMax: PROTOCOL_MAX,
    cluster: "test",
    clusterId: 1,
    member: 1,
    channel: "foreground",
    epoch: 1,
    digest: new Uint8Array(16),
    session: 1,
    heard: 0,
    directoryId: 1,
    known: 0,
    seenCommit: 0,
    seenSession: 0,
    isRecovering: false,
    formerDirectoryIds: [],
    addresses: new Uint8Array(0),
    ...fields,
  };
}

/** A message as plain data: the arguments of its callback by name, with bytes as hexadecimal and outcomes as their codes. */
export interface PlainMessage {
  readonly name: string;
  readonly fields: Readonly<Record<string, unknown>>;
}

type Encoder = (writer: LinkWriter, ...words: never[]) => void;

/** For each message: its encoder, and the names of its arguments (after `writer` in the encoder, after `peer` in the callback). */
const MESSAGES: Readonly<Record<string, readonly [Encoder, string]>> = {
  refuse: [link.encodeRefuse, "code text"],
  addresses: [link.encodeAddresses, "rows"],
  ping: [link.encodePing, "echo issued isStalled isWarmingUp isDiskFull startState"],
  pong: [link.encodePong, "echo issued"],
  leave: [link.encodeLeave, ""],
  leaveReply: [link.encodeLeaveReply, ""],
  replicate: [data.encodeReplicate, "id deadline fsync overwrite storageKey record"],
  hint: [encodeHint, "id deadline fsync overwrite target storageKey record"],
  replicated: [data.encodeReplicated, "id code fsynced isSibling uncovered"],
  keepHint: [encodeKeepHint, "target storageKey"],
  keepForRegions: [encodeKeepForRegions, "id deadline isAwaited storageKey"],
  probe: [data.encodeProbe, "frame"],
  probed: [data.encodeProbed, "frame counts ceiling"],
  read: [encodeRead, "id deadline metadataOnly latest storageKey"],
  readReply: [data.encodeReadReply, "id code metadataOnly bytes"],
  write: [data.encodeWrite, "id deadline write"],
  written: [data.encodeWritten, "id code existed text receipt"],
  count: [data.encodeCount, "id deadline namespace partitions"],
  counted: [data.encodeCounted, "id code keys"],
  scan: [data.encodeScan, "id deadline namespace rows slotEnd from"],
  scanned: [data.encodeScanned, "id code next rows"],
  call: [encodeCall, "id deadline number body"],
  callReply: [encodeCallReply, "id code body"],
  prepare: [paxos.encodePrepare, "id deadline ballot storageKey metadata"],
  prepared: [paxos.encodePrepared, "id code reply"],
  accept: [paxos.encodeAccept, "id deadline flags storageKey proposal"],
  accepted: [paxos.encodeAccepted, "id code promised"],
  conditional: [paxos.encodeConditional, "id deadline request envelope"],
  conditionalDone: [paxos.encodeConditionalDone, "id outcome"],
};

const LINK_MESSAGES = new Set(["refuse", "addresses", "ping", "pong", "leave", "leaveReply"]);

/** Names of the fields that hold bytes, written as hexadecimal in a `PlainMessage`. */
const BYTES = new Set(
  "body storageKey record uncovered bytes key value operand token next rows row from metadata unfinished committed digest addresses outcomes carried".split(
    " ",
  ),
);

function encodeRead(
  writer: LinkWriter,
  id: number,
  deadline: number,
  metadataOnly: boolean,
  latest: boolean,
  storageKey: Uint8Array,
): void {
  data.encodeRead(writer, id, deadline, metadataOnly, storageKey, latest);
}

function wordsOf(text: string): string[] {
  return text.split(" ").filter((word) => word !== "");
}

function plain(value: unknown): unknown {
  if (value instanceof Uint8Array) return hex(value);
  if (Array.isArray(value)) return value.map(plain);
  if (typeof value !== "object" || value === null) return value;
  return Object.fromEntries(Object.entries(value).map(([name, inner]) => [name, plain(inner)]));
}

function unplain(value: unknown, name: string): unknown {
  if (typeof value === "string") return BYTES.has(name) ? unhex(value) : value;
  if (Array.isArray(value)) return value.map((each) => unplain(each, name));
  if (typeof value !== "object" || value === null) return value;
  return Object.fromEntries(Object.entries(value).map(([field, inner]) => [field, unplain(inner, field)]));
}

export function encodePlain(writer: LinkWriter, { name, fields }: PlainMessage): void {
  if (name === "hello") return link.encodeHello(writer, unplain(fields, "") as Hello);
  if (name === "topology") return link.encodeTopology(writer, utf8Encode(String(fields["text"])));
  const [encode, words] = MESSAGES[name] ?? [];
  if (encode === undefined || words === undefined) throw new Error(`no message is called ${name}`);
  const values = wordsOf(words).map((word) =>
    word === "code" && name !== "refuse"
      ? OUTCOMES[fields[word] as OutcomeCode].wire
      : unplain(fields[word], word),
  );
  (encode as (to: LinkWriter, ...values: unknown[]) => void)(writer, ...values);
}

/** A handler that records every decoded message. */
export interface Recorder extends MessageHandler, LinkHandler {
  readonly messages: PlainMessage[];
  /** The sender of each recorded message, except for link management messages. */
  readonly peers: number[];
  up: boolean;
  open: boolean;
}

export function newRecorder(): Recorder {
  const messages: PlainMessage[] = [];
  const peers: number[] = [];
  const note = (name: string, fields: unknown): void => {
    messages.push({ name, fields: plain(fields) as PlainMessage["fields"] });
  };
  const callbacks = Object.entries(MESSAGES).map(([name, [, text]]) => {
    const words = wordsOf(text);
    const called = (...values: readonly unknown[]): void => {
      const told = LINK_MESSAGES.has(name) ? values : values.slice(1);
      if (told !== values) peers.push(Number(values[0]));
      note(name, Object.fromEntries(words.map((word, index) => [word, told[index]])));
    };
    return [`on${name.slice(0, 1).toUpperCase()}${name.slice(1)}`, called] as const;
  });
  const onWrite: MessageHandler["onWrite"] = (peer, id, deadline, flags, namespace, w, ...rest) => {
    const [expiryMs, key, value, context] = rest;
    peers.push(peer);
    const write = {
      kind: (flags & WRITE_DELETE) === 0 ? "put" : "delete",
      namespace,
      key,
      value,
      type: typeOfWrite(flags),
      context,
      expiryMs,
      w,
      durability: (flags & WRITE_FSYNC) === 0 ? "os" : "fsync",
      fallbacks: (flags & WRITE_FALLBACKS) === 0 ? "deny" : "allow",
      wantReceipt: (flags & WRITE_WANT_RECEIPT) !== 0,
    };
    note("write", { id, deadline, write });
  };
  return {
    ...(Object.fromEntries(callbacks) as unknown as MessageHandler & LinkHandler),
    peer: 9,
    up: true,
    open: true,
    messages,
    peers,
    onHello: (hello) => note("hello", hello),
    onTopology: (text) => note("topology", { text: utf8Decode(text) }),
    onWrite,
  };
}
