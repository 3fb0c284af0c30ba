import { expect, test } from "vitest";
import { fake } from "../fixtures/fake-member.fixture.ts";
import { bootstrapIfNew } from "./await-cluster.ts";

test.each(["ping", "kv.admin"])("startup continues after %s times out twice", async (slow) => {
  let attempts = 0;
  const server = await fake((name) => {
    if (name === slow && attempts++ < 2) return "";
    return name === "ping" ? "+PONG\r\n" : "-ERR reply to the third attempt\r\n";
  });
  await expect(bootstrapIfNew([server])).rejects.toThrow("reply to the third attempt");
});

test("startup does not wait for a member that closes the connection", async () => {
  let attempts = 0;
  const server = await fake((name) => {
    if (name === "ping") return "+PONG\r\n";
    attempts++;
    return null;
  });
  await expect(bootstrapIfNew([server])).rejects.toThrow("no member responded");
  expect(attempts).toBe(1);
});
