/** Starts the three servers of the floor (`floor-main.ts`). */
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { targetOf } from "../open-loop/plan.ts";
import type { RunResources } from "../processes/run-resources.ts";
import { ask } from "./ask.ts";
import type { DataSize, System } from "./system.ts";

const main = fileURLToPath(new URL("floor-main.js", import.meta.url));

export async function startFloor(resources: RunResources, { valueBytes }: DataSize): Promise<System> {
  const ports = resources.ports(3);
  const processes = ports.map((_, index) => {
    const name = `floor-${index + 1}`;
    const numbers = [valueBytes, ...ports.slice(index), ...ports.slice(0, index)].map(String);
    return resources.node(name, [main, join(resources.make(name), "journal"), ...numbers]);
  });
  const isFullyUp = async (): Promise<void> => {
    for (const [index, server] of processes.entries())
      await server.answers(async () => (await ask(ports[index] ?? 0, "PING")) !== null);
  };
  await isFullyUp();
  return {
    name: "floor",
    version: `Node ${process.versions.node}`,
    target: targetOf(ports),
    processes,
    isFullyUp,
  };
}
