/** Tests the limits on the number of keys and arguments of a command. */
import { test } from "vitest";
import { array, expectReplies, NULL, OK } from "../../fixtures/resp/conversation.fixture.ts";

test("the key limit counts keys but not values", () => {
  const refusal = (name: string): string =>
    `-TOOLARGE '${name}' was given 4 keys, the limit is 3 (keysMax); send fewer keys at a time\r\n`;
  return expectReplies(
    [
      ["MGET k k k", array(NULL, NULL, NULL)],
      ["MGET k k k k", refusal("mget")],
      ["MSET a 1 b 2 c 3", OK],
      ["MSET a 1 b 2 c 3 d 4", refusal("mset")],
    ],
    { resp: { keysMax: 3 } },
  );
});

test("for a command without keys, all arguments count toward the limit", () =>
  expectReplies(
    [
      ["COMMAND INFO a b c", array(NULL, NULL, NULL)],
      [
        "COMMAND INFO a b c d",
        "-TOOLARGE 'command|info' was given 6 arguments, the limit is 5 (wordsMax)\r\n",
      ],
    ],
    { resp: { wordsMax: 5 } },
  ));
