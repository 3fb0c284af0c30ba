/** `kvorum feed`: prints the states of a feed as NDJSON, and acknowledges each page once it is printed. */
import { setTimeout as sleep } from "node:timers/promises";
import type { Connection, Words } from "../client/connection.ts";
import { CALL_MS, type RegionLink, mayPass } from "../client/region-link.ts";
import { ReplyMap } from "../client/reply-map.ts";
import { EXIT, Failure, wordsOf } from "../shell/failure.ts";
import type { Terminal } from "../shell/terminal.ts";
import { lineOf } from "./formats.ts";
import { callIn } from "./key-writer.ts";

export interface FeedOptions {
  readonly namespace?: string;
  readonly create?: boolean;
  readonly drop?: boolean;
  readonly snapshot?: boolean;
  readonly match?: string;
  readonly slots?: { readonly first: number; readonly last: number };
}

const RETRY_MS = 500;
/** Empty pages are acknowledged this often, so that members can drop the journals that did not concern the feed. */
const IDLE_ACK_MS = 10_000;

export async function runFeed(
  link: RegionLink,
  name: string,
  options: FeedOptions,
  terminal: Terminal,
): Promise<void> {
  const { namespace = "default", match, slots } = options;
  if (options.drop === true) {
    const existed = await callIn(link, namespace, ["KV.FEED", "DROP", name]);
    if (existed === 0) throw new Failure(EXIT.no, "ABSENT", `there is no feed ${name}`);
    return terminal.out(`feed ${name} is dropped\n`);
  }
  if (options.create === true) {
    const scope = [
      ...(match === undefined ? [] : ["MATCH", match]),
      ...(slots === undefined ? [] : ["SLOTS", `${slots.first}`, `${slots.last}`]),
    ];
    const create: Words = [
      "KV.FEED",
      "CREATE",
      name,
      ...scope,
      ...(options.snapshot === true ? ["SNAPSHOT"] : []),
    ];
    await callIn(link, namespace, create);
    return terminal.out(
      `feed ${name} is created; members keep their journals for it until it is read or dropped\n`,
    );
  }
  const state = { cursor: new Array<string>(), isFailing: false };
  for (;;) {
    try {
      await link.atAny((connection) => print(connection, name, namespace, state, terminal));
    } catch (error) {
      if (!mayPass(error)) throw error;
      if (!state.isFailing) terminal.err(`kvorum: ${wordsOf(error)}; trying again\n`);
      state.isFailing = true;
      await sleep(RETRY_MS);
    }
  }
}

/** Stays with one member until something fails, because another one would repeat what has not been acknowledged. */
async function print(
  connection: Connection,
  name: string,
  namespace: string,
  state: { cursor: string[]; isFailing: boolean },
  terminal: Terminal,
): Promise<never> {
  await connection.use(namespace, CALL_MS);
  for (let acknowledgedMs = 0; ;) {
    const page = new ReplyMap(
      await connection.call(
        CALL_MS,
        "KV.FEED",
        "READ",
        name,
        ...state.cursor,
        "COUNT",
        "1000",
        "BLOCK",
        "1000",
      ),
      "the feed",
    );
    const lines = page.maps("events").map((event) => {
      const values = event.maps("versions").map((version) => ({
        type: version.valueType(),
        value: version.bytes("value"),
        expiryMs: version.optionalNumber("expires_ms"),
      }));
      return lineOf({ key: event.bytes("key"), values: values.toReversed() });
    });
    await terminal.drain(lines.join(""));
    [state.cursor, state.isFailing] = [["CURSOR", page.text("cursor")], false];
    if (lines.length === 0 && performance.now() - acknowledgedMs < IDLE_ACK_MS && acknowledgedMs > 0)
      continue;
    await connection.call(CALL_MS, "KV.FEED", "ACK", name, page.text("cursor"));
    acknowledgedMs = performance.now();
  }
}
