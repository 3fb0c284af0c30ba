/** `kvorum backup`: runs a backup, and looks into its archive. See docs/backup.md. */
import { writeFileSync } from "node:fs";
import { dirname } from "node:path";
import { syncDirectory } from "@kvorum/server/durable-files";
import { type Command, Option } from "commander";
import type { RunOptions } from "../archive/run-backup.ts";
import { type ConfirmationOptions, unconfirmed, withConfirmation } from "../shell/confirmation.ts";
import { EXIT, type ExitCode, Failure, usage, wordsOf } from "../shell/failure.ts";
import {
  type CommonOptions,
  type KeyOptions,
  duration,
  instant,
  slotRange,
  withCommonOptions,
} from "../shell/options.ts";
import type { Terminal } from "../shell/terminal.ts";
import { type ArchiveOptions, archiveOf, withArchiveOptions, withLink } from "./archive-options.ts";

const DAY_MS = 86_400_000;

export function addBackup(program: Command, terminal: Terminal, done: (code: ExitCode) => void): void {
  const backup = program
    .command("backup")
    .description("back the cluster up continuously, and look into the archive");
  withCommonOptions(backup.command("run"))
    .summary("follow a region's changes into an archive")
    .description(
      "follow the changes of one region into an archive, until this is ended; the same command continues",
    )
    .requiredOption("--to <archive>", "a directory, or s3://BUCKET/PREFIX")
    .addOption(
      new Option("--keep <duration>", "how far back restores must reach")
        .argParser(duration("10s", "36500d"))
        .default(14 * DAY_MS, "14d"),
    )
    .addOption(
      new Option("--every <duration>", "how often changes are stored")
        .argParser(duration("1s", "10s"))
        .default(10_000, "10s"),
    )
    .option("--recipient <key...>", "encrypt a new archive for these public keys of age")
    .option("--identity <file>", "a private key, for daily drills of an encrypted archive")
    .option("--slots <first-last>", "only these slots, to divide the work", slotRange)
    .action(async (options: CommonOptions & RunOptions) => {
      const { runBackup } = await import("../archive/run-backup.ts");
      await withLink(options, terminal, (link) => runBackup(link, options, terminal));
    });
  withCommonOptions(withArchiveOptions(backup.command("verify")))
    .summary("check all objects, and list what can be restored")
    .description("check all objects, and list the periods that can be restored; exits 1 if anything is wrong")
    .option("--namespace <name>", "the periods of this one only")
    .option("--drill", "also restore some keys in memory, and compare them with the cluster")
    .action(async (options: KeyOptions & ArchiveOptions & { drill?: true }) => {
      const [{ verifyArchive }, archive] = await Promise.all([
        import("../archive/inspect-archive.ts"),
        archiveOf(options, terminal),
      ]);
      done(
        await (options.drill === true
          ? withLink(options, terminal, (link) => verifyArchive(archive, link, options, terminal))
          : verifyArchive(archive, null, options, terminal)),
      );
    });
  addInspection(backup, terminal, done);
  withConfirmation(withCommonOptions(backup.command("forget")))
    .summary("stop keeping journals for a backup that has ended")
    .description("stop keeping journals for a backup that has ended for good; its archive stays as it is")
    .argument("<name>", "as in kvorum status")
    .action((name: string, options: CommonOptions & ConfirmationOptions) => forget(name, options, terminal));
  backup
    .command("key")
    .description("write a new private key to a file, and print its public key")
    .argument("<file>", "must not exist")
    .action((file: string) => makeKey(file, terminal));
}

function addInspection(backup: Command, terminal: Terminal, done: (code: ExitCode) => void): void {
  withArchiveOptions(backup.command("log"))
    .summary("puts and deletes in each second")
    .description(
      "puts and deletes in each second, to find out when something began; ten minutes unless both ends are given",
    )
    .option("--since <time>", "such as 2026-03-01T14:00:00Z", instant)
    .option("--until <time>", "else the end of the archive", instant)
    .option("--namespace <name>", "only keys of this one")
    .option("--json", "print JSON")
    .action(async (options: ArchiveOptions & { since?: number; until?: number }) => {
      const { printLog } = await import("../archive/inspect-archive.ts");
      await printLog(await archiveOf(options, terminal), options, terminal);
    });
  withArchiveOptions(backup.command("history"))
    .summary("the values that a key has had")
    .description("the values that a key has had; exits 1 if the archive has nothing of it")
    .argument("<key>")
    .option("--namespace <name>", "whose key (default)")
    .option("--json", "print JSON")
    .action(async (key: string, options: ArchiveOptions & { namespace?: string }) => {
      const { printHistory } = await import("../archive/inspect-archive.ts");
      done(await printHistory(await archiveOf(options, terminal), Buffer.from(key), options, terminal));
    });
}

function forget(
  name: string,
  options: CommonOptions & ConfirmationOptions,
  terminal: Terminal,
): Promise<void> {
  return withLink(options, terminal, async (link) => {
    const { readers = [] } = await link.topology();
    const backups = readers.flatMap(
      (reader) =>
        /^backup:([^.]*)/
          .exec(reader.name)
          ?.slice(1)
          .map((id) => ({ ...reader, id })) ?? [],
    );
    const own = backups.filter(({ id }) => id === name);
    const known = [...new Set(backups.map(({ id }) => id))].join(", ") || "none";
    if (own.length === 0)
      throw new Failure(EXIT.no, "ABSENT", `there is no backup ${name}; the cluster has: ${known}`);
    if (options.yes !== true)
      throw unconfirmed([
        `Members would delete the changes that backup ${name} has not read yet. If it ran again, its archive would have a gap.`,
      ]);
    for (const reader of own) await link.admin("REMOVE-BACKUP", reader.name, reader.region);
    terminal.out(
      options.json === true
        ? `${JSON.stringify({ forgotten: name })}\n`
        : `members keep nothing for backup ${name} any more, unless it runs again\n`,
    );
  });
}

async function makeKey(file: string, terminal: Terminal): Promise<void> {
  const { generateX25519Identity, identityToRecipient } = await import("age-encryption");
  const identity = await generateX25519Identity();
  const recipient = await identityToRecipient(identity);
  try {
    writeFileSync(file, `# public key: ${recipient}\n${identity}\n`, {
      flag: "wx",
      mode: 0o600,
      flush: true,
    });
    // An archive that is encrypted for this key cannot be read without it.
    syncDirectory(dirname(file));
  } catch (error) {
    throw usage(`${file} cannot be made: ${wordsOf(error)}`);
  }
  terminal.out(`${recipient}\n`);
}
