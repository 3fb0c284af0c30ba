import { expect, test } from "vitest";
import { MUTANTS } from "./list.ts";
import { applyPatch, patched } from "./patched-core.ts";

test("every planted bug fits into core as it is", () => {
  for (const { patches } of MUTANTS)
    for (const patch of patches) expect(patched(patch)).toContain(patch.replace);
});

test("a patch must fit in exactly one place", () => {
  const patch = { file: "x.js", find: "a();", replace: "b();" };
  expect(applyPatch("if (x) a();", patch)).toBe("if (x) b();");
  expect(() => applyPatch("a(); a();", patch)).toThrow("2 places");
  expect(() => applyPatch("c();", patch)).toThrow("0 places");
});
