import { expect, it } from "vitest";
import { runsCassandra } from "./cassandra-jars.ts";

it.each([
  ["openjdk 17.0.15 2025-04-15", true],
  ["java 11.0.2 2019-01-15 LTS", true],
  ["openjdk 21 2023-09-19", false],
  ["", false],
  [null, false],
])("whether Cassandra runs on %j", (line, runs) => {
  expect(runsCassandra(line)).toBe(runs);
});
