/**
 * Keeps the machines of one restore in step, through notes in the target cluster (design/backup.md#workers). Each machine announces its
 * stage every second. An announcement counts only if it was made during this run, because a note may be left from an earlier restore whose
 * keys have since been deleted.
 */
import { digest16 } from "../base/hash.ts";
import { type Task, TaskError, attempt } from "../base/task.ts";
import { hex, utf8Encode } from "../base/utf8.ts";
import type { BackupHost } from "./ports.ts";
import type { RestoreTarget } from "./restore.ts";
import { type Share, workersOn, workersText } from "./workers.ts";

export interface MachinesDeps {
  readonly machine: Share;
  /** The number of workers on all machines together. */
  readonly workers: number;
  /** Everything that determines the result, including the instant. Machines that differ in it do not find each other. */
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
/** An operator has this long to start, or to restart, the command on another machine. */
const SILENT_MS_MAX = 300_000;

interface OtherMachine extends Share {
  /** The latest note, and whether it differs from the one that was read first. */
  text: string | null;
  isCurrent: boolean;
  changedMs: number;
}

export class Machines {
  readonly #deps: MachinesDeps;
  readonly #others: OtherMachine[];
  #stage: Stage = "started";
  #announced = "";
  #isEnded = false;

  constructor(deps: MachinesDeps) {
    const { number: own, count } = deps.machine;
    this.#deps = deps;
    this.#others = Array.from({ length: count }, (_, at) => at + 1)
      .filter((number) => number !== own)
      .map((number) => ({ number, count, text: null, isCurrent: false, changedMs: deps.host.nowMs() }));
  }

  /** The first machine does what must be done only once. */
  get isFirst(): boolean {
    return this.#deps.machine.number === 1;
  }

  /** Runs until `end` is called. It has to be started before the archive is listed, which can take longer than the others would wait. */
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
   * Waits until all machines have reached a stage. Returns the names of the workers on other machines whose result is incomplete, or null.
   * Throws `TaskError` with the code `WORKER` if a machine was never started or has stopped.
   */
  *reach(stage: Stage): Task<string | null> {
    const { host, onWaiting } = this.#deps;
    const needed = Math.min(STAGES.indexOf(stage), STAGES.indexOf("complete"));
    this.#stage = stage;
    let noticeMs = host.nowMs() + NOTICE_MS;
    for (; this.#others.length > 0; yield* host.sleep(ANNOUNCE_EVERY_MS / 4)) {
      const behind = this.#others.filter(
        (other) => !other.isCurrent || STAGES.indexOf(stageOf(other.text)) < needed,
      );
      if (behind.length === 0 && stageOf(this.#announced) === stage) break;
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
    const incomplete = this.#others.filter(({ text }) => stageOf(text) === "incomplete");
    return incomplete.length === 0 ? null : this.#namesOf(incomplete);
  }

  *#announce(): Task {
    const { target, machine, host } = this.#deps;
    const name = this.#noteOf(machine);
    const text = `${this.#stage} ${host.random.u32()}`;
    if ((yield* target.replaceNote(name, yield* target.note(name), text)) === text) this.#announced = text;
  }

  *#read(other: OtherMachine): Task {
    const text = yield* this.#deps.target.note(this.#noteOf(other));
    if (text === other.text) return;
    other.isCurrent = other.text !== null;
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

function stageOf(text: string | null): Stage {
  return STAGES.find((stage) => text?.startsWith(`${stage} `)) ?? "started";
}
