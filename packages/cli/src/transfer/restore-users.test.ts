import { Omissions } from "@kvorum/backup";
import { type Account, newAccount, readAccounts } from "@kvorum/server/accounts";
import { expect, test } from "vitest";
import type { RegionLink } from "../client/region-link.ts";
import { restoreUsers } from "./restore-users.ts";

const user = (name: string, change: Partial<Account> = {}): Account => ({
  ...newAccount(name),
  isOn: true,
  passwords: ["old"],
  ...change,
});

test("a restore to an earlier time revives nothing that was revoked later, and adds nothing that was granted later", async () => {
  const earlier = ["same", "extended", "deleted", "rotated", "disabled"].map((name) => user(name));
  const latest = [
    user("same"),
    user("extended", { passwords: ["old", "new"] }),
    user("rotated", { passwords: ["new"] }),
    user("disabled", { isOn: false }),
    user("intruder"),
  ];
  let imported: readonly Account[] = [];
  const call = async (...words: string[]) => {
    imported = readAccounts(words.at(-1) ?? "")?.users ?? [];
    return [imported.map(({ name }) => name), []];
  };
  const link = {
    withRetries: (attempt: () => unknown) => attempt(),
    atAny: (use: (connection: object) => unknown) => use({ call }),
  };
  const omissions = new Omissions();
  await restoreUsers(link as unknown as RegionLink, { earlier, latest }, omissions);
  expect(imported.map(({ name, passwords }) => `${name}:${passwords.join()}`)).toEqual([
    "same:old",
    "extended:old",
    "rotated:",
    "disabled:",
  ]);
  expect(omissions.warnings.join()).toMatch(/rotated cannot log in.*disabled cannot log in/);
});
