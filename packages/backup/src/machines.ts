/**
 * Keeps the machines of one restore in step, through notes in the target cluster (design/backup.md#workers).
 * Every second, each machine announces its stage and the *attempt* that it takes part in: one run of the
 * command on every machine. Notes of other attempts do not count, because their keys may have been deleted.
 *
 * The machines wait for each other until all have checked their slots, until the first has created the
 * namespaces, and until all have finished. Exit code 0 on any machine thus covers all slots. An attempt is
 * identified by the sum of a random number from each machine's process. When one machine starts again, the
 * others therefore exit with 6: the operator may have emptied the target in between, including the slots that
 * they had finished. The note's name includes the instant and the options, and `--at latest` is refused,
 * because machines that list the archive at different times would find different ends.
 */
import {
  type Share,
  type Task,
  TaskError,
  attempt,
  digest16,
  hex,
  utf8Encode,
  workersText,
} from "@kvorum/core/for-backup";
import type { BackupHost } from "./ports.ts";
import type { RestoreTarget } from "./restore.ts";
import { workersOn } from "./workers.ts";

export interface MachinesDeps {
  readonly machine: Share;
  /** The number of workers on all machines together. */
  readonly workers: number;
  /** All that determines the result, including the instant. Only machines that agree on it cooperate. */
  readonly command: string;
  readonly target: Pick<RestoreTarget, "note" | "replaceNote">;
  readonly host: Omit<BackupHost, "events">;
  /** Called once in each wait that takes a while, with the names of the workers that are waited for. */
  readonly onWaiting: (names: string) => void;
}

/** The last two are both final. */
const STAGES = ["started", "checked", "prepared", "complete", "incomplete"] as const;
type Stage = (typeof STAGES)[number];

const ANNOUNCE_EVERY_MS = 1_000;
const NOTICE_MS = 5_000;
/** An operator has this long to start the command on another machine. */
const SILENT_MS_MAX = 300_000;

interface Note {
  readonly stage: Stage;
  /** A random number for one run of the command on one machine, and the sum of those of all machines. */
  readonly run: number;
  readonly attempt: number;
}

interface OtherMachine extends Share {
  text: string;
  changedMs: number;
}

export class Machines {
  readonly #deps: MachinesDeps;
  readonly #others: OtherMachine[];
  readonly #run: number;
  /** The attempt in which this machine has passed a stage. Before that, the others may start again. */
  #passed: number | null = null;
  #stage: Stage = "started";
  #announced = "";
  #isEnded = false;

  constructor(deps: MachinesDeps) {
    const { number: own, count } = deps.machine;
    this.#deps = deps;
    this.#run = deps.host.random.u32();
    this.#others = Array.from({ length: count }, (_, at) => at + 1)
      .filter((number) => number !== own)
      .map((number) => ({ number, count, text: "", changedMs: deps.host.nowMs() }));
  }

  /** The first machine does what must be done only once. */
  get isFirst(): boolean {
    return this.#deps.machine.number === 1;
  }

  /** Runs until `end`. Start it before listing the archive, which may take longer than the others wait. */
  *keepAnnouncing(): Task {
    while (this.#others.length > 0 && !this.#isEnded) {
      yield* attempt(this.#announce());
      for (const other of this.#others) yield* attempt(this.#read(other));
      yield* this.#deps.host.sleep(ANNOUNCE_EVERY_MS);
    }
  }

  end(): void {
    this.#isEnded = true;
  }

  /**
   * Waits until all machines have reached a stage. Returns the names of the workers on other machines whose
   * result is incomplete, or null. Throws `TaskError` with the code `WORKER` if a machine was never started,
   * has stopped, or has started again.
   */
  *reach(stage: Stage): Task<string | null> {
    const { host, onWaiting } = this.#deps;
    const needed = Math.min(STAGES.indexOf(stage), STAGES.indexOf("complete"));
    this.#stage = stage;
    let noticeMs = host.nowMs() + NOTICE_MS;
    for (; this.#others.length > 0; yield* host.sleep(ANNOUNCE_EVERY_MS / 4)) {
      const current = this.#attempt;
      if (current !== (this.#passed ?? current))
        throw new TaskError(
          "WORKER",
          "the restore may be incomplete, because another machine has started again, and the target may have changed since this machine checked it",
        );
      const hasReached = (note: Note): boolean =>
        note.attempt === current && STAGES.indexOf(note.stage) >= needed;
      const behind = this.#others.filter(({ text }) => !hasReached(noteIn(text)));
      if (behind.length === 0 && hasReached(noteIn(this.#announced))) break;
      const silent = (behind.length === 0 ? this.#others : behind).filter(
        ({ changedMs }) => host.nowMs() - changedMs > SILENT_MS_MAX,
      );
      if (silent.length > 0)
        throw new TaskError(
          "WORKER",
          `the restore is incomplete, because ${this.#namesOf(silent)} did not run this command with the same options, or stopped ${SILENT_MS_MAX / 60_000} minutes ago or more`,
        );
      if (host.nowMs() < noticeMs || behind.length === 0) continue;
      noticeMs = Infinity;
      onWaiting(this.#namesOf(behind));
    }
    this.#passed = this.#attempt;
    const incomplete = this.#others.filter(({ text }) => noteIn(text).stage === "incomplete");
    return incomplete.length === 0 ? null : this.#namesOf(incomplete);
  }

  get #attempt(): number {
    return this.#others.reduce((sum, { text }) => sum + noteIn(text).run, this.#run);
  }

  *#announce(): Task {
    const { target, machine, host } = this.#deps;
    const name = this.#noteOf(machine);
    // The last number makes every announcement differ, which shows that the machine is alive.
    const text = `${this.#stage} ${this.#run} ${this.#passed ?? this.#attempt} ${host.random.u32()}`;
    if ((yield* target.replaceNote(name, yield* target.note(name), text)) === text) this.#announced = text;
  }

  *#read(other: OtherMachine): Task {
    const text = yield* this.#deps.target.note(this.#noteOf(other));
    if (text === other.text) return;
    other.text = text;
    other.changedMs = this.#deps.host.nowMs();
  }

  #noteOf({ number, count }: Share): string {
    const { command, workers } = this.#deps;
    return `restore ${hex(digest16(utf8Encode(`${command} ${workers} ${count}`)))} machine ${number}`;
  }

  #namesOf(machines: readonly Share[]): string {
    const workers = machines.flatMap((machine) => workersOn(machine, this.#deps.workers));
    return `${workersText(workers)} (--machine ${machines.map(({ number, count }) => `${number}/${count}`).join(", ")})`;
  }
}

function noteIn(text: string): Note {
  const [stage, run = 0, sum = 0] = text.split(" ");
  return {
    stage: STAGES.find((each) => each === stage) ?? "started",
    run: Number(run),
    attempt: Number(sum),
  };
}
