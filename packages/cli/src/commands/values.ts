/** `kvorum get`, `put` and `delete`. */
import { InvalidArgumentError, Option, type Command } from "commander";
import { DEFAULT_LIMITS, VALUE_BYTES_CEILING } from "@kvorum/core/for-clients";
import { shellWord } from "@kvorum/server/shell-word";
import { ask } from "../client/ask.ts";
import { EXIT, Failure, usage, type ExitCode, refusal } from "../shell/failure.ts";
import { readInput } from "../shell/input.ts";
import { replicasWanted, wholeNumber, withKeyOptions, type KeyOptions } from "../shell/options.ts";
import { expiryText, jsonValue, shownText, shownValue } from "../output/printable.ts";
import { ReplyMap } from "../client/reply-map.ts";
import { table } from "../output/table.ts";
import { printJson, type Terminal } from "../shell/terminal.ts";

interface GetOptions extends KeyOptions {
  readonly r?: string;
  readonly serial?: true;
  readonly raw?: true;
  readonly timeoutMs?: number;
}

interface WriteOptions extends KeyOptions {
  readonly w?: string;
  readonly context?: string;
  readonly durability?: string;
  readonly timeoutMs?: number;
  readonly ifPresent?: true;
  readonly ifValue?: string;
  readonly ifContext?: string;
}

interface PutOptions extends WriteOptions {
  readonly ttlMs?: number;
  readonly ifAbsent?: true;
}

/** Extra time to wait for a reply beyond the request's own timeout. */
const REPLY_GRACE_MS = 2000;
/** How long to wait for a read without `--timeout-ms`, before the next member is tried. */
const READ_MS = 8000;

export function addValues(program: Command, terminal: Terminal, done: (code: ExitCode) => void): void {
  withKeyOptions(program.command("get <key>"))
    .summary("print the value of a key")
    .description("Print the value of a key. Exits with 1 if the key does not exist.")
    .option(
      "--r <replicas>",
      "replicas that must respond: a number, 'one', 'quorum', 'local_quorum', 'each_quorum', or 'all'",
      replicasWanted,
    )
    .addOption(
      new Option(
        "--serial",
        "perform a linearizable read that sees all acknowledged conditional writes",
      ).conflicts("r"),
    )
    .addOption(new Option("--raw", "print the raw bytes without a trailing newline").conflicts("json"))
    .addOption(timeoutOption())
    .action(async (key: string, options: GetOptions) => done(await get(key, options, terminal)));
  withWriteOptions(program.command("put <key> [value]").alias("set"))
    .summary("set the value of a key")
    .description(
      "Set the value of a key and show which replicas acknowledged the write. Exits with 1 if a condition is not met.",
    )
    .addOption(condition("--if-absent", "apply only if the key does not exist"))
    .option("--ttl-ms <ms>", "time to live in milliseconds", wholeNumber(1, DEFAULT_LIMITS.ttlMsMax))
    .addHelpText("after", afterPut)
    .action(async (key: string, value: string | undefined, options: PutOptions, command: Command) =>
      done(await put(key, await valueOf(value, terminal, command), options, terminal)),
    );
  withWriteOptions(program.command("delete <key>").alias("del"))
    .summary("delete a key")
    .description(
      "Delete a key and show which replicas acknowledged the delete. Exits with 1 if the key did not exist.",
    )
    .action(async (key: string, options: WriteOptions) => done(await remove(key, options, terminal)));
}

const afterPut = `
If the value is omitted or is '-', it is read as raw bytes from standard input:
  kvorum put photo < photo.jpg         read it with: kvorum get photo --raw
  kvorum put balance -- -5             use -- if the value starts with a dash
  kvorum put lock ann --if-absent --ttl-ms 30000
  kvorum put lock ben --if-value ann

Conditional writes (--if-*) need at least a majority of the replicas, and cannot
be combined with --durability or --context.`;

/** Options that a condition excludes, because a conditional write is always decided by a majority. */
const PLAIN_WRITE_OPTIONS = ["context", "durability"];
const CONDITIONS = ["ifAbsent", "ifPresent", "ifValue", "ifContext"];

function condition(flags: string, description: string): Option {
  const option = new Option(flags, description);
  const others = CONDITIONS.filter((name) => name !== option.attributeName());
  return option.conflicts([...PLAIN_WRITE_OPTIONS, ...others]);
}

function timeoutOption(): Option {
  const parser = wholeNumber(1, DEFAULT_LIMITS.timeoutMsMax);
  return new Option("--timeout-ms <ms>", "request timeout in milliseconds").argParser(parser);
}

function withWriteOptions(command: Command): Command {
  return withKeyOptions(command)
    .option(
      "--w <replicas>",
      "replicas that must acknowledge: a number, 'one', 'quorum', 'local_quorum', 'each_quorum', or 'all'",
      replicasWanted,
    )
    .option(
      "--context <token>",
      "context token from get --json; overwrite only the values returned by that read",
      token,
    )
    .addOption(
      new Option(
        "--durability <kind>",
        "acknowledge once the write is on disk (fsync) or in the OS page cache (os)",
      ).choices(["fsync", "os"]),
    )
    .addOption(condition("--if-present", "apply only if the key exists"))
    .addOption(condition("--if-value <value>", "apply only if the key has this value"))
    .addOption(
      condition(
        "--if-context <token>",
        "apply only if the key has not changed since the read that returned this context",
      ).argParser(token),
    )
    .addOption(timeoutOption());
}

function token(text: string): string {
  if (/^[\x21-\x7e]+$/.test(text)) return text;
  throw new InvalidArgumentError(
    "Expected a context token from the output of get --json or of an earlier write.",
  );
}

/** Adds the advice to read from one replica, unless the read did that already or must be linearizable. */
function withSmallerQuorum(error: unknown, { r = "", serial }: GetOptions): unknown {
  if (!(error instanceof Failure) || error.code !== "QUORUM" || serial || ["1", "one"].includes(r))
    return error;
  return error.withNext(`to read one replica, whose value may be outdated, use --r one; ${error.next}`);
}

async function get(key: string, options: GetOptions, terminal: Terminal): Promise<ExitCode> {
  const serial = options.serial === true ? ["SERIAL"] : [];
  const words = [...pair("R", options.r), ...serial, ...pair("TIMEOUT", options.timeoutMs)];
  const answer = await send(options, "KV.GET", [key, ...words], true).catch((error: unknown) => {
    throw withSmallerQuorum(error, options);
  });
  const reply = new ReplyMap(answer, "the reply");
  const versions = reply.values();
  const context = reply.text("context");
  if (options.json === true) {
    const receipt = reply.map("receipt");
    printJson(terminal, {
      key,
      found: versions.length > 0,
      versions: versions.map(({ value, type, dot, expiryMs }) => ({
        ...jsonValue(value, type),
        dot,
        expiryMs,
      })),
      tombstones: reply.number("tombstones"),
      context,
      receipt: {
        r: receipt.number("r"),
        answered: receipt.numbers("answered"),
        servedBy: receipt.optionalText("served_by"),
        epoch: receipt.number("epoch"),
      },
    });
  } else if (versions.length > 1 && options.raw === true) {
    throw refusal(
      "CONFLICT",
      `${shownText(key)} has ${versions.length} concurrent values, but --raw can print only one`,
      "omit --raw to see the values and how to resolve them",
    );
  } else if (versions.length > 1) {
    const where = options.namespace === undefined ? "" : ` --namespace ${options.namespace}`;
    // A key that cannot be shown as it is, or that looks like an option, is left for the user to fill in.
    const word = shownText(key) === key && !key.startsWith("-") ? shellWord(key) : "KEY";
    const rows = versions.map(({ value, type, expiryMs }) => [
      shownValue(value, type, 40),
      expiryText(expiryMs),
    ]);
    terminal.out(
      `${shownText(key)} has ${versions.length} concurrent values, newest first\n\n` +
        `${table(["value", "expires"], rows)}\n` +
        `Resolve them with:\n  kvorum put ${word} VALUE --context ${context}${where}\n` +
        (versions.some(({ type }) => type !== "string")
          ? "This command stores a string. To store a collection, use KV.PUT with TYPE and CONTEXT.\n"
          : ""),
    );
  } else {
    const [only] = versions;
    if (only === undefined) terminal.err(`${shownText(key)} does not exist\n`);
    else if (options.raw === true) terminal.out(only.value);
    else if (only.type !== "string") terminal.out(`${shownValue(only.value, only.type, Infinity)}\n`);
    else if (terminal.rows() === null) terminal.out(Buffer.concat([only.value, Buffer.from("\n")]));
    else terminal.out(`${only.value.toString()}\n`);
  }
  return versions.length > 0 ? EXIT.yes : EXIT.no;
}

async function valueOf(
  value: string | undefined,
  terminal: Terminal,
  command: Command,
): Promise<string | Buffer> {
  if (value !== undefined && value !== "-") return value;
  const input = terminal.input();
  if (input === null) command.error("error: missing required argument 'value'");
  const bytes = await readInput(input, VALUE_BYTES_CEILING);
  // Refuse an implicit empty value: a script's stdin is often /dev/null by accident.
  if (bytes.length === 0 && value === undefined)
    throw usage(
      "no value was given, and standard input is empty; nothing was written",
      'to store an empty value, pass ""',
    );
  return bytes;
}

async function put(
  key: string,
  value: string | Buffer,
  options: PutOptions,
  terminal: Terminal,
): Promise<ExitCode> {
  const absent = options.ifAbsent === true ? ["IFABSENT"] : [];
  const words = [...writeWords(options), ...absent, ...pair("TTL", options.ttlMs)];
  const reply = new ReplyMap(await send(options, "KV.PUT", [key, value, ...words], false), "the receipt");
  const receipt = receiptOf(reply);
  if (options.json === true) printJson(terminal, { key, receipt });
  else terminal.out(receiptText(`${shownText(key)} is stored`, receipt));
  return EXIT.yes;
}

async function remove(key: string, options: WriteOptions, terminal: Terminal): Promise<ExitCode> {
  const reply = new ReplyMap(
    await send(options, "KV.DEL", [key, ...writeWords(options)], false),
    "the reply",
  );
  const existed = reply.number("existed") === 1;
  const receipt = reply.isNull("receipt") ? null : receiptOf(reply.map("receipt"));
  if (options.json === true) printJson(terminal, { key, existed, receipt });
  else if (receipt === null) terminal.err(`${shownText(key)} does not exist; nothing was written\n`);
  else
    terminal.out(
      receiptText(
        existed ? `${shownText(key)} is deleted` : `${shownText(key)} did not exist; a tombstone was written`,
        receipt,
      ),
    );
  return existed ? EXIT.yes : EXIT.no;
}

async function send(
  options: KeyOptions & { readonly timeoutMs?: number },
  name: string,
  words: readonly (string | Buffer)[],
  repeatable: boolean,
): Promise<Awaited<ReturnType<typeof ask>>["reply"]> {
  // A write is never retried, so wait for the longest timeout that a member could have as its default.
  const usualMs = repeatable ? READ_MS : DEFAULT_LIMITS.timeoutMsMax;
  const timeoutMs = (options.timeoutMs ?? usualMs) + REPLY_GRACE_MS;
  return (await ask(options.servers, { name, words, namespace: options.namespace, timeoutMs, repeatable }))
    .reply;
}

function writeWords(options: WriteOptions): string[] {
  const { w, context, durability, timeoutMs, ifPresent, ifValue, ifContext } = options;
  return [
    ...(ifPresent === true ? ["IFPRESENT"] : []),
    ...pair("IFVALUE", ifValue),
    ...pair("IFCONTEXT", ifContext),
    ...pair("W", w),
    ...pair("CONTEXT", context),
    ...pair("DURABILITY", durability),
    ...pair("TIMEOUT", timeoutMs),
  ];
}

function pair(name: string, value: string | number | undefined): string[] {
  return value === undefined ? [] : [name, String(value)];
}

type ReceiptRow = ReturnType<typeof receiptOf>;

function receiptOf(reply: ReplyMap) {
  return {
    context: reply.text("context"),
    dot: reply.text("dot"),
    coordinator: reply.number("coordinator"),
    w: reply.number("w"),
    replicas: reply.numbers("replicas"),
    fallbacks: reply.numbers("fallbacks"),
    fsynced: reply.number("fsynced"),
    zones: reply.texts("zones"),
    regions: reply.texts("regions"),
    servedBy: reply.optionalText("served_by"),
    epoch: reply.number("epoch"),
  };
}

function receiptText(title: string, receipt: ReceiptRow): string {
  const { replicas, w, fsynced, zones, regions, servedBy, coordinator, dot, epoch, context } = receipt;
  return [
    title,
    `  replicas     ${replicas.length} (members ${replicas.join(", ")}), ${w} required`,
    `  on disk      ${fsynced}`,
    `  zones        ${zones.join(", ")}`,
    ...(regions.length > 1 ? [`  regions      ${regions.join(", ")}`] : []),
    `  coordinator  member ${coordinator}${servedBy === undefined ? "" : ` in ${servedBy}`}`,
    `  version      ${dot}, epoch ${epoch}`,
    `  context      ${context}`,
    "",
  ].join("\n");
}
