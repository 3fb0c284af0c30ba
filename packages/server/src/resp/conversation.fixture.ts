/** Conversations with a frontend over real sockets: what is said, and what comes back, byte for byte. */
import { expect } from "vitest";
import { TestClient, request, startFrontend, type TestFrontend } from "./resp-server.fixture.ts";

/** Words in, reply out; in order, on one connection. */
export type Conversation = readonly (readonly [words: string | readonly string[], reply: string])[];

export async function expectConversation(frontend: TestFrontend, conversation: Conversation): Promise<void> {
  const client = await TestClient.connect(frontend.port);
  for (const [words, reply] of conversation) {
    const said = typeof words === "string" ? words.split(" ") : words;
    const answer = await client.ask(request(...said), reply);
    expect({ said, answer }).toEqual({ said, answer: reply });
  }
}

/** A conversation with a frontend of its own. `decidesConditionals`: see `MemoryMember`. */
export async function expectReplies(conversation: Conversation, decidesConditionals = false): Promise<void> {
  const frontend = await startFrontend();
  frontend.member.decidesConditionals = decidesConditionals;
  await expectConversation(frontend, conversation);
}

export function array(...items: string[]): string {
  return `*${items.length}\r\n${items.join("")}`;
}

export const OK = "+OK\r\n";
export const NULL = "$-1\r\n";
