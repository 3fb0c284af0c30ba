/** Helpers that send commands to a frontend over real sockets, and compare the replies byte for byte. */
import { expect } from "vitest";
import { TestClient, request, startFrontend, type TestFrontend } from "./resp-server.fixture.ts";

/** Pairs of a command and its expected reply, sent in order on one connection. */
export type Conversation = readonly (readonly [words: string | readonly string[], reply: string])[];

export async function expectConversation(frontend: TestFrontend, conversation: Conversation): Promise<void> {
  const client = await TestClient.connect(frontend.port);
  for (const [words, reply] of conversation) {
    const said = typeof words === "string" ? words.split(" ") : words;
    const answer = await client.ask(request(...said), reply);
    expect({ said, answer }).toEqual({ said, answer: reply });
  }
}

/** Checks a conversation against a new frontend. */
export async function expectReplies(conversation: Conversation): Promise<void> {
  const frontend = await startFrontend();
  await expectConversation(frontend, conversation);
}

export function array(...items: string[]): string {
  return `*${items.length}\r\n${items.join("")}`;
}

export const OK = "+OK\r\n";
export const NULL = "$-1\r\n";
