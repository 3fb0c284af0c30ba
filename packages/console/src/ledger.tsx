/** The versions that the conflict ledgers hold for a key or a namespace. */
import type { Ledger } from "@kvorum/server/key-answer";
import type { JSX } from "preact";
import { ApiError, type Overview, nameOf, useRead } from "./api.ts";
import { Card, Status, Table } from "./components.tsx";
import { keyLink, pluralize, printable, timeText } from "./text.ts";
import { Value, writeText } from "./value.tsx";

export function RecentConflicts(props: { namespace: string; overview: Overview | null }): JSX.Element | null {
  const read = useRead<Ledger>(`v1/console/conflicts?${new URLSearchParams({ namespace: props.namespace })}`);
  if (read === null) return null;
  return (
    <LedgerCard {...props} ledger={read.result instanceof ApiError ? read.result.message : read.result} />
  );
}

/** With `namespace`, the entries are those of all its keys. A `ledger` that is a string is an error. */
export function LedgerCard(props: {
  ledger: Ledger | string;
  overview: Overview | null;
  namespace?: string;
}): JSX.Element {
  const { ledger, overview, namespace } = props;
  const title = namespace === undefined ? "Conflict ledger" : `Recent conflicts in ${namespace}`;
  if (typeof ledger === "string")
    return (
      <Card title={title}>
        <Status severity="warning">{ledger}</Status>
      </Card>
    );
  const { entries, unavailable, hasMore } = ledger;
  const namesOf = (ids: readonly number[]): string => ids.map((id) => nameOf(overview, id)).join(", ");
  const rows = entries.map(({ keyBase64, atMs, members, kind, discardedWrite, winningWrite, value }) => [
    ...(namespace === undefined
      ? []
      : [
          <a class="bytes" href={keyLink({ namespace, keyBase64 })}>
            {printable(keyBase64) || "(empty key)"}
          </a>,
        ]),
    timeText(atMs),
    <div class="discarded">{typeof value === "string" ? value : <Value value={value} />}</div>,
    <span class="stacked">
      {writeText(discardedWrite)}
      <small>
        {kind === "concurrent" ? "lost to" : "overwritten by"} the write {writeText(winningWrite)}
      </small>
    </span>,
    namesOf(members),
  ]);
  const headers = [
    ...(namespace === undefined ? [] : ["Key"]),
    "Time",
    "Discarded value",
    "Written",
    "Logged by",
  ];
  return (
    <Card title={title} aside={<span class="muted">{pluralize(entries.length, "discarded version")}</span>}>
      {rows.length > 0 && (
        <Table label={`Discarded versions ${namespace ?? ""}`.trim()} headers={headers} rows={rows} />
      )}
      {rows.length === 0 && !hasMore && <p class="muted">No conflicts are recorded.</p>}
      {hasMore && <p class="muted">There may be older entries. Use KV.CONFLICTS to list them all.</p>}
      {unavailable.length > 0 && <Status severity="warning">Could not query: {namesOf(unavailable)}</Status>}
    </Card>
  );
}
