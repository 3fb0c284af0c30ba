/** A simulated cluster with real RESP servers, for tests that send one command after the other. */
import { type Bytes, isRecordKey, keyOfRecordKey } from "@kvorum/core";
import { type Reply, readReply } from "../processes/raw-replies.fixture.ts";
import type { TestConnection } from "./site.fixture.ts";
import { type VirtualSiteOptions, VirtualSite } from "./virtual-site.fixture.ts";

/** Has one client at each member. */
export class VirtualCluster {
  readonly site: VirtualSite;
  readonly #lines: TestConnection[];

  constructor(choices: Partial<VirtualSiteOptions>) {
    this.site = new VirtualSite({ seed: 1, ...choices });
    this.#lines = this.site.sim.ids.map((member) => this.site.connect(member));
  }

  /** Sends commands, which `;` separates, and returns the last reply. An error is returned as its text. */
  ask(member: number, text: string): Reply {
    const line = this.#lines[member - 1] ?? this.site.connect(member);
    return decoded(this.site.ask(line, commandsOf(text)).at(-1) ?? "");
  }

  /** Like `ask` for several new connections, each of which sends its commands after its delay. */
  askConcurrently(
    pipelines: readonly (readonly [member: number, text: string, delayUs?: number])[],
  ): Reply[] {
    const replies: Reply[] = [];
    let open = pipelines.flatMap(([, text]) => commandsOf(text)).length;
    return this.site.run((done) => {
      for (const [at, [member, text, delayUs = 0]] of pipelines.entries())
        this.site.after(delayUs, () =>
          this.site.connect(member).send(commandsOf(text), (reply) => {
            replies[at] = decoded(reply);
            if (--open === 0) done(replies);
          }),
        );
    });
  }

  /** Cuts all links between `members` and the others. */
  cutOff(members: readonly number[]): void {
    const { sim } = this.site;
    for (const a of members) for (const b of sim.ids) if (!members.includes(b)) sim.cut(a, b);
  }

  restart(members: readonly number[]): void {
    this.site.restart(members);
    for (const member of members) this.#lines[member - 1] = this.site.connect(member);
  }

  heal(): void {
    this.site.sim.healAll();
    this.site.sim.pass(15_000);
  }

  /** Starts members that were killed, waits until they serve, and connects their clients again. */
  start(members: readonly number[]): void {
    const { sim } = this.site;
    for (const id of members) sim.member(id).boot();
    if (!sim.passUntil(120_000, () => sim.isFullyUp(members)))
      throw new Error(`members ${members.join()} do not serve`);
    this.site.serve(members);
    for (const id of members) this.#lines[id - 1] = this.site.connect(id);
    sim.pass(1_500);
  }

  /** The record of a key on a member's disk. */
  stored(member: number, key: string): Bytes | null {
    const rows = this.site.sim.member(member).disk.rows();
    return (
      rows.find(([row]) => isRecordKey(row) && Buffer.from(key).equals(keyOfRecordKey(row)))?.[1] ?? null
    );
  }

  /** The sorted values of the key's siblings. */
  siblings(member: number, key: string): string[] {
    return valuesIn(this.ask(member, `KV.GET ${key} R all`), "versions");
  }

  ledger(member: number, key: string): string[] {
    return [...new Set(valuesIn(this.ask(member, `KV.CONFLICTS KEY ${key}`), "conflicts"))];
  }
}

function commandsOf(text: string): string[][] {
  return text.split(" ; ").map((command) => command.split(" "));
}

function decoded(reply: string): Reply {
  return reply.startsWith("-") ? reply.trim() : readReply(reply);
}

function valuesIn(reply: Reply, list: string): string[] {
  const entries = (reply as Record<string, { value: string }[] | undefined>)[list];
  if (entries === undefined) throw new Error(`no ${list} in ${JSON.stringify(reply)}`);
  return entries.map(({ value }) => value).toSorted();
}
