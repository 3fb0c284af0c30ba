/** `kvorum explain KEY`: shows the versions that each replica of a key holds. */
import type { Command } from "commander";
import type { AdminAnswers } from "@kvorum/server/admin-answers";
import { askAdmin } from "../client/ask.ts";
import { ADMIN_MS } from "../client/each-member.ts";
import { EXIT, type ExitCode } from "../shell/failure.ts";
import { withKeyOptions, type KeyOptions } from "../shell/options.ts";
import { expiryText, outcomeText } from "../output/printable.ts";
import { serversToAsk } from "./servers.ts";
import { table } from "../output/table.ts";
import { printJson, type Terminal } from "../shell/terminal.ts";

type ViewRow = AdminAnswers["EXPLAIN"]["views"][number];

const JOIN_NOTE = `
The versions are siblings that different regions wrote concurrently. Under the 'merge' policy, reads return the merged value (see kvorum get). The next write or a background task stores that value, so no action is needed.`;

export function addExplain(program: Command, terminal: Terminal, done: (code: ExitCode) => void): void {
  withKeyOptions(program.command("explain <key>"))
    .summary("show the versions of a key on each replica")
    .description(
      "Show where a key is stored and which versions each replica holds. Exits with 1 if the replicas differ or any replica does not respond.",
    )
    .action(async (key: string, options: KeyOptions) => {
      const servers = serversToAsk({ server: options.server ?? null, dir: options.dir, env: terminal.env });
      const { value: explanation, json } = await askAdmin(
        servers,
        ADMIN_MS,
        "EXPLAIN",
        [key],
        options.namespace,
      );
      if (options.json === true) printJson(terminal, json);
      else terminal.out(explanationText(key, explanation));
      done(explanation.equal ? EXIT.yes : EXIT.no);
    });
}

function explanationText(key: string, explanation: AdminAnswers["EXPLAIN"]): string {
  const { slot, partition, epoch, views, equal, merged } = explanation;
  const rows = views.flatMap(viewRows);
  const title = `${key}: slot ${slot}, partition ${partition}, epoch ${epoch}`;
  const answered = views.filter(({ code }) => code === "OK").length;
  let summary = `All ${views.length} replicas are in sync.`;
  if (!equal && answered < views.length) summary = `${answered} of ${views.length} replicas responded.`;
  else if (!equal) summary = "The replicas differ; the next write to the key will bring them back in sync.";
  if (merged) summary += JOIN_NOTE;
  return `${title}\n\n${table(["replica", "version", "kind", "expires"], rows)}\n${summary}\n${ballotsText(views)}`;
}

/** Table of each replica's Paxos state. Empty unless the key has been written conditionally. */
function ballotsText(views: readonly ViewRow[]): string {
  const rows = views.flatMap(({ name, acceptor }) => {
    if (acceptor === null || acceptor.promised === "-") return [];
    return [[name, acceptor.promised, acceptor.accepted, acceptor.unfinished ? "unfinished" : ""]];
  });
  return rows.length === 0
    ? ""
    : `\nConditional writes:\n${table(["replica", "promised", "accepted", ""], rows)}`;
}

function viewRows({ name, code, versions }: ViewRow): string[][] {
  if (versions.length === 0) return [[name, code === "OK" ? "not found" : outcomeText(code)]];
  return versions.map(({ dot, kind, type, expiryMs }, index) => [
    index === 0 ? name : "",
    dot,
    type ?? kind,
    expiryText(expiryMs),
  ]);
}
