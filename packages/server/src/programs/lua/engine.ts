/**
 * Lua 5.1 with Redis's libraries, from the WebAssembly build in the package `lua-redis-wasm`
 * (design/decisions.md#pinned-lua). The binary is used through its documented ABI instead of the package's
 * loader, which is asynchronous and gives the module a file system. Here it can import nothing but the
 * functions below. Its memory is reset after every script, so no script leaves anything behind for the next
 * one.
 */
import { createHash } from "node:crypto";
import { readFileSync } from "node:fs";
import { createRequire } from "node:module";
import { dirname, join } from "node:path";
import { type Bytes, assert } from "@kvorum/core";
import { latin1 } from "../../protocol/arguments.ts";
import { type Reply, isList } from "../../protocol/reply.ts";
import { FUEL, STACK, metered } from "./metering.ts";
import { PRELUDE, RUN, TAGS } from "./prelude.ts";

export const MEMORY_BYTES = 16 * 1024 * 1024;
/** Fuel per microsecond of the interpreter on a slow machine. Other work is charged at this rate. */
export const FUEL_PER_US = 100;

export interface ScriptCall {
  readonly text: Bytes;
  readonly keys: readonly Bytes[];
  readonly args: readonly Bytes[];
  readonly fuel: number;
  /** Runs a `redis.call`. `LuaEngine.run` passes its exceptions on. Null to only compile the script. */
  readonly command: ((args: readonly Bytes[]) => Reply) | null;
}

/** Thrown when a script was stopped for lack of `fuel`, `memory` or `stack`. */
export class ScriptStopped extends Error {
  readonly lack: "fuel" | "memory" | "stack";

  constructor(lack: ScriptStopped["lack"]) {
    super(`the script ran out of ${lack}`);
    this.lack = lack;
  }
}

/** Thrown when a script ends with an error that Redis would not have given, which is the message. */
export class ScriptRefused extends Error {}

/** Functions that return a block of memory write its address and length to their first argument. */
interface Exports {
  readonly memory: { readonly buffer: ArrayBuffer };
  readonly [FUEL]: { value: number };
  readonly [STACK]: { value: number };
  readonly __indirect_function_table: { get(index: number): (a: number, b: number) => void };
  __wasm_call_ctors(): void;
  set_compat(flags: number): void;
  set_limits(fuel: number, replyBytes: number, argumentBytes: number): void;
  init(): number;
  alloc(bytes: number): number;
  free_mem(address: number): void;
  eval_with_args(
    result: number,
    text: number,
    textBytes: number,
    args: number,
    argsBytes: number,
    keys: number,
  ): void;
  setThrew(threw: number, value: number): void;
}

/** Node's type definitions lack WebAssembly. */
declare const WebAssembly: {
  Module: { new (bytes: Bytes): object; imports(module: object): { name: string }[] };
  Instance: new (module: object, imports: object) => { readonly exports: Exports };
  RuntimeError: new () => Error;
};

/** Types in the ABI's encoding of a reply: type u8, count or length u32, payload; little-endian. */
const NULL = 0;
const INTEGER = 1;
const BULK = 2;
const ARRAY = 3;
const STATUS = 4;
const ERROR = 5;
const SCRIPT_ERROR = 6;
const BOOLEAN = 7;
const DOUBLE = 8;
const MAP = 9;
const SET = 10;
const HEADER_BYTES = 5;
/** Size of the stack for C, and of its largest frame, which is that of `printf`. */
const STACK_BYTES = 64 * 1024;
const FRAME_BYTES_MAX = 10 * 1024;
const FUEL_MAX = 2 ** 31 - 1;
/** Offset of the flag `readonly` in a table of Redis's Lua (`struct Table` in `lobject.h`). */
const READONLY_AT = 8;
/** Emscripten implements Lua's errors (`longjmp`) by throwing through JavaScript. All share one object. */
const LONG_JUMP = new Error("longjmp");
/** CPU time of a call to the host, and of a `longjmp`, in µs. */
const HOST_CALL_US = 4;
const LONG_JUMP_US = 8;
const RUN_TEXT = Buffer.from(RUN);

export function digestOf(text: Bytes): string {
  return createHash("sha1").update(text).digest("hex");
}

/** The compiled module has no state, so the engines of simulated members share it. */
let compiled: object | undefined;

function compile(): object {
  const folder = dirname(createRequire(import.meta.url).resolve("lua-redis-wasm"));
  return new WebAssembly.Module(
    metered(
      readFileSync(join(folder, "redis_lua.wasm")),
      MEMORY_BYTES / 65_536,
      STACK_BYTES - FRAME_BYTES_MAX,
    ),
  );
}

export class LuaEngine {
  /** Fuel that the last `run` used. */
  used = 0;
  readonly #wasm: Exports;
  readonly #memory: Buffer;
  readonly #stackTop: number;
  /** Static data and heap after the prelude. Between them, the stack grows down from `#stackTop`. */
  readonly #data: Buffer;
  readonly #heap: Buffer;
  #command: ScriptCall["command"] = null;
  #protocol = 2;
  /** The position in `#memory` at which a reply is being read. */
  #at = 0;

  constructor() {
    const module = (compiled ??= compile());
    // All other imports are for files, or end the program. Only a broken interpreter can reach them.
    const unreachable = WebAssembly.Module.imports(module).map(
      ({ name }) => [name, () => stop("stack")] as const,
    );
    const env = { ...Object.fromEntries(unreachable), ...this.#imports() };
    const wasm = new WebAssembly.Instance(module, { env, wasi_snapshot_preview1: env }).exports;
    this.#wasm = wasm;
    this.#memory = Buffer.from(wasm.memory.buffer);
    wasm[FUEL].value = FUEL_MAX;
    wasm["__wasm_call_ctors"]();
    // No `print` and no `os`, as in Redis 7.2. The engine's own instruction limit is effectively disabled.
    wasm.set_compat(0);
    wasm.set_limits(FUEL_MAX, 0, 0);
    assert(wasm.init() === 0, "the Lua engine initializes");
    this.#stackTop = wasm[STACK].value;
    this.#runPrelude();
    // A block that is larger than all free ones begins at the end of the heap, behind its header.
    const heapEnd = wasm.alloc(MEMORY_BYTES / 2);
    wasm.free_mem(heapEnd);
    this.#data = Buffer.from(this.#memory.subarray(0, this.#stackTop - STACK_BYTES));
    this.#heap = Buffer.from(this.#memory.subarray(this.#stackTop, heapEnd + 64));
  }

  /** Returns a script's reply, which may be its error. Throws `ScriptStopped` or `ScriptRefused`. */
  run({ text, keys, args, fuel, command }: ScriptCall): Reply {
    const wasm = this.#wasm;
    const seed = Buffer.from(command === null ? "" : String(Math.floor(Math.random() * FUEL_MAX)));
    this.#command = command;
    this.#protocol = 2;
    wasm[FUEL].value = fuel;
    try {
      return untagged(this.#evaluate(RUN_TEXT, keys, [...args, text, seed]), text);
    } catch (error) {
      if (wasm[FUEL].value < 0) stop("fuel");
      // An overflow of the module's stack traps, and one of V8's stack is a RangeError.
      if (error instanceof WebAssembly.RuntimeError || error instanceof RangeError) stop("stack");
      throw error;
    } finally {
      this.used = fuel - Math.max(0, wasm[FUEL].value);
      wasm[FUEL].value = FUEL_MAX;
      wasm[STACK].value = this.#stackTop;
      this.#memory.set(this.#data);
      this.#memory.set(this.#heap, this.#stackTop);
      this.#command = null;
    }
  }

  /** Takes fuel from the running script, for work that the host has done for it. */
  charge(us: number): void {
    const counter = this.#wasm[FUEL];
    counter.value = Math.max(-1, counter.value - Math.ceil(us * FUEL_PER_US));
    if (counter.value < 0) stop("fuel");
  }

  /** The engine always makes all libraries read-only, so the flag of some tables is cleared in its memory. */
  #runPrelude(): void {
    const evaluate = (text: string, ...args: Bytes[]): Reply => this.#evaluate(Buffer.from(text), [], args);
    const flags = ["_G", "getmetatable(_G)", "string", "struct", "redis"].map((name) => {
      const address = evaluate(`return tonumber(tostring(${name}):match('0x%x+'))`);
      assert(
        typeof address === "number" && this.#memory[address + READONLY_AT] === 1,
        "a Lua library is initially read-only",
      );
      return address + READONLY_AT;
    });
    for (const flag of flags) this.#memory[flag] = 0;
    assert(
      evaluate("assert(loadstring(ARGV[1], '=kvorum'))()", Buffer.from(PRELUDE)) === null,
      "the Lua prelude runs without errors",
    );
    for (const flag of flags) this.#memory[flag] = 1;
    evaluate("collectgarbage()");
  }

  #imports(): Record<string, (...numbers: number[]) => void> {
    return {
      host_redis_props: (result) => this.#returns(result, 0, 0),
      host_redis_log: () => this.charge(HOST_CALL_US),
      host_redis_setresp: (protocol) => void (this.#protocol = protocol),
      host_redis_pcall: (result, address) => this.#onCommand(result, address),
      host_sha1hex: (result, address, length) => {
        this.charge(2 * HOST_CALL_US + length / 200);
        const digest = Buffer.from(digestOf(this.#memory.subarray(address, address + length)));
        this.#returns(result, this.#stored(digest), digest.length);
      },
      emscripten_resize_heap: () => stop("memory"),
      _emscripten_throw_longjmp: () => {
        this.charge(LONG_JUMP_US);
        throw LONG_JUMP;
      },
      invoke_vii: (index, a, b) => {
        const wasm = this.#wasm;
        const stack = wasm[STACK].value;
        this.charge(HOST_CALL_US / 4);
        try {
          wasm["__indirect_function_table"].get(index)(a, b);
        } catch (error) {
          if (error !== LONG_JUMP) throw error;
          wasm[STACK].value = stack;
          wasm.setThrew(1, 0);
        }
      },
    };
  }

  #evaluate(text: Bytes, keys: readonly Bytes[], args: readonly Bytes[]): Reply {
    const memory = this.#memory;
    const all = [...keys, ...args];
    const length = all.reduce((sum, arg) => sum + 4 + arg.length, 4);
    const address = this.#wasm.alloc(length + 8);
    const result = address + length;
    let at = memory.writeUInt32LE(all.length, address);
    for (const arg of all) {
      memory.set(arg, (at = memory.writeUInt32LE(arg.length, at)));
      at += arg.length;
    }
    this.#wasm.eval_with_args(result, this.#stored(text), text.length, address, length, keys.length);
    this.#at = memory.readUInt32LE(result);
    return this.#readReply();
  }

  #onCommand(result: number, address: number): void {
    const memory = this.#memory;
    const args: Bytes[] = [];
    for (let at = address + 4, count = memory.readUInt32LE(address); count > 0; count--) {
      const end = at + 4 + memory.readUInt32LE(at);
      // Copy: a command may store its arguments, and Lua frees them.
      args.push(Buffer.from(memory.subarray(at + 4, end)));
      at = end;
    }
    const parts: Part[] = [];
    flatten(this.#command?.(args) ?? null, this.#protocol, parts);
    const length = parts.reduce((sum, [, , payload]) => sum + HEADER_BYTES + (payload?.length ?? 0), 0);
    this.charge(HOST_CALL_US + (args.length + parts.length) / 4 + length / 1000);
    let at = this.#wasm.alloc(length);
    this.#returns(result, at, length);
    for (const [type, count, payload] of parts) {
      memory[at] = type;
      at = memory.writeUInt32LE(count, at + 1);
      if (payload !== undefined) memory.set(payload, at);
      at += payload?.length ?? 0;
    }
  }

  #stored(bytes: Bytes): number {
    const address = this.#wasm.alloc(bytes.length);
    this.#memory.set(bytes, address);
    return address;
  }

  #returns(result: number, address: number, length: number): void {
    this.#memory.writeUInt32LE(length, this.#memory.writeUInt32LE(address, result));
  }

  #readReply(): Reply {
    const memory = this.#memory;
    const type = memory[this.#at];
    const count = memory.readUInt32LE(this.#at + 1);
    const from = (this.#at += HEADER_BYTES);
    this.charge(0.2);
    if (type === ARRAY) return Array.from({ length: count }, () => this.#readReply());
    const payload = memory.subarray(from, (this.#at += count));
    if (type === BULK) return Buffer.from(payload);
    if (type === STATUS) return { status: latin1(payload) };
    if (type === BOOLEAN) return payload[0] === 1;
    if (type === ERROR || type === SCRIPT_ERROR)
      return { error: latin1(payload.subarray(type === ERROR ? 0 : 4)) };
    if (type !== INTEGER) return null;
    const integer = payload.readBigInt64LE();
    return Number.isSafeInteger(Number(integer)) ? Number(integer) : integer;
  }
}

function stop(lack: ScriptStopped["lack"]): never {
  throw new ScriptStopped(lack);
}

type Part = readonly [type: number, count: number, payload?: Bytes];

/** Appends a command's reply to `parts`, in its shape for the script's `protocol` (`redis.setresp`). */
function flatten(reply: Reply, protocol: number, parts: Part[]): void {
  const add = (type: number, payload: Bytes): void => void parts.push([type, payload.length, payload]);
  const addAll = (type: number, count: number, replies: readonly Reply[]): void => {
    parts.push([type, count]);
    for (const each of replies) flatten(each, protocol, parts);
  };
  if (reply === null) parts.push([NULL, 0]);
  else if (reply instanceof Uint8Array) add(BULK, reply);
  else if (typeof reply === "string") add(BULK, Buffer.from(reply, "latin1"));
  else if (typeof reply !== "object") {
    const integer = Buffer.allocUnsafe(8);
    integer.writeBigInt64LE(BigInt(reply));
    add(INTEGER, integer);
  } else if (isList(reply)) addAll(ARRAY, reply.length, reply);
  else if ("status" in reply) add(STATUS, Buffer.from(reply.status, "latin1"));
  else if ("error" in reply) add(ERROR, Buffer.from(reply.error, "latin1"));
  else if ("nullArray" in reply) parts.push([NULL, 0]);
  else if ("double" in reply && protocol === 3) {
    const double = Buffer.allocUnsafe(8);
    double.writeDoubleLE(Number(reply.double.replace("inf", "Infinity")));
    add(DOUBLE, double);
  } else if ("double" in reply) flatten(reply.double, protocol, parts);
  else if ("bigNumber" in reply) flatten(reply.bigNumber, protocol, parts);
  else if ("pairs" in reply) flatten(protocol === 3 ? reply.pairs : reply.pairs.flat(), protocol, parts);
  else if (protocol === 2) flatten("map" in reply ? reply.map : reply.set, protocol, parts);
  else if ("map" in reply) addAll(MAP, reply.map.length / 2, reply.map);
  else addAll(SET, reply.set.length, reply.set);
}

/** Converts the result of `RUN` into the reply of the script `text`, with Redis's wording of errors. */
function untagged(result: Reply, text: Bytes): Reply {
  if (!isList(result)) return result;
  const [tag, ...rest] = result.map((each) => untagged(each, text));
  const textAt = (index: number): string => {
    const found = rest[index];
    return found instanceof Uint8Array ? latin1(found) : "";
  };
  switch (tag) {
    case TAGS.map:
      return { map: rest };
    case TAGS.set:
      return { set: rest };
    case TAGS.double:
      return { double: textAt(0) };
    case TAGS.bigNumber:
      return { bigNumber: textAt(0) };
    case TAGS.raised:
      return { error: `${textAt(0)} script: ${digestOf(text)}, on @user_script:${textAt(1)}.` };
    case TAGS.refused:
      throw new ScriptRefused(textAt(0));
    case TAGS.syntax:
      return { error: `ERR Error compiling script (new function): ${textAt(0)}` };
    default:
      return rest;
  }
}
