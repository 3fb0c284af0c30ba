/**
 * Asks before a command destroys or overwrites data.
 *
 * The command's preview must say what would be lost and whether a backup could undo it. The name of the
 * cluster is added, because the same command line can reach another one tomorrow. The answer is a flag and
 * not a prompt, so that a script and a person take the same path.
 */
import type { Command } from "commander";
import { refusal } from "../shell/failure.ts";
import { clusterAt } from "./previews.ts";

export interface ConfirmationOptions {
  readonly yes?: boolean | undefined;
  /** Absent if the command changes only local files, which its effects then name. */
  readonly servers?: readonly string[];
}

/** The effects of an irreversible operation, in complete sentences. */
export interface Preview {
  /** The data that would be lost or overwritten, and its amount. */
  readonly effects: readonly string[];
  /** Whether a backup could undo the operation. */
  readonly backup: string;
}

export const NOT_IN_BACKUP = "A backup could not undo this.";

/** The preview of a change that keeps all keys. Null if it has no other effects either. */
export function withoutLostKeys(effects: readonly string[]): Preview | null {
  const backup = "No keys would be lost, and existing archives could still be restored.";
  return effects.length === 0 ? null : { effects, backup };
}

export function withConfirmation(command: Command): Command {
  return command.option(
    "--yes",
    "confirm an irreversible operation; without --yes, the command only reports what would be lost",
  );
}

/**
 * Resolves if the operation may proceed: with `--yes`, or if `previewOf` returns null because nothing would
 * be lost. Otherwise rejects with a `Failure` that has the code `UNCONFIRMED` and contains the preview.
 */
export async function confirm(
  { yes, servers }: ConfirmationOptions,
  previewOf: () => Preview | null | Promise<Preview | null>,
): Promise<void> {
  const preview = yes === true ? null : await previewOf();
  if (preview === null) return;
  const target = servers === undefined ? [] : [`The target is ${await clusterAt(servers)}.`];
  const lines = [
    "this requires confirmation; nothing was changed.",
    ...target,
    ...preview.effects,
    preview.backup,
  ];
  const next = "to proceed, run the command again with --yes";
  throw refusal("UNCONFIRMED", lines.join("\n  "), next);
}
