import { expect, test } from "vitest";
import { topologyOf } from "../peers/topology.fixture.ts";
import { Exchanges, type ExchangesParts } from "./exchanges.ts";

const MEMBERS = 200;
const PARTITIONS = 4_096;

test("finding the partners of an epoch reads each preference list a few times, however many members there are", () => {
  const lists = Array.from({ length: PARTITIONS }, (_, partition) => ({
    replicas: [0, 1, 2].map((i) => 1 + ((partition + i) % MEMBERS)),
    fallbacks: [],
  }));
  let reads = 0;
  const preferenceLists = new Proxy(lists, {
    get: (target, name): unknown => {
      if (name !== "length") reads++;
      return Reflect.get(target, name);
    },
  });
  const topology = { ...topologyOf(Array.from({ length: MEMBERS }, (_, i) => i + 1)), preferenceLists };
  const parts = { self: 1, topology, timers: { nowMs: () => 0 } };
  const partners = new Exchanges(parts as unknown as ExchangesParts).status();
  expect(partners.map(({ peer }) => peer)).toEqual([2, 3, MEMBERS - 1, MEMBERS]);
  expect(reads).toBeLessThan(10 * PARTITIONS);
});
