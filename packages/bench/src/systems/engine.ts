/** Starts the process that benchmarks one member's storage without a network. */
import { fileURLToPath } from "node:url";
import { nodeProcess } from "./node-process.ts";
import { readyOrStopped, stopAll, type Ground, type System } from "./system.ts";

const script = fileURLToPath(new URL("../engine/main.js", import.meta.url));

export async function startEngine({ work }: Ground): Promise<System> {
  const processes = [nodeProcess(work, "engine", [script, work.make("engine")])];
  await readyOrStopped(processes, async () => {
    await Promise.all(processes.map((server) => server.saysReady()));
  });
  return {
    name: "engine",
    version: `Node ${process.versions.node}`,
    ports: [],
    processes,
    stop: () => stopAll(processes),
  };
}
