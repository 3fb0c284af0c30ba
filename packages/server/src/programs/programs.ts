/** Core's port `Programs`: runs Redis commands and scripts on the value of one key. */
import {
  type ProgramResult,
  type Bytes,
  type LiveValue,
  type Limits,
  type Programs,
  copyBytes,
  programBytesMax,
} from "@kvorum/core";
import { LARGE_PERCENT } from "../observability/large-collections.ts";
import { argument } from "../protocol/arguments.ts";
import { isWord } from "../protocol/command-table.ts";
import { type Reply, isError, writeReply } from "../protocol/reply.ts";
import { type Protocol, ReplyWriter } from "../protocol/reply-writer.ts";
import { ENTRY_US } from "./commands/entries.ts";
import { Abort, KeyState } from "./commands/key-state.ts";
import { KEY_COMMANDS } from "./commands/table.ts";
import { type Note, type Program, decodeProgram, encodeAbort, encodeAnswer } from "./program.ts";
import { ScriptRunner, applyCommand } from "./script-runner.ts";

export class RedisPrograms implements Programs {
  readonly scripts = new ScriptRunner();
  readonly #limits: Limits;
  readonly #writer = new ReplyWriter();

  constructor(limits: Limits) {
    this.#limits = limits;
  }

  run(program: Bytes, name: Bytes, before: LiveValue | null, nowMs: number): ProgramResult {
    return this.apply(decodeProgram(program), name, before, nowMs);
  }

  /** Like `run`, for a read-only program, which runs on the member that created it. */
  apply(program: Program, name: Bytes, before: LiveValue | null, nowMs: number): ProgramResult {
    const { protocol, caller, abortsOnError, commands } = program;
    const key = new KeyState(before, nowMs, this.#limits);
    const most = programBytesMax(this.#limits);
    const notes = new Set<Note>();
    try {
      let bytes = 0;
      const replies = commands.map((args) => {
        key.charge(args.length * ENTRY_US);
        const word = argument(args, 0);
        const command = KEY_COMMANDS.find(word);
        let reply: Reply;
        if (command !== null) reply = applyCommand(command, key, args);
        else if (caller !== null && (isWord(word, "eval") || isWord(word, "eval_ro")))
          reply = this.scripts.run(key, name, args, { ...caller, notes });
        else
          throw new Abort(
            "UNSUPPORTED the member that coordinates writes to this key does not support the command; upgrade that member",
          );
        const encoded = this.#encoded(reply, protocol);
        if (abortsOnError === true && isError(reply)) throw new Abort(reply.error);
        bytes += encoded.length;
        if (bytes <= most) return encoded;
        throw new Abort(
          `TOOLARGE the replies exceed the limit of ${most} bytes (twice maxValueBytes plus 128 KiB); nothing was written`,
        );
      });
      const applied = key.result(encodeAnswer(replies, notes));
      if (applied.after === "same") return applied;
      const percent = this.#percentFull(applied.after);
      if (Math.max(percent, this.#percentFull(before)) < LARGE_PERCENT) return applied;
      return { ...applied, reply: encodeAnswer(replies, notes.add(`full ${percent}`)) };
    } catch (error) {
      if (!(error instanceof Abort)) throw error;
      return {
        after: "same",
        keepsTtl: true,
        reply: encodeAbort(error.message, notes),
        costUs: key.costUs,
      };
    }
  }

  #percentFull(held: LiveValue | null): number {
    if (held === null || held.type === "string") return 0;
    const { maxCollectionBytes, maxValueBytes } = this.#limits;
    return Math.floor((100 * held.value.length) / Math.min(maxCollectionBytes, maxValueBytes));
  }

  #encoded(reply: Reply, protocol: Protocol): Bytes {
    const out = this.#writer.begin(protocol);
    writeReply(out, reply);
    out.finish();
    const encoded = copyBytes(out.bytes.subarray(out.from, out.end));
    out.discard();
    return encoded;
  }
}
