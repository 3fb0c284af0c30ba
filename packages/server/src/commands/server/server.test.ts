import { test } from "vitest";
import { array, expectConversation } from "../../fixtures/resp/conversation.fixture.ts";
import { NOW_MS } from "../../fixtures/resp/memory-member.fixture.ts";
import { bulk, startFrontend } from "../../fixtures/resp/resp-server.fixture.ts";

test("TIME returns the member's clock", async () => {
  const frontend = await startFrontend();
  frontend.member.now += 7;
  await expectConversation(frontend, [["time", array(bulk(String(NOW_MS / 1000)), bulk("7000"))]]);
});
