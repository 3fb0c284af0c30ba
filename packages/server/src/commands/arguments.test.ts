/** Tests options that exclude each other, and arguments that are exactly at a limit. */
import { expect, test } from "vitest";
import { SCRIPT_BYTES_MAX } from "../programs/script-runner.ts";
import { OK, array, repliesTo } from "../fixtures/resp/conversation.fixture.ts";
import { bulk, startFrontend } from "../fixtures/resp/resp-server.fixture.ts";

test.each([[["EX 100", "PX 100000", "EXAT 4000000000", "PXAT 4000000000000", "KEEPTTL"]], [["NX", "XX"]]])(
  "SET accepts only one of %j, which may be repeated",
  async (options) => {
    const frontend = await startFrontend();
    for (const first of options)
      for (const second of options)
        expect(await repliesTo(frontend, `SET key value ${first} ${second}`)).toBe(
          first === second ? OK : "-ERR syntax error\r\n",
        );
  },
);

test.each([
  ["1 1", "1 a 2 b 3 c"],
  ["(1 2 BYSCORE", "1 a 2 b 3 c"],
  ["(3 2 BYSCORE REV", "1 a 2 b 3 c"],
  ["(a [b BYLEX", "0 a 0 b 0 c"],
  ["(c [b BYLEX REV", "0 a 0 b 0 c"],
])("ZRANGE %s selects the middle of %s", async (range, members) => {
  const frontend = await startFrontend();
  await repliesTo(frontend, `ZADD key ${members}`);
  expect(await repliesTo(frontend, `ZRANGE key ${range}`)).toBe(array(bulk("b")));
});

test("a script may be as long as the limit, but no longer", async () => {
  const frontend = await startFrontend();
  const load = (bytes: number) => repliesTo(frontend, `SCRIPT LOAD ${"-".repeat(bytes)}`);
  expect(await load(SCRIPT_BYTES_MAX)).toMatch(/^\$40\r\n/);
  expect(await load(SCRIPT_BYTES_MAX + 1)).toMatch(/^-TOOLARGE/);
});
