import { expect, test } from "vitest";
import { parse } from "yaml";
import { NIGHTLY_PARTS, filesOfPart } from "../../scripts/lib/nightly-parts.mjs";
import { listFiles, read, root } from "./sources.ts";

test("every test file is in exactly one part of the nightly set, and no part is empty", () => {
  const parts = NIGHTLY_PARTS.map((part) => filesOfPart(root, part));
  expect(parts.flat().toSorted()).toEqual(listFiles().filter((path) => path.endsWith(".test.ts")));
  expect(parts).not.toContainEqual([]);
});

test("the workflow runs the gate and every part, also on the oldest supported Node.js", () => {
  const { engines } = JSON.parse(read("package.json")) as { engines: { node: string } };
  const node: unknown = expect.arrayContaining([`${engines.node.replace(">=", "")}.0`]);
  expect(parse(read(".github/workflows/tests.yml"))).toMatchObject({
    jobs: {
      gate: { strategy: { matrix: { node } } },
      nightly: { strategy: { matrix: { node, part: NIGHTLY_PARTS } } },
    },
  });
});
