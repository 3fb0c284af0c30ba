/** Lists keys through the HTTP API. Filters and cursor are in the URL fragment, so that Back works. */
import type { JSX } from "preact";
import { useEffect, useState } from "preact/hooks";
import { ApiError, type Overview, request } from "./api.ts";
import { Card, NamespaceField, Status, fieldOf } from "./components.tsx";
import { KeyTable } from "./key-table.tsx";
import { TYPE_NAMES, base64Of, pluralize, prefixPattern } from "./text.ts";
import { RecentConflicts } from "./ledger.tsx";

type Query = Readonly<Record<"namespace" | "prefix" | "type" | "cursor", string>>;

interface KeyList {
  readonly keys: readonly { readonly key?: string; readonly keyBase64?: string }[];
  readonly cursor: string | null;
}

const TIMEOUT_MS = 30_000;
const PAGE_KEYS_MIN = 50;
/** Limits the work per page, because a rare prefix would otherwise scan the entire namespace. */
const PAGE_REQUESTS_MAX = 50;
const COUNT_MAX = 1_000;

const linkTo = (query: Query): string => `#/keys?${new URLSearchParams(query)}`;

/** Fetches one page. SCAN filters keys after reading them, so batches grow until enough keys match. */
async function scan(
  { namespace, prefix, type, cursor }: Query,
  signal: AbortSignal,
): Promise<KeyList | ApiError> {
  const path = `v1/kv/${encodeURIComponent(namespace)}?match=${prefixPattern(prefix)}`;
  let page: KeyList = { keys: [], cursor };
  for (
    let i = 0;
    i < PAGE_REQUESTS_MAX && page.cursor !== null && page.keys.length < PAGE_KEYS_MIN && !signal.aborted;
    i++
  ) {
    const count = String(Math.min(COUNT_MAX, PAGE_KEYS_MIN * (i + 1)));
    const options = new URLSearchParams({ cursor: page.cursor, count, ...(type !== "" && { type }) });
    const batch = await request<KeyList>(`${path}&${options}`, TIMEOUT_MS);
    if (batch instanceof ApiError) return batch;
    page = { keys: [...page.keys, ...batch.keys], cursor: batch.cursor };
  }
  return page;
}

interface KeyBrowserProps {
  readonly fragment: string;
  readonly overview: Overview | null;
}

export function KeyBrowser({ fragment, overview }: KeyBrowserProps): JSX.Element {
  const namespaces = overview?.namespaces.map(({ name }) => name);
  const query: Query = {
    namespace: namespaces?.[0] ?? "default",
    prefix: "",
    type: "",
    cursor: "0",
    ...Object.fromEntries(new URLSearchParams(fragment.split("?")[1])),
  };
  // Counting searches reloads the results even if the filters are unchanged.
  const [searches, setSearches] = useState(0);
  const search = (form: HTMLFormElement): void => {
    const link = linkTo({
      namespace: fieldOf(form, "namespace"),
      prefix: fieldOf(form, "prefix"),
      type: fieldOf(form, "type"),
      cursor: "0",
    });
    if (link === fragment) setSearches(searches + 1);
    else location.hash = link;
  };
  return (
    <>
      <h1 class="key-header">Browse keys</h1>
      <form
        key={linkTo(query)}
        class="card filters"
        onSubmit={(event) => {
          event.preventDefault();
          search(event.currentTarget);
        }}
      >
        <label>
          Namespace
          <NamespaceField names={namespaces} value={query.namespace} />
        </label>
        <label>
          Type
          <select name="type">
            {Object.entries({ "": "all types", ...TYPE_NAMES }).map(([type, name]) => (
              <option value={type} selected={type === query.type}>
                {name}
              </option>
            ))}
          </select>
        </label>
        <label class="prefix">
          Prefix
          <input
            name="prefix"
            defaultValue={query.prefix}
            placeholder="For example, user: or \x00\xff"
            autocomplete="off"
            spellcheck={false}
          />
        </label>
        <button class="primary">Search</button>
      </form>
      <Results key={`${linkTo(query)} ${searches}`} query={query} nowMs={overview?.nowMs ?? Date.now()} />
      <RecentConflicts
        key={`${query.namespace} ${searches}`}
        namespace={query.namespace}
        overview={overview}
      />
    </>
  );
}

function Results({ query, nowMs }: { query: Query; nowMs: number }): JSX.Element {
  const [page, setPage] = useState<KeyList | ApiError | null>(null);
  useEffect(() => {
    const controller = new AbortController();
    void scan(query, controller.signal).then(setPage);
    return () => controller.abort();
  }, []);
  if (page === null) return <p class="muted">Scanning keys…</p>;
  if (page instanceof ApiError)
    return (
      <p role="alert">
        <Status severity="error">Could not list keys: {page.message}</Status>
      </p>
    );
  const { keys, cursor } = page;
  return (
    <Card
      title="Keys"
      aside={<span class="muted">{pluralize(keys.length, "key")} on this page, unsorted</span>}
    >
      {keys.length > 0 && (
        <KeyTable
          namespace={query.namespace}
          keys={keys.map(({ key, keyBase64 }) => keyBase64 ?? base64Of(new TextEncoder().encode(key)))}
          nowMs={nowMs}
        />
      )}
      <p class="pager">
        <span class="muted">
          {cursor === null ? "The scan is complete." : "There are more keys to scan."}
        </span>
        {query.cursor !== "0" && <a href={linkTo({ ...query, cursor: "0" })}>First page</a>}
        {cursor !== null && <a href={linkTo({ ...query, cursor })}>Next page</a>}
      </p>
    </Card>
  );
}
