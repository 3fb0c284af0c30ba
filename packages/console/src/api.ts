/**
 * Requests to the member that served the page. Credentials are sent explicitly, never as cookies, which
 * prevents cross-site request forgery.
 */
import type { AdminAnswers } from "@kvorum/server/admin-answers";
import { useEffect, useState } from "preact/hooks";
import { base64Of, bytesOf } from "./text.ts";

export type Overview = AdminAnswers["OVERVIEW"];
export type Member = Overview["members"][number];

export function nameOf(overview: Overview | null, id: number): string {
  return overview?.members.find((member) => member.id === id)?.name ?? `member ${id}`;
}

/** A failed request. `status` is 0 if there was no response. */
export class ApiError extends Error {
  readonly status: number;

  constructor(status: number, detail: string) {
    super(detail);
    this.status = status;
  }
}

const STORAGE_KEY = "authorization";

/** Credentials are stored until the tab is closed. */
export const credentials = {
  header: (): string | null => sessionStorage.getItem(STORAGE_KEY),
  save: (user: string, password: string): void =>
    sessionStorage.setItem(STORAGE_KEY, `Basic ${base64Of(new TextEncoder().encode(`${user}:${password}`))}`),
  user: (): string | undefined =>
    new TextDecoder().decode(bytesOf(credentials.header()?.split(" ")[1] ?? "")).split(":")[0] || undefined,
  clear: (): void => sessionStorage.removeItem(STORAGE_KEY),
};

/** Sends a GET, or a POST if there is a `body`. Failures are returned as an `ApiError`, not thrown. */
export async function request<T>(path: string, timeoutMs: number, body?: object): Promise<T | ApiError> {
  const authorization = credentials.header();
  try {
    const response = await fetch(path, {
      credentials: "omit",
      // Bypassing the cache also keeps this request from queuing behind an identical one that hangs.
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
    return new ApiError(response.status, detail ?? text ?? response.statusText);
  } catch {
    return new ApiError(0, "no response");
  }
}

const READ_TIMEOUT_MS = 30_000;

interface Read<T> {
  readonly result: T | ApiError;
  readonly atMs: number;
}

/** Reads `path` once, and again whenever `reads` changes. Null until the first result. */
export function useRead<T>(path: string, reads = 0): Read<T> | null {
  const [read, setRead] = useState<Read<T> | null>(null);
  useEffect(() => {
    let isWanted = true;
    void request<T>(path, READ_TIMEOUT_MS).then(
      (result) => isWanted && setRead({ result, atMs: Date.now() }),
    );
    return () => void (isWanted = false);
  }, [path, reads]);
  return read;
}

export interface Polled<T> {
  /** The latest result, which is stale if `error` is set. Null again if the user may no longer see it. */
  readonly data: T | null;
  readonly error: ApiError | null;
  /** The age of `data` when the latest request ended. */
  readonly ageMs: number;
}

/** As long as members wait before they report a slow peer as not responding. */
const TIMEOUT_MS_MIN = 5_000;
const TIMEOUT_MS_MAX = 15_000;
const RETRY_MS = 500;
/** Retrying these statuses would not help, and each incorrect password counts as a failed login. */
const NOT_RETRIED = new Set([401, 404]);

/** Polls `path` while the tab is visible, waiting `pauseMs` after each result. */
export function usePolled<T>(path: string, pauseMs: (data: T) => number): Polled<T> {
  const [polled, setPolled] = useState<Polled<T>>({ data: null, error: null, ageMs: 0 });
  useEffect(() => {
    let timer = 0;
    let isUnmounted = false;
    let lastSuccessMs = performance.now();
    const schedule = (ms: number, nextTimeoutMs: number): void => {
      timer = window.setTimeout(() => void poll(nextTimeoutMs), ms);
    };
    const poll = async (timeoutMs: number): Promise<void> => {
      if (document.hidden) return schedule(RETRY_MS, timeoutMs);
      const startMs = performance.now();
      const result = await request<T>(path, timeoutMs);
      if (isUnmounted) return;
      const nowMs = performance.now();
      // The timeout adapts to the response time, so that a slow member does not time out.
      const nextTimeoutMs = Math.min(TIMEOUT_MS_MAX, Math.max(TIMEOUT_MS_MIN, 3 * (nowMs - startMs)));
      if (result instanceof ApiError) {
        setPolled(({ data }) => ({
          data: result.status === 403 ? null : data,
          error: result,
          ageMs: nowMs - lastSuccessMs,
        }));
        if (!NOT_RETRIED.has(result.status))
          schedule(result.status === 403 ? 10 * RETRY_MS : RETRY_MS, nextTimeoutMs);
      } else {
        lastSuccessMs = nowMs;
        setPolled({ data: result, error: null, ageMs: 0 });
        schedule(pauseMs(result), nextTimeoutMs);
      }
    };
    void poll(TIMEOUT_MS_MAX);
    return () => {
      isUnmounted = true;
      clearTimeout(timer);
    };
  }, [path]);
  return polled;
}
