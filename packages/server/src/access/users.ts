/**
 * The cluster's users and the logins at this member. Core keeps the list current (`UserList`). A login lasts
 * only as long as the credential that it was made with (design/access.md#users).
 *
 * A copy of the list on disk that cannot be replaced is deleted. After a full disk, a member therefore has no
 * copy instead of an outdated one, and waits until it can read the stored list.
 */
import {
  type Bytes,
  type Events,
  type MemberApi,
  type PeerCertificate,
  type Task,
  TaskError,
  runTask,
} from "@kvorum/core";
import { EventThrottle } from "../observability/event-throttle.ts";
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
import { newScryptParams, storedFormNow } from "./password.ts";
import { mayAll, Permissions } from "./permissions.ts";
import { RuleError } from "./rules.ts";
import { UsersFile } from "./users-file.ts";

/** Attempts of a change's compare-and-set, which fails if another client changes the users meanwhile. */
const TRIES_MAX = 20;
const USERS_MAX = 1_000;
const NO_ACCOUNTS: Accounts = { changedMs: 0, users: [] };
const REPORT_EVERY_MS = 60_000;

/** The credentials of logins without a password. Any other login's is its password's stored form. */
export const NO_PASSWORD = "nopass";
export const CERTIFICATE = "certificate";

export const USERS_UNKNOWN =
  "LOADING this member is not serving requests yet: it is waiting for the other members to tell it the cluster's users, or for 'kvorum init'; nothing was done. Try another member, or start the members that are down";

/** The commands to set up a connection, and to repair a member that cannot fetch the users. */
const REPAIR_RULES = [
  "+@connection",
  "-@dangerous",
  "+kv.defaults",
  "+@monitoring",
  "+kv.admin|init",
  "+kv.admin|keep-copy",
  "+kv.admin|abandon-members",
];

/** The user of a connection. The object is updated in place when the user's rules change. */
export interface User {
  readonly name: string;
  readonly account: Account;
  /** Null if the user has full permissions. */
  readonly permissions: Permissions | null;
  /** Whether this login's credential is no longer valid. It then has no permissions, for good. */
  readonly isRevoked?: boolean;
  /** The member certificate that the client presented, if any. */
  readonly certificate?: PeerCertificate;
}

/** Users are mutated in place, so that a change applies immediately to the connections that hold them. */
type Writable<T> = { -readonly [K in keyof T]: T[K] };

interface Login extends Writable<User> {
  credential: string;
}

export interface UsersDeps {
  readonly member: MemberApi;
  readonly events: Events;
  readonly catalog: CommandCatalog;
  /** Password of the user `default` until the cluster stores that user. Null if none is needed. */
  readonly initialPassword: string | null;
  /** Path of the local copy of the users, or null to keep no copy. */
  readonly file: string | null;
  /** Schedules the end of the event-loop iteration, at which the member sends its requests. */
  readonly arm: () => void;
  readonly onRevoked: () => void;
}

/** Changes the accounts, keyed by name. It runs again if another client has changed them meanwhile. */
export type UsersEdit<Result> = (accounts: Map<string, Account>) => Promise<Result>;

export class Users {
  readonly catalog: CommandCatalog;
  /** The user before a login. It has the permissions of `default` if that needs no password, else none. */
  readonly guest: Writable<User>;
  readonly nobody: Permissions;
  readonly repairer: Permissions;
  readonly #deps: UsersDeps;
  readonly #file: UsersFile | null;
  readonly #throttle = new EventThrottle(REPORT_EVERY_MS);
  #users = new Map<string, User>();
  /** The logins of each user. Connections that used the same credential share one. */
  readonly #logins = new Map<string, Login[]>();
  /** The accounts stored in the cluster, without the implicit `default` user. */
  #accounts = NO_ACCOUNTS;
  readonly #default: Account = OPEN_ACCOUNT;

  constructor(deps: UsersDeps) {
    const { catalog, file, member } = deps;
    this.#deps = deps;
    this.catalog = catalog;
    this.nobody = new Permissions(null, catalog);
    this.repairer = new Permissions({ ...OPEN_ACCOUNT, commands: REPAIR_RULES }, catalog);
    this.guest = { name: DEFAULT_USER, account: OPEN_ACCOUNT, permissions: this.nobody };
    if (this.needsPasswords)
      this.#default = {
        ...OPEN_ACCOUNT,
        needsNoPassword: false,
        passwords: [this.#initialPassword(newScryptParams())],
      };
    this.#file = file === null ? null : new UsersFile(file, (text) => this.#report(text));
    member.users.watch({
      saved: this.#file?.saved ?? null,
      versionOf: (value) => this.#versionOf(value),
      onChanged: () => this.#update(),
    });
    this.#update();
  }

  /** Whether this member has an initial password. Its clients must then log in, even with `nopass`. */
  get needsPasswords(): boolean {
    return this.#deps.initialPassword !== null;
  }

  /** False until this member has fetched the users after its start. Nobody can log in until then. */
  get areKnown(): boolean {
    return this.#deps.member.users.isKnown;
  }

  /** Whether clients must log in. */
  get isClosed(): boolean {
    return this.guest.permissions === this.nobody;
  }

  /** Returns a user's current rules. Unlike the result of `logIn`, the object is not updated. */
  find(name: string): User | null {
    return this.#users.get(name) ?? null;
  }

  /** Returns every user, sorted by name. */
  all(): readonly User[] {
    return [...this.#users.values()].toSorted((a, b) => (a.name < b.name ? -1 : 1));
  }

  /** The user for a connection that has proven `credential`, or null if that is not accepted now. */
  logIn(name: string, credential: string): User | null {
    const user = this.find(name);
    if (!this.areKnown || user === null || !accepts(user.account, credential)) return null;
    const logins = this.#logins.get(name) ?? [];
    const login = logins.find((each) => each.credential === credential) ?? { ...user, credential };
    if (!logins.includes(login)) this.#logins.set(name, [...logins, login]);
    return login;
  }

  /**
   * Applies `edit` to the latest users, atomically. Resolves once a majority has stored the change and this
   * member uses it. Throws `TaskError`, `RuleError`, or any error from `edit`.
   */
  async change<Result>(edit: UsersEdit<Result>): Promise<Result> {
    const { member } = this.#deps;
    for (let tries = 0; tries < TRIES_MAX; tries++) {
      const stored = await this.#read();
      const known = this.#accounts;
      const accounts = new Map([...this.#users].map(([name, { account }]) => [name, account]));
      const result = await edit(accounts);
      const next = [...accounts.values()].filter((account) => account !== this.#default);
      if (accountsText(next) === accountsText(known.users)) return result;
      if (next.length > USERS_MAX) throw new RuleError(`LIMIT a cluster can have at most ${USERS_MAX} users`);
      const changedMs = Math.floor(Math.max(known.changedMs + 1, member.nowMs()));
      if (await this.#run(member.users.replace(stored, Buffer.from(accountsText(next, changedMs)))))
        return result;
    }
    throw new RuleError(
      "OVERLOADED other clients are changing users concurrently; nothing was written; try again",
    );
  }

  /** The latest users with their password hashes, as a document for a backup. Throws like `change`. */
  async document(): Promise<Uint8Array> {
    await this.#read();
    return Buffer.from(accountsText(this.#accounts.users, this.#accounts.changedMs));
  }

  /** Resolves when the local copy is up to date, or could not be written. */
  async save(): Promise<void> {
    if (this.areKnown) await this.#file?.save(accountsText(this.#accounts.users, this.#accounts.changedMs));
  }

  async #read(): Promise<Bytes | null> {
    const stored = await this.#run(this.#deps.member.users.read());
    if (stored === null || this.#versionOf(stored) !== null) return stored;
    throw new RuleError(
      "UNSUPPORTED the user list was written by a different kvorum release; use a member that runs that release",
    );
  }

  #run<Result>(task: Task<Result>): Promise<Result> {
    return new Promise((resolve, reject) => {
      runTask(task, (outcome) => (outcome instanceof TaskError ? reject(outcome) : resolve(outcome)));
      this.#deps.arm();
    });
  }

  #versionOf(value: Bytes): number | null {
    const version = Math.floor(readAccounts(Buffer.from(value).toString())?.changedMs ?? NaN);
    if (Number.isSafeInteger(version)) return version;
    this.#report(
      "the cluster's user list was written by a different kvorum release and cannot be read; this member keeps using its previous copy",
    );
    return null;
  }

  #initialPassword(like: string): string {
    return storedFormNow(Buffer.from(this.#deps.initialPassword ?? "").toString("latin1"), like);
  }

  #update(): void {
    this.#accounts = readAccounts(Buffer.from(this.#deps.member.users.value).toString()) ?? NO_ACCOUNTS;
    const { users } = this.#accounts;
    const all = users.some(({ name }) => name === DEFAULT_USER) ? users : [this.#default, ...users];
    const userOf = (account: Account): User => ({
      name: account.name,
      account,
      permissions: mayAll(account) ? null : new Permissions(account, this.catalog),
    });
    this.#users = new Map(all.map((account) => [account.name, userOf(account)]));
    this.#updateGuest();
    this.#updateLogins();
    void this.save();
  }

  #updateGuest(): void {
    const user = this.find(DEFAULT_USER);
    const isOpen = !this.needsPasswords && user !== null && accepts(user.account, NO_PASSWORD);
    this.guest.account = isOpen ? user.account : OPEN_ACCOUNT;
    if (!isOpen) this.guest.permissions = this.nobody;
    else if (this.areKnown) this.guest.permissions = user.permissions;
    // The cluster may require a password that this member has not heard of yet.
    else this.guest.permissions = this.#file?.isDamaged === true ? this.nobody : this.repairer;
  }

  #updateLogins(): void {
    for (const [name, logins] of this.#logins) {
      const user = this.find(name);
      const [like] = user?.account.passwords ?? [];
      for (const login of logins) {
        // Each member salts the initial password differently, and the cluster stores only one form.
        if (login.account === this.#default && user?.account !== this.#default && like !== undefined)
          if (this.#default.passwords.includes(login.credential))
            login.credential = this.#initialPassword(like);
        if (user !== null && accepts(user.account, login.credential)) Object.assign(login, user);
        else Object.assign(login, { account: newAccount(name), permissions: this.nobody, isRevoked: true });
      }
      const valid = logins.filter(({ isRevoked }) => isRevoked !== true);
      if (valid.length === 0) this.#logins.delete(name);
      else this.#logins.set(name, valid);
      if (valid.length < logins.length) this.#deps.onRevoked();
    }
  }

  #report(text: string): void {
    if (this.#throttle.admit(performance.now()) !== null)
      this.#deps.events.event("warn", "users-unreadable", text, {});
  }
}

function accepts({ isOn, needsNoPassword, passwords }: Account, credential: string): boolean {
  return isOn && (needsNoPassword || credential === CERTIFICATE || passwords.includes(credential));
}
