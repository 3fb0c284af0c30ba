import { once } from "node:events";
import { createServer, type AddressInfo } from "node:net";
import { expect, it } from "vitest";
import { Flood, type FloodShape } from "./flood.ts";

/** Floods a server with requests of one letter until `count` have arrived. It answers the first `answers` of them. */
async function received(shape: FloodShape, count: number, answers: number): Promise<string> {
  let all = "";
  const server = createServer((socket) => {
    socket.on("error", () => undefined);
    socket.on("data", (bytes) => {
      for (const letter of String(bytes)) if ((all += letter).length <= answers) socket.write("+OK\r\n");
      if (all.length >= count) server.emit("enough");
    });
  });
  await once(server.listen(0, "127.0.0.1"), "listening");
  const { port } = server.address() as AddressInfo;
  await new Flood(["a", "b", "c"]).during([port], shape, () => once(server, "enough"));
  server.close();
  return all;
}

it("a closed loop replaces answered requests", async () => {
  expect(await received({ connections: 1, depth: 4 }, 7, 3)).toBe("abcabca");
});

it("an open loop keeps sending without replies, and never exceeds its rate", async () => {
  const startMs = performance.now();
  const all = await received({ connections: 3, perSecond: 10_000 }, 1_000, 0);
  expect(all.length).toBeLessThanOrEqual(10 * (performance.now() - startMs) + 1);
});
