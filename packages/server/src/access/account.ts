/** What is kept of a user, and how all of them are written down. */
import { z } from "zod";

const account = z.strictObject({
  name: z.string(),
  isOn: z.boolean(),
  /** Any password will do, and none. */
  needsNoPassword: z.boolean(),
  /** As `password.ts` writes them. */
  passwords: z.array(z.string()),
  /** In order, each with its sign; the first is `+@all` or `-@all`. */
  commands: z.array(z.string()),
  /** Patterns of keys, as rules: `~pattern`, or `%R~pattern` and `%W~pattern` for reading or writing only. */
  keys: z.array(z.string()),
  /** Names of namespaces; `*`: all. */
  namespaces: z.array(z.string()),
});

export type Account = Readonly<z.infer<typeof account>>;

const document = z.strictObject({ format: z.literal(1), users: z.array(account) });

export const DEFAULT_USER = "default";
export const ALL_KEYS = "~*";

/** All rights, without a password. */
export const OPEN_ACCOUNT: Account = {
  name: DEFAULT_USER,
  isOn: true,
  needsNoPassword: true,
  passwords: [],
  commands: ["+@all"],
  keys: [ALL_KEYS],
  namespaces: ["*"],
};

/** As Redis begins one: it may do nothing. */
export function newAccount(name: string): Account {
  return {
    name,
    isOn: false,
    needsNoPassword: false,
    passwords: [],
    commands: ["-@all"],
    keys: [],
    namespaces: ["default"],
  };
}

/** The pattern of a rule in `Account.keys`, and what the rule allows. */
export function keyRuleOf(rule: string): { pattern: string; mayRead: boolean; mayWrite: boolean } {
  const pattern = rule.slice(rule.indexOf("~") + 1);
  return { pattern, mayRead: !rule.startsWith("%W"), mayWrite: !rule.startsWith("%R") };
}

export function accountsText(users: readonly Account[]): string {
  return JSON.stringify({ format: 1, users });
}

/** Null: another release has written it, or it is damaged. */
export function readAccounts(text: string): readonly Account[] | null {
  try {
    const read = document.safeParse(JSON.parse(text));
    return read.success ? read.data.users : null;
  } catch {
    return null;
  }
}
