import { expect, test } from "vitest";
import { pipe } from "../fixtures/terminal.fixture.ts";
import { inPlace, repeat } from "./repeat.ts";

test("output is appended to a pipe until the reader closes it", async () => {
  const texts: string[] = [];
  const out = (text: string | Uint8Array): void => void texts.push(String(text));
  const sync = () => (texts.length < 3 ? Promise.resolve(false) : Promise.reject(new Error("EPIPE")));
  const look = () => Promise.resolve(`look ${texts.length + 1}\n`);
  await expect(repeat(pipe({ out, sync }), 1, look)).rejects.toThrow("EPIPE");
  expect(texts).toEqual(["look 1\n", "look 2\n", "look 3\n"]);
});

test("on a terminal, each refresh overwrites the previous one and is truncated to fit", () => {
  expect(inPlace("a\nb\n", 3)).toBe("\u001b[Ha\u001b[K\nb\u001b[K\n\u001b[J");
  expect(inPlace("a\nb\nc\nd\n", 4)).toBe("\u001b[Ha\u001b[K\nb\u001b[K\n...\u001b[K\n\u001b[J");
});
