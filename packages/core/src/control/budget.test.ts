import { beforeEach, describe, expect, test } from "vitest";
import { DEFAULT_LIMITS, type Limits } from "../model/limits.ts";
import type { MemberId, MemberLoad } from "../model/member.ts";
import { Budget, type BudgetWaiter, type WorkClass } from "./budget.ts";
import { Timers } from "./timers.ts";

const limits = {
  ...DEFAULT_LIMITS,
  backgroundOpsMin: 100,
  backgroundOpsMax: 4_000,
  maxBackgroundBytesPerSec: 4_000_000,
  backgroundHintsMin: 500,
  minRecoveryBytesPerSec: 2_000_000,
  targetP99Ms: 20,
  backgroundLateMs: 20,
};

let nowMs: number;
let alarmMs: number;
let lateMs: number;
let timers: Timers;
let budget: Budget;
let granted: string[];
/** Whether `run` reports a fast client request to the budget at each alarm. */
let hasClients: boolean;

const peers = new Map<MemberId, MemberLoad>();

/** The budget of member 1, which is copying a partition from members 2 and 3. */
function newBudget(more: Partial<Limits> = {}): Budget {
  const move = { member: 1, position: 2, stage: "copying" } as const;
  const topology = { preferenceLists: [{ replicas: [2, 3], fallbacks: [], move }] };
  return new Budget({
    self: 1,
    topology,
    timers,
    limits: { ...limits, ...more },
    lateMs: () => lateMs,
    peerLoads: () => peers,
  });
}

beforeEach(() => {
  hasClients = true;
  nowMs = 1_000;
  alarmMs = Infinity;
  lateMs = 0;
  granted = [];
  timers = new Timers({ monoMs: () => nowMs, wallMs: () => 0 }, { wakeAt: (at) => (alarmMs = at) });
  peers.clear();
  budget = newBudget();
});

/** Advances time by `forMs`. Each alarm fires `tooLateMs` after it was due. */
function run(forMs: number, tooLateMs = 0): void {
  const endMs = nowMs + forMs;
  while (alarmMs + tooLateMs <= endMs) {
    nowMs = Math.max(nowMs, alarmMs + tooLateMs);
    alarmMs = Infinity;
    if (hasClients) budget.onForeground(1);
    timers.onAlarm();
  }
  nowMs = endMs;
}

function want(workClass: WorkClass, count: number): void {
  const waiter: BudgetWaiter = { onGranted: () => void granted.push(workClass) };
  for (let i = 0; i < count; i++) budget.request(workClass, waiter);
}

/** Keeps one waiter queued for `workClass` at all times, by requesting again after each grant. */
function keepQueued(workClass: WorkClass): void {
  const waiter: BudgetWaiter = {
    onGranted: () => {
      granted.push(workClass);
      budget.request(workClass, waiter);
    },
  };
  budget.request(workClass, waiter);
}

function rate(): number {
  return budget.status().operationsRate;
}

describe("the background budget", () => {
  test("starts at its floor and queues excess work", () => {
    want("exchange", 30);
    expect(granted).toHaveLength(1);
    expect(budget.status().waiting.exchange).toBe(29);
    run(100);
    expect(granted.length).toBeGreaterThanOrEqual(9);
    expect(granted.length).toBeLessThanOrEqual(14);
    run(1_000);
    expect(granted).toHaveLength(30);
  });

  test("grows to its maximum while there is no sign of overload", () => {
    keepQueued("exchange");
    run(1_000);
    expect(rate()).toBe(100 + 4 * 25);
    run(40_000);
    expect(rate()).toBe(4_000);
    const before = granted.length;
    run(1_000);
    expect(granted.length - before).toBeGreaterThan(3_900);
    expect(granted.length - before).toBeLessThan(4_100);
  });

  test.each([true, false])("does not grow beyond demand; with clients: %s", (isWithClients) => {
    hasClients = isWithClients;
    for (let i = 0; i < 400; i++) {
      want("regions", 5);
      run(100);
    }
    // An unused budget must stay low, or the next burst of work would start all at once.
    expect(rate()).toBeLessThanOrEqual(200);
  });

  test("doubles while there are no client requests, and reverts when they resume", () => {
    keepQueued("exchange");
    run(5_000);
    hasClients = false;
    run(5_000);
    expect(rate()).toBe(100 + 40 * 25);
    run(500);
    expect(rate()).toBe(4_000);
    budget.onForeground(1);
    expect(rate()).toBe(100 + 40 * 25);
  });

  test("does not treat the member as idle while it serves requests coordinated by other members", () => {
    keepQueued("exchange");
    hasClients = false;
    for (let i = 0; i < 40; i++) {
      budget.onClientActivity();
      run(250);
    }
    expect(rate()).toBe(100 + 40 * 25);
    run(1_000, 50);
    expect(rate()).toBeLessThan(1_000);
  });

  test("reaches its maximum within seconds without clients, even if that keeps the machine busy", () => {
    hasClients = false;
    keepQueued("exchange");
    run(2_000, 100);
    expect(rate()).toBe(4_000);
    run(2_000, 300);
    expect(rate()).toBeLessThan(1_000);
  });

  test("halves while requests are slow, down to a floor that still allows progress", () => {
    keepQueued("exchange");
    run(40_000);
    for (let i = 0; i < 300; i++) budget.onForeground(80);
    run(250);
    expect(rate()).toBe(2_000);
    for (let i = 0; i < 50; i++) {
      for (let n = 0; n < 10; n++) budget.onForeground(80);
      run(250);
    }
    expect(rate()).toBe(100);
    const before = granted.length;
    run(1_000);
    expect(granted.length - before).toBeGreaterThan(90);
    expect(budget.status().backoffs).toBeGreaterThan(4);
  });

  /** Runs `steps` control intervals, each with 20 client requests that take `durationMs`. */
  function serve(durationMs: number, steps: number): void {
    for (let i = 0; i < steps; i++) {
      for (let n = 0; n < 20; n++) budget.onForeground(durationMs);
      run(250);
    }
  }

  test.each([
    ["regions", 100],
    ["exchange", 4_000],
    ["hints", 4_000],
  ] as const)("compares with the baseline latency only for a region's catch-up: %s", (workClass, after) => {
    serve(6, 100);
    keepQueued(workClass);
    serve(8, 200);
    expect(rate()).toBe(4_000);
    serve(15, 7);
    expect(rate()).toBe(after);
  });

  test.each([
    ["one of 16 members is slow", 15, 9, true],
    ["one of 100 members is slow", 99, 9, false],
    ["a member from which it copies is slow", 99, 2, true],
  ])(
    "a move yields to the clients of other members, but not to the noise of a large cluster: %s",
    (_, count, slow, isYielding) => {
      for (let id = 2; id < 2 + count; id++)
        peers.set(id, { clients: id === slow ? "slow" : "fast", isCopying: false });
      keepQueued("moves");
      run(2_000);
      expect(budget.isYielding).toBe(isYielding);
      expect(budget.status().moveBytesRate < 10_000).toBe(isYielding);
    },
  );

  test.each([
    ["a steady hundredth of slow requests", 20, (at: number) => at % 120 === 0, false],
    ["one pause of 30 ms at a high rate", 1_000, (at: number) => at < 120, false],
    ["a steady thirtieth", 20, (at: number) => at % 30 === 0, true],
    ["one pause of 100 ms", 1_000, (at: number) => at < 400, true],
  ])(
    "raises an alarm only if copying slows down more than a hundredth of the requests: %s",
    (_, requests, isSlow, isReported) => {
      serve(2, 100);
      peers.set(2, { clients: "none", isCopying: true });
      const states = new Set<string>();
      for (let at = 0; at < 40 * requests; run(250)) {
        for (let n = 0; n < requests; n++) budget.onForeground(isSlow(at++) ? 30 : 2);
        states.add(budget.load.clients);
      }
      expect(states.has("slow")).toBe(isReported);
    },
  );

  test("raises no alarm if requests were just as slow before the copying began", () => {
    serve(12, 100);
    peers.set(2, { clients: "none", isCopying: true });
    const states = new Set<string>();
    for (let step = 0; step < 40; step++) {
      serve(12, 1);
      states.add(budget.load.clients);
    }
    expect([...states]).toEqual(["fast"]);
  });

  test("updates its baseline when all requests become slower", () => {
    serve(1, 100);
    keepQueued("regions");
    serve(12, 400);
    expect(rate()).toBe(4_000);
  });

  test.each([
    ["recovery", 1_900_000, 2_400_000],
    ["sending", 1_900_000, 2_400_000],
    ["moves", 5_000, 15_000],
    ["exchange", 50_000, 200_000],
  ] as const)(
    "at its floor, with late timers and slow requests, lets %s copy from %i to %i bytes a second",
    (workClass, least, most) => {
      const copier: BudgetWaiter = {
        onGranted: () => {
          budget.charge(workClass, 50_000, 5);
          budget.request(workClass, copier);
        },
      };
      lateMs = 300;
      budget.request(workClass, copier);
      serve(80, 40);
      expect(rate()).toBe(100);
      expect(Number(budget.status().bytes[workClass]) / 10).toBeGreaterThan(least);
      expect(Number(budget.status().bytes[workClass]) / 10).toBeLessThan(most);
    },
  );

  test("has a higher floor for hints only", () => {
    for (const workClass of ["hints", "exchange"] as const) keepQueued(workClass);
    run(10);
    granted.length = 0;
    run(1_000);
    const hints = granted.filter((each) => each === "hints").length;
    expect(rate()).toBe(200);
    expect(hints).toBeGreaterThan(380);
    expect(hints).toBeLessThan(420);
    expect(granted.length - hints).toBeLessThan(40);
  });

  test("does not apply the hint floor while timers are late", () => {
    keepQueued("hints");
    lateMs = 50;
    run(1_000);
    granted.length = 0;
    run(1_000);
    expect(granted.length).toBeGreaterThan(80);
    expect(granted.length).toBeLessThan(120);
  });

  test("is not halved twice by the same slow requests, and grows again after them", () => {
    keepQueued("exchange");
    run(40_000);
    for (let i = 0; i < 300; i++) budget.onForeground(80);
    run(500);
    expect(rate()).toBe(2_025);
  });

  test("halves when timers fire late, and when the member was paused", () => {
    keepQueued("exchange");
    run(40_000);
    run(1_000, 50);
    expect(rate()).toBeLessThan(1_000);
    run(40_000);
    expect(rate()).toBe(4_000);
    lateMs = 400;
    run(250);
    expect(rate()).toBe(2_000);
  });

  test("serves the highest priority first, and gives the lowest one grant in sixteen", () => {
    for (const workClass of ["housekeeping", "exchange", "readRepair", "hints"] as const)
      keepQueued(workClass);
    run(3_200);
    const count = (workClass: WorkClass): number => granted.filter((each) => each === workClass).length;
    expect(count("hints")).toBeGreaterThan(14 * count("housekeeping"));
    expect(count("housekeeping")).toBeGreaterThan(granted.length / 20);
    // The middle priorities get at most one grant each, made before other work classes were queued.
    expect(count("exchange") + count("readRepair")).toBeLessThanOrEqual(2);
  });

  test("starts no work until the bytes of earlier work are paid for", () => {
    keepQueued("housekeeping");
    run(40_000);
    budget.charge("housekeeping", 2_000_000);
    const before = granted.length;
    run(400);
    expect(granted.length).toBe(before);
    run(200);
    expect(granted.length).toBeGreaterThan(before);
    expect(budget.status().bytes.housekeeping).toBe(2_000_000);
  });

  test("lets a waiter begin as soon as the page before it is paid for", () => {
    budget = newBudget({ backgroundOpsMin: 4_000 });
    want("regions", 1);
    run(20);
    budget.charge("regions", 0, 120);
    want("regions", 1);
    run(30);
    expect(granted.filter((each) => each === "regions")).toHaveLength(2);
  });

  test("grants a non-blocking request immediately or not at all, and never ahead of queued work", () => {
    expect(budget.tryTake("readRepair", 100)).toBe(true);
    expect(budget.tryTake("readRepair", 100)).toBe(false);
    run(1_000);
    want("exchange", 40);
    expect(budget.tryTake("readRepair", 100)).toBe(false);
    run(1_000);
    expect(budget.tryTake("readRepair", 100)).toBe(true);
    expect(budget.status().operations).toMatchObject({ readRepair: 2, exchange: 40 });
  });

  test("can be adjusted at run time, above and below its floor", () => {
    keepQueued("exchange");
    run(40_000);
    budget.adjust(50, 1_000);
    run(1_000);
    const before = granted.length;
    run(1_000);
    expect(granted.length - before).toBeLessThanOrEqual(51);
    expect(budget.status()).toMatchObject({ operationsRate: 50, operationsRateMax: 50, bytesRateMax: 1_000 });
  });

  test("releases hints in batches of about twenty, regardless of how they arrive", () => {
    want("hints", 40);
    run(100);
    const steps = new Set<number>();
    const waiter: BudgetWaiter = { onGranted: () => void steps.add(nowMs) };
    for (let i = 0; i < 500; i++) {
      budget.request("hints", waiter);
      budget.request("hints", waiter);
      run(1);
    }
    // Grants are batched: half a second at 500 hints a second, plus the saved-up burst, takes fewer than 25
    // steps.
    expect(steps.size).toBeLessThan(25);
  });

  test("runs no timer while idle", () => {
    hasClients = false;
    budget.onForeground(1);
    want("exchange", 1);
    run(2_000);
    expect(alarmMs).toBe(Infinity);
  });
});

test("a stream with many pages in flight stays near its rate, and leaves no debt that blocks hints", () => {
  // Late timers keep the budget at its floor.
  lateMs = 300;
  const inFlight: ((bytes: number) => void)[] = [];
  const request = (): void => budget.requestPage("recovery", (settle) => inFlight.push(settle));
  for (let i = 0; i < 32; i++) request();
  for (let ms = 0; ms < 60_000; ms += 100) {
    run(100);
    for (const settle of inFlight.splice(0)) {
      settle(budget.streamPageBytes);
      request();
    }
  }
  const share = Number(budget.status().bytes.recovery) / 60 / limits.minRecoveryBytesPerSec;
  expect(share).toBeGreaterThan(0.9);
  expect(share).toBeLessThan(1.1);
  want("hints", 1);
  run(5_000);
  expect(granted).toContain("hints");
});

test.each([
  ["keeps its rate between two stages", 2_000, true],
  ["starts slowly, however fast the last one was", 10_000, false],
])("a move %s", (_, pauseMs, isFaster) => {
  const initial = budget.status().moveBytesRate;
  want("moves", 500);
  while (budget.waiting("moves") > 0) run(100);
  run(pauseMs);
  want("moves", 1);
  expect(budget.status().moveBytesRate > initial).toBe(isFaster);
});

describe("the rate of a move", () => {
  /** In operations per second, each of which is worth 1,000 bytes. */
  const moveRate = (): number => budget.status().moveBytesRate / 1_000;

  function complain(intervals: number): void {
    peers.set(2, { clients: "slow", isCopying: false });
    run(250 * intervals);
    peers.clear();
  }

  beforeEach(() => keepQueued("moves"));

  test("grows by half, then by the steps of repair, and then by a sixteenth", () => {
    const rates = Array.from({ length: 21 }, () => (run(250), Math.round(moveRate())));
    expect(rates.slice(0, 6)).toEqual([19, 28, 42, 63, 88, 113]);
    expect(rates.slice(-3)).toEqual([439, 467, 496]);
  });

  test.each([1, 2])(
    "keeps its distance from a rate that caused %i complaints, and then passes it",
    (count) => {
      run(2_000);
      const harmful = moveRate();
      complain(count);
      expect(moveRate()).toBeCloseTo(harmful / 2 ** count);
      run(7_500);
      expect(moveRate()).toBeCloseTo(0.75 * harmful);
      run(1_500);
      const passed = moveRate();
      expect(passed / harmful).toBeCloseTo(0.75 * (17 / 16) ** 5);
      run(250);
      expect(moveRate()).toBeCloseTo(passed + 25);
    },
  );

  test("takes a later complaint as a new limit", () => {
    run(2_000);
    complain(1);
    run(500);
    const harmful = moveRate();
    complain(1);
    run(7_500);
    expect(moveRate()).toBeCloseTo(0.75 * harmful);
  });

  test("is not held back by a complaint at its start, such as one about the new topology", () => {
    complain(1);
    run(2_000);
    expect(moveRate()).toBeGreaterThan(100);
  });
});

test("a move does not inherit the limit that the last one found", () => {
  want("moves", 50);
  run(1_000);
  peers.set(2, { clients: "slow", isCopying: false });
  run(250);
  peers.clear();
  run(6_000);
  keepQueued("moves");
  run(1_000);
  expect(budget.status().moveBytesRate).toBeGreaterThan(60_000);
});
