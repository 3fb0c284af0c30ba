import { expect, test } from "vitest";
import type { MemberRow } from "../client/each-member.ts";
import { memberRow } from "../fixtures/member-row.fixture.ts";
import { membersText } from "./members.ts";

const linesOf = (members: readonly MemberRow[]): string[] =>
  membersText(members)
    .split("\n")
    .map((line) => line.trim().replaceAll(/ +/g, " "));

test("region and weight columns are omitted when all members have the same values", () => {
  expect(linesOf([memberRow(1), memberRow(2, { reachable: false })])).toEqual([
    "id member host zone redis peers http reachable partitions",
    "1 m1 rack-1 north 10.0.0.1:7400 :7600 :7500 yes 256",
    "2 m2 rack-2 north 10.0.0.2:7400 :7600 :7500 no 256",
    "",
  ]);
});

test("regions, weights, and address hosts are shown when they differ", () => {
  const far = memberRow(2, { region: "us", weight: 50, http: "127.0.0.1:7500" });
  expect(linesOf([memberRow(1), far])).toEqual([
    "id member host zone region weight redis peers http reachable partitions",
    "1 m1 rack-1 north eu 100 10.0.0.1:7400 :7600 :7500 yes 256",
    "2 m2 rack-2 north us 50 10.0.0.2:7400 :7600 127.0.0.1:7500 yes 256",
    "",
  ]);
});
