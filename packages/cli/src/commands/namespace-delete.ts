/** `kvorum namespace delete`. */
import type { Command } from "commander";
import { deletionProblem } from "@kvorum/core/terms";
import type { AdminAnswers } from "@kvorum/server/admin-answers";
import { ask, askAdmin } from "../client/ask.ts";
import { ADMIN_MS } from "../client/each-member.ts";
import { withConfirmation, unconfirmed, type ConfirmationOptions } from "../shell/confirmation.ts";
import { Failure, usage } from "../shell/failure.ts";
import { withCommonOptions, type CommonOptions } from "../shell/options.ts";
import { printJson, type Terminal } from "../shell/terminal.ts";
import { serversToAsk } from "./servers.ts";

/** The member's own timeout is shorter, so it answers first. */
const DELETE_MS = 60_000;

export function addDelete(namespace: Command, terminal: Terminal): void {
  withConfirmation(withCommonOptions(namespace.command("delete")))
    .summary("delete a namespace and all its data")
    .description(
      "Delete a namespace, its keys, and its feeds in all regions. Its name and database number can be reused immediately. Members free the disk space in the background.",
    )
    .argument("<name>")
    .action(async (name: string, options: CommonOptions & ConfirmationOptions) => {
      const servers = serversToAsk({ server: options.server ?? null, dir: options.dir, env: terminal.env });
      const { value: all, server } = await askAdmin(servers, ADMIN_MS, "NAMESPACES");
      const found = all.find((each) => each.name === name);
      if (found === undefined)
        throw usage(
          `there is no namespace ${name}; nothing was changed`,
          "list the namespaces with: kvorum namespace list",
        );
      const problem = deletionProblem(all, found);
      if (problem !== null) throw usage(problem);
      if (options.yes !== true) throw unconfirmed(lossOf(found, await keysText(server, name)));
      const { json } = await askAdmin([server, ...servers], DELETE_MS, "DELETE-NAMESPACE", [
        name,
        String(found.id),
      ]);
      if (options.json === true) return printJson(terminal, json);
      terminal.out(`namespace ${name} is deleted; members free its disk space in the background\n`);
    });
}

/** The keys cannot be counted if the member's region does not serve the namespace, or the user may not read it. */
async function keysText(server: string, namespace: string): Promise<string> {
  try {
    const { reply } = await ask([server], {
      name: "DBSIZE",
      words: [],
      namespace,
      timeoutMs: ADMIN_MS,
      repeatable: true,
    });
    return typeof reply === "number"
      ? `all its keys (about ${reply.toLocaleString("en-US")})`
      : "all its keys";
  } catch (error) {
    if (error instanceof Failure) return "all its keys";
    throw error;
  }
}

function lossOf({ name, database }: AdminAnswers["DELETE-NAMESPACE"], keys: string): string[] {
  return [
    `Namespace ${name} would be deleted in every region, with ${keys}, its conflict ledger entries, and its feeds. Only a backup could bring the keys back.`,
    `Connections that use it${database === null ? "" : ` (database ${database})`} would get errors.`,
    `ACL rules that name ${name} would remain, and apply to a new namespace with that name.`,
  ];
}
