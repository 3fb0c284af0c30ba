import { expect, test } from "vitest";
import { certifiedNames } from "./certified-name.ts";

test.each([
  ["URI:kvorum://orchard/member/apple", ["apple"]],
  ["DNS:localhost, IP Address:127.0.0.1, URI:kvorum://orchard/member/apple, DNS:a", ["apple"]],
  ['URI:"a, URI:kvorum://orchard/member/apple, b"', []],
  ['DNS:"\\", URI:kvorum://orchard/member/apple, ", URI:kvorum://orchard/member/pear', ["pear"]],
  ["URI:kvorum://meadow/member/apple", []],
  ["URI:kvorum://orchard/user/apple", []],
  ["DNS:kvorum://orchard/member/apple", []],
  ["URI:kvorum://orchard/member/apple, DNS:a, URI:kvorum://orchard/member/pear", ["apple", "pear"]],
  ["", []],
  [undefined, []],
  ["nonsense", []],
])("%s names %s", (names, expected) => {
  expect(certifiedNames(names, "orchard", "member")).toEqual(expected);
});
