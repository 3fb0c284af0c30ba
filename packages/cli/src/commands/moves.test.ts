import { expect, test } from "vitest";
import { pipe } from "../fixtures/terminal.fixture.ts";
import { settled } from "./moves.ts";

const WAIT = /^Moves are waiting for pear \(unreachable\).\n$/;
const GIVE_UP = /^Moves are waiting for pear \(unreachable\).\nStart pear.*remove pear --lost\n$/;

test.each([
  ["that holds data", 64, 60, [GIVE_UP]],
  ["that has just joined", 0, 60, [WAIT]],
  ["that has joined, and again after 60 polls", 0, 70, [WAIT, GIVE_UP]],
])("--wait prints one notice about an unresponsive member %s", async (_, partitions, silentPolls, wanted) => {
  const moved = {
    isPaused: false,
    replicas: 0,
    bytes: 0,
    minDurationMs: 0,
    moving: 0,
    awaited: [],
    members: [],
  };
  const held = {
    ...moved,
    replicas: 128,
    awaited: ["pear"],
    members: [{ name: "pear", partitions, goal: 96 }],
  };
  let polls = 0;
  const poll = async () => ({
    server: "apple:7400",
    value: polls++ < silentPolls ? held : moved,
    json: null,
  });
  const results: string[] = [];
  const last = await settled(
    poll,
    async () => [[{ kind: "remove-lost", members: ["pear"] }], []],
    pipe({ err: (text) => results.push(text) }),
    0,
  );
  expect(last.value).toBe(moved);
  expect(results).toEqual(wanted.map((text): unknown => expect.stringMatching(text)));
});
