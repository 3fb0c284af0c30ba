/** Each case starts members under some circumstances, and asks whether they may continue an archive. */
import { expect, test } from "vitest";
import {
  type Bytes,
  EMPTY_BYTES,
  type JournalOrigin,
  NOTHING_COVERED,
  type Task,
  TaskError,
  runTask,
} from "@kvorum/core/for-backup";
import {
  FIRST_POSITION,
  JournalIdentity,
  type StartFacts,
  topologyOf,
  topologyWith,
} from "@kvorum/core/testing";
import { atOnce } from "./fixtures/archive.fixture.ts";
import { membersOf, started } from "./fixtures/process.fixture.ts";
import { type Followed, mustHaveFollowed } from "./copies.ts";

const at = (ms: number) => ({ stamp: ms, ms });
const [SECRET, NEW_SECRET] = [Uint8Array.of(1), Uint8Array.of(2)];
const MOVED = { hasMoved: true };
const ALL_MOVED = { hasMoved: true, hasForgottenPeers: true };
const ROTATED = { credentials: NEW_SECRET };
const COPIED = { isCopied: true };

type Restart = Partial<StartFacts> & { isCopied?: boolean };

/**
 * A member whose journal had the ID 7 and 50 commit groups, after restarts at 1,000 ms, 1,001 ms and so on.
 * `first` is its earlier credentials, which are empty if an earlier release ran it.
 */
function restarted(restarts: readonly Restart[], first: Bytes = SECRET): JournalIdentity {
  const directory = {
    directoryId: 7,
    formerDirectoryIds: new Array<number>(),
    isRecovering: false,
    acceptorFloor: 0,
  };
  const usual = { session: 1, commit: 50, now: at(0), hasMoved: false, hasForgottenPeers: false };
  let row = new JournalIdentity(directory, null).onStart({ ...usual, credentials: first });
  for (const [index, { isCopied = false, ...facts }] of restarts.entries()) {
    const now = at(1_000 + index);
    if (isCopied) directory.formerDirectoryIds.push(directory.directoryId++);
    directory.isRecovering = isCopied;
    const start = { ...usual, session: 100 + index, now, credentials: SECRET, ...facts };
    row = new JournalIdentity(directory, row).onStart(start) ?? row;
    directory.isRecovering = false;
    if (isCopied) directory.acceptorFloor = now.stamp;
  }
  return new JournalIdentity(directory, row);
}

/** A stream that has read the journals of members 1 to 3 up to `commit`, at `ms`. */
function followed(commit: number, ms: number, directory = 7, beganMs = 1): Followed {
  const position = { ...FIRST_POSITION, directory, commit };
  const cursors = [1, 2, 3].map((member) => ({ member, position, through: at(ms), isRetired: false }));
  return { coverage: { ...NOTHING_COVERED, cursors, lastId: 3 }, beganMs, isLocal: true };
}

/** The backup has stopped before the restarts, or has gone on with the original cluster. */
const [STOPPED, CONTINUED] = [followed(50, 900), followed(60, 2_000)];

function verdict(answers: readonly (JournalIdentity | "down" | null)[], stream: Followed): string {
  const topology = topologyWith(membersOf(answers.length), 3, topologyOf([1, 2, 3]).preferenceLists);
  function* origin(member: number): Task<JournalOrigin | null> {
    const answer = yield* atOnce(answers[member - 1]);
    if (answer === "down") throw new TaskError("UNREACHABLE", "");
    return answer?.origin() ?? null;
  }
  let code = "";
  runTask(
    mustHaveFollowed({ topology: () => atOnce(topology), origin }, stream),
    (error) => (code = error?.code ?? "OK"),
  );
  return code;
}

const verdictOfAll = (member: JournalIdentity, stream: Followed) => verdict([member, member, member], stream);
const COPY = restarted([{ ...COPIED, ...ALL_MOVED, ...ROTATED }]);

test.each<[string, Restart[]]>([
  ["a new secret", [ROTATED]],
  ["new addresses", [ALL_MOVED]],
  ["new addresses and a new secret", [{ ...ALL_MOVED, ...ROTATED }]],
  ["new addresses, and later a new secret", [ALL_MOVED, ROTATED, ROTATED]],
  ["new disks", [COPIED]],
  ["a new secret, and later new disks", [ROTATED, { ...COPIED, ...ROTATED }]],
  ["new machines, one at a time", [{ ...COPIED, ...MOVED }]],
  ["new machines, all at once", [{ ...COPIED, ...ALL_MOVED }]],
])("members with %s continue an archive, unless it has followed their originals since", (_, restarts) => {
  const member = restarted(restarts);
  expect([verdictOfAll(member, STOPPED), verdictOfAll(member, CONTINUED)]).toEqual(["OK", "FOREIGN"]);
});

test("a copy is refused even if the backup of its original has stopped, or is that of another region", () => {
  const elsewhere = { ...STOPPED, coverage: NOTHING_COVERED, isLocal: false };
  const ofEarlierRelease = restarted([{ ...COPIED, ...ALL_MOVED }], EMPTY_BYTES);
  for (const member of [COPY, ofEarlierRelease])
    for (const stream of [STOPPED, CONTINUED, elsewhere, followed(60, 2_000, 7, 1_500)])
      expect(verdictOfAll(member, stream)).toBe("FOREIGN");
});

test("a copy continues an archive of its own, also after it has changed", () => {
  const own = followed(50, 1_000, COPY.id, 1_000);
  const changed = restarted([{ ...COPIED, ...ALL_MOVED, ...ROTATED }, ALL_MOVED, COPIED]);
  expect([verdictOfAll(COPY, own), verdictOfAll(changed, own)]).toEqual(["OK", "OK"]);
});

test("the original is refused once a copy has taken over its archive", () => {
  expect(verdictOfAll(restarted([{}]), followed(60, 2_000, 8))).toBe("FOREIGN");
});

test("a volume snapshot is refused after its original has replaced all members", () => {
  const cursors = CONTINUED.coverage.cursors.map((cursor) => ({ ...cursor, member: cursor.member + 3 }));
  const verdicts = [cursors, []].map((each) =>
    verdictOfAll(restarted([ALL_MOVED]), {
      ...CONTINUED,
      coverage: { ...NOTHING_COVERED, cursors: each, lastId: 6 },
    }),
  );
  expect(verdicts).toEqual(["FOREIGN", "OK"]);
});

test("one member that the archive knows settles the question, and otherwise half of them do", () => {
  const [same, fresh] = [restarted([{}]), restarted([COPIED])];
  expect([
    verdict([COPY, COPY, same], STOPPED),
    verdict([COPY, null, null], STOPPED),
    verdict([COPY, "down", null], STOPPED),
    verdict([fresh, "down", "down"], STOPPED),
    verdict([COPY, COPY, "down"], STOPPED),
    verdict([COPY, COPY, fresh, fresh, fresh], STOPPED),
  ]).toEqual(["OK", "OK", "QUORUM", "QUORUM", "FOREIGN", "FOREIGN"]);
});

test("a journal is continued under its new ID only from a position that it has had", () => {
  const position = (commit: number) => ({ ...FIRST_POSITION, directory: 7, commit });
  const rotated = restarted([ROTATED, ALL_MOVED]);
  expect([50, 51].map((commit) => rotated.continues(position(commit)))).toEqual([true, false]);
  expect([COPY, restarted([ROTATED, COPIED])].map((each) => each.continues(position(50)))).toEqual([
    false,
    false,
  ]);
});

const OF_COPY = { origin: { id: 8, sinceStamp: 0, former: [], copiedMs: 0 } };
const journalWithId = (directory: number) => ({
  journal: () => ({ next: { ...FIRST_POSITION, directory } }),
});

test("a backup process that starts with a copy writes nothing", () => {
  const process = started(journalWithId(7)).pass(5_000).pass(0, OF_COPY);
  const puts = process.calls("put").length;
  process.restart();
  expect(process.pass(5_000).events.at(-1)).toBe("ended: FOREIGN");
  expect(process.calls("put")).toHaveLength(puts);
});

test("a running backup process ends when a copy answers at the addresses of its cluster", () => {
  const process = started(journalWithId(7)).pass(5_000);
  expect(process.pass(2_000, { ...OF_COPY, ...journalWithId(8) }).events).toContain("ended: FOREIGN");
  const cursors = process.stream()?.chains[0]?.header.coverage.cursors;
  expect(cursors?.map(({ position }) => position?.directory)).toEqual([7, 7, 7]);
});
