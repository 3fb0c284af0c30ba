import { expect, test } from "vitest";
import { passwordIn, textOf } from "./text.ts";

const OTHER_ENCODINGS = [
  ["UTF-16", Buffer.from("\ufeffsecret\r\n", "utf16le")],
  ["big-endian UTF-16", Buffer.from("\ufeffsecret\r\n", "utf16le").swap16()],
  ["UTF-16 without a byte order mark", Buffer.from("secret\r\n", "utf16le")],
  ["Latin-1", Buffer.from("sécret\n", "latin1")],
] as const;

test("a byte order mark is dropped, and all line endings become LF", () => {
  expect(textOf(Buffer.from("\ufeffä: 1\r\n\r\nb\r"), "file")).toBe("ä: 1\n\nb\n");
});

test.each(OTHER_ENCODINGS)("%s is refused", (_, bytes) => {
  for (const read of [textOf, passwordIn])
    expect(() => read(bytes, "file")).toThrow("file is not UTF-8 text; save it as UTF-8");
});

test.each(["", "\n", "\r\n"])("a password may be followed by %j", (ending) => {
  expect(passwordIn(Buffer.from(`twö words${ending}`), "file")).toBe("twö words");
});

test.each([
  ["\ufeffsecret\r\n", "begins with a byte order mark"],
  ["secret\n\n", "has a blank line"],
  ["secret\r\n\r\n", "has a blank line"],
  ["secret\n ", "has a blank line"],
  ["\nsecret\n", "has a blank line"],
  ["secret\n# for the backup\n", "has more than one line"],
  ["secret \n", "has a space or an invisible character"],
  ["\tsecret", "has a space or an invisible character"],
  ["secret\r", "has a space or an invisible character"],
  ["secret\u00a0\n", "has a space or an invisible character"],
  ["secret\u200b\n", "has a space or an invisible character"],
])("the password file %j is refused, because it %s", (text, cause) => {
  expect(() => passwordIn(Buffer.from(text), "file")).toThrow(`file ${cause}`);
});
