/** `kvorum dev`: runs a local cluster. */
import { type Command, InvalidArgumentError } from "commander";
import { DEFAULT_LIMITS } from "@kvorum/core/for-clients";
import { MEMBERS_MAX, PORT_BASE_MAX, readNamespace, type DevNamespace } from "../dev/settings.ts";
import { withConfirmation } from "../client/confirmation.ts";
import type { ExitCode } from "../shell/failure.ts";
import { wholeNumber } from "../shell/options.ts";
import type { Terminal } from "../shell/terminal.ts";
import { addDevControl } from "./dev-control.ts";
import type { DevOptions } from "../dev/run-dev.ts";

function partitionCount(text: string): number {
  const count = wholeNumber(DEFAULT_LIMITS.partitionsMin, DEFAULT_LIMITS.partitionsMax)(text);
  if ((count & (count - 1)) !== 0) throw new InvalidArgumentError("Expected a power of two.");
  return count;
}

export function addDev(program: Command, terminal: Terminal, done: (code: ExitCode) => void): void {
  const dev = withConfirmation(program.command("dev"))
    .summary("run a local development cluster")
    .description("Run a local development cluster until you press Ctrl-C. Data is preserved between runs.")
    .option(
      "--demo",
      "generate light traffic on the demo:* keys to populate the console; with several regions, also update a counter and a cart in a namespace named demo, whose merge policy enforces conditions only within each region",
    )
    .option("--members <n>", "number of members per region (default: 3)", wholeNumber(1, MEMBERS_MAX))
    .option("--zones <n>", "number of zones (default: 3)", wholeNumber(1, MEMBERS_MAX))
    .option("--regions <n>", "number of regions (default: 1)", wholeNumber(1, DEFAULT_LIMITS.regionsMax))
    .option("--partitions <n>", "initial number of partitions, a power of two (default: 256)", partitionCount)
    .option("--wan-latency-ms <ms>", "simulated round-trip time between regions", wholeNumber(0, 10_000), 0)
    .option(
      "--namespace <name:policy>",
      "create an additional namespace, or choose the policy of the namespace default (repeatable)",
      (text, before: readonly DevNamespace[] | undefined) => [...(before ?? []), readNamespace(text)],
    )
    .option("--dir <dir>", "directory for the cluster's data", ".kvorum")
    .option("--clean", "delete the existing data and start a new cluster; requires --yes")
    .option(
      "--port-base <port>",
      "base for port numbers: member N uses base+N for Redis clients, base+100+N for HTTP, and base+200+N for peers (default: 7400)",
      wholeNumber(1, PORT_BASE_MAX),
    )
    .option("--allow-flush", "enable FLUSHALL, and FLUSHDB in every database")
    .option("--secure", "enable TLS and require a generated password")
    .action(async (options: DevOptions) => {
      const { runDev } = await import("../dev/run-dev.ts");
      done(await runDev(options, (text) => terminal.out(text)));
    });
  addDevControl(dev, terminal);
}
