/** Test helpers: an HTTP frontend beside a RESP frontend, backed by a `MemoryMember`, and a client that works with raw bytes. */
import { once } from "node:events";
import { connect, type Socket } from "node:net";
import { onTestFinished, vi } from "vitest";
import { type FrontendParts, type TestFrontend, startFrontend } from "../resp/resp-server.fixture.ts";
import { Gate } from "./gate.ts";
import type { HttpLimits } from "./limits.ts";
import { HttpServer } from "./server.ts";

export function makeHttp(
  { member, server: resp, events }: Omit<TestFrontend, "port">,
  limits: Partial<HttpLimits> = {},
) {
  const metrics = vi.fn<() => Promise<string>>(async () => "kvorum_up 1\n");
  const gate = new Gate(resp);
  const server = new HttpServer({
    member,
    gate,
    metrics,
    events: resp.events,
    limits: { lookEveryMs: 20, ...limits },
  });
  onTestFinished(() => server.close());
  return { member, resp, gate, server, events, metrics };
}

export async function startHttp(limits: Partial<HttpLimits> = {}, parts: FrontendParts = {}) {
  const made = makeHttp(await startFrontend(parts), limits);
  return { ...made, port: await made.server.listen("127.0.0.1", 0) };
}

/** Sends raw bytes. `text` returns what has been received, and `all` resolves to it once the server closes the connection. */
export async function raw(
  port: number,
  sent: string,
): Promise<{ socket: Socket; text: () => string; all: Promise<string> }> {
  const socket = connect(port, "127.0.0.1");
  onTestFinished(() => void socket.destroy());
  await once(socket, "connect");
  let received = "";
  socket.on("data", (chunk: Buffer) => (received += chunk.toString("latin1")));
  socket.on("error", () => undefined);
  const all = new Promise<string>((resolve) => socket.once("close", () => resolve(received)));
  socket.write(sent, "latin1");
  return { socket, text: () => received, all };
}

export const answerTo = async (port: number, text: string): Promise<string> => (await raw(port, text)).all;

export function get(port: number, path: string, init: RequestInit = {}): Promise<Response> {
  return fetch(`http://127.0.0.1:${port}${path}`, init);
}
