/**
 * The check that a cluster keeps serving libraries when any one region fails, however the cluster was
 * deployed.
 */
import { join } from "node:path";
import { expect, test } from "vitest";
import { root } from "../../conventions/sources.ts";
import { installLibraries } from "./libraries.fixture.ts";

/** Starts a failure of a region, and resolves to a function that ends it. */
type Fault = (region: string) => Promise<() => Promise<unknown>>;

export interface Deployment {
  /** The regions in alphabetical order. A region named `witness` gets no clients. */
  readonly regions: readonly string[];
  /**
   * Runs a Node.js script with the URL of a member of `region` and then `words` as arguments, and resolves to
   * its output.
   */
  readonly runScript: (script: string, region: string, words: readonly string[]) => Promise<string>;
  /** The numbers of the databases. The default is database 0 alone. */
  readonly databases?: readonly number[];
  readonly isolated: Fault;
  readonly destroyed: Fault;
}

const SCRIPT = join(root, "tests/processes/clients/libraries/outage.mjs");

/** Declares a test for each region and fault. */
export function testAnyRegionCanFail(deployment: Deployment): void {
  for (const fault of ["isolated", "destroyed"] as const)
    test.each(deployment.regions)(`libraries work in every database while %s is ${fault}`, (region) =>
      expectToSurvive(deployment, region, fault),
    );
}

/**
 * Runs the libraries during one failure, without any command from an operator. Resolves once the region is
 * back.
 */
export async function expectToSurvive(
  deployment: Deployment,
  failed: string,
  fault: "isolated" | "destroyed",
): Promise<void> {
  await installLibraries(["Node.js"]);
  const others = deployment.regions.filter((region) => region !== failed && region !== "witness");
  const run = (...words: string[]): Promise<string> => deployment.runScript(SCRIPT, others[0] ?? "", words);
  const outage = `${deployment.regions.join("-")}-${failed}-${fault}`;
  await run(outage);
  const end = await deployment[fault](failed);
  const used = await run(outage, failed).catch(String);
  await end();
  expect(used.trim()).toBe(
    (deployment.databases ?? [0])
      .flatMap((database) => others.map((region) => `${region}/${database}`))
      .join(" "),
  );
  await run(`after-${outage}`);
}
