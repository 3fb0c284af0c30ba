/** A stored value and its writer, as the key page and the conflict ledger show them. */
import { bytesText } from "@kvorum/server/findings/units";
import type { ShownValue, Write } from "@kvorum/server/key-answer";
import type { JSX } from "preact";
import { Table } from "./components.tsx";
import { TYPE_NAMES, preciseTimeText, valueText } from "./text.ts";

const COLUMNS: Readonly<Record<string, readonly string[]>> = {
  hash: ["Field", "Value"],
  list: ["Index", "Element"],
  set: ["Member"],
  zset: ["Member", "Score"],
};

export const writeText = ({ writer, writtenMs }: Write): string =>
  `by ${writer} at ${preciseTimeText(writtenMs)}`;

export function Value({ value: { bytes, type, parts, isCut } }: { value: ShownValue }): JSX.Element {
  const texts = parts.map(valueText);
  const headers = COLUMNS[type];
  const rows =
    type === "hash" || type === "zset"
      ? texts.flatMap((text, at) => (at % 2 === 0 ? [[text, texts[at + 1]]] : []))
      : texts.map((text, at) => (type === "list" ? [at, text] : [text]));
  return (
    <>
      {headers === undefined ? (
        <pre class="bytes">{texts}</pre>
      ) : (
        <div class="collection">
          <Table label="Contents" headers={headers} rows={rows} />
        </div>
      )}
      <small>
        {TYPE_NAMES[type]}, {bytesText(bytes)}
        {isCut && " (truncated; use kvorum get to see the full value)"}
      </small>
    </>
  );
}
