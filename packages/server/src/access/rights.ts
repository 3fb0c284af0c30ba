/**
 * What a user may do, worked out when the user changes, so that each command costs a look into a table. Whoever may do
 * everything has none of these, and is not looked at any further.
 */
import type { Bytes, NamespaceId, Topology } from "@kvorum/core";
import { type Account, ALL_KEYS, keyRuleOf } from "./account.ts";
import type { Catalogue } from "./catalogue.ts";
import { globMatchesKey } from "./glob.ts";
import { keyFlags } from "./key-flags.ts";

/** A command as far as rights go. */
export interface CheckedCommand {
  readonly row: number;
  readonly name: string;
  readonly effect: "none" | "read" | "write";
  readonly firstKey: number;
  readonly lastKey: number;
  readonly step: number;
}

export type Denial = "auth" | "command" | "key" | "namespace";

/** Commands by which one becomes known, or leaves. */
const FOR_STRANGERS: readonly string[] = ["auth", "hello", "quit", "reset"];
const SHOWING_ALL: ReadonlySet<string> = new Set(["kv.conflicts", "kv.hotkeys"]);
/** Which namespaces one may use is a right of its own. */
const FOR_USERS: readonly string[] = [...FOR_STRANGERS, "kv.use"];
/**
 * Commands of kvorum that do what these of Redis do. Rule lines written for Redis cannot know them, so a rule that forbids the one
 * forbids the other too. Allowing is never implied.
 */
const COUNTERPARTS: readonly (readonly [ofRedis: string, ofKvorum: string])[] = [
  ["get", "kv.get"],
  ["get", "kv.explain"],
  ["set", "kv.put"],
  ["del", "kv.del"],
  ["cluster", "kv.admin"],
  ["config", "kv.admin"],
];

export class Rights {
  /** Whether there is a user at all. */
  readonly isKnown: boolean;
  /** By row. */
  readonly #commands: Uint8Array;
  readonly #keys: readonly KeyRule[] | null;
  readonly #namespaces: readonly string[];
  /** Ids never change their meaning. */
  readonly #namespaceIds = new Map<NamespaceId, boolean>();

  /** Null: of a stranger. */
  constructor(account: Account | null, catalogue: Catalogue) {
    const { commands = [], keys = [], namespaces = [] } = account ?? {};
    this.isKnown = account !== null;
    this.#commands = new Uint8Array(catalogue.lastRow + 1);
    for (const rule of commands) {
      const rows = catalogue.rowsOf(rule.slice(1)) ?? [];
      if (rule.startsWith("+")) for (const row of rows) this.#commands[row] = 1;
      else for (const row of [...rows, ...counterpartsOf(rows, catalogue)]) this.#commands[row] = 0;
    }
    for (const name of account === null ? FOR_STRANGERS : FOR_USERS)
      for (const row of catalogue.rowsOf(name) ?? []) this.#commands[row] = 1;
    this.#keys = keys.includes(ALL_KEYS)
      ? null
      : keys.map(keyRuleOf).map((rule) => ({ ...rule, matches: patternOf(rule.pattern) }));
    this.#namespaces = namespaces;
  }

  mayRun(row: number): boolean {
    return this.#commands[row] === 1;
  }

  /** Why not; null: it may. `args` are those of the whole command. */
  denial(
    command: CheckedCommand,
    args: readonly Bytes[],
    namespace: NamespaceId,
    topology: Topology,
  ): Denial | null {
    if (!this.mayRun(command.row)) return this.isKnown ? "command" : "auth";
    const { firstKey, lastKey, step, effect, name } = command;
    if (effect === "none") return null;
    if (!this.mayUse(namespace, topology)) return "namespace";
    if (this.#keys === null) return null;
    // These delete all keys, or show what belongs to them whatever their names.
    if (firstKey === 0) return effect === "write" || SHOWING_ALL.has(name) ? "key" : null;
    const last = lastKey < 0 ? args.length + lastKey : lastKey;
    const reads = keyFlags(command, args).includes("access");
    for (let at = firstKey; at <= last; at += step) {
      const key = args[at];
      if (key !== undefined && !this.#mayTouch(key, reads, effect === "write")) return "key";
    }
    return null;
  }

  get mayUseAll(): boolean {
    return this.#namespaces.includes("*");
  }

  mayUse(namespace: NamespaceId, { namespaces }: Topology): boolean {
    const known = this.#namespaceIds.get(namespace);
    if (known !== undefined) return known;
    const name = namespaces.find(({ id }) => id === namespace)?.name;
    const may = this.#namespaces.some((each) => each === "*" || each === name);
    if (name !== undefined) this.#namespaceIds.set(namespace, may);
    return may;
  }

  /** As in Redis, one rule must allow all that the command does to the key. */
  #mayTouch(key: Bytes, reads: boolean, writes: boolean): boolean {
    const allows = ({ mayRead, mayWrite, matches }: KeyRule): boolean =>
      (mayRead || !reads) && (mayWrite || !writes) && matches(key);
    return this.#keys?.some(allows) ?? true;
  }
}

function counterpartsOf(rows: readonly number[], catalogue: Catalogue): number[] {
  return COUNTERPARTS.flatMap(([ofRedis, ofKvorum]) => {
    const [row = 0] = catalogue.rowsOf(ofRedis) ?? [];
    return rows.includes(row) ? (catalogue.rowsOf(ofKvorum) ?? []) : [];
  });
}

type KeyPattern = (key: Bytes) => boolean;

interface KeyRule {
  readonly mayRead: boolean;
  readonly mayWrite: boolean;
  readonly matches: KeyPattern;
}

/** Most patterns are a prefix and a star. */
function patternOf(pattern: string): KeyPattern {
  const prefix = pattern.slice(0, -1);
  if (!pattern.endsWith("*") || /[*?[\\]/.test(prefix))
    return (key) => globMatchesKey(pattern, Buffer.from(key).toString("latin1"));
  const bytes = Buffer.from(prefix, "latin1");
  return (key) => {
    if (key.length < bytes.length) return false;
    for (let i = 0; i < bytes.length; i++) if (key[i] !== bytes[i]) return false;
    return true;
  };
}

export function mayAll({ commands, keys, namespaces }: Account): boolean {
  return commands.every((rule) => rule === "+@all") && keys.includes(ALL_KEYS) && namespaces.includes("*");
}
