/** Runs a Lua script on one key: its `redis.call`, its permissions and its limits. */
import { type Bytes, bytesEqual } from "@kvorum/core";
import { keysAmong } from "../access/key-flags.ts";
import { isRedisOnly } from "../access/redis-only.ts";
import { argument, latin1 } from "../protocol/arguments.ts";
import { isWord } from "../protocol/command-table.ts";
import { decimalOf } from "../protocol/decimal.ts";
import { OK, type Reply } from "../protocol/reply.ts";
import { type KeyCommand, callsOf, fitsArity, wrongArity } from "./commands/key-command.ts";
import { Abort, CommandError, type KeyState } from "./commands/key-state.ts";
import { KEY_COMMANDS } from "./commands/table.ts";
import { Allowance, SCRIPT_FUEL_MAX } from "./lua/allowance.ts";
import {
  FUEL_PER_US,
  LuaEngine,
  MEMORY_BYTES,
  type ScriptCall,
  ScriptRefused,
  ScriptStopped,
} from "./lua/engine.ts";
import type { ProgramCaller, Note } from "./program.ts";

export const SCRIPT_BYTES_MAX = 64 * 1024;

/** A script can call any number of made-up module commands, and each would lengthen the answer. */
const NOTES_MAX = 16;

const BUSY =
  "BUSY this user's long-running scripts have used up their share of CPU time; nothing was written; retry in 100 ms";
const LIMITS: Readonly<Record<ScriptStopped["lack"], string>> = {
  fuel: `took more than ${SCRIPT_FUEL_MAX} steps`,
  memory: `needed more than ${MEMORY_BYTES} bytes of memory`,
  stack: "exceeded the maximum stack depth",
};

/** Runs one command, and returns its error as a reply. If it has several keys, they must be the same. */
export function applyCommand(command: KeyCommand, key: KeyState, args: readonly Bytes[]): Reply {
  try {
    if (command.eachKey === undefined) return command.apply(key, args);
    const replies = callsOf(command, args)?.map((each) => command.apply(key, each));
    if (replies === undefined) return { error: wrongArity(command.name) };
    if (command.eachKey === "sum") return replies.filter((reply) => reply === 1).length;
    return command.eachKey === "ok" ? OK : replies;
  } catch (error) {
    if (error instanceof CommandError) return { error: error.message };
    throw error;
  }
}

/** The user for whom a script runs, and the notes that its calls leave. */
interface ScriptCaller extends ProgramCaller {
  readonly notes: Set<Note>;
}

export class ScriptRunner {
  #engine: LuaEngine | null = null;
  readonly #allowances = new Map<string, Allowance>();

  /** Starts Lua now instead of at the first script, when its 50 ms would delay clients. */
  warmUp(): LuaEngine {
    this.#engine ??= new LuaEngine();
    return this.#engine;
  }

  /** Runs a validated `EVAL` or `EVAL_RO`. `name` is the first key. Throws `Abort`. */
  run(key: KeyState, name: Bytes, args: readonly Bytes[], caller: ScriptCaller): Reply {
    const count = decimalOf(argument(args, 2));
    const text = argument(args, 1);
    const mayWrite = !saysNoWrites(text) && isWord(argument(args, 0), "eval");
    const command = (called: readonly Bytes[]): Reply => {
      const before = key.costUs;
      const reply = call(key, count === 0 ? null : name, called, { ...caller, mayWrite });
      // The cost is charged to the script's fuel, which is added to the key's cost afterward.
      const costUs = key.costUs - before;
      key.costUs = before;
      this.#engine?.charge(costUs);
      return reply;
    };
    const keys = args.slice(3, 3 + count);
    return this.#metered(key, caller.user, { text, keys, args: args.slice(3 + count), command });
  }

  /** Compiles a script, and charges the cost to `key`. Returns an error reply, or null. Throws `Abort`. */
  compile(key: KeyState, script: Bytes, user: string): Reply {
    return this.#metered(key, user, { text: script, keys: [], args: [], command: null });
  }

  #metered(key: KeyState, user: string, script: Omit<ScriptCall, "fuel">): Reply {
    const allowance = this.#allowances.get(user) ?? new Allowance();
    this.#allowances.set(user, allowance);
    const fuel = allowance.fuelFor(script.text, key.nowMs);
    if (fuel === 0) throw new Abort(BUSY);
    const engine = this.warmUp();
    try {
      return engine.run({ ...script, fuel });
    } catch (error) {
      // A script that does not handle a refusal did not mean to stop there, so its writes must not stay.
      if (error instanceof ScriptRefused) throw new Abort(`${error.message}; nothing was written`);
      if (!(error instanceof ScriptStopped)) throw error;
      if (error.lack === "fuel" && fuel < SCRIPT_FUEL_MAX) throw new Abort(BUSY);
      throw new Abort(`LIMIT the script ${LIMITS[error.lack]} and was stopped; nothing was written`);
    } finally {
      allowance.onRun(script.text, engine.used);
      key.costUs += engine.used / FUEL_PER_US;
    }
  }
}

/** Reads Redis 7's optional first line `#!lua flags=…`. Of its flags, only `no-writes` has a meaning here. */
function saysNoWrites(text: Bytes): boolean {
  return text[0] === 0x23 && /^#!.*no-writes/.test(latin1(text));
}

/** Runs a `redis.call`. `name` is the script's key, or null if it has none. */
function call(
  key: KeyState,
  name: Bytes | null,
  args: readonly Bytes[],
  { denied, mayWrite, notes }: ScriptCaller & { readonly mayWrite: boolean },
): Reply {
  const [word] = args;
  if (word === undefined)
    return { error: "ERR Please specify at least one argument for this redis lib call" };
  const command = KEY_COMMANDS.find(word);
  if (command === null) {
    const shown = latin1(word.subarray(0, 32)).toLowerCase();
    const unknown = "ERR Unknown Redis command called from script";
    if (!/^[\w.-]+$/.test(shown) || !(isRedisOnly(shown) || FOR_CLIENTS.has(shown)))
      return { error: unknown };
    if (notes.size < NOTES_MAX) notes.add(`refused ${shown}`);
    return { error: `UNSUPPORTED a script cannot call '${shown}' here (${unknown})` };
  }
  if (!fitsArity(command, args.length))
    return { error: "ERR Wrong number of args calling Redis command from script" };
  if (denied.includes(command.name)) {
    notes.add(`denied ${command.name}`);
    return { error: "ERR The user executing the script can't run this command or subcommand" };
  }
  if (command.effect === "write" && !mayWrite)
    return { error: "ERR Write commands are not allowed from read-only scripts." };
  if (keysAmong(command, args).some((each) => name === null || !bytesEqual(each, name))) {
    notes.add("other-key");
    throw new Abort(
      "UNSUPPORTED a script can use only one key, which must be the first in KEYS, because operations are atomic only per key; nothing was written",
    );
  }
  const most = key.limits.maxValueBytes;
  const large = args.find(({ length }) => length > most);
  if (large !== undefined)
    throw new Abort(
      `TOOLARGE value is ${large.length} bytes, the limit is ${most} (maxValueBytes); nothing was written`,
    );
  return applyCommand(command, key, args);
}

/** Commands that Redis allows in scripts, but kvorum does not, because they are not about a single key. */
const FOR_CLIENTS: ReadonlySet<string> = new Set(
  `cluster command copy dbsize flushall flushdb info keys memory randomkey rename renamenx scan sdiffstore select
  sinterstore slowlog smove sunionstore`.split(/\s+/),
);
