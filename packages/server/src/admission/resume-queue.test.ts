import { expect, test } from "vitest";
import { ResumeQueue } from "./resume-queue.ts";
import { TurnShare, TurnShares } from "./turn-shares.ts";

const LIMITS = { turnMsMax: 1, turnModestMsMax: 1, turnShareMax: 32, turnShareMsMax: 0.5 };

test("light work goes first, and heavy work gets on in every turn", () => {
  let nowMs = 0;
  const shares = new TurnShares(LIMITS, () => nowMs++);
  const queue = new ResumeQueue(shares);
  let order = "";
  for (const name of "ABCabcd") queue.add({ resume: () => void (order += name) }, name >= "a");
  while (queue.resumeSome()) {
    order += " ";
    shares.end();
  }
  expect(order).toBe("abA cdB C ");
});

test("a connection stays light after one slow turn, not after several", () => {
  let nowMs = 0;
  const shares = new TurnShares(LIMITS, () => nowMs);
  const share = new TurnShare();
  const light = [5, 0, 5, 5, 5, 0, 0].map((ms) => {
    share.enter(shares, true);
    share.take(shares);
    nowMs += ms;
    share.leave(shares);
    shares.end();
    return share.isLight;
  });
  expect(light).toEqual([true, true, true, true, true, false, true]);
});
