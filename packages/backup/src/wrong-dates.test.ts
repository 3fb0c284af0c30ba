/**
 * Crosses each past of a backup process with each kind of wrong date (docs/contributing/safety-rules.md).
 * History is pruned by the retention clock, so each second that it is ahead costs a second of history.
 */
import { describe, expect, test } from "vitest";
import { clocksAt } from "./fixtures/objects.fixture.ts";
import { started } from "./fixtures/process.fixture.ts";

const KEEP_MS = 90_000;
const YEAR_MS = 365 * 86_400_000;
/** One wrong date is shorter than the retention period, and two are longer. */
const ERROR_MS = 60_000;
/** The archive has the retention clock as of its last chunk. */
const SLACK_MS = 3_000;

class Scene {
  readonly process = started({ keepMs: KEEP_MS }).pass(5_000);
  #trueMs = clocksAt(105_000).ms;

  /** How far the retention clock in the archive is ahead of the true time. */
  get aheadMs(): number {
    return (this.process.stream()?.chains[0]?.header.retention.clockMs ?? NaN) - this.#trueMs;
  }

  /** Lets `ms` pass, in which the cluster's date is wrong by `offsetMs`, and gains `drift` ms in each ms. */
  pass(ms: number, offsetMs = 0, drift = 0): this {
    const journal = (_: number, nowMs: number) => {
      const clocks = clocksAt(nowMs);
      const now = { ...clocks, ms: clocks.ms + offsetMs + drift * (clocks.ms - this.#trueMs) };
      return { now, through: now };
    };
    this.process.pass(ms, { journal });
    this.#trueMs += ms;
    return this;
  }

  restart(downMs = 0): this {
    this.process.restart(downMs);
    this.#trueMs += downMs;
    return this;
  }
}

/** Each of these ends with a retention clock that is right again. */
const PASTS: Readonly<Record<string, (scene: Scene) => Scene>> = {
  "a start": (scene) => scene,
  "more than a retention period": (scene) => scene.pass(2 * KEEP_MS),
  "a restart": (scene) => scene.restart().pass(5_000),
  "an outage": (scene) => scene.restart(ERROR_MS).pass(ERROR_MS + 10_000),
  "an outage of several retention periods": (scene) => scene.restart(5 * KEEP_MS).pass(KEEP_MS + 10_000),
  "a date in the future": (scene) => scene.pass(ERROR_MS, YEAR_MS).pass(ERROR_MS),
  "a date in the future, and a restart": (scene) => scene.pass(ERROR_MS, YEAR_MS).restart().pass(ERROR_MS),
  "a date in the past": (scene) => scene.pass(20_000, -YEAR_MS).pass(ERROR_MS + 10_000),
};

/** Each of these keeps the date a year ahead for `ms`. */
const WRONG_DATES: Readonly<Record<string, (scene: Scene, ms: number) => Scene>> = {
  "while the process runs": (scene, ms) => scene.pass(ms, YEAR_MS),
  "when the process starts": (scene, ms) => scene.restart().pass(ms, YEAR_MS),
  "across a restart": (scene, ms) =>
    scene
      .pass(ms / 2, YEAR_MS)
      .restart()
      .pass(ms / 2, YEAR_MS),
};

describe.each(Object.entries(PASTS))("after %s", (_past, past) => {
  test("the retention clock is right", () => {
    expect(Math.abs(past(new Scene()).aheadMs)).toBeLessThan(SLACK_MS);
  });

  test("a date that keeps running ahead is accepted only once in each retention period", () => {
    const drift = 1_000;
    const { aheadMs } = past(new Scene()).pass(KEEP_MS + ERROR_MS, 0, drift);
    expect(Math.abs(aheadMs / drift - KEEP_MS)).toBeLessThan(SLACK_MS);
  });

  describe.each(Object.entries(WRONG_DATES))("a date that is wrong %s", (_when, beWrong) => {
    test("costs only as much history as the error lasts", () => {
      expect(beWrong(past(new Scene()), ERROR_MS).aheadMs).toBeLessThan(ERROR_MS + SLACK_MS);
    });

    test("is accepted once it has lasted for a retention period", () => {
      expect(beWrong(past(new Scene()), KEEP_MS + 10_000).aheadMs).toBeGreaterThan(YEAR_MS - SLACK_MS);
    });
  });
});
