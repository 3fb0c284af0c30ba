/**
 * One server of the *floor*: the least that a quorum store in Node must do. A `SET` is appended to a file at
 * three servers, and answered when two have synced it. A `GET` waits for one other server, and returns a
 * constant. There is no storage engine, no versions, and no handling of faults.
 *
 * Arguments: the file, the size of a value, this server's port, and the ports of the two others.
 */
import { fdatasync, openSync, writevSync } from "node:fs";
import { connect, createServer, type Socket } from "node:net";

const [file = "", valueBytes = "", port = "", ...peerPorts] = process.argv.slice(2);
const OK = Buffer.from("+OK\r\n");
const PING = Buffer.from("*1\r\n$4\r\nPING\r\n");
const VALUE = Buffer.from(`$${valueBytes}\r\n${"v".repeat(Number(valueBytes))}\r\n`);
/** The first letter of a request's command, and where it is in the request. */
const COMMAND = { at: 8, get: 0x47, set: 0x53, put: 0x50 };
const NEWLINE = 0x0a;

/** Sends all that is written in one iteration of the event loop with one system call. */
function send(socket: Socket, bytes: Buffer): void {
  if (socket.writableCorked === 0) {
    socket.cork();
    setImmediate(() => socket.uncork());
  }
  socket.write(bytes);
}

class Peer {
  readonly #socket: Socket;
  readonly #waiting: (() => void)[] = [];

  constructor(peerPort: string) {
    this.#socket = connect({ port: Number(peerPort), host: "127.0.0.1", noDelay: true });
    this.#socket.on("error", () => undefined);
    this.#socket.on("data", (replies: Buffer) => {
      for (const byte of replies) if (byte === NEWLINE) this.#waiting.shift()?.();
    });
  }

  ask(request: Buffer, answered: () => void): void {
    this.#waiting.push(answered);
    send(this.#socket, request);
  }
}

const descriptor = openSync(file, "a");
let queued: { readonly request: Buffer; readonly synced: () => void }[] = [];
let isSyncing = false;

function append(request: Buffer, synced: () => void): void {
  queued.push({ request, synced });
  if (!isSyncing) setImmediate(commit);
  isSyncing = true;
}

function commit(): void {
  const group = queued;
  queued = [];
  writevSync(
    descriptor,
    group.map(({ request }) => request),
  );
  fdatasync(descriptor, (error) => {
    if (error !== null) throw error;
    for (const { synced } of group) synced();
    isSyncing = queued.length > 0;
    if (isSyncing) commit();
  });
}

/** The peers are dialed at the first request, when all servers listen. Reads must not wait behind writes. */
let reader: Peer | undefined;
let writers: Peer[] | undefined;

function run(request: Buffer, answer: (reply: Buffer) => void): void {
  const command = request[COMMAND.at];
  if (command === COMMAND.get) (reader ??= new Peer(peerPorts[0] ?? "")).ask(PING, () => answer(VALUE));
  else if (command === COMMAND.set) {
    let copies = 0;
    const stored = (): void => (++copies === 2 ? answer(OK) : undefined);
    const copy = Buffer.from(request);
    copy.write("PUT", COMMAND.at);
    for (const peer of (writers ??= peerPorts.map((each) => new Peer(each)))) peer.ask(copy, stored);
    append(copy, stored);
  } else if (command === COMMAND.put && !request.equals(PING)) append(request, () => answer(OK));
  else answer(OK);
}

/** The length of the RESP request at the start of `bytes`, or Infinity if it is incomplete. */
function requestLength(bytes: Buffer): number {
  let at = 0;
  const nextNumber = (): number => {
    const [start, end] = [at + 1, bytes.indexOf(NEWLINE, at)];
    at = end < 0 ? Infinity : end + 1;
    return end < 0 ? 0 : Number.parseInt(bytes.toString("latin1", start, end));
  };
  for (let words = nextNumber(); words > 0 && at < Infinity; words--) {
    const wordBytes = nextNumber();
    at += wordBytes + 2;
  }
  return at <= bytes.length ? at : Infinity;
}

createServer({ noDelay: true }, (socket) => {
  let unread: Buffer = Buffer.alloc(0);
  /** The replies that have not been sent, in the order of the requests. */
  const slots: { reply: Buffer | null }[] = [];
  socket.on("error", () => undefined);
  socket.on("data", (chunk: Buffer) => {
    unread = unread.length === 0 ? chunk : Buffer.concat([unread, chunk]);
    for (let length = requestLength(unread); length < Infinity; length = requestLength(unread)) {
      const request = unread.subarray(0, length);
      unread = unread.subarray(length);
      const slot: (typeof slots)[number] = { reply: null };
      slots.push(slot);
      run(request, (reply) => {
        slot.reply = reply;
        for (let first = slots[0]; first?.reply instanceof Buffer; slots.shift(), first = slots[0])
          send(socket, first.reply);
      });
    }
  });
}).listen(Number(port), "127.0.0.1");

process.on("disconnect", () => process.exit());
