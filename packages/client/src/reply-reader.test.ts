import { expect, test } from "vitest";
import { ErrorReply, InvalidReply, ReplyReader } from "./reply-reader.ts";

/** Reads `text` in pieces of `size` bytes. A pushed message is wrapped in an object. */
function read(text: string, size = Infinity): unknown[] {
  const replies: unknown[] = [];
  const reader = new ReplyReader((reply, _bytes, isPushed) =>
    replies.push(isPushed ? { pushed: reply } : reply),
  );
  for (let at = 0; at < text.length; at += size)
    reader.push(Buffer.from(text.slice(at, at + size), "latin1"));
  return replies;
}

const REPLIES: [string, unknown][] = [
  [
    "%2\r\n+a\r\n*3\r\n$4\r\nx\r\ny\r\n:-7\r\n_\r\n$1\r\nb\r\n#t\r\n",
    { a: [Buffer.from("x\r\ny"), -7, null], b: true },
  ],
  ["-ERR no\r\n", new ErrorReply("ERR no")],
  [">2\r\n+MOVING\r\n*0\r\n", { pushed: [Buffer.from("MOVING"), []] }],
  ["$0\r\n\r\n", Buffer.alloc(0)],
  ["$16\r\n>1\r\n$6\r\nMOVING\r\n\r\n", Buffer.from(">1\r\n$6\r\nMOVING\r\n")],
  ["=6\r\ntxt:hi\r\n", Buffer.from("hi")],
  ["~3\r\n,1.5\r\n$-1\r\n%0\r\n", [1.5, null, {}]],
  ["*-1\r\n", null],
];

test("replies are the same wherever the input is split", () => {
  const text = REPLIES.map(([bytes]) => bytes).join("");
  for (let size = 1; size <= text.length; size++)
    expect(read(text, size)).toEqual(REPLIES.map(([, reply]) => reply));
});

test("a field named __proto__ is an ordinary field", () => {
  expect(Object.keys(read("%1\r\n+__proto__\r\n%0\r\n")[0] as object)).toEqual(["__proto__"]);
});

test.each([
  ["HTTP", "HTTP/1.1 400 Bad Request\r\n", "does not follow"],
  ["a negative length", "$-2\r\n", "does not follow"],
  ["a number as the name in a map", "%1\r\n:1\r\n:1\r\n", "does not follow"],
  ["deeply nested lists", "*1\r\n".repeat(17), "does not follow"],
  ["a string that is longer than announced", "$1\r\nabc\r\n", "longer than announced"],
  ["an endless line", "+".repeat(70_000), "a line is longer"],
  ["a huge string", "$9999999999\r\n", "more than 1 GiB"],
  ["huge lists", "*9000000\r\n".repeat(2), "more than 1 GiB"],
])("%s is refused", (_name, text, message) => {
  expect(() => read(text)).toThrow(InvalidReply);
  expect(() => read(text, 1_000)).toThrow(message);
});
