import { expect, test } from "vitest";
import { fake } from "../fixtures/fake-member.fixture.ts";
import { healthy } from "../fixtures/status-row.fixture.ts";
import { untilServing } from "./await-cluster.ts";

const USERS_UNKNOWN = "-LOADING the users are not known yet\r\n";

function statusIn(state: string): string {
  const json = JSON.stringify({ ...healthy, state });
  return `$${json.length}\r\n${json}\r\n`;
}

test("startup waits for a connected member until it has recovered and knows the users", async () => {
  const replies = [
    statusIn("recovering"),
    statusIn("serving"),
    USERS_UNKNOWN,
    statusIn("serving"),
    "+OK\r\n",
  ];
  const server = await fake((name) => (name === "ping" ? "+PONG\r\n" : (replies.shift() ?? null)));
  expect(await untilServing([server], () => false)).toEqual([]);
  expect(replies).toEqual([]);
});

test("a member that does not serve when the wait ends is named", async () => {
  const server = await fake((name) => (name === "ping" ? "+PONG\r\n" : statusIn("recovering")));
  expect(await untilServing([server], () => true)).toEqual([server]);
});
