import { expect, test } from "vitest";
import { base64Of, keyLink, linkedKey, printable, typedBytes, withCommands } from "./text.ts";

test.each([
  [Buffer.from("größe <b> a\\b"), "größe <b> a\\b"],
  [Buffer.from("a\n\u202eb"), "a\\x0a\\xe2\\x80\\xaeb"],
  [Buffer.from("\\x41"), "\\x5cx41"],
  [Buffer.of(0xff, 0x61, 0x5c), "\\xffa\\x5c"],
])("bytes %o are shown so that they can be typed and linked", (bytes, text) => {
  const address = { namespace: "a/b", keyBase64: base64Of(bytes) };
  expect(printable(address.keyBase64)).toBe(text);
  expect([...typedBytes(text)]).toEqual([...bytes]);
  expect(linkedKey(keyLink(address))).toEqual(address);
});

test("a broken link names no key", () => {
  expect(["", "#/key/a/%", "#/key/a/!"].map(linkedKey)).toEqual([null, null, null]);
});

test.each([
  ["go on without it: kvorum member remove m.2 --lost", ["kvorum member remove m.2 --lost"]],
  ["remove that member (kvorum member remove NAME), then", ["kvorum member remove NAME"]],
  ["see what kvorum backup run prints; else kvorum moves. Then", ["kvorum backup run", "kvorum moves"]],
  ["start kvorum backup run with these --slots", ["kvorum backup run"]],
])("commands in %s", (finding, commands) => {
  expect(withCommands(finding).filter((_, at) => at % 2 === 1)).toEqual(commands);
});
