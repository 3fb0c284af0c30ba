import { expect, test } from "vitest";
import { AuditLog } from "./audit-log.ts";

test("a flood of logins or refused changes is counted exactly, in few lines, and hides no other entry", () => {
  const lines: Record<string, unknown>[] = [];
  const log = new AuditLog({
    event: (_level, _name, _text, fields) => void lines.push(fields),
    fatal: () => undefined,
  });
  const login = { action: "login", user: "shop", what: "password" } as const;
  for (let at = 0; at < 50_000; at++)
    for (const error of ["", "WRONGPASS"])
      log.record({ ...login, address: `10.0.${at % 250}.${at % 249}:1`, error });
  const address = "10.9.9.9:7";
  log.record({ ...login, user: "root", address, error: "" });
  for (let at = 0; at < 20; at++)
    log.record({ action: "flush", user: "shop", address, what: "FLUSHALL", error: "" });
  log.flush();
  expect(lines.filter((line) => line["address"] === address)).toHaveLength(21);
  expect(lines.reduce((sum, { count }) => sum + Number(count), 0)).toBe(100_021);
  expect(lines.length).toBeLessThan(500);

  lines.length = 0;
  for (let at = 0; at < 5_000; at++)
    log.record({
      action: "cluster-change",
      user: "backup",
      address,
      what: String(at).padEnd(4_000),
      error: "ERR",
    });
  log.flush();
  expect(JSON.stringify(lines).length).toBeLessThan(100_000);
  expect(lines.at(-1)).toMatchObject({ address: "10.9.9.9", count: 4_900 });
});
