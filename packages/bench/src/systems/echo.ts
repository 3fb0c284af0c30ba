/** Starts the echo server, a single Node process that shows the most that a load tool can send. */
import { fileURLToPath } from "node:url";
import { nodeProcess } from "./node-process.ts";
import { readyOrStopped, stopAll, type Ground, type System } from "./system.ts";

const script = fileURLToPath(new URL("../echo/main.js", import.meta.url));

export async function startEcho({ work, ports }: Ground): Promise<System> {
  const port = await ports.one();
  const processes = [nodeProcess(work, "echo", [script, String(port)])];
  await readyOrStopped(processes, async () => {
    await Promise.all(processes.map((server) => server.saysReady()));
  });
  return {
    name: "echo",
    version: `Node ${process.versions.node}`,
    ports: [port],
    processes,
    stop: () => stopAll(processes),
  };
}
