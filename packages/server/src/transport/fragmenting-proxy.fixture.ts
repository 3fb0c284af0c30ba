/** A TCP proxy that forwards data in separate writes of random length, so that messages arrive fragmented. */
import { once } from "node:events";
import { type AddressInfo, type Socket, connect, createServer } from "node:net";
import { setImmediate as nextIteration } from "node:timers/promises";
import type { Address } from "@kvorum/core";
import { Prng } from "@kvorum/core/testing";
import { onTestFinished } from "vitest";

/** Starts the proxy for the duration of a test. `counts` has its connections and its writes so far. */
export async function fragmentingProxy(target: () => Address, seed: number) {
  const random = new Prng(seed);
  const counts = { connections: 0, pieces: 0 };
  const sockets: Socket[] = [];
  const forward = async (from: Socket, to: Socket): Promise<void> => {
    for await (const chunk of from as AsyncIterable<Buffer>)
      for (let at = 0; at < chunk.length; counts.pieces++) {
        const length = 1 + random.below(random.below(3) === 0 ? 50 : 20_000);
        await new Promise((resolve) => to.write(chunk.subarray(at, at + length), resolve));
        await nextIteration();
        at += length;
      }
    to.destroy();
  };
  const server = createServer({ noDelay: true }, (near) => {
    counts.connections++;
    const far = connect({ ...target(), noDelay: true });
    sockets.push(near, far);
    forward(near, far).catch(() => far.destroy());
    forward(far, near).catch(() => near.destroy());
  });
  await once(server.listen(0, "127.0.0.1"), "listening");
  onTestFinished(() => {
    for (const socket of sockets) socket.destroy();
    server.close();
  });
  return { counts, at: { host: "127.0.0.1", port: (server.address() as AddressInfo).port } };
}
