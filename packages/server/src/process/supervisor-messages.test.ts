import { EventEmitter } from "node:events";
import { expect, test } from "vitest";
import { SupervisorMessages, type SetDialAddress } from "./supervisor-messages.ts";

const parsed = (peer: number): SetDialAddress => ({
  kind: "set-dial-address",
  peer,
  address: { host: "127.0.0.1", port: 7700 + peer },
});

test("supervisor messages are buffered until the member starts, then delivered immediately", () => {
  const channel = new EventEmitter();
  const messages = new SupervisorMessages(channel);
  channel.emit("message", parsed(2));
  const followed: SetDialAddress[] = [];
  messages.follow((each) => followed.push(each));
  channel.emit("message", parsed(3));
  expect(followed).toEqual([parsed(2), parsed(3)]);
});

test("unknown messages are ignored", () => {
  const channel = new EventEmitter();
  const followed: SetDialAddress[] = [];
  new SupervisorMessages(channel).follow((each) => followed.push(each));
  for (const message of [
    null,
    "set-dial-address",
    {},
    { kind: "other", peer: 2, address: { host: "127.0.0.1", port: 1 } },
    { kind: "set-dial-address", peer: "2", address: { host: "127.0.0.1", port: 1 } },
    { kind: "set-dial-address", peer: 2, address: null },
    { kind: "set-dial-address", peer: 2, address: { host: "elsewhere", port: 1 } },
    { kind: "set-dial-address", peer: 2, address: { host: "127.0.0.1", port: "1" } },
  ])
    channel.emit("message", message);
  expect(followed).toEqual([]);
});
