/** Restores the users of an archive, without undoing revocations that came after the chosen time. */
import { type BackupCatalog, LATEST, type Omissions, usersAt } from "@kvorum/backup";
import { type Account, accountsText, readAccounts } from "@kvorum/server/accounts";
import type { OpenArchive } from "../archive/open-archive.ts";
import { CALL_MS, type RegionLink } from "../client/region-link.ts";
import { bufferOf, promised } from "../client/tasks.ts";
import { Failure, refusal } from "../shell/failure.ts";

/** The users at the restored time, and in the archive's newest list. */
interface ArchivedUsers {
  readonly earlier: readonly Account[];
  readonly latest: readonly Account[];
}

/** Resolves to null if a list is missing, because the keys can be restored without it. */
export async function readUsers(
  archive: OpenArchive,
  catalog: BackupCatalog,
  instant: number,
  omissions: Omissions,
): Promise<ArchivedUsers | null> {
  const read = async (atMs: number): Promise<readonly Account[]> => {
    const accounts = readAccounts(bufferOf(await promised(usersAt(archive, catalog, atMs))).toString());
    if (accounts === null) throw refusal("MISSING", "the user list was written by a different release");
    return accounts.users;
  };
  try {
    return { earlier: await read(instant), latest: await read(LATEST) };
  } catch (error) {
    if (!(error instanceof Failure) || error.code !== "MISSING") throw error;
    omissions.addWarning(`the users were not restored: ${error.message}`);
    return null;
  }
}

/** Adds the missing users, and returns their names. Existing users stay, so nobody is locked out. */
export async function restoreUsers(
  link: RegionLink,
  { earlier, latest }: ArchivedUsers,
  omissions: Omissions,
): Promise<string[]> {
  const accounts = earlier.flatMap((account) =>
    withoutRevoked(
      account,
      latest.find(({ name }) => name === account.name),
    ),
  );
  try {
    const reply = await link.withRetries(() =>
      link.atAny((connection) => connection.call(CALL_MS, "ACL", "IMPORT", accountsText(accounts))),
    );
    const [added = [], problems = []] = (reply as Buffer[][]).map((list) => list.map(String));
    for (const problem of problems) omissions.addWarning(problem);
    for (const { name } of accounts.filter(
      (account) => !earlier.includes(account) && added.includes(account.name),
    ))
      omissions.addWarning(
        `user ${name} cannot log in, because its password or rules were changed after the restored time; review it with ACL GETUSER, then run: ACL SETUSER ${name} on >PASSWORD`,
      );
    return added;
  } catch (error) {
    if (!(error instanceof Failure)) throw error;
    omissions.addWarning(`the users were not restored: ${error.message}`);
    return [];
  }
}

/** A user's newer form is not restored either, because it may be the work of an intruder. */
function withoutRevoked(account: Account, latest: Account | undefined): Account[] {
  if (latest === undefined) return [];
  const kept = account.passwords.filter((each) => latest.passwords.includes(each));
  if (rulesOf(account) !== rulesOf(latest))
    return [{ ...account, isOn: false, needsNoPassword: false, passwords: [] }];
  return [kept.length === account.passwords.length ? account : { ...account, passwords: [] }];
}

function rulesOf(account: Account): string {
  return accountsText([{ ...account, passwords: [], workload: undefined }]);
}
