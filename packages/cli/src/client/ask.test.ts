import { expect, test } from "vitest";
import { fake } from "../fixtures/fake-member.fixture.ts";
import { EXIT } from "../shell/failure.ts";
import { askAdmin } from "./ask.ts";

test("the outcome of a change is unknown if it was sent, and no member replies", async () => {
  const losesReplies = await fake((name) => (name === "ping" ? "+PONG\r\n" : null));
  const down = await fake(() => null);
  await expect(askAdmin([losesReplies, down], "PAUSE-MOVES")).rejects.toMatchObject({
    exitCode: EXIT.unknown,
  });
  await expect(askAdmin([down], "PAUSE-MOVES")).rejects.toMatchObject({ exitCode: EXIT.unreachable });
  await expect(askAdmin([losesReplies], "MOVES")).rejects.toMatchObject({ exitCode: EXIT.unreachable });
});
