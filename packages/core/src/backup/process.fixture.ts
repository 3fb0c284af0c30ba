/** A backup process in virtual time, whose cluster answers as a test dictates. */
import { EMPTY_BYTES } from "../base/bytes.ts";
import { type Task, TaskError, runTask, wait } from "../base/task.ts";
import type { ExportPage } from "./changes/export-page.ts";
import { FIRST_POSITION, type JournalPage } from "./changes/journal-call.ts";
import type { Topology } from "../model/topology.ts";
import { topologyOf } from "../cluster/peers/topology.fixture.ts";
import { STREAM, atOnce, finish } from "./archive.fixture.ts";
import type { Archive } from "./archive.ts";
import { Backup } from "./backup.ts";
import { readCatalog } from "./catalog.ts";
import { type Stored, archiveWith, clocksAt, pageOf, stampAt } from "./objects.fixture.ts";
import type { BackedUpRegion } from "./ports.ts";

export interface Setting {
  objects?: Stored[];
  shards?: number;
  everyMs?: number;
  keepMs?: number;
  topology?: Partial<Topology>;
  users?: Uint8Array;
  journal?: (member: number, nowMs: number) => Partial<JournalPage>;
  export?: () => Partial<ExportPage>;
  /** Keyed by call prefix, such as `journal 2` or `put log`: the error code that the call fails with, or its duration in ms. */
  faults?: Record<string, string | number>;
}

export function membersOf(count: number) {
  const { members } = topologyOf(Array.from({ length: count }, (_, at) => at + 1));
  return members.map((member) => ({ ...member, region: STREAM.region }));
}

const TOPOLOGY = {
  ...topologyOf([1, 2, 3]),
  members: membersOf(3),
  readers: [{ name: "mine", region: "a" }],
};
const PAGE = { changes: EMPTY_BYTES, next: FIRST_POSITION, isMore: false, isRetired: false, marginMs: 500 };

/**
 * Starts at `clocksAt(100_000)`. Undisturbed, it takes a snapshot after 500 ms, stores a chunk each second, and lists the archive
 * every ten.
 */
export function started(first: Setting = {}) {
  let [given, nowMs, lastId] = [first, 100_000, 1];
  const [calls, events] = [new Array<string>(), new Array<string>()];
  const timers: { ms: number; resume: () => void }[] = [];
  const sleep = (ms: number) => wait<void>((resume) => timers.push({ ms: nowMs + ms, resume }));
  function* call<Result>(name: string, answer: () => Task<Result>): Task<Result> {
    calls.push(name);
    const fault = Object.entries({ export: 10, ...given.faults }).find(([each]) =>
      name.startsWith(each),
    )?.[1];
    if (typeof fault === "string") throw new TaskError(fault, "it fails");
    const result = yield* answer();
    if (fault !== undefined) yield* sleep(fault);
    return result;
  }
  const region: BackedUpRegion = {
    topology: () => call("topology", () => atOnce({ ...TOPOLOGY, ...given.topology })),
    register: () => call("register", () => atOnce(undefined)),
    lag: () => call("lag", () => atOnce({ asked: clocksAt(nowMs), answeredMs: 0, regions: [] })),
    users: () => call("users", () => atOnce(given.users ?? EMPTY_BYTES)),
    journal(member, { from }) {
      const now = clocksAt(nowMs);
      const page = { ...PAGE, epoch: 1, isHole: from === null, now, through: now };
      return call(`journal ${member}`, () => atOnce({ ...page, ...given.journal?.(member, nowMs) }));
    },
    export({ from }) {
      const began = clocksAt(nowMs);
      const page = { ...pageOf([], from, began.ms), began, logFrom: stampAt(nowMs - PAGE.marginMs) };
      return call("export", () => atOnce(Object.assign(page, given.export?.())));
    },
  };
  const store = archiveWith(given.objects ?? [], given.shards).archive;
  const archive: Archive = {
    ...store,
    put: (name, header, body) => call(`put ${name.split("/")[1]}`, () => store.put(name, header, body)),
    list: (prefix) => call(`list ${prefix}`, () => store.list(prefix)),
  };
  const event = (_: string, name: string, text: string) => events.push(`${name}: ${text}`);
  const host = { nowMs: () => nowMs, sleep, random: { u32: () => ++lastId }, events: { event } };
  const { everyMs = 1_000, keepMs = 90_000 } = given;
  const backup = new Backup({ region, archive, host, stream: STREAM, reader: "mine", everyMs, keepMs });
  runTask(backup.run(), (error) => events.push(`ended: ${error?.code}`));
  const running = {
    backup,
    store,
    events,
    calls: (prefix: string) => calls.filter((name) => name.startsWith(prefix)),
    stream: () => finish(readCatalog(store)).streams[0],
    /** Changes the setting, and then lets time pass. */
    pass: (ms: number, change: Setting = {}) => {
      const untilMs = nowMs + ms;
      given = { ...given, ...change };
      while ((nowMs = timers.sort((a, b) => a.ms - b.ms)[0]?.ms ?? Infinity) <= untilMs)
        timers.shift()?.resume();
      nowMs = untilMs;
      return running;
    },
  };
  return running;
}
