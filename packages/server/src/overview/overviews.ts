/**
 * Collects the cluster's overview and traffic history over the peer links, and responds to other members'
 * report requests. All viewers share one collection pass, and nothing is collected while there are no
 * viewers.
 *
 * A browser may reach only one member, so the member that serves the console collects the reports of the
 * others. A slow member is represented by its last report. Each member keeps an hour of latency histograms in
 * memory, because metrics in the store itself would fail just when they are needed.
 */
import { type MemberApi, type MemberId, fromAll } from "@kvorum/core";
import type { z } from "zod";
import type { StatusRow } from "../findings/health.ts";
import type { AdminAnswers } from "../admin/answers.ts";
import { movesOf } from "../admin/change-members.ts";
import { isConnected, overviewOf } from "./overview-of.ts";
import {
  LISTED_MAX,
  REPORT_REQUEST,
  REPORT,
  type MemberReport,
  SAMPLES,
  hotKeysFor,
  parsed,
  trimmed,
} from "./report.ts";
import { Shared, Survey } from "./survey.ts";
import { RESOLUTIONS, type Resolution, Series, type TrafficRecorder, pointOf } from "./traffic.ts";

/** The collection interval grows by this much per member, with a minimum of `EVERY_MS_MIN`. */
const EVERY_MS_OF_MEMBER = 10;
const EVERY_MS_MIN = 400;
/** How long a collection pass waits for a member with a cached report, and for a member without one. */
const WAIT_MS = 250;
const FIRST_WAIT_MS = 1_500;
/** A cached report replaces a late one for two intervals plus this long. Older ones show past problems. */
const REPORT_GRACE_MS = 3_000;
/** Members have sampled a step this long after its end. */
const SAMPLED_MS = 300;

interface OverviewDeps {
  readonly member: MemberApi;
  /** `wanted` names peers that the status must list. */
  readonly status: (wanted: readonly string[]) => StatusRow;
  readonly recentEvents: () => MemberReport["events"];
  readonly traffic: Pick<TrafficRecorder, "rates" | "since">;
  readonly arm: () => void;
}

export class Overviews {
  readonly #deps: OverviewDeps;
  readonly #survey: Survey;
  readonly #reports = new Map<MemberId, { readonly report: MemberReport; readonly atMs: number }>();
  readonly #overview = new Shared(() => this.#gather());
  readonly #histories: Readonly<Record<Resolution, Shared<AdminAnswers["HISTORY"]>>>;
  #wasMoving = false;

  constructor(deps: OverviewDeps) {
    this.#deps = deps;
    this.#survey = new Survey(deps.member.reports, deps.arm);
    this.#histories = { fine: this.#historyIn("fine"), coarse: this.#historyIn("coarse") };
    deps.member.reports.answer = (requester, text) => {
      const request = parsed(REPORT_REQUEST, text);
      return request === null ? null : JSON.stringify(this.#answer(requester, request));
    };
  }

  overview(): Promise<AdminAnswers["OVERVIEW"]> {
    return this.#overview.get(this.#refreshMs());
  }

  /** The member's part of the same collection pass as `overview`. */
  async reportOf(id: MemberId): Promise<AdminAnswers["MEMBER-REPORT"]> {
    const { members } = await this.overview();
    const hasReported = members.some((each) => each.id === id && each.release !== null);
    const report = hasReported ? this.#reports.get(id)?.report : undefined;
    return { status: report?.status ?? null, events: report?.events ?? [] };
  }

  async history(spanMs: number): Promise<AdminAnswers["HISTORY"]> {
    const { fine } = RESOLUTIONS;
    const resolution = spanMs <= fine.steps * fine.stepMs ? "fine" : "coarse";
    const { stepMs, points } = await this.#histories[resolution].get(2 * this.#refreshMs());
    return { stepMs, points: points.slice(-Math.ceil(spanMs / stepMs)) };
  }

  #refreshMs(): number {
    return Math.max(EVERY_MS_MIN, EVERY_MS_OF_MEMBER * this.#deps.member.topology.members.length);
  }

  #answer(
    requester: MemberId,
    request: z.output<typeof REPORT_REQUEST>,
  ): MemberReport | z.output<typeof SAMPLES> {
    const { member, status, traffic, recentEvents } = this.#deps;
    if (request.kind !== "report") return traffic.since(request.kind, request.after);
    return {
      status: trimmed(status(request.missed)),
      advice: member.advice().filter((each) => "member" in each),
      rates: traffic.rates(),
      events: recentEvents(),
      hotKeys: hotKeysFor(member, requester),
    };
  }

  /** The members with a working link, and this one; and the names of the others. */
  #links(): { linked: MemberId[]; missed: string[] } {
    const { id: self, peers } = this.#deps.member.status();
    return {
      linked: [self, ...peers.filter(isConnected).map(({ id }) => id)],
      missed: peers.filter((link) => !isConnected(link)).map(({ name }) => name),
    };
  }

  async #gather(): Promise<AdminAnswers["OVERVIEW"]> {
    const { member } = this.#deps;
    const refreshMs = this.#refreshMs();
    for (const [id, { atMs }] of this.#reports)
      if (performance.now() - atMs > 2 * refreshMs + REPORT_GRACE_MS) this.#reports.delete(id);
    const { linked, missed } = this.#links();
    const request = JSON.stringify({ kind: "report", missed: missed.slice(0, LISTED_MAX) });
    await this.#survey.round(
      linked.map((id) => ({
        member: id,
        request,
        waitMs: this.#reports.has(id) ? WAIT_MS : FIRST_WAIT_MS,
        take: (answer) => {
          const report = parsed(REPORT, answer);
          if (report !== null) this.#reports.set(id, { report, atMs: performance.now() });
        },
      })),
    );
    // Check the links again: a member may have become unresponsive while the round waited for it.
    const reports = this.#links().linked.flatMap((id) => {
      const kept = this.#reports.get(id);
      return kept === undefined ? [] : [[id, kept.report] as const];
    });
    return { ...overviewOf(member, new Map(reports), this.#moves()), refreshMs };
  }

  /** Planning is costly in a large cluster, so it runs only from the first sign of moves until their end. */
  #moves(): AdminAnswers["OVERVIEW"]["moves"] {
    const { member } = this.#deps;
    const { topology } = member;
    const hasSigns =
      topology.isPaused ||
      topology.members.some(({ state }) => state === "leaving") ||
      fromAll(topology).some(({ preferenceLists }) => preferenceLists.some(({ move }) => move !== undefined));
    const moves = hasSigns || this.#wasMoving ? movesOf(member, null) : "";
    const pending = typeof moves !== "string" && moves.replicas + moves.moving > 0 ? moves : null;
    this.#wasMoving = pending !== null;
    return pending;
  }

  /** Asks each member only for its new steps, and adds them to local totals that outlive that member. */
  #historyIn(resolution: Resolution): Shared<AdminAnswers["HISTORY"]> {
    const { member, arm } = this.#deps;
    const { stepMs, steps } = RESOLUTIONS[resolution];
    const survey = new Survey(member.reports, arm);
    const sums = new Series(resolution);
    const newest = new Map<MemberId, number>();
    const take = (id: MemberId, answer: string | null): void => {
      for (const [step, sample] of parsed(SAMPLES, answer) ?? []) {
        sums.add(step, sample);
        newest.set(id, Math.max(step, newest.get(id) ?? 0));
      }
    };
    return new Shared(async () => {
      const end = Math.floor((member.nowMs() - SAMPLED_MS) / stepMs);
      await survey.round(
        this.#links().linked.map((id) => ({
          member: id,
          request: JSON.stringify({ kind: resolution, after: newest.get(id) ?? 0 }),
          waitMs: FIRST_WAIT_MS,
          take: (answer) => take(id, answer),
        })),
      );
      sums.prune(end);
      const shown = Array.from({ length: steps }, (_, at) => end - steps + at);
      return {
        stepMs,
        points: shown.map((step) => ({ atMs: (step + 1) * stepMs, ...pointOf(sums.at(step), stepMs) })),
      };
    });
  }
}
