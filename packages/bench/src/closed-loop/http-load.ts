/**
 * Reads the keys that `redis-benchmark` has written over HTTP, one request at a time on each connection. It uses bare sockets,
 * because Node's HTTP client would take more CPU than the servers that it measures.
 */
import { once } from "node:events";
import { connect, type Socket } from "node:net";
import { Prng } from "@kvorum/core";
import { BenchFailure } from "../processes/failure.ts";
import { keepInFlight } from "./in-flight.ts";
import type { RespLoad, Throughput } from "./redis-benchmark.ts";

export async function runHttpLoad(
  { connections, keys }: RespLoad,
  ports: readonly number[],
  operations: number,
): Promise<Throughput> {
  const sockets = Array.from({ length: connections }, (_, at) =>
    connect({ port: ports[at % ports.length] ?? 0, host: "127.0.0.1", noDelay: true }),
  );
  const random = new Prng(operations);
  try {
    await Promise.all(sockets.map((socket) => once(socket, "connect")));
    const idle = sockets.map(askerOf);
    return await keepInFlight(connections, operations, async () => {
      const ask = idle.pop();
      if (ask === undefined) throw new BenchFailure("LOAD", "no connection is free");
      await ask(`key:${String(random.below(keys)).padStart(12, "0")}`);
      idle.push(ask);
    });
  } finally {
    for (const socket of sockets) socket.destroy();
  }
}

function askerOf(socket: Socket): (key: string) => Promise<void> {
  let text = "";
  let end: ((failure: string) => void) | null = null;
  socket.on("error", () => undefined).on("close", () => end?.("the connection was closed"));
  socket.on("data", (chunk: Buffer) => {
    text += chunk.toString("latin1");
    const bodyAt = text.indexOf("\r\n\r\n") + 4;
    if (bodyAt < 4 || text.length < bodyAt + Number(/content-length: (\d+)/.exec(text)?.[1])) return;
    // As with `redis-benchmark`, a key that was never written is no error.
    end?.(/^HTTP\/1\.1 (200|300|404)/.test(text) ? "" : text);
    text = "";
  });
  return (key) =>
    new Promise((resolve, reject) => {
      end = (failure) =>
        failure === "" ? resolve() : reject(new BenchFailure("LOAD", `GET over HTTP: ${failure}`));
      socket.write(`GET /v1/kv/default/${key} HTTP/1.1\r\nHost: localhost\r\n\r\n`);
    });
}
