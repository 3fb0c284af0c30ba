/** Components shared by all pages. */
import type { ComponentChildren, JSX } from "preact";
import { useState } from "preact/hooks";
import { splitCommands } from "./text.ts";

export type Severity = "ok" | "warning" | "error" | "info" | "unknown";

/** Each severity has its own shape and symbol, so that the icons are distinguishable without color. */
const ICONS: Readonly<Record<Severity, readonly [outline: string, symbol: string]>> = {
  ok: ["M12 1a11 11 0 1 0 0 22 11 11 0 0 0 0-22z", "m7 12.5 3.5 3.5 6.5-7.5"],
  warning: ["M10.3 2.5a2 2 0 0 1 3.4 0l9.8 17a2 2 0 0 1-1.7 3H2.2a2 2 0 0 1-1.7-3z", "M12 8.5v5.5m0 4v.1"],
  error: ["M7.5 1h9L23 7.5v9L16.5 23h-9L1 16.5v-9z", "m8 8 8 8m0-8-8 8"],
  unknown: ["M12 1a11 11 0 1 0 0 22 11 11 0 0 0 0-22z", "M8.8 9.3a3.2 3.2 0 1 1 3.2 3.4v.8m0 4v.1"],
  info: ["M6 2h12a4 4 0 0 1 4 4v12a4 4 0 0 1-4 4H6a4 4 0 0 1-4-4V6a4 4 0 0 1 4-4z", "M7 12h10m-4-4 4 4-4 4"],
};

export function Icon({ severity, label }: { severity: Severity; label?: string }): JSX.Element {
  const [outline, symbol] = ICONS[severity];
  return (
    <svg
      class={`icon ${severity}`}
      viewBox="0 0 24 24"
      {...(label === undefined ? { "aria-hidden": true } : { role: "img", "aria-label": label })}
    >
      <path d={outline} />
      <path class="symbol" d={symbol} />
    </svg>
  );
}

export function Status({
  severity,
  children,
}: {
  severity: Severity;
  children: ComponentChildren;
}): JSX.Element {
  return (
    <span class={`status ${severity}`}>
      <Icon severity={severity} />
      {children}
    </span>
  );
}

export function Headline({
  severity,
  text,
  detail,
}: {
  severity: Severity;
  text: string;
  detail: string;
}): JSX.Element {
  return (
    <div class="headline" role="status">
      <Icon severity={severity} />
      <div>
        <h1>{text}</h1>
        <p aria-live="off">
          <Prose text={detail} />
        </p>
      </div>
    </div>
  );
}

export function Card(props: {
  title: string;
  aside?: ComponentChildren;
  children: ComponentChildren;
}): JSX.Element {
  return (
    <section class="card" aria-label={props.title}>
      <div class="card-header">
        <h2>{props.title}</h2>
        {props.aside}
      </div>
      {props.children}
    </section>
  );
}

/** A prominent value with its label, for a `dl.figures`. `share` adds a bar filled to that fraction. */
export function Figure(props: {
  label: string;
  value: string;
  note?: string;
  share?: number;
  isWarning?: boolean;
}): JSX.Element {
  const { label, value, note, share, isWarning = false } = props;
  return (
    <div>
      <dt>{label}</dt>
      <dd>
        <b>
          {isWarning && <Icon severity="warning" label="Warning" />}
          {value}
        </b>
        {share !== undefined && <progress aria-label={label} max={1} value={share} />}
        <small>{note}</small>
      </dd>
    </div>
  );
}

/** A command, or a link to a runbook. Members serve the runbooks, so that they need no internet access. */
function Reference({ text }: { text: string }): JSX.Element {
  return text.startsWith("docs/") ? (
    <a href={text.slice("docs/".length)} target="_blank">
      {text}
    </a>
  ) : (
    <code class="command">{text}</code>
  );
}

/** A list of the namespaces, or a text field for a user who may not list them. */
export function NamespaceField(props: { names: readonly string[] | undefined; value: string }): JSX.Element {
  const { names, value } = props;
  if (names === undefined)
    return (
      <input key={value} name="namespace" aria-label="Namespace" defaultValue={value} size={10} required />
    );
  return (
    <select key={value} name="namespace" aria-label="Namespace">
      {names.map((name) => (
        <option selected={name === value}>{name}</option>
      ))}
    </select>
  );
}

const PROSE_CHARS_MAX = 400;

/** Text with highlighted commands, which can be selected with one click. Long member lists are collapsed. */
export function Prose({ text }: { text: string }): JSX.Element {
  const [isExpanded, setExpanded] = useState(false);
  const isCollapsed = !isExpanded && text.length > PROSE_CHARS_MAX;
  const shown = isCollapsed ? text.replaceAll(/((?:[^\s,]+, ){4})(?:[^\s,]+, ){4,}/g, "$1…, ") : text;
  return (
    <span>
      {splitCommands(shown).map((part, at) => (at % 2 === 1 ? <Reference text={part} /> : part))}{" "}
      {shown !== text && (
        <button class="link" onClick={() => setExpanded(true)}>
          Show all
        </button>
      )}
    </span>
  );
}

/** A table that scrolls sideways on narrow screens. A header with a leading `#` marks a numeric column. */
export function Table(props: {
  label: string;
  headers: readonly string[];
  rows: readonly (readonly ComponentChildren[])[];
}): JSX.Element {
  const kind = (at: number): string => (props.headers[at]?.startsWith("#") ? "number" : "");
  return (
    <div class="scroll" tabIndex={0} role="group" aria-label={props.label}>
      <table>
        <thead>
          <tr>
            {props.headers.map((header, at) => (
              <th scope="col" class={kind(at)}>
                {header.replace("#", "")}
              </th>
            ))}
          </tr>
        </thead>
        <tbody>
          {props.rows.map((cells) => (
            <tr>
              {cells.map((cell, at) => (
                <td class={kind(at)}>{cell}</td>
              ))}
            </tr>
          ))}
        </tbody>
      </table>
    </div>
  );
}

export function fieldOf(form: HTMLFormElement, name: string): string {
  const value = new FormData(form).get(name);
  return typeof value === "string" ? value : "";
}
