import { expect, it } from "vitest";
import { withTable } from "./page.ts";

const page = "before\n\n<!-- bench:evidence -->\n\nold\n\n<!-- /bench:evidence -->\n\nafter\n";

it("replaces what stands between the markers, and nothing else", () => {
  const written = withTable(page, "evidence", "new\n");
  expect(written).toBe(page.replace("old", "new"));
  expect(withTable(written, "evidence", "old")).toBe(page);
});

it("refuses a page without the markers, or with them the wrong way round", () => {
  expect(() => withTable(page, "overview", "new")).toThrow(/bench:overview/);
  expect(() => withTable("<!-- /bench:evidence --> <!-- bench:evidence -->", "evidence", "new")).toThrow(
    /missing/,
  );
});
