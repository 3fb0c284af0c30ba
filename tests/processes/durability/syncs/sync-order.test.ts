/** Each rule accepts a valid trace, and rejects it when one of its syncs is missing or returns too late. */
import { deflateRawSync } from "node:zlib";
import { NO_REPORT, WHOLE, encode, readJournal } from "@kvorum/core";
import { describe, expect, test } from "vitest";
import { chunkHeader } from "../../../../packages/backup/src/archive.ts";
import { NO_HISTORY } from "../../../../packages/backup/src/history.ts";
import { DEFAULT_RETENTION } from "../../../../packages/backup/src/retention.ts";
import { NOTHING_COVERED } from "../../../../packages/core/src/changes/coverage.ts";
import { FrameBuilder } from "../../../../packages/core/src/wire/frame-builder.ts";
import * as messages from "../../../../packages/core/src/wire/data-messages.ts";
import { TestWriter } from "../../../../packages/core/src/fixtures/wire/wire.fixture.ts";
import { type Call, parseTrace } from "./strace.fixture.ts";
import { RULES, type Rule, SyncOrder } from "./sync-order.fixture.ts";

const latin1 = (bytes: Uint8Array): string => Buffer.from(bytes).toString("latin1");

function withLength(text: string): string {
  return latin1(Uint8Array.of(0, 0, text.length >> 8, text.length)) + text;
}

function frame(type: number, body: string): string {
  const [writer, builder] = [new TestWriter(), new FrameBuilder()];
  const message = Buffer.from(withLength(String.fromCodePoint(type) + body), "latin1");
  builder.begin(writer);
  writer.ensure(message.length);
  writer.bytes.set(message, writer.end);
  writer.end += message.length;
  builder.finish(writer, 1, 1);
  return latin1(writer.written());
}

function betweenMembers(request: number, reply: number): string[] {
  const [asked, answered] = [frame(request, "id-1deadline\u0001 tag-1;"), frame(reply, "id-1\0")];
  return [`receive s ${asked}`, "write journal-1.seg tag-1;", "sync journal-1.seg", `send s ${answered}`];
}

const position = { directory: 1, commit: 7, segment: 1, offset: 500 };
const cursors = [{ member: 1, position, through: { stamp: 1, ms: 1 }, isRetired: false }];
const head = {
  coverage: { ...NOTHING_COVERED, cursors },
  gaps: [],
  loggedBytes: 0,
  beganMs: 0,
  regions: [],
  steps: [],
  usersStamp: 0,
  protocol: 1,
  history: NO_HISTORY,
  retention: DEFAULT_RETENTION,
};
const chunk = `kvorumbk${["label", "manifest", latin1(deflateRawSync(encode(chunkHeader, head)))].map(withLength).join("")}`;
const request = { reader: "b", from: position, saved: position, slots: { first: 0, last: 1 }, keysOf: 0 };
const release = latin1(encode(readJournal.request, { ...request, worker: WHOLE, ...NO_REPORT }));

/** Steps are `KIND PATH DATA`. The path `.` is the root, and `s` is a socket. */
const RIGHT: Readonly<Record<Rule, readonly string[]>> = {
  client: [
    "receive s *3\r\n$3\r\nSET tag-1;",
    "write journal-1.seg tag-1;",
    "sync journal-1.seg",
    "send s +OK",
  ],
  replicate: betweenMembers(messages.encodeReplicate.type, messages.encodeReplicated.type),
  accept: betweenMembers(messages.encodeAccept.type, messages.encodeAccepted.type),
  rename: ["create a.tmp", "write a.tmp text", "sync a.tmp", "rename a.tmp a"],
  output: ["mkdir d", "sync .", "link secret d/a", "sync d", "send s ready"],
  exit: ["create a", "write a text", "sync a", "sync .", "exit ."],
  segmentUse: [
    "create journal-1.seg",
    "write journal-1.seg kvorumjl",
    "sync journal-1.seg",
    "sync .",
    "write journal-1.seg round",
  ],
  segmentStart: [
    "rename identity.tmp identity",
    "sync .",
    "write journal-1.seg round",
    "sync journal-1.seg",
    "write journal-2.seg kvorumjl",
  ],
  spare: ["sync .", "write spare-1.seg kvorumjl"],
  flush: [
    "write journal-1.seg tag-1;",
    "create engine/1.sst",
    "write engine/1.sst tag-1;",
    "sync engine/1.sst",
    "sync engine",
    "write engine/MANIFEST-1 edit",
    "sync engine/MANIFEST-1",
    "rename journal-1.seg spare-1.seg",
  ],
  segmentOrder: ["remove journal-1.seg", "sync .", "remove journal-2.seg"],
  rebuild: [
    "rename copy-marker.tmp copy-marker",
    "sync .",
    "rename engine engine.old",
    "rename engine.new engine",
    "sync .",
    "remove engine-corrupt",
  ],
  position: [
    "mkdir log",
    "sync .",
    `write log/.draft ${chunk}`,
    "sync log/.draft",
    "rename log/.draft log/1",
    "sync log",
    `send s KV.JOURNAL\r\n$${release.length}\r\n${release}\r\n`,
  ],
  prune: ["rename snapshots/.draft snapshots/000-2", "sync snapshots", "remove snapshots/000-1"],
  feed: ["write out line", "sync out", "send s KV.FEED\r\n$3\r\nACK\r\n"],
};

function callsOf(steps: readonly string[]): Call[] {
  const pathOf = (name: string): string => (name === "." ? "/root" : `/root/${name}`);
  return steps.map((step, at) => {
    const [kind = "", name = "", ...rest] = step.split(" ");
    const data = ["rename", "link"].includes(kind) ? pathOf(rest.join(" ")) : rest.join(" ");
    return {
      kind: kind as Call["kind"],
      thread: 1,
      path: pathOf(name),
      data,
      began: 2 * at,
      ended: 2 * at + 1,
    };
  });
}

function isBroken(rule: Rule, ...processes: Call[][]): boolean {
  const order = new SyncOrder("/root");
  for (const calls of processes) order.check(calls);
  return [...order.violations].some((text) => text.startsWith(RULES[rule]));
}

describe.for(Object.keys(RULES) as Rule[])("%s", (rule) => {
  const right = callsOf(RIGHT[rule]);
  const syncs = right.filter(({ kind }) => kind === "sync");

  test("a valid trace is checked, and passes", () => {
    expect([...new SyncOrder("/root").check(right).applied]).toContain(rule);
    expect(isBroken(rule, right)).toBe(false);
  });

  test.for(syncs)("the sync of $path at line $began must not be missing or late", (sync) => {
    expect(
      isBroken(
        rule,
        right.filter((call) => call !== sync),
      ),
    ).toBe(true);
    // A later sync of the same directory would make up for this one, so it is late too.
    const late = right.map((call) =>
      call.kind === "sync" && call.path === sync.path ? { ...call, ended: 99 } : call,
    );
    expect(isBroken(rule, late)).toBe(true);
  });
});

test("a sync does not cover a write that had not returned when it began", () => {
  const calls = callsOf(RIGHT.client).map((call) => (call.kind === "write" ? { ...call, ended: 5 } : call));
  expect(isBroken("client", calls)).toBe(true);
});

test("a reply needs the write of its own request, and an error needs none", () => {
  const earlier = ["write journal-1.seg tag-1;", "sync journal-1.seg"];
  expect(isBroken("client", callsOf(["receive s *3\r\n$3\r\nSET tag-1;", "send s +OK"]))).toBe(true);
  expect(isBroken("client", callsOf([...earlier, ...RIGHT.client.toSpliced(2, 1)]))).toBe(true);
  expect(isBroken("client", callsOf(["receive s *3\r\n$3\r\nSET tag-1;", "send s -TIMEOUT"]))).toBe(false);
});

test("a flush counts only for the writes that it holds", () => {
  expect(isBroken("flush", callsOf(["write journal-1.seg tag-2;", ...RIGHT.flush]))).toBe(true);
});

test("what a killed process has not synced is still not durable in the next", () => {
  expect(isBroken("exit", callsOf(["write a text"]), callsOf(["exit ."]))).toBe(true);
});

test("the lines of interrupted calls are joined, and failed calls are left out", () => {
  const trace = String.raw`
7 fdatasync(20</d/journal-1.seg> <unfinished ...>
8 writev(21<socket:[5]>, [{iov_base="a\"\r\n", iov_len=4}, {iov_base="\x00\xff", iov_len=2}], 2) = 6
7 <... fdatasync resumed>)          = 0 (DELAYED)
8 mkdir("/d", 0700)                 = -1 EEXIST (File exists)
8 openat(AT_FDCWD</>, "/d/a", O_RDONLY) = 22</d/a>
8 renameat(AT_FDCWD</>, "/d/a", AT_FDCWD</>, "/d/b") = 0
7 fsync(19</d> <unfinished ...>
7 +++ killed by SIGKILL +++`;
  expect(parseTrace(trace)).toEqual([
    { kind: "sync", thread: 7, path: "/d/journal-1.seg", data: "", began: 1, ended: 3 },
    { kind: "send", thread: 8, path: "socket:[5]", data: 'a"\r\n\0\u00FF', began: 2, ended: 2 },
    { kind: "rename", thread: 8, path: "/d/a", data: "/d/b", began: 6, ended: 6 },
  ]);
});
