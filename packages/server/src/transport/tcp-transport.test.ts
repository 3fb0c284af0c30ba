/** Tests `TcpTransport` without core, with plain sockets at the other end. */
import { once } from "node:events";
import { type AddressInfo, type Server, type Socket, connect, createServer } from "node:net";
import { eventually } from "@kvorum/testkit";
import { afterEach, expect, test } from "vitest";
import type { Address, Lane, LinkId, LinkInputs, MemberId } from "@kvorum/core";
import { NameLookup } from "./name-lookup.ts";
import { TEST_SECRET, prove } from "./secret-proof.fixture.ts";
import { type TcpLimits, TcpTransport } from "./tcp-transport.ts";
import { Turn } from "./turn.ts";

const cleanups: (() => unknown)[] = [];

afterEach(async () => {
  for (const cleanup of cleanups.splice(0).reverse()) await cleanup();
});

/** Records the link events that core would receive. Setting `broken` makes `onLinkBytes` throw. */
class Inputs implements LinkInputs {
  readonly up: { link: LinkId; peer: MemberId; lane: Lane | null }[] = [];
  readonly down: { link: LinkId; reason: string }[] = [];
  readonly failed: string[] = [];
  readonly received: number[] = [];
  broken = false;

  onLinkUp(link: LinkId, peer: MemberId, lane: Lane | null): void {
    this.up.push({ link, peer, lane });
  }

  onDialFailed(peer: MemberId, lane: Lane, reason: string): void {
    this.failed.push(`${peer} ${lane}: ${reason}`);
  }

  onLinkBytes(_link: LinkId, chunk: Uint8Array): void {
    if (this.broken) throw new Error("assertion failed: a belief");
    if (chunk.constructor !== Uint8Array) this.failed.push("core gets plain byte arrays, not Buffers");
    for (const byte of chunk) this.received.push(byte);
  }

  onLinkDown(link: LinkId, reason: string): void {
    this.down.push({ link, reason });
  }
}

interface Made {
  transport: TcpTransport;
  turn: Turn;
  inputs: Inputs;
  failures: unknown[];
  /** The reasons passed to `onRefused`. */
  refused: string[];
}

function make(limits: Partial<TcpLimits> = {}, names = new NameLookup(), isFar = () => false): Made {
  const failures: unknown[] = [];
  const turn = new Turn((error) => failures.push(error));
  const overrides = new Map<MemberId, Address>();
  const refused: string[] = [];
  const onRefused = (reason: string): void => void refused.push(reason);
  const transport = new TcpTransport({
    turn,
    secret: TEST_SECRET,
    overrides,
    names,
    limits,
    isFar,
    onRefused,
  });
  const inputs = new Inputs();
  transport.attach(inputs);
  turn.add(() => transport.flush());
  cleanups.push(() => transport.stop());
  return { transport, turn, inputs, failures, refused };
}

async function server(onSocket: (socket: Socket) => void): Promise<{ server: Server; address: Address }> {
  const listening = createServer((socket) => {
    socket.on("error", () => undefined);
    cleanups.push(() => socket.destroy());
    void prove(socket, "listener").then(
      () => {
        socket.resume();
        onSocket(socket);
      },
      () => undefined,
    );
  });
  listening.listen(0, "127.0.0.1");
  await once(listening, "listening");
  cleanups.push(() => listening.close());
  return {
    server: listening,
    address: { host: "127.0.0.1", port: (listening.address() as AddressInfo).port },
  };
}

async function client(port: number): Promise<Socket> {
  const socket = connect({ host: "127.0.0.1", port });
  socket.on("error", () => undefined);
  cleanups.push(() => socket.destroy());
  await once(socket, "connect");
  await prove(socket, "caller");
  socket.resume();
  return socket;
}

function put(transport: TcpTransport, link: LinkId, bytes: Uint8Array): boolean {
  const writer = transport.writer(link);
  if (writer === null) return false;
  writer.ensure(bytes.length);
  writer.bytes.set(bytes, writer.end);
  writer.end += bytes.length;
  return true;
}

test("a peer is dialled where its name leads by then, and every address that fails is told", async () => {
  const { address } = await server(() => undefined);
  let found = ["127.0.0.2", "127.0.0.3"];
  const names = new NameLookup(async () => found.map((each) => ({ address: each, family: 4 })));
  const { transport, inputs } = make({}, names);
  const at = { host: "db-2", port: address.port };
  transport.dial(2, "bulk", at);
  await eventually(() => expect(inputs.failed).toHaveLength(1));
  for (const each of found) expect(inputs.failed[0]).toContain(`ECONNREFUSED ${each}:${address.port}`);
  found = ["127.0.0.1"];
  transport.dial(2, "bulk", at);
  await eventually(() => expect(inputs.up).toEqual([{ link: 1, peer: 2, lane: "bulk" }]));
});

test("a dialled link carries bytes both ways, all of a turn in one write", async () => {
  const chunks: Buffer[] = [];
  const { address } = await server((socket) => {
    socket.on("data", (chunk: Buffer) => chunks.push(chunk));
    socket.write("hello");
  });
  const { transport, inputs } = make();
  transport.dial(2, "bulk", address);
  await eventually(() => expect(inputs.up).toEqual([{ link: 1, peer: 2, lane: "bulk" }]));
  for (let i = 0; i < 100; i++) expect(put(transport, 1, new Uint8Array([i]))).toBe(true);
  await eventually(() => expect(Buffer.concat(chunks).length).toBe(100));
  expect(chunks).toHaveLength(1);
  expect([...(chunks[0] ?? [])]).toEqual(Array.from({ length: 100 }, (_, i) => i));
  await eventually(() => expect(Buffer.from(inputs.received).toString()).toBe("hello"));
  expect(inputs.failed).toEqual([]);
});

test("an accepted link has no peer, and carries bytes both ways", async () => {
  const { transport, inputs } = make();
  const { port } = await transport.listen({ host: "127.0.0.1", port: 0 });
  const socket = await client(port);
  socket.write("who");
  await eventually(() => expect(Buffer.from(inputs.received).toString()).toBe("who"));
  expect(inputs.up).toEqual([{ link: 1, peer: 0, lane: null }]);
  put(transport, 1, new Uint8Array([7]));
  expect(inputs.failed).toEqual([]);
  const [chunk] = (await once(socket, "data")) as [Buffer];
  expect([...chunk]).toEqual([7]);
});

test("bulk data to another region is compressed, both ways", async () => {
  const { transport: listener, inputs: there } = make();
  const address = await listener.listen({ host: "127.0.0.1", port: 0 });
  const { transport, inputs } = make({}, new NameLookup(), () => true);
  transport.dial(2, "bulk", address);
  await eventually(() => expect(inputs.up).toHaveLength(1));
  const bytes = Uint8Array.from({ length: 50_000 }, (_, i) => i % 50);
  put(transport, 1, bytes);
  await eventually(() => expect(there.received.length).toBe(bytes.length));
  put(listener, 1, bytes);
  await eventually(() => expect(inputs.received.length).toBe(bytes.length));
  expect([there.received, inputs.received]).toEqual([[...bytes], [...bytes]]);
  expect(transport.carried().get(2)).toBeLessThan(5_000);
  expect(listener.carried().size).toBe(0);
  transport.close(1);
  await eventually(() => expect([inputs.down.length, there.down.length]).toEqual([1, 1]));
});

test("large and many writes of a turn arrive whole", async () => {
  const { transport, inputs } = make();
  let length = 0;
  let sum = 0;
  const { address } = await server((socket) => {
    socket.on("data", (chunk: Buffer) => {
      length += chunk.length;
      for (const byte of chunk) sum += byte;
    });
  });
  transport.dial(2, "foreground", address);
  await eventually(() => expect(inputs.up).toHaveLength(1));
  let total = 0;
  let expected = 0;
  for (const size of [1, 65_535, 65_536, 65_537, 1_000_000, 3_000_000, 5]) {
    put(transport, 1, new Uint8Array(size).fill(3));
    total += size;
    expected += 3 * size;
  }
  await eventually(() => expect(length).toBe(total));
  expect(sum).toBe(expected);
});

test("close sends what is written, then ends; nothing comes in any more", async () => {
  let ended = false;
  const chunks: Buffer[] = [];
  const { address } = await server((socket) => {
    socket.on("data", (chunk: Buffer) => {
      chunks.push(chunk);
      socket.write("too late");
    });
    socket.on("end", () => {
      ended = true;
    });
  });
  const { transport, inputs } = make();
  transport.dial(2, "foreground", address);
  await eventually(() => expect(inputs.up).toHaveLength(1));
  put(transport, 1, new Uint8Array(200_000).fill(1));
  transport.close(1);
  expect(transport.writer(1)).toBeNull();
  transport.close(1);
  await eventually(() => expect(inputs.down).toEqual([{ link: 1, reason: "closed here" }]));
  await eventually(() => expect(ended).toBe(true));
  expect(Buffer.concat(chunks).length).toBe(200_000);
  expect(inputs.received).toEqual([]);
});

test("a closed link whose other side takes nothing is cut", async () => {
  const { address } = await server((socket) => socket.pause());
  const { transport, inputs } = make({ closeMsMax: 50 });
  transport.dial(2, "foreground", address);
  await eventually(() => expect(inputs.up).toHaveLength(1));
  put(transport, 1, new Uint8Array(20_000_000));
  transport.close(1);
  await eventually(() => expect(inputs.down).toHaveLength(1));
});

test("a link that holds too many unsent bytes takes no more, until its socket has taken them", async () => {
  let taker: Socket | null = null;
  const { address } = await server((socket) => {
    taker = socket;
    socket.pause();
  });
  const unsentBytesMax = 16 * 1024 * 1024;
  const { transport, inputs } = make({ unsentBytesMax });
  transport.dial(2, "foreground", address);
  await eventually(() => expect(inputs.up).toHaveLength(1));
  const chunk = new Uint8Array(1024 * 1024);
  let sent = 0;
  while (sent < 64 && put(transport, 1, chunk)) sent++;
  expect(sent).toBe(17);
  await eventually(() => expect(taker).not.toBeNull());
  expect(transport.writer(1)).toBeNull();
  const socket = taker as Socket | null;
  socket?.resume();
  await eventually(() => expect(transport.writer(1)).not.toBeNull());
});

test("a socket that takes nothing for long is closed", async () => {
  const { address } = await server((socket) => socket.pause());
  const { transport, inputs } = make({ stuckMsMax: 200 });
  transport.dial(2, "foreground", address);
  await eventually(() => expect(inputs.up).toHaveLength(1));
  put(transport, 1, new Uint8Array(30_000_000));
  await eventually(() => {
    expect(inputs.down).toEqual([{ link: 1, reason: "it has taken nothing for 200 ms" }]);
  });
});

test("a call that cannot succeed fails with a reason, never inside the call", async () => {
  const closed = await server(() => undefined);
  closed.server.close();
  await once(closed.server, "close");
  const { transport, inputs } = make();
  transport.dial(2, "foreground", closed.address);
  expect(inputs.failed).toEqual([]);
  await eventually(() => expect(inputs.failed).toHaveLength(1));
  expect(inputs.failed).toEqual([`2 foreground: connect ECONNREFUSED 127.0.0.1:${closed.address.port}`]);
});

test("a call that nobody answers fails in time", async () => {
  const { transport, inputs } = make({ dialMsMax: 30 });
  // 192.0.2.1 is reserved for documentation (RFC 5737), so the dial either times out or fails at once as unreachable.
  transport.dial(2, "foreground", { host: "192.0.2.1", port: 7600 });
  await eventually(() => expect(inputs.failed).toHaveLength(1));
  expect(inputs.failed[0]).toMatch(/no connection to 192\.0\.2\.1:7600 within 30 ms|192\.0\.2\.1/);
});

test("a link that the other side ends or resets goes down once, with a reason", async () => {
  const { transport, inputs } = make();
  const { port } = await transport.listen({ host: "127.0.0.1", port: 0 });
  const ending = await client(port);
  await eventually(() => expect(inputs.up).toHaveLength(1));
  ending.end();
  await eventually(() => expect(inputs.down).toHaveLength(1));
  const resetting = await client(port);
  await eventually(() => expect(inputs.up).toHaveLength(2));
  resetting.resetAndDestroy();
  await eventually(() => expect(inputs.down).toHaveLength(2));
  expect(inputs.down).toEqual([
    { link: 1, reason: "closed by the other side" },
    { link: 2, reason: "read ECONNRESET" },
  ]);
  expect(put(transport, 1, new Uint8Array(1))).toBe(false);
});

test("strangers are bounded: one more closes the oldest, and whoever was answered is none", async () => {
  const { transport, inputs } = make({ strangersMax: 4 });
  const { port } = await transport.listen({ host: "127.0.0.1", port: 0 });
  for (let i = 1; i <= 4; i++) {
    await client(port);
    await eventually(() => expect(inputs.up).toHaveLength(i));
  }
  put(transport, 1, new Uint8Array([1]));
  await client(port);
  await eventually(() => expect(inputs.up).toHaveLength(5));
  expect(inputs.down).toEqual([]);
  await client(port);
  await eventually(() => expect(inputs.down).toHaveLength(1));
  expect(inputs.down).toEqual([{ link: 2, reason: "too many connections that have not said who they are" }]);
  expect(transport.writer(1)).not.toBeNull();
});

test("a connection without the secret never reaches core, and both sides log why", async () => {
  const { transport, inputs, refused } = make();
  const at = await transport.listen({ host: "127.0.0.1", port: 0 });
  const stranger = connect({ host: "127.0.0.1", port: at.port });
  cleanups.push(() => stranger.destroy());
  let heard = 0;
  stranger.on("data", (chunk: Buffer) => (heard += chunk.length));
  stranger.write("KVF1 and whatever a stranger says");
  await once(stranger, "close");
  const turn = new Turn(() => undefined);
  const secret = Buffer.from("the secret of another cluster, as long");
  const other = new TcpTransport({ turn, secret, overrides: new Map() });
  const told = new Inputs();
  other.attach(told);
  cleanups.push(() => other.stop());
  other.dial(2, "foreground", at);
  await eventually(() => expect(told.failed).toHaveLength(1));
  expect(told.failed[0]).toMatch(/does not know this cluster's secret.*secretFile/);
  expect([heard, inputs.up, told.up]).toEqual([0, [], []]);
  expect(refused).toHaveLength(2);
  expect(refused[1]).toMatch(/does not know this cluster's secret.*secretFile/);
});

test("a port in use is an error of listen", async () => {
  const { address } = await server(() => undefined);
  const { transport } = make();
  await expect(transport.listen(address)).rejects.toThrow("EADDRINUSE");
});

test("an error thrown by core ends the turns", async () => {
  const { transport, inputs, failures } = make();
  const { port } = await transport.listen({ host: "127.0.0.1", port: 0 });
  inputs.broken = true;
  const socket = await client(port);
  socket.write("x");
  await eventually(() => expect(failures).toHaveLength(1));
  expect(String(failures[0])).toContain("a belief");
});

test("a stop sends nothing of a turn that has not ended", async () => {
  const { transport, inputs } = make();
  const { port } = await transport.listen({ host: "127.0.0.1", port: 0 });
  const socket = await client(port);
  let received = 0;
  socket.on("data", (chunk: Buffer) => {
    received += chunk.length;
  });
  await eventually(() => expect(inputs.up).toHaveLength(1));
  put(transport, 1, new Uint8Array(100));
  await transport.stop();
  expect(received).toBe(0);
});

test("after a stop core is told of nothing, and the port is free", async () => {
  const { transport, inputs } = make();
  const at = await transport.listen({ host: "127.0.0.1", port: 0 });
  await client(at.port);
  await eventually(() => expect(inputs.up).toHaveLength(1));
  await transport.stop();
  expect(inputs.down).toEqual([]);
  const { transport: next } = make();
  await expect(next.listen(at)).resolves.toEqual(at);
});
