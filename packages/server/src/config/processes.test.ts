import { mkdirSync } from "node:fs";
import { join } from "node:path";
import { expect, test } from "vitest";
import { temporaryDirectory } from "../fixtures/storage/temporary-directory.fixture.ts";
import { parseConfig } from "./parse-config.ts";
import { processCount } from "./processes.ts";
import { configSchema } from "./schema.ts";

const GIB = 1024 ** 3;
const APPLE = {
  id: 1,
  name: "apple",
  host: "rack-1",
  peer: "127.0.0.1:7600",
  resp: "127.0.0.1:7400",
  http: "127.0.0.1:7500",
};

function parse(entry: object, process: number, more: object = {}, dir = "/data") {
  const text = JSON.stringify({ cluster: "orchard", members: [{ ...APPLE, ...entry }], ...more });
  return parseConfig({ source: "kvorum.yaml", text, baseDir: "/etc", dir, process });
}

test("an additional process gets its own ports and directory, and shares the certificate and resources", () => {
  const more = { memoryBytes: 8 * GIB, tls: {}, listen: { http: "127.0.0.2:9000" } };
  const third = parse({ processes: 4 }, 3, more);
  expect(third).toMatchObject({
    dir: "/data/process-3",
    memoryBytes: 2 * GIB,
    limits: { backgroundOpsMax: 2_500 },
    join: [{ port: 7400 }],
    listen: { peer: { port: 7602 }, resp: { port: 7402 }, http: { port: 9002 } },
    tls: { cert: "/etc/certs/apple.pem" },
    topology: { members: [{ name: "apple.p3", host: "rack-1" }] },
  });
  expect(parse({ processes: 4 }, 1, more)).toMatchObject({ dir: "/data", memoryBytes: 2 * GIB, join: [] });
});

test("the process count does not affect the topology", () => {
  expect(parse({ processes: 4 }, 1).topology).toEqual(parse({}, 1).topology);
});

test("a witness that is listed alone joins a running cluster, and so do its other processes", () => {
  const witness = { witness: true, region: "third" };
  const more = { join: ["127.0.0.1:8400"] };
  expect(parse(witness, 1, more).topology.members).toMatchObject([{ name: "apple" }]);
  expect(parse(witness, 2, more)).toMatchObject({
    join: [{ port: 7400 }, { port: 8400 }],
    topology: { members: [{ name: "apple.p2" }] },
  });
});

test("a process that has a directory keeps running when the process count is lowered", () => {
  const dir = temporaryDirectory();
  mkdirSync(join(dir, "process-4"));
  expect(parse({ processes: 2 }, 1, {}, dir)).toMatchObject({ processes: [1, 2, 4], configuredProcesses: 2 });
});

test.each([
  [1, 64, 1],
  [32, 64, 16],
  [32, 4, 4],
  [512, 1_024, 64],
])("auto on %i cores with %i GiB means %i processes", (cores, gibibytes, count) => {
  const shape = configSchema.parse({ cluster: "orchard", members: [{ ...APPLE, processes: "auto" }] });
  expect(
    shape.members.map((entry) => processCount(shape, entry, { cores, memoryBytes: gibibytes * GIB })),
  ).toEqual([count]);
});

test.each([
  [
    { processes: 3, http: "127.0.0.1:7402" },
    {},
    "3 processes need 3 consecutive ports starting at the resp port, but 7402 is already the http port of apple",
  ],
  [{ processes: 2, peer: "127.0.0.1:65535" }, {}, "65536 is not a valid port"],
  [{ processes: 4 }, { memoryBytes: GIB }, "4 processes need memoryBytes to be at least 2147483648"],
  [{ processes: 65 }, {}, "processes: must be"],
  [{ name: "apple.p2" }, {}, "must not end in .p and a number"],
])("%j with %j is rejected", (entry, more, text) => {
  expect(() => parse(entry, 1, more)).toThrow(text);
});
