import { expect, test } from "vitest";
import { decode, encode } from "../calls/codec.ts";
import { ForgetClocks } from "./forget-clocks.ts";

const HERE = 1;

/** Builds `ForgetClocks` from answered questions and orders for region `HERE`, each given as `[member, clock]`. */
function clocks(answered: readonly [number, number][], orders: readonly [number, number][]): ForgetClocks {
  const made = new ForgetClocks();
  for (const [member, clock] of answered) made.noteAnswered(member, clock);
  for (const [member, clock] of orders) made.noteOrder(HERE, member, clock);
  return made;
}

test("a directory that has answered the question of an order need not have received the order", () => {
  const peer = clocks([], [[1, 10], [2, 20]]); // prettier-ignore
  expect(clocks([[1, 10], [2, 25]], []).isOutdatedBy(peer, HERE)).toBe(false); // prettier-ignore
  // Answering member 2 at clock 25 does not make up for missing member 1's question at clock 10.
  expect(clocks([[1, 9], [2, 25]], []).isOutdatedBy(peer, HERE)).toBe(true); // prettier-ignore
  expect(clocks([[1, 10]], []).isOutdatedBy(peer, HERE)).toBe(true);
});

test("a directory that was empty or recovered holds nothing that was forgotten before", () => {
  const own = new ForgetClocks();
  own.noteCurrent(15);
  expect([15, 16].map((clock) => own.isOutdatedBy(clocks([], [[1, clock]]), HERE))).toEqual([false, true]);
});

test("orders outdate only directories of the regions that were asked", () => {
  expect(new ForgetClocks().isOutdatedBy(clocks([], [[1, 10]]), HERE + 1)).toBe(false);
});

test("a newcomer learns orders and losses, but not what another directory has answered", () => {
  const [own, other] = [new ForgetClocks(), Object.assign(clocks([[3, 7]], [[2, 20]]), { lastLoss: 4 })];
  own.learn(other);
  expect([own.latestOrder(HERE), own.lastLoss, own.answeredTo(3)]).toEqual([20, 4, 0]);
});

test("what is stored is read again, and bytes that are cut short are refused", () => {
  const facts = { intactEpoch: 3, lastLoss: 4, hasStrays: true };
  const bytes = encode(ForgetClocks.codec, Object.assign(clocks([[3, 7]], [[2, 20]]), facts));
  const read = decode(ForgetClocks.codec, bytes);
  expect(read).toMatchObject(facts);
  expect([read?.latestOrder(HERE), read?.answeredTo(3)]).toEqual([20, 7]);
  expect(decode(ForgetClocks.codec, bytes.subarray(0, -1))).toBeNull();
});
