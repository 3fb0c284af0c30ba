import { execFileSync } from "node:child_process";
import { expect, test } from "vitest";
import { shellWord } from "./shell-word.ts";

test("a shell reads each text back as one word", () => {
  const texts = ["my files", "", "it's", "$HOME", "~/a", "*", "a;b", "#a", "a\nb", "\\", '"', "[::1]", "ä"];
  const output = execFileSync("sh", ["-c", `printf '%s\\0' ${texts.map(shellWord).join(" ")}`]);
  expect(output.toString().split("\0").slice(0, -1)).toEqual(texts);
});

test("an ordinary path gets no quotes", () => {
  expect(shellWord("/etc/kvorum/db-1.pem")).toBe("/etc/kvorum/db-1.pem");
});
