/** The confirmation that every irreversible command requires. */
import type { Command } from "commander";
import { EXIT, Failure } from "./failure.ts";

export interface ConfirmationOptions {
  readonly yes?: true;
}

export function withConfirmation(command: Command): Command {
  return command.option(
    "--yes",
    "confirm an irreversible operation; without --yes, the command only reports what would be lost",
  );
}

/** The error of an irreversible command without `--yes`. `loss` says what would be lost, one sentence for each line. */
export function unconfirmed(loss: readonly string[]): Failure {
  const text = ["this cannot be undone and requires confirmation; nothing was changed.", ...loss].join(
    "\n  ",
  );
  return new Failure(EXIT.refused, "UNCONFIRMED", text, "to proceed, run the command again with --yes");
}

/** The consequence of abandoning members, regardless of what they store. */
export function abandonWarning(names: readonly string[]): string {
  return `${names.join(", ")} would be permanently barred from rejoining, even with intact disks. Acknowledged writes that no other member has would be lost, including changes of users and passwords.`;
}
