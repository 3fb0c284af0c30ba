import { expect, it } from "vitest";
import { guideClientSource } from "./guide-client.ts";

it("finds the client in the connect guide, and gives it a region's members and the caller's user", () => {
  const source = guideClientSource("us");
  expect(source).toMatch(/"us-1","us-2","us-3"[^]*new Cluster\(/);
  expect(source).not.toMatch(/"shop"|new Redis\(/);
});
