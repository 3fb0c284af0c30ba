import { expect, test } from "vitest";
import { MUTANTS } from "./list.ts";
import { applyPatch, patchedSources } from "./patched-core.ts";

test("every planted bug fits into core as it is", () => {
  for (const { patches } of MUTANTS) expect(() => patchedSources(patches)).not.toThrow();
});

test("a patch must fit in exactly one place", () => {
  const patch = { file: "x.ts", find: "a();", replace: "b();" };
  expect(applyPatch("if (x) a();", patch)).toBe("if (x) b();");
  expect(() => applyPatch("a(); a();", patch)).toThrow("2 places");
  expect(() => applyPatch("c();", patch)).toThrow("0 places");
});

test("a patch fits however the code is laid out", () => {
  const patch = { file: "x.ts", find: "f(a, [b])", replace: "g()" };
  expect(applyPatch("x = f(\n  a,\n  [b],\n);", patch)).toBe("x = g();");
});
