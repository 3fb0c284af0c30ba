/** A simulated cluster with three members in each region, and the problems that a schedule finds in it. */
import { isDeepStrictEqual } from "node:util";
import type { CoreCode } from "../../../packages/sim/src/environment/core-code.ts";
import type { Reply } from "../../fixtures/raw-replies.fixture.ts";
import { VirtualCluster, type VirtualClusterOptions } from "../../fixtures/virtual-cluster.fixture.ts";

/** The first member of each region. */
export const [EU, US, ASIA] = [1, 4, 7];

/** Long enough for members to notice that a link is cut. */
const NOTICED_MS = 3_500;

export class Regions extends VirtualCluster {
  readonly problems: string[] = [];
  readonly #size: number;

  constructor(code: CoreCode, options: VirtualClusterOptions = {}) {
    const { regions = 3, members = 3 * regions } = options;
    super({ ...options, regions, members, code });
    this.#size = members / regions;
  }

  /** Sends commands to a member, and notes a problem unless the last reply is as `wanted`. */
  expect(member: number, commands: string, wanted: Reply | RegExp): void {
    this.check(`${commands} at member ${member}`, this.ask(member, commands), wanted);
  }

  check(what: string, found: unknown, wanted: unknown): void {
    const isRight = wanted instanceof RegExp ? wanted.test(String(found)) : isDeepStrictEqual(found, wanted);
    if (!isRight) this.problems.push(`${what}: ${JSON.stringify(found)} instead of ${String(wanted)}`);
  }

  /** Cuts the region that begins with the member `first` off from the others, until `heal`. */
  isolate(first: number): void {
    this.cutOff(Array.from({ length: this.#size }, (_, at) => first + at));
    this.sim.pass(NOTICED_MS);
  }

  /** Lets every write so far reach all connected regions. */
  settle(): void {
    this.sim.pass(1_000);
  }

  /** Checks that a read in every region gives the same reply. */
  expectEverywhere(command: string, wanted: Reply): void {
    for (let member = 1; member <= this.members; member += this.#size) this.expect(member, command, wanted);
  }

  /** Whether a command is answered without a round trip to another region. */
  isLocal(member: number, commands: string): boolean {
    const beganUs = this.nowUs();
    this.ask(member, commands);
    return this.nowUs() - beganUs < 40_000;
  }

  contextOf(member: number, key: string): string {
    return (this.ask(member, `KV.GET ${key}`) as { context: string }).context;
  }
}
