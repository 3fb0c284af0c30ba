/** A server with scripted replies, for testing how the CLI handles slow or failing members. */
import { once } from "node:events";
import { type AddressInfo, createServer } from "node:net";
import { onTestFinished } from "vitest";

/**
 * Starts a fake member and returns its address. `answer` maps a command's name to the raw reply: null closes the
 * connection, and "" sends nothing.
 */
export async function fake(answer: (command: string) => string | null): Promise<string> {
  const server = createServer((socket) => {
    socket.on("error", () => {});
    socket.on("data", (chunk) => {
      const name = chunk.toString("latin1").split("\r\n")[2]?.toLowerCase() ?? "";
      const bytes = answer(name);
      if (bytes === null) socket.destroy();
      else socket.write(bytes);
    });
  });
  onTestFinished(() => new Promise<void>((resolve) => server.close(() => resolve())));
  await once(server.listen(0, "127.0.0.1"), "listening");
  return `127.0.0.1:${(server.address() as AddressInfo).port}`;
}
