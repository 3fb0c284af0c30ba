/** Checks how an undo, and the writer of imports and restores, treat plain and global keys. */
import { Omissions } from "@kvorum/backup";
import * as core from "@kvorum/core";
import { describe, expect, test } from "vitest";
import { type Reply, type Words, failureOf } from "../../../packages/cli/src/client/connection.ts";
import { type RegionLink, isTransient } from "../../../packages/cli/src/client/region-link.ts";
import { KeyWriter } from "../../../packages/cli/src/transfer/key-writer.ts";
import { Undoer } from "../../../packages/cli/src/transfer/undoer.ts";
import { type Reply as Decoded, readReply } from "../../fixtures/raw-replies.fixture.ts";
import { EU, Regions, US } from "./regions.fixture.ts";

/** Sends a command of a tool, by calling `send` with it or with another one. */
type Intercept = (words: string[], send: (words: string[]) => unknown) => unknown;

/** Converts a reply to RESP2, which the tools speak. */
function flat(reply: Decoded): Reply {
  if (typeof reply === "string") return Buffer.from(reply, "latin1");
  if (reply === null || typeof reply !== "object") return typeof reply === "boolean" ? Number(reply) : reply;
  return (Array.isArray(reply) ? reply : Object.entries(reply).flat()).map(flat);
}

/** A tool's link to the first member, which retries once. */
function linkTo(c: Regions, intercept: Intercept = (words, send) => send(words)): RegionLink {
  const line = c.connect(EU);
  const send = (words: string[]): unknown => {
    const [raw = ""] = c.exchange(line, [words]);
    return raw.startsWith("-") ? failureOf(raw.slice(1).trim()) : flat(readReply(raw));
  };
  const textOf = (word: Words[number]) =>
    typeof word === "string" ? word : Buffer.from(word).toString("latin1");
  const pipeline = async (_: number, commands: Words[]) =>
    commands.map((words) => intercept(words.map(textOf), send));
  return {
    nowMs: () => c.wallMs(),
    admin: async () => [],
    atAny: (use: (connection: object) => unknown) => use({ pipeline }),
    withRetries: (attempt: () => Promise<unknown>) =>
      attempt().catch((error: Error) => (isTransient(error) ? attempt() : Promise.reject(error))),
  } as unknown as RegionLink;
}

function isGlobal(c: Regions, key: string): boolean {
  c.settle();
  return core.versionsOf(c.stored(EU, key)).some(({ kind, base }) => kind === "value" && base !== undefined);
}

/** Runs `race` just before or after the undo's put with this number, counted from 1. */
function racing(races: Record<string, () => void>): Intercept {
  let puts = 0;
  return (words, send) => {
    if (words[0] !== "KV.PUT") return send(words);
    races[`before ${++puts}`]?.();
    const reply = send(words);
    races[`after ${puts}`]?.();
    return `unanswered ${puts}` in races ? failureOf("UNKNOWN the reply is lost") : reply;
  };
}

describe.each([
  { policy: "siblings", regions: 1 },
  { policy: "lww", regions: 1 },
  { policy: "siblings", regions: 3 },
  { policy: "lww", regions: 3 },
] as const)("$policy in $regions regions", ({ policy, regions }) => {
  let cluster: Regions | undefined;
  let keys = 0;

  /** A new key, with the commands `earlier` before the period to undo, and `accident` in it. */
  function changed(earlier: string, accident: string) {
    const c = (cluster ??= new Regions(core, { policy, regions }));
    const key = `k${keys++}`;
    const ask = (commands: string, member = EU + 1) => c.ask(member, commands.replaceAll("$", key));
    const [before = null, after = null] = [earlier, accident].map((commands) => {
      ask(commands);
      c.settle();
      return c.stored(EU, key);
    });
    const undo = async (intercept?: Intercept) => {
      const settings = { n: 3, allowsBatches: false, database: 0, isBound: false, absentSince: null };
      const source = {
        ...settings,
        id: 1,
        name: "default",
        policy,
        firstPolicy: policy,
        link: linkTo(c, intercept),
      };
      const omissions = new Omissions();
      const undoer = new Undoer([source], true, omissions);
      const storageKey = core.recordKey(core.slotOf(Buffer.from(key)), 1, Buffer.from(key));
      await undoer.take([{ key: storageKey, records: [before, after, after] }]);
      const kind = isGlobal(c, key) ? "global" : "plain";
      const outcome = Object.entries(undoer.counts).flatMap(([name, count]) => (count > 0 ? name : []));
      expect(omissions.isEmpty).toBe(undoer.counts.left === 0);
      return `${outcome.join()} ${kind} ${c.siblings(c.members, key).join("|")}`.trim();
    };
    return { c, ask, undo };
  }

  test.each([
    ["SET $ old", "SET $ bad", "restored plain old"],
    ["SET $ old", "DEL $", "restored plain old"],
    ["SET $ old", "EXPIRE $ 1000", "restored plain old"],
    ["GET $", "SET $ bad", "deleted plain"],
    ["GET $", "INCR $", "deleted plain"],
    ["INCR $", "INCR $", "restored global 1"],
    ["INCR $", "DEL $", "restored global 1"],
    ["SET $ 1", "INCR $", "restored global 1"],
  ])("after %s, an undo of %s ends as: %s", async (earlier, accident, outcome) => {
    expect(await changed(earlier, accident).undo()).toBe(outcome);
  });

  test.each([
    ["SET $ 5", "before", "SET $ client", /^left plain client$/],
    ["DEL $", "before", "SET $ client", /^left plain client$/],
    ["SET $ 5", "before", "DEL $", /^left plain$/],
    ["SET $ 5", "before", "INCR $", /^left \w+ 6$/],
    ["SET $ 5", "after", "SET $ client", /^left plain client$/],
    ["DEL $", "after", "DEL $", /^left plain$/],
  ])(
    "an undo of %s gives way if, just %s its write, a client runs %s",
    async (accident, when, race, outcome) => {
      const { ask, undo } = changed("SET $ old", accident);
      expect(await undo(racing({ [`${when} 1`]: () => void ask(race) }))).toMatch(outcome);
    },
  );

  test("an undo gives way although the reply to its write is lost, and although the client writes again", async () => {
    const { ask, undo } = changed("SET $ old", "SET $ bad");
    const races = {
      "before 1": () => void ask("SET $ first"),
      "unanswered 1": () => undefined,
      "before 2": () => void ask("SET $ second"),
    };
    expect(await undo(racing(races))).toBe(policy === "lww" ? "left plain second" : "left plain first");
  });

  test("an undo gives way to a write that has just arrived from the last region", async () => {
    const { c, ask, undo } = changed("SET $ old", "SET $ bad");
    const race = (): void => {
      ask("SET $ far", c.members);
      c.settle();
    };
    expect(await undo(racing({ "before 1": race }))).toBe("left plain far");
  });

  test("planted: a conditional write makes the key global, and an unchecked one hides a client's write", async () => {
    const conditional: Intercept = (words, send) =>
      send(words.map((word) => word.replace(/^CONTEXT$/, "IFCONTEXT")));
    expect(await changed("SET $ old", "SET $ bad").undo(conditional)).toBe("restored global old");
    const { ask, undo } = changed("SET $ old", "SET $ bad");
    const blind: Intercept = (words, send) => {
      if (words[0] !== "KV.PUT") return send(words);
      ask("SET $ client");
      return send(["SET", ...words.slice(1, 3)]);
    };
    expect(await undo(blind)).toBe("restored plain old");
  });

  test("under lww, a value that is too large for the ledger is reverted conditionally", async () => {
    const { undo } = changed("SET $ old", `SET $ ${"x".repeat(70_000)}`);
    expect(await undo()).toBe(policy === "lww" ? "restored global old" : "restored plain old");
  });

  test("imported keys are plain unless a global value is overwritten, and an isolated region names that key", async () => {
    const c = (cluster ??= new Regions(core, { policy, regions }));
    const write = async (states: Record<string, string[]>): Promise<void> => {
      const writer = new KeyWriter(linkTo(c), { name: "default", policy }, new Omissions());
      const valueOf = (text: string) => ({ type: "string", value: Buffer.from(text), expiryMs: 0 }) as const;
      await writer.add(
        Object.entries(states).map(([key, texts]) => ({ key: Buffer.from(key), values: texts.map(valueOf) })),
      );
      await writer.flush();
    };
    c.ask(EU, "INCR counter ; INCR cart");
    c.settle();
    await write({ fresh: ["v"], pair: ["a", "b"], counter: ["7"], cart: ["a", "b"] });
    expect(["fresh", "pair"].filter((key) => isGlobal(c, key))).toEqual([]);
    expect(isGlobal(c, "counter")).toBe(regions > 1);
    expect(c.ask(c.members, "MGET fresh pair counter cart")).toEqual(["v", "b", "7", "b"]);
    expect(c.siblings(c.members, "cart")).toEqual(policy === "lww" ? ["b"] : ["a", "b"]);
    if (regions === 1) return;
    c.isolate(EU);
    await write({ fresh: ["w"], pair: ["c", "d"] });
    for (const texts of [["8"], ["8", "9"]])
      await expect(write({ counter: texts })).rejects.toThrow(/^QUORUM: the key counter is global/);
    c.heal();
    expect(c.ask(US, "MGET fresh pair counter")).toEqual(["w", "d", "7"]);
  });
});
