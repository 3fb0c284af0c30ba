/** `kvorum tour`: shows the design at work on a cluster of its own. */
import type { Command } from "commander";
import type { Terminal } from "../shell/terminal.ts";
import type { RunCommand } from "../tour/stage.ts";

/** `run` executes the `kvorum` commands that the tour shows. */
export function addTour(program: Command, terminal: Terminal, run: RunCommand): void {
  program
    .command("tour")
    .summary("watch quorums, hints, siblings and repair at work")
    .description(
      "Show how kvorum works in nine steps, on a temporary cluster that is removed afterward. Takes about a minute. Exits with 1 if the cluster does not behave as the tour says.",
    )
    .option("--pause", "wait for Enter after each step, so that you can use the web console or redis-cli")
    .action(async (options: { readonly pause?: true }) => {
      const { runTour } = await import("../tour/run-tour.ts");
      await runTour(options.pause === true, terminal, run);
    });
}
