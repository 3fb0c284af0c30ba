/**
 * Adds a backup's users to a cluster. Existing users never change, so that nobody is locked out.
 *
 * Imported users are built anew from their rules. Otherwise a document could contain a form that `ACL
 * SETUSER` never produces, such as an empty list of rules, and that the permission checks misread.
 */
import { type Account, newAccount } from "./account.ts";
import type { CommandCatalog } from "./command-catalog.ts";
import { areStoredForms } from "./password.ts";
import { PASSWORDS_MAX, RuleError, edit, wordsOf } from "./rules.ts";
import type { Users, UsersEdit } from "./users.ts";

export interface Imported {
  readonly added: string[];
  /** One message for each user that still differs from the backup after the import. */
  readonly problems: string[];
}

/** Validates the accounts of a document, and returns the change that adds them. Throws `RuleError`. */
export async function importOf(users: Users, given: readonly Account[]): Promise<UsersEdit<Imported>> {
  const accounts: Account[] = [];
  for (const account of given) accounts.push(await rebuilt(account, users.catalog));
  return async (existing) => {
    const result: Imported = { added: [], problems: [] };
    for (const account of accounts) {
      const { name, isOn, needsNoPassword } = account;
      const found = existing.get(name);
      if (found === undefined && users.needsPasswords && isOn && needsNoPassword)
        result.problems.push(
          `user ${name} was not restored: it has no password, and this cluster requires one for every user`,
        );
      else if (found === undefined) {
        existing.set(name, account);
        result.added.push(name);
      } else if (rulesOf(found) !== rulesOf(account))
        result.problems.push(
          `user ${name} already exists and was not changed; its rules in the backup are: ${rulesOf(account)}`,
        );
    }
    return result;
  };
}

/**
 * Builds an account anew from its rules. The document comes from a client, and permission checks rely on the
 * form that `ACL SETUSER` gives to an account.
 */
async function rebuilt(account: Account, catalog: CommandCatalog): Promise<Account> {
  const { name, passwords } = account;
  if (passwords.length > PASSWORDS_MAX || !areStoredForms(passwords))
    throw new RuleError(`ERR the password hashes of user '${name}' are invalid; nothing was written`);
  const built = await edit(newAccount(name), wordsOf({ ...account, passwords: [] }), catalog);
  return built.needsNoPassword ? built : { ...built, passwords };
}

/** Hashes are salted, so they cannot show whether two passwords are equal. */
function rulesOf(account: Account): string {
  return wordsOf({ ...account, passwords: [] }).join(" ");
}
