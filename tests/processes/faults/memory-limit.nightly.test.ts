/**
 * Runs members with the least `memoryBytes` in control groups of that size, where the kernel kills one that
 * exceeds it.
 */
import { randomBytes } from "node:crypto";
import { once } from "node:events";
import { readFileSync, writeFileSync } from "node:fs";
import { type Socket, connect } from "node:net";
import { CliSandbox, MemoryLimit, type Running, claimPorts, needs, pause } from "@kvorum/testkit";
import { afterAll, beforeAll, describe, expect, onTestFinished, test } from "vitest";

const MEMORY_BYTES = 512 * 2 ** 20;
const CLIENTS = 600;
const BURSTS = 2;
const VALUE = randomBytes(1e6);
const HEADERS = "host: localhost\r\nconnection: close";
const IDS = [1, 2, 3];
/** The settings of the container image. */
const TUNING =
  'export MALLOC_ARENA_MAX=2 MALLOC_MMAP_THRESHOLD_=262144 NODE_OPTIONS="$NODE_OPTIONS --max-semi-space-size=32"';

const ports = await claimPorts();
const respPort = (id: number): number => ports.base + id;
const httpPort = (id: number): number => ports.base + 100 + id;

type Request = readonly (string | Buffer)[];

function set(key: string, value = VALUE): Request {
  return [`*3\r\n$3\r\nSET\r\n$${key.length}\r\n${key}\r\n$${value.length}\r\n`, value, "\r\n"];
}

function http(method: string, key: string, body: Buffer = Buffer.alloc(0)): Request {
  const headers = `${HEADERS}\r\ncontent-length: ${body.length}`;
  return [`${method} /v1/kv/default/${key} HTTP/1.1\r\n${headers}\r\n\r\n`, body];
}

function batch(operation: object): Request {
  const body = JSON.stringify({ operations: [operation] });
  const headers = `${HEADERS}\r\ncontent-type: application/json\r\ncontent-length: ${body.length}`;
  return [`POST /v1/kv/default HTTP/1.1\r\n${headers}\r\n\r\n`, body];
}

function send(port: number, request: Request): Socket {
  const socket = connect(port, "127.0.0.1").on("error", () => undefined);
  for (const part of request) socket.write(part);
  return socket;
}

/** Sends a request on a new connection, and returns the start of what arrives until the member closes it. */
function exchange(port: number, request: Request): Promise<string> {
  let start = "";
  const socket = send(port, request);
  socket.on("data", (chunk: Buffer) => (start ||= chunk.toString("latin1", 0, 200)));
  return new Promise((resolve) => socket.on("close", () => resolve(start)));
}

describe("members stay within 512 MiB", needs("memory-cgroup", "open-files"), () => {
  const sandbox = new CliSandbox();
  const limit = new MemoryLimit(MEMORY_BYTES);
  const members: Running[] = [];

  beforeAll(async () => {
    const entries = IDS.map((id) => ({
      id,
      name: `m${id}`,
      host: `h${id}`,
      resp: `127.0.0.1:${respPort(id)}`,
      http: `127.0.0.1:${httpPort(id)}`,
      peer: `127.0.0.1:${ports.base + 200 + id}`,
    }));
    const config = { cluster: "shop", memoryBytes: MEMORY_BYTES, members: entries };
    for (const id of IDS) {
      writeFileSync(sandbox.path(`m${id}.yaml`), JSON.stringify({ ...config, self: id, dir: `m${id}` }));
      // A process that enters a group later is not charged for the memory that it already has.
      const shell = `echo $$ > ${limit.processList(id)} || exit; ${TUNING}`;
      members.push(sandbox.begin(["start", "--config", `m${id}.yaml`], { shell }));
    }
    await sandbox.init(["--config", "m1.yaml"]);
    for (const member of members) await member.says('"event":"ready"');
    await succeeds(respPort(1), [...set("large"), "QUIT\r\n"], "+OK");
  });

  afterAll(async () => {
    await Promise.all(members.map((member) => member.stop("SIGKILL")));
    limit.remove();
    sandbox.dispose();
    ports.release();
  });

  function expectWithinLimit(): void {
    for (const { child, pid } of members) {
      expect(child.signalCode ?? child.exitCode, "the end of a member").toBeNull();
      // With swap space, the kernel would not kill a member.
      expect(readFileSync(`/proc/${pid}/status`, "utf8")).toMatch(/^VmSwap:\s+0 kB$/m);
    }
  }

  /**
   * Repeats a request until its reply starts with `expected`, as the errors of an overloaded member advise.
   */
  async function succeeds(port: number, request: Request, expected: string): Promise<void> {
    for (let waitMs = 50; !(await exchange(port, request)).startsWith(expected); waitMs *= 2) {
      expectWithinLimit();
      await pause(Math.min(waitMs, 1_000));
    }
  }

  const pipeline = (client: number): Request =>
    Array.from({ length: 50 }, (_, at) => set(`${client}:${at}`, VALUE.subarray(0, 20_000))).flat();

  test.each<[string, (client: number) => Parameters<typeof succeeds>]>([
    ["write 1 MB each", (client) => [respPort(1), [...set(`${client}`), "QUIT\r\n"], "+OK"]],
    ["read 1 MB each", () => [respPort(1), ["GET large\r\nQUIT\r\n"], "$1000000"]],
    ["read 1 MB each after a missing key", () => [respPort(1), ["GET none\r\nGET large\r\nQUIT\r\n"], "$-1"]],
    [
      "write through all members",
      (client) => [respPort(1 + (client % 3)), [...set(`${client}`), "QUIT\r\n"], "+OK"],
    ],
    ["pipeline 1 MB of writes each", (client) => [respPort(1), [...pipeline(client), "QUIT\r\n"], "+OK"]],
    [
      "write 1 MB each over HTTP",
      (client) => [httpPort(1), http("PUT", `http-${client}`, VALUE), "HTTP/1.1 20"],
    ],
    ["read 1 MB each over HTTP", () => [httpPort(1), http("GET", "large"), "HTTP/1.1 200"]],
    ["read 1 MB each as JSON", () => [httpPort(1), batch({ op: "get", key: "large" }), "HTTP/1.1 200"]],
  ])(`while ${CLIENTS} clients %s`, async (_title, requestOf) => {
    for (let burst = 0; burst < BURSTS; burst++) {
      const requests = Array.from({ length: CLIENTS }, (_, client) => requestOf(client));
      await Promise.all(requests.map(([port, request]) => exchange(port, request)));
      await succeeds(...requestOf(0));
    }
    expectWithinLimit();
  });

  test.each<[string, number, Request]>([
    ["are idle", 3_000, []],
    ["never finish a write", CLIENTS, set("unfinished").slice(0, -1)],
    ["never read their replies", CLIENTS, ["GET large\r\n".repeat(20)]],
  ])("while many clients %s", async (_, count, request) => {
    const sockets = Array.from({ length: count }, () => send(respPort(1), request));
    onTestFinished(() => sockets.forEach((socket) => socket.destroy()));
    await Promise.all(sockets.map((socket) => once(socket, "connect")));
    for (let round = 0; round < 20; round++)
      await succeeds(respPort(1), [...set("other"), "QUIT\r\n"], "+OK");
    expectWithinLimit();
  });
});
