/** `kvorum restore`, `import`, `export` and `feed`. See docs/backup.md. */
import { type Command, InvalidArgumentError, Option } from "commander";
import type { ImportOptions } from "../transfer/import-redis.ts";
import type { FeedOptions } from "../transfer/print-feed.ts";
import type { RestoreOptions } from "../transfer/restore.ts";
import { withConfirmation } from "../shell/confirmation.ts";
import { type ExitCode, usage } from "../shell/failure.ts";
import {
  type CommonOptions,
  instant,
  slotRange,
  withCommonOptions,
  withKeyOptions,
} from "../shell/options.ts";
import type { Terminal } from "../shell/terminal.ts";
import { type ArchiveOptions, archiveOf, withArchiveOptions, withLink } from "./archive-options.ts";

interface RestoreChoices extends CommonOptions, ArchiveOptions, RestoreOptions {
  readonly at?: number | "latest";
  readonly undo?: { readonly fromMs: number; readonly toMs: number };
  readonly yes?: true;
}

export function addTransfers(program: Command, terminal: Terminal, done: (code: ExitCode) => void): void {
  addRestore(program, terminal, done);
  withKeyOptions(program.command("import"))
    .summary("copy keys from Redis, or from an export")
    .description(
      "copy keys from a Redis server or cluster, or from a file of kvorum export; keys that exist are overwritten",
    )
    .argument(
      "<source>",
      "redis://[USER:PASSWORD@]HOST[:PORT][/DB], rediss://…, a file, or - for standard input",
    )
    .option("--follow", "then copy every change of Redis too, until Ctrl-C")
    .option("--skip-unsupported", "go on although Redis has keys of other types, or too large ones; exits 6")
    .action(async (source: string, options: CommonOptions & ImportOptions) => {
      if (!/^rediss?:\/\//.test(source)) {
        if (options.follow === true || options.skipUnsupported === true)
          throw usage("--follow and --skip-unsupported are for redis:// only");
        const { importFile } = await import("../transfer/files.ts");
        return done(await withLink(options, terminal, (link) => importFile(link, source, options, terminal)));
      }
      const [{ importRedis }, { redisPlaceOf }] = await Promise.all([
        import("../transfer/import-redis.ts"),
        import("../transfer/redis-source.ts"),
      ]);
      const place = redisPlaceOf(source, terminal.env);
      done(await withLink(options, terminal, (link) => importRedis(link, place, options, terminal)));
    });
  withKeyOptions(program.command("export"))
    .summary("print all keys with their values")
    .description(
      "print all keys of a namespace with their values and expiries; keys that change meanwhile are printed in some state",
    )
    .addOption(
      new Option("--format <format>", "a key in each line, or commands for redis-cli --pipe")
        .choices(["ndjson", "resp"])
        .default("ndjson"),
    )
    .option("--prefix <text>", "only keys that begin so")
    .option("--slots <first-last>", "only these slots, to divide the work", slotRange)
    .action(async (options: CommonOptions & RestoreOptions & { format: string }) => {
      const { exportKeys } = await import("../transfer/files.ts");
      done(await withLink(options, terminal, (link) => exportKeys(link, options, terminal)));
    });
  withConfirmation(withKeyOptions(program.command("feed")))
    .summary("print the keys that change, resumably")
    .description(
      "print the state of each key that changes, as NDJSON, from where the feed's last reader stopped",
    )
    .argument("<name>", "1 to 64 letters, digits, dots, dashes or underscores")
    .option("--create", "only create the feed, with the changes from now on")
    .option("--snapshot", "with --create: begin with all keys that exist")
    .option("--match <pattern>", "with --create: only keys that match, as in SCAN")
    .option("--slots <first-last>", "with --create: only these slots", slotRange)
    .addOption(
      new Option(
        "--exec <command>",
        "give each batch to this shell command, and acknowledge it if that exits with 0",
      ).conflicts(["create", "drop"]),
    )
    .addOption(
      new Option("--drop", "remove the feed, with its unread changes; needs --yes").conflicts("create"),
    )
    .action(async (name: string, options: CommonOptions & FeedOptions) => {
      if (options.create !== true && (options.snapshot ?? options.match ?? options.slots) !== undefined)
        throw usage("--snapshot, --match and --slots go with --create");
      const { runFeed } = await import("../transfer/print-feed.ts");
      await withLink(options, terminal, (link) => runFeed(link, name, options, terminal));
    });
}

function addRestore(program: Command, terminal: Terminal, done: (code: ExitCode) => void): void {
  withConfirmation(withCommonOptions(withArchiveOptions(program.command("restore"))))
    .summary("restore a backup to any instant, or take changes back")
    .description(
      "fill empty namespaces with the keys of an instant, or take back the changes of a period in place; the same command continues",
    )
    .option("--at <time>", "such as 2026-03-01T14:05:00Z, or latest", (text) =>
      text === "latest" ? text : instant(text),
    )
    .addOption(
      new Option("--undo <from..to>", "take back what changed in this time and not since; needs --yes")
        .argParser(periodOf)
        .conflicts(["at", "into"]),
    )
    .option("--namespace <name>", "only this one of the archive")
    .option("--into <name>", "the namespace to fill, if it is another")
    .option("--prefix <text>", "only keys that begin so")
    .option("--slots <first-last>", "only these slots, to divide the work", slotRange)
    .option("--incomplete", "take what the archive has, though writes and deletes may be missing")
    .action(async (options: RestoreChoices) => {
      const { at, undo: period } = options;
      if (at === undefined && period === undefined)
        throw usage("say --at TIME, --at latest or --undo FROM..TO");
      const archive = await archiveOf(options, terminal);
      const [{ restore }, { undo }] = await Promise.all([
        import("../transfer/restore.ts"),
        import("../transfer/undo.ts"),
      ]);
      done(
        await withLink(options, terminal, (link) =>
          period === undefined
            ? restore(link, archive, at ?? "latest", options, terminal)
            : undo(link, archive, period, options, terminal),
        ),
      );
    });
}

function periodOf(text: string): { readonly fromMs: number; readonly toMs: number } {
  const [fromMs = NaN, toMs = NaN, ...more] = text.split("..").map(instant);
  if (fromMs < toMs && more.length === 0) return { fromMs, toMs };
  throw new InvalidArgumentError("It must be an earlier and a later time, with two dots between them.");
}
