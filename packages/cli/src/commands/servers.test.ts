import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterAll, describe, expect, test } from "vitest";
import { Failure } from "../shell/failure.ts";
import { serversToAsk } from "./servers.ts";

const folder = mkdtempSync(join(tmpdir(), "kvorum-servers-"));
afterAll(() => rmSync(folder, { recursive: true, force: true }));

function localCluster(name: string, text: string): string {
  const dir = join(folder, name);
  mkdirSync(dir);
  writeFileSync(join(dir, "dev.json"), text);
  return dir;
}

const usual = ["127.0.0.1:7401", "127.0.0.1:7400"];
const nowhere = join(folder, "nowhere");

describe("server selection", () => {
  test("uses only the specified servers", () => {
    const env = { KVORUM_SERVER: "127.0.0.1:2" };
    expect(serversToAsk({ server: "127.0.0.1:1", dir: nowhere, env })).toEqual(["127.0.0.1:1"]);
    expect(serversToAsk({ server: null, dir: nowhere, env })).toEqual(["127.0.0.1:2"]);
  });

  test("defaults to the local cluster's members, then the standard addresses, without duplicates", () => {
    const members = [7402, 7401].map((port) => ({
      resp: `127.0.0.1:${port}`,
      peer: `127.0.0.1:${port + 200}`,
    }));
    const dir = localCluster("some", JSON.stringify({ pid: 1, control: "x", members }));
    expect(serversToAsk({ server: null, dir, env: {} })).toEqual(["127.0.0.1:7402", ...usual]);
    expect(serversToAsk({ server: null, dir: nowhere, env: {} })).toEqual(usual);
    expect(serversToAsk({ server: null, dir: nowhere, env: { KVORUM_SERVER: "" } })).toEqual(usual);
  });

  test("reports an invalid address and where it was specified", () => {
    expect(() => serversToAsk({ server: "7401", dir: nowhere, env: {} })).toThrow(
      "--server expects HOST:PORT (such as 127.0.0.1:7401) or a comma-separated list, but got '7401'",
    );
    expect(() => serversToAsk({ server: null, dir: nowhere, env: { KVORUM_SERVER: "x" } })).toThrow(
      "KVORUM_SERVER expects",
    );
  });

  test("reports a corrupt dev.json", () => {
    for (const [name, text] of [
      ["half", '{"pid": 1'],
      ["other", "[]"],
      ["lacking", '{"pid":1,"control":"x","members":[{}]}'],
    ] as const) {
      const dir = localCluster(name, text);
      expect(() => serversToAsk({ server: null, dir, env: {} })).toThrow(Failure);
      expect(() => serversToAsk({ server: null, dir, env: {} })).toThrow(join(dir, "dev.json"));
    }
  });
});
