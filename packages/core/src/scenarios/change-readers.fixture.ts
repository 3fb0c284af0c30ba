/** The requests of a backup process and of a feed's reader, one at a time, for the transcripts. */
import { EMPTY_BYTES } from "../base/bytes.ts";
import { type Task, TaskError, runTask } from "../base/task.ts";
import { latin1Decode, latin1Encode } from "../base/utf8.ts";
import type { Changes } from "../changes/changes.ts";
import { FIRST_POSITION, type JournalCursor, NO_REPORT } from "../changes/journal-call.ts";
import type { MemberId } from "../model/member.ts";
import { BACKUP_PREFIX } from "../model/topology.ts";
import { SLOTS, slotOf } from "../algorithms/ring/slot.ts";
import { WHOLE } from "../model/share.ts";
import { bucketStart } from "../storage/keyspace.ts";
import type { Answer, TestCluster } from "./cluster.fixture.ts";
import { changesText, keyText, recordText } from "./message-text.fixture.ts";

const slots = { first: 0, last: SLOTS - 1 };
const BACKUP = {
  reader: `${BACKUP_PREFIX}test`,
  saved: null,
  slots,
  keysOf: 0,
  worker: WHOLE,
  ...NO_REPORT,
};
export const FEED = { name: "test", namespace: 1, count: 10, blockMs: 0, matches: () => true };

export class ChangeReaders {
  readonly #cluster: TestCluster;
  readonly #positions = new Map<MemberId, JournalCursor>();
  #cursor: string | null = null;

  constructor(cluster: TestCluster) {
    this.#cluster = cluster;
  }

  beginBackup(): void {
    this.#unseen(() =>
      this.#cluster.change(1, { kind: "reader", name: BACKUP.reader, region: "local", isListed: true }),
    );
  }

  journal(at: MemberId): string {
    const from = this.#positions.get(at) ?? FIRST_POSITION;
    const { changes, next } = runAt(this.#cluster, at, (member) => member.journal({ ...BACKUP, from }));
    this.#positions.set(at, next);
    return changesText(changes) || "nothing new";
  }

  export(at: MemberId, key: string): string {
    const lastSlot = slotOf(latin1Encode(key));
    const request = { from: bucketStart(lastSlot, 0, 0), lastSlot, namespace: 0 };
    const { rows } = runAt(this.#cluster, at, (member) => member.export(request));
    return rows.map((row) => `${keyText(row.key)} = ${recordText(row.value)}`).join(", ");
  }

  lag(at: MemberId): string {
    const { regions } = runAt(this.#cluster, at, (member) => member.lag());
    return (
      regions.map(({ region, oldestMs }) => `${region} is ${oldestMs} ms behind`).join(", ") ||
      "no region has confirmed"
    );
  }

  openFeed(): void {
    const scope = { namespace: 1, pattern: EMPTY_BYTES, slots };
    this.#unseen(() => {
      runAt(this.#cluster, 1, ({ feeds }) => feeds.create(FEED.name, scope, false));
      this.readFeed();
    });
  }

  readFeed(): string {
    const { events, cursor } = runAt(this.#cluster, 1, ({ feeds }) =>
      feeds.read({ ...FEED, cursor: this.#cursor }),
    );
    this.#cursor = cursor;
    const texts = events.map(
      ({ key, versions }) =>
        `${latin1Decode(key)} is ${versions.map(({ value }) => latin1Decode(value)).join(" | ") || "absent"}`,
    );
    return texts.join(", ") || "no events";
  }

  /**
   * Hides the messages of `act`: conditional writes of the system namespace, which other transcripts show.
   */
  #unseen(act: () => unknown): void {
    const { onDelivery } = this.#cluster;
    this.#cluster.onDelivery = null;
    act();
    this.#cluster.onDelivery = onDelivery;
  }
}

/** Runs a task of a member to its end, and throws its failure. */
export function runAt<Result>(
  cluster: TestCluster,
  at: MemberId,
  begin: (changes: Changes) => Task<Result>,
): Result {
  const { member } = cluster.at(at);
  const answer: Answer<[Result | TaskError]> = { result: null };
  if (member !== null) runTask(begin(member.changes), (outcome) => (answer.result = [outcome]));
  const [outcome] = cluster.wait(answer);
  if (outcome instanceof TaskError) throw outcome;
  return outcome;
}
