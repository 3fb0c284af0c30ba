import { expect, test } from "vitest";
import { isTestCode, listCode, read } from "./sources.ts";

const SKIP = /\.(skipIf|runIf)\(|(?<![.#\w])skip\(|\bskip: (?!boolean)/;

test("only `needs` of the testkit skips tests, because it does so only on request", () => {
  const tests = listCode().filter(
    (path) => isTestCode(path) && !/(requirements|skips)\.test\.ts$/.test(path),
  );
  expect(tests.filter((path) => SKIP.test(read(path)))).toEqual([]);
});
