/** `kvorum export`, and `kvorum import` of what it has written. */
import { open } from "node:fs/promises";
import {
  ALL_SLOTS,
  type ExportPage,
  POLICIES,
  SLOTS,
  bucketStart,
  isDecodable,
  keyOfRecordKey,
  lagWarnings,
  slotOfRecordKey,
  writersOf,
} from "@kvorum/core";
import { LOST_SIBLINGS, Omissions, UNDECODABLE, hasPrefix, liveValues } from "@kvorum/backup";
import type { RegionLink } from "../client/region-link.ts";
import { bufferOf } from "../client/tasks.ts";
import { type ConfirmationOptions, confirm } from "../client/confirmation.ts";
import { type ExitCode, usage, errorMessageOf, Failure } from "../shell/failure.ts";
import type { Terminal } from "../shell/terminal.ts";
import { keyCount } from "../output/key-count.ts";
import { conclude, partialFailure } from "./conclude.ts";
import { lineOf, markerOf, readStates, respOf } from "./formats.ts";
import { identityOf, readHeld, summaryOf } from "./held-values.ts";
import { type KeyState, KeyWriter, valueOf } from "./key-writer.ts";
import type { RestoreOptions } from "./restore.ts";
import { type ImportEffects, effectsText, importPreview, isEmpty, namespaceNamed } from "./target.ts";
import { mustFit } from "./space-gate.ts";
import { withProgress } from "./with-progress.ts";

export async function exportKeys(
  link: RegionLink,
  options: RestoreOptions & { readonly format: string },
  terminal: Terminal,
): Promise<ExitCode> {
  const { id, name, policy } = await namespaceNamed(link, options.namespace);
  const { formerPolicy } = (await link.topology()).namespaces.find((each) => each.id === id) ?? {};
  const { first, last } = options.slots ?? ALL_SLOTS;
  const prefix = Buffer.from(options.prefix ?? "");
  const omissions = new Omissions();
  for (const text of await missingRegions(link, id)) omissions.addWarning(text);
  const read = (from: Uint8Array): Promise<ExportPage> =>
    link.withRetries(() => link.export({ from, lastSlot: last, namespace: id }, name));
  let keys = 0;
  await terminal.drain(markerOf(options.format));
  await withProgress(terminal, async (show) => {
    for (let reading: Promise<ExportPage> | null = read(bucketStart(first, 0, 0)); reading !== null;) {
      const page: ExportPage = await reading;
      // The members read the next page while this one is written. Its failure is thrown when it is awaited.
      reading = page.next.length === 0 ? null : read(page.next);
      reading?.catch(() => undefined);
      const rows = page.rows.filter(({ key }) => hasPrefix(key, prefix));
      for (const { key, value } of rows)
        if (!isDecodable(value)) omissions.addKey(UNDECODABLE, name, keyOfRecordKey(key));
      const states = rows
        .map(({ key, value }) => ({
          key: bufferOf(keyOfRecordKey(key)),
          values: liveValues(value, formerPolicy ?? policy, page.endedMs).map(valueOf),
        }))
        .filter(({ values }) => values.length > 0);
      if (options.format === "ndjson") await terminal.drain(states.map(lineOf).join(""));
      else
        await terminal.drain(
          Buffer.concat(
            states.flatMap(({ key, values }) => values.slice(-1).map((value) => respOf(key, value))),
          ),
        );
      keys += states.length;
      for (const { key, values } of states)
        if (options.format !== "ndjson" && values.length > 1) omissions.addKey(LOST_SIBLINGS, name, key);
      show(
        ((reading === null ? SLOTS : slotOfRecordKey(page.next)) - first) / (last + 1 - first),
        `${keys} keys`,
      );
    }
  });
  await terminal.drain(markerOf(options.format, keys));
  await terminal.sync();
  const text = `exported ${keyCount(keys)} of namespace ${name}\n${options.namespace === undefined ? await othersText(link) : ""}`;
  return conclude(terminal, options, { text, json: null }, omissions);
}

/** Without `--namespace`, a user may expect the whole cluster. */
async function othersText(link: RegionLink): Promise<string> {
  const others = (await link.admin("NAMESPACES"))
    .filter(({ name }) => name !== "default")
    .map(({ name, database }) => (database === null ? name : `${name} (database ${database})`));
  if (others.length === 0) return "";
  return `warning: these namespaces were not exported: ${others.join(", ")}; export each with --namespace NAME\n`;
}

/** Warns of each region whose writes an export may lack. A `strong` namespace lacks none. */
async function missingRegions(link: RegionLink, namespace: number): Promise<string[]> {
  const topology = await link.topology();
  const info = topology.namespaces.find(({ id }) => id === namespace);
  if (info === undefined || POLICIES[info.policy].hasSerialReads) return [];
  const writers = writersOf(topology, info);
  if (writers.writers.length < 2) return [];
  try {
    return lagWarnings(writers, link.cluster.region, (await link.withRetries(() => link.lag())).regions);
  } catch (error) {
    if (!(error instanceof Failure) || error.code !== "UNSUPPORTED") throw error;
    return [`writes made in other regions may be missing: ${error.message}`];
  }
}

/** `path` is a file, or `-` for standard input. A namespace that is not empty requires a confirmation. */
export async function importFile(
  link: RegionLink,
  path: string,
  options: RestoreOptions & ConfirmationOptions,
  terminal: Terminal,
): Promise<ExitCode> {
  const omissions = new Omissions();
  const namespace = await namespaceNamed(link, options.namespace);
  const writer = new KeyWriter(link, namespace, omissions);
  const file =
    path === "-"
      ? null
      : await open(path).catch((error: unknown) => {
          throw usage(`cannot read ${path}: ${errorMessageOf(error)}`);
        });
  const stats = await file?.stat();
  if (stats?.isDirectory() === true)
    throw usage(`${path} is a directory`, "restore an archive with: kvorum restore");
  const stream = file?.createReadStream({ highWaterMark: 1024 * 1024 });
  const input = stream ?? terminal.input();
  if (input === null) throw usage("standard input is a terminal; pipe the keys in, or specify a file");
  const effects = { added: 0, replaced: 0, deleted: 0 };
  const hasKeys = !(await isEmpty(link, namespace.name));
  if (hasKeys)
    await confirm(options, async () => {
      for await (const states of readStates(input, "nothing was written"))
        await countEffects(link, namespace.name, withoutExpired(states, link.nowMs()), effects);
      return importPreview(link, namespace.name, effects);
    });
  // The size is known only for a file and an empty namespace. Base64 decodes to 3/4 of its size.
  if (!hasKeys) await mustFit(link, 0.75 * (stats?.size ?? 0), namespace.name);
  let expired = 0;
  await withProgress(terminal, async (show) => {
    try {
      for await (const states of readStates(input, "all preceding entries were imported")) {
        const live = withoutExpired(states, link.nowMs());
        if (hasKeys) await countEffects(link, namespace.name, live, effects);
        expired += live.filter(
          ({ values }, at) => values.length === 0 && states[at]?.values.length !== 0,
        ).length;
        await writer.add(live);
        show((stream?.bytesRead ?? 0) / (stats?.size || Infinity), `${writer.written} keys`);
      }
    } finally {
      // A failed write is thrown here again.
      await writer.flush().catch((error: unknown) => {
        throw partialFailure(error);
      });
    }
  });
  const { replaced, deleted } = effects;
  const text = `imported ${keyCount(writer.written)}${expired === 0 ? "" : `, of which ${expired} had expired`}\n${hasKeys ? effectsText(effects) : ""}`;
  const json = { written: writer.written, expired, replaced, deleted };
  return conclude(terminal, options, { text, json }, omissions);
}

/** A key whose values have all expired is deleted, as it would be in Redis. */
function withoutExpired(states: readonly KeyState[], nowMs: number): KeyState[] {
  return states.map(({ key, values }) => ({
    key,
    values: values.filter(({ expiryMs }) => expiryMs === 0 || expiryMs > nowMs),
  }));
}

/** Adds to `effects` what writing `states` would change. */
async function countEffects(
  link: RegionLink,
  namespace: string,
  states: readonly KeyState[],
  effects: ImportEffects,
): Promise<void> {
  const valid = states.filter(({ key }) => key.length <= link.cluster.keyBytesMax);
  const held = await readHeld(
    link,
    namespace,
    valid.map(({ key }) => key),
  );
  for (const { key, values } of valid) {
    const [before, after] = [(held.get(key) ?? []).map(identityOf), values.map(summaryOf).map(identityOf)];
    if (before.length === 0) effects.added += Math.min(1, after.length);
    else if (after.length === 0) effects.deleted++;
    else if (before.some((each) => !after.includes(each))) effects.replaced++;
  }
}
