import { afterEach, expect, test, vi } from "vitest";
import { needs } from "./requirements.ts";

afterEach(() => void vi.unstubAllEnvs());

function onBareMachine(without: string): void {
  vi.stubEnv("PATH", "/nowhere");
  vi.stubEnv("KVORUM_TEST_WITHOUT", without);
}

test("a missing requirement is an error that says how to get it, and how to skip its tests", () => {
  onBareMachine("helm,root");
  expect(() => needs("curl")).toThrow(/apt-get install curl.*KVORUM_TEST_WITHOUT=curl/);
});

test("a test is skipped on request, whatever else it lacks", () => {
  onBareMachine("garage,root");
  expect([needs("curl", "garage"), needs("mounts")]).toEqual([{ skip: true }, { skip: true }]);
});

test("a mistyped request is refused", () => {
  onBareMachine("garag");
  expect(() => needs("garage")).toThrow('names "garag"');
});
