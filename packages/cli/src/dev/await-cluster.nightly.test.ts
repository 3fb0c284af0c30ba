import { expect, test } from "vitest";
import { fake } from "../fixtures/fake-member.fixture.ts";
import { bootstrapIfNew } from "./await-cluster.ts";

test.each([
  ["ping", "times out", ""],
  ["kv.admin", "times out", ""],
  ["ping", "closes the connection", null],
  ["kv.admin", "closes the connection", null],
])("startup continues after %s %s twice", async (slow, _, reply) => {
  let attempts = 0;
  const server = await fake((name) => {
    if (name === slow && attempts++ < 2) return reply;
    return name === "ping" ? "+PONG\r\n" : "-ERR reply to the third attempt\r\n";
  });
  await expect(bootstrapIfNew([server], () => false)).rejects.toThrow("reply to the third attempt");
});

test("startup does not wait for a member whose process has exited", async () => {
  let attempts = 0;
  const server = await fake((name) => {
    if (name === "ping") return "+PONG\r\n";
    attempts++;
    return null;
  });
  await expect(bootstrapIfNew([server], () => true)).rejects.toThrow("no member responded");
  expect(attempts).toBe(1);
});
