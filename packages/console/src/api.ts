/** Requests to the member that served the page. The browser adds no credentials by itself, so other sites can borrow none. */
import type { AdminAnswers } from "@kvorum/server/admin-answers";
import { useEffect, useState } from "preact/hooks";
import { base64Of } from "./text.ts";

export type Overview = AdminAnswers["OVERVIEW"];
export type Member = Overview["members"][number];

/** Why a request failed. `status` is 0 if no answer came. */
export class Problem extends Error {
  readonly status: number;

  constructor(status: number, detail: string) {
    super(detail);
    this.status = status;
  }
}

const LOGIN = "authorization";

/** The login lasts as long as the tab. */
export const login = {
  header: (): string | null => sessionStorage.getItem(LOGIN),
  begin: (user: string, password: string): void =>
    sessionStorage.setItem(LOGIN, `Basic ${base64Of(new TextEncoder().encode(`${user}:${password}`))}`),
  end: (): void => sessionStorage.removeItem(LOGIN),
};

/** Sends a GET, or a POST if there is a `body`. Returns every failure as a `Problem`. */
export async function ask<T>(path: string, timeoutMs: number, body?: object): Promise<T | Problem> {
  const authorization = login.header();
  try {
    const response = await fetch(path, {
      credentials: "omit",
      // Also keeps the browser from queueing this request behind an earlier one that hangs.
      cache: "no-store",
      signal: AbortSignal.timeout(timeoutMs),
      headers: {
        ...(authorization === null ? {} : { authorization }),
        ...(body && { "content-type": "application/json" }),
      },
      ...(body && { method: "POST", body: JSON.stringify(body) }),
    });
    if (response.ok) return (await response.json()) as T;
    const { detail, text } = (await response.json().catch(() => ({}))) as { detail?: string; text?: string };
    return new Problem(response.status, detail ?? text ?? response.statusText);
  } catch {
    return new Problem(0, "no answer");
  }
}

export interface Polled<T> {
  /** The latest answer, which is stale if there is a `problem`. */
  readonly data: T | null;
  readonly problem: Problem | null;
  /** The age of `data` when the latest request ended. */
  readonly ageMs: number;
}

const TIMEOUT_MS_MIN = 1_400;
const TIMEOUT_MS_MAX = 15_000;
const RETRY_MS = 500;
/** Asking again would not help, and a wrong password would count as another attempt to guess it. */
const FINAL = new Set([401, 404]);

/** Asks for `path` again and again while the tab is visible, with a pause of `pauseMs` after each answer. */
export function usePolled<T>(path: string, pauseMs: (data: T) => number): Polled<T> {
  const [polled, setPolled] = useState<Polled<T>>({ data: null, problem: null, ageMs: 0 });
  useEffect(() => {
    let timer = 0;
    let isOver = false;
    let heardMs = performance.now();
    const later = (ms: number, nextTimeoutMs: number): void => {
      timer = window.setTimeout(() => void poll(nextTimeoutMs), ms);
    };
    const poll = async (timeoutMs: number): Promise<void> => {
      if (document.hidden) return later(RETRY_MS, timeoutMs);
      const beganMs = performance.now();
      const answer = await ask<T>(path, timeoutMs);
      if (isOver) return;
      const nowMs = performance.now();
      // The timeout follows the time that answers take: a member that hangs is noticed soon, and a slow one is still heard.
      const nextTimeoutMs = Math.min(TIMEOUT_MS_MAX, Math.max(TIMEOUT_MS_MIN, 3 * (nowMs - beganMs)));
      if (answer instanceof Problem) {
        setPolled(({ data }) => ({ data, problem: answer, ageMs: nowMs - heardMs }));
        if (!FINAL.has(answer.status)) later(answer.status === 403 ? 10 * RETRY_MS : RETRY_MS, nextTimeoutMs);
      } else {
        heardMs = nowMs;
        setPolled({ data: answer, problem: null, ageMs: 0 });
        later(pauseMs(answer), nextTimeoutMs);
      }
    };
    void poll(TIMEOUT_MS_MAX);
    return () => {
      isOver = true;
      clearTimeout(timer);
    };
  }, [path]);
  return polled;
}
