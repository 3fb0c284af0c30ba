/**
 * This member's view of the cluster's users. The member polls for changes and keeps a copy on its own disk, so that
 * after a restart it can authenticate clients even without the other members.
 */
import { existsSync, readFileSync } from "node:fs";
import type { Events, MemberApi } from "@kvorum/core";
import { writeDurably } from "../files/durable.ts";
import {
  type Account,
  type Accounts,
  accountsText,
  DEFAULT_USER,
  newAccount,
  OPEN_ACCOUNT,
  readAccounts,
} from "./account.ts";
import type { CommandCatalog } from "./command-catalog.ts";
import { hashPassword } from "./password.ts";
import { mayAll, Permissions } from "./permissions.ts";
import { StoreError, UserStore } from "./user-store.ts";

/** Polling interval, short enough that every member sees a change of users within a second. */
const POLL_INTERVAL_MS = 400;
/** Attempts of one change's compare-and-set, which fails when another client changes the users concurrently. */
const TRIES_MAX = 20;
const USERS_MAX = 1_000;
const NO_ACCOUNTS: Accounts = { changedMs: 0, users: [] };

/** The user of a connection. The object is updated in place when the user's rules change. */
export interface User {
  readonly name: string;
  readonly account: Account;
  /** Null if the user has full permissions. */
  readonly permissions: Permissions | null;
}

/** Users are mutated in place, so that a change applies immediately to the connections that hold them. */
type Writable<T> = { -readonly [K in keyof T]: T[K] };

export interface UsersDeps {
  readonly member: MemberApi;
  readonly events: Events;
  readonly catalog: CommandCatalog;
  /** Password of the user `default` until the cluster stores that user. Null if no password is needed until then. */
  readonly initialPassword: string | null;
  /** Path of the local copy of the users, or null to keep no copy. */
  readonly file: string | null;
}

/** Callback that maps a user's account (null if there is none) to the new account, or to null to delete the user. */
export type UserEdit = (before: Account | null) => Promise<Account | null>;

export class Users {
  readonly catalog: CommandCatalog;
  /** The user of connections that have not logged in. Has the permissions of `default` if that needs no password, otherwise none. */
  readonly guest: Writable<User>;
  readonly #deps: UsersDeps;
  readonly #store: UserStore;
  readonly #nobody: Permissions;
  readonly #users = new Map<string, Writable<User>>();
  /** The accounts stored in the cluster, without the implicit `default` user. */
  #accounts = NO_ACCOUNTS;
  #default: Account = OPEN_ACCOUNT;
  #timer: NodeJS.Timeout | null = null;
  #isPolling = false;

  constructor(deps: UsersDeps) {
    this.#deps = deps;
    this.catalog = deps.catalog;
    this.#store = new UserStore(deps.member);
    this.#nobody = new Permissions(null, deps.catalog);
    // Lock `default` for now: no password matches until `start` has hashed the initial password.
    if (deps.initialPassword !== null) this.#default = { ...OPEN_ACCOUNT, needsNoPassword: false };
    this.guest = { name: DEFAULT_USER, account: OPEN_ACCOUNT, permissions: null };
    this.#use(this.#readLocalCopy());
  }

  /**
   * Whether this member has an initial password. If so, all its clients must log in, even if `default` is `nopass` in the cluster.
   */
  get needsPasswords(): boolean {
    return this.#deps.initialPassword !== null;
  }

  /** Hashes the initial password and starts polling for changes of users. Resolves after the first poll. */
  async start(): Promise<void> {
    const { initialPassword } = this.#deps;
    if (initialPassword !== null) {
      this.#default = {
        ...this.#default,
        passwords: [await hashPassword(Buffer.from(initialPassword).toString("latin1"))],
      };
      this.#use(this.#accounts);
    }
    this.#timer = setInterval(() => void this.#poll(), POLL_INTERVAL_MS).unref();
    await this.#poll();
  }

  stop(): void {
    if (this.#timer !== null) clearInterval(this.#timer);
  }

  find(name: string): User | null {
    return this.#users.get(name) ?? null;
  }

  /** Returns every user, sorted by name. */
  all(): readonly User[] {
    return [...this.#users.values()].toSorted((a, b) => (a.name < b.name ? -1 : 1));
  }

  /** Whether clients must log in. */
  get isClosed(): boolean {
    return this.guest.permissions === this.#nobody;
  }

  /**
   * Applies `edit` to the user `name`. Resolves once a majority has stored the change and this member uses it. Throws
   * `StoreError`, or any error from `edit`.
   */
  async change(name: string, edit: UserEdit): Promise<void> {
    for (let tries = 0; tries < TRIES_MAX; tries++) {
      const before = await this.#store.read();
      const known = before === null ? this.#accounts : readAccounts(Buffer.from(before).toString());
      if (known === null)
        throw new StoreError(
          "UNSUPPORTED the user list was written by a different kvorum release; change users through a member that runs that release",
        );
      const old =
        known.users.find((account) => account.name === name) ??
        (name === DEFAULT_USER ? this.#default : null);
      const account = await edit(old);
      if (old === null && account === null) return;
      const others = known.users.filter((each) => each.name !== name);
      const next = account === null ? others : [...others, account];
      if (next.length > USERS_MAX)
        throw new StoreError(`LIMIT a cluster can have at most ${USERS_MAX} users`);
      const changedMs = Math.max(known.changedMs + 1, this.#deps.member.nowMs());
      if (!(await this.#store.replace(before, Buffer.from(accountsText(next, changedMs))))) continue;
      this.#adopt({ changedMs, users: next });
      return;
    }
    throw new StoreError(
      "OVERLOADED other clients are changing users concurrently; nothing was written; try again",
    );
  }

  /** The stored users with their password hashes, as a document for a backup. Throws `StoreError`. */
  async document(): Promise<Uint8Array> {
    return (await this.#store.read()) ?? Buffer.from(accountsText([]));
  }

  async #poll(): Promise<void> {
    if (this.#isPolling) return;
    this.#isPolling = true;
    const update = await this.#store.readIfChanged();
    this.#isPolling = false;
    if (update === null) return;
    const accounts = readAccounts(Buffer.from(update.value).toString());
    if (accounts === null)
      this.#report(
        "the cluster's user list was written by a different kvorum release and cannot be read; this member keeps using its previous copy",
      );
    else if (!update.mayBeStale || accounts.changedMs >= this.#accounts.changedMs) this.#adopt(accounts);
  }

  #adopt(accounts: Accounts): void {
    this.#use(accounts);
    const { file } = this.#deps;
    if (file === null) return;
    try {
      writeDurably(file, () => accountsText(accounts.users, accounts.changedMs));
    } catch (error) {
      this.#report(`cannot write the local copy of the user list: ${String(error)}`);
    }
  }

  /**
   * Reads the local copy of the users. A copy that exists and cannot be read may have given `default` a password, so that user is
   * locked until the cluster's users have been read.
   */
  #readLocalCopy(): Accounts {
    const { file, initialPassword } = this.#deps;
    if (file === null || !existsSync(file)) return NO_ACCOUNTS;
    try {
      const accounts = readAccounts(readFileSync(file, "utf8"));
      if (accounts !== null) return accounts;
    } catch {
      // Reported below, in the same way as a malformed file.
    }
    this.#report(
      `${file} cannot be read; clients may be refused until this member has fetched the user list from other members`,
    );
    return initialPassword === null ? { changedMs: 0, users: [newAccount(DEFAULT_USER)] } : NO_ACCOUNTS;
  }

  #use(accounts: Accounts): void {
    this.#accounts = accounts;
    const isThere = accounts.users.some(({ name }) => name === DEFAULT_USER);
    const all = isThere ? accounts.users : [this.#default, ...accounts.users];
    const names = new Set(all.map(({ name }) => name));
    for (const [name, user] of this.#users) {
      if (names.has(name)) continue;
      user.account = newAccount(name);
      user.permissions = this.#nobody;
      this.#users.delete(name);
    }
    for (const account of all) {
      const permissions = mayAll(account) ? null : new Permissions(account, this.catalog);
      const user = this.#users.get(account.name);
      if (user === undefined) this.#users.set(account.name, { name: account.name, account, permissions });
      else if (user.account !== account) Object.assign(user, { account, permissions });
    }
    const defaultUser = this.#users.get(DEFAULT_USER);
    const isOpen =
      !this.needsPasswords && defaultUser?.account.isOn === true && defaultUser.account.needsNoPassword;
    this.guest.account = isOpen ? defaultUser.account : OPEN_ACCOUNT;
    this.guest.permissions = isOpen ? defaultUser.permissions : this.#nobody;
  }

  #report(text: string): void {
    this.#deps.events.event("warn", "users-unreadable", text, {});
  }
}
