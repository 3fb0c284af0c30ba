/** A page of keys with their types, sizes, and TTLs, which are read after the names have appeared. */
import { bytesText, durationText } from "@kvorum/server/findings/units";
import type { KeySummary } from "@kvorum/server/key-answer";
import type { JSX } from "preact";
import { useEffect, useState } from "preact/hooks";
import { ApiError, request } from "./api.ts";
import { Status, Table } from "./components.tsx";
import { TYPE_NAMES, keyLink, printable } from "./text.ts";

const TIMEOUT_MS = 30_000;
/** Browsers open six connections to a host, and the page's polls need some of them. */
const READERS = 3;

/** `keys` are in Base64, and `nowMs` is the cluster's time. */
export function KeyTable(props: { namespace: string; keys: readonly string[]; nowMs: number }): JSX.Element {
  const { namespace, keys, nowMs } = props;
  const [summaries, setSummaries] = useState(new Map<string, KeySummary | ApiError | null>());
  useEffect(() => {
    const queue = [...keys];
    const read = async (): Promise<void> => {
      for (let key = queue.shift(); key !== undefined; key = queue.shift()) {
        const path = `v1/console/key-summary?${new URLSearchParams({ namespace, key })}`;
        const entry = [key, await request<KeySummary | null>(path, TIMEOUT_MS)] as const;
        // Each request with a revoked password would count as a failed login.
        if (entry[1] instanceof ApiError && entry[1].status === 401) queue.length = 0;
        setSummaries((before) => new Map([...before, entry]));
      }
    };
    for (let i = 0; i < READERS; i++) void read();
    return () => void queue.splice(0);
  }, []);
  const rows = keys.map((keyBase64) => [
    <a href={keyLink({ namespace, keyBase64 })}>{printable(keyBase64) || "(empty key)"}</a>,
    ...cellsOf(summaries.get(keyBase64), nowMs),
  ]);
  return (
    <div class="keys">
      <Table label="Keys on this page" headers={["Key", "Type", "#Size", "#TTL"]} rows={rows} />
    </div>
  );
}

function cellsOf(summary: KeySummary | ApiError | null | undefined, nowMs: number): (JSX.Element | string)[] {
  if (summary === undefined) return ["…", "", ""];
  if (summary === null) return [<span class="muted">deleted</span>, "", ""];
  if (summary instanceof ApiError)
    return [
      <span class="muted" title={summary.message}>
        {summary.status === 403 ? "no access" : "read failed"}
      </span>,
      "",
      "",
    ];
  const { type, bytes, expiresMs, values } = summary;
  const ttl = expiresMs > nowMs ? durationText(expiresMs - nowMs) : "expired";
  return [
    values > 1 ? <Status severity="warning">{values} siblings</Status> : (TYPE_NAMES[type] ?? type),
    bytesText(bytes),
    expiresMs === 0 ? <span class="muted">none</span> : ttl,
  ];
}
