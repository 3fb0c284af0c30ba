import { expect, test } from "vitest";
import {
  base64Of,
  keyLink,
  parseBytes,
  parseKeyLink,
  prefixPattern,
  printable,
  splitCommands,
  valueText,
} from "./text.ts";

test.each([
  [Buffer.from("größe <b> a\\b"), "größe <b> a\\b"],
  [Buffer.from("a\n\u202eb"), "a\\x0a\\xe2\\x80\\xaeb"],
  [Buffer.from("a  b"), "a\\x20\\x20b"],
  [Buffer.from(" a b\u00a0c "), "\\x20a b\\xc2\\xa0c\\x20"],
  [Buffer.from("a\u200db"), "a\\xe2\\x80\\x8db"],
  [Buffer.from("👩\u200d💻 می\u200cروم"), "👩\u200d💻 می\u200cروم"],
  [Buffer.from("\\x41"), "\\x5cx41"],
  [Buffer.of(0xff, 0x61, 0x5c), "\\xffa\\x5c"],
])("bytes %o round-trip through their displayed text and their link", (bytes, text) => {
  const address = { namespace: "a/b", keyBase64: base64Of(bytes) };
  expect(printable(address.keyBase64)).toBe(text);
  expect([...parseBytes(text)]).toEqual([...bytes]);
  expect(parseKeyLink(keyLink(address))).toEqual(address);
});

test("a value keeps its layout, but shows its control characters", () => {
  expect(valueText(btoa(" a\r\n\tb  c\n\r\u001b"))).toBe(" a\r\n\tb  c\n\\x0d\\x1b");
});

test("a malformed key link is rejected", () => {
  expect(["", "#/key/a/%", "#/key/a/!"].map(parseKeyLink)).toEqual([null, null, null]);
});

test.each([
  ["to remove it: kvorum member remove m.2 --lost", ["kvorum member remove m.2 --lost"]],
  ["remove that member (kvorum member remove NAME), then", ["kvorum member remove NAME"]],
  [
    "check the output of kvorum backup run; otherwise, run kvorum moves. Then",
    ["kvorum backup run", "kvorum moves"],
  ],
  ["run kvorum status; see docs/runbooks/disk.md.", ["kvorum status", "docs/runbooks/disk.md"]],
  ["start kvorum backup run with these --slots", ["kvorum backup run"]],
])("commands are extracted from the finding: %s", (finding, commands) => {
  expect(splitCommands(finding).filter((_, at) => at % 2 === 1)).toEqual(commands);
});

test("a prefix pattern escapes wildcards and preserves binary bytes", () => {
  expect(decodeURIComponent(prefixPattern("é*?[\\&"))).toBe("é\\*\\?\\[\\\\&*");
  expect(prefixPattern("\\x00\\xff")).toBe("%00%ff*");
});
