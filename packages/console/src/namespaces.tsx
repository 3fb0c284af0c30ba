/** Namespaces: which requests work in each region now, and which failures each namespace survives. */
import { type Survival, SURVIVES_TEXTS, survivalOf } from "@kvorum/server/findings/survival";
import { Fragment, type JSX } from "preact";
import type { Overview } from "./api.ts";
import { Card, Icon, Prose, type Severity, Status, Table } from "./components.tsx";
import { keysLink, pluralize } from "./text.ts";
import { RecentConflicts } from "./ledger.tsx";

type Namespace = Overview["namespaces"][number];
type Availability = Overview["availability"][number][number];

const CELLS: Readonly<Record<Availability, readonly [Severity | null, label: string, explanation: string]>> =
  {
    all: ["ok", "available", "All commands work."],
    plain: [
      "warning",
      "limited",
      "Reads work, and so do SET and DEL of plain keys. INCR, HSET, SET NX, WATCH, serial reads, and all writes of global keys fail.",
    ],
    full: ["error", "disks full", "Reads work, but some or all keys accept no new values."],
    none: ["error", "no quorum", "Reads fail for some or all keys, and writes may fail too."],
    moving: ["info", "moving", "The region rejects requests while it receives the data or hands it over."],
    absent: [null, "not stored", "Clients must connect to another region."],
    unknown: ["unknown", "unknown", "The region is unreachable from here, and may still be serving."],
  };

const POLICIES: Readonly<Record<string, string>> = {
  siblings: "Keeps all concurrent values. Locks hold in all regions.",
  lww: "The last write wins. Locks hold in all regions.",
  merge: "Writes are local. Locks hold only within a region.",
  strong: "Linearizable. Locks hold in all regions.",
};

/** The overview shows this many namespaces, so that the traffic stays on the first screen. */
const ROWS_MAX = 3;
/** Listing conflicts asks every member, so those of further namespaces are shown only with their keys. */
const LEDGERS_MAX = 8;

const databaseOf = ({ name, database }: Namespace): number | null =>
  database ?? (name === "default" ? 0 : null);

function Cell({ value }: { value: Availability }): JSX.Element {
  const [severity, label, explanation] = CELLS[value];
  return (
    <span class={`pill ${severity ?? "muted"}`} title={explanation}>
      {severity !== null && <Icon severity={severity} />}
      {label}
    </span>
  );
}

function Survives({ survival: { survives, limits } }: { survival: Survival }): JSX.Element {
  const text = SURVIVES_TEXTS[survives];
  return limits.some(({ level }) => level === "warning") ? (
    <Status severity="warning">{text}</Status>
  ) : (
    <span>{text}</span>
  );
}

export function AvailabilityTable({ overview }: { overview: Overview }): JSX.Element {
  const { namespaces, regions, availability } = overview;
  const all = namespaces.map((namespace, at) => {
    const cells = availability[at] ?? [];
    return {
      namespace,
      cells,
      isImpaired: cells.some((cell) => !["all", "absent", "unknown"].includes(cell)),
    };
  });
  const urgent = all.toSorted((a, b) => Number(b.isImpaired) - Number(a.isImpaired)).slice(0, ROWS_MAX);
  const shown = all.filter((row) => urgent.includes(row));
  const rows = shown.map(({ namespace, cells }) => [
    <>
      <a href={keysLink(namespace.name)}>{namespace.name}</a>
      <small>
        {namespace.policy}
        {databaseOf(namespace) !== null && `, db ${databaseOf(namespace)}`}
      </small>
    </>,
    ...cells.map((value) => <Cell value={value} />),
    <Survives survival={survivalOf(namespace, overview)} />,
  ]);
  const explained = [...new Set(shown.flatMap(({ cells }) => cells))].filter((cell) => cell !== "all");
  const link = all.length > shown.length ? `All ${pluralize(all.length, "namespace")}` : "Details";
  return (
    <Card title="What works where" aside={<a href="#/namespaces">{link}</a>}>
      <div class="availability">
        <Table
          label="Namespaces by region"
          headers={["Namespace", ...regions.map(({ name }) => name), "Survives"]}
          rows={rows}
        />
      </div>
      <small class="footnote">
        {(explained.length === 0 ? (["all"] as const) : explained).map((cell) => (
          <span>
            <b>{CELLS[cell][1]}:</b> {CELLS[cell][2]}{" "}
          </span>
        ))}
      </small>
    </Card>
  );
}

export function NamespacesPage({ overview }: { overview: Overview }): JSX.Element {
  return (
    <>
      <h1 class="key-header">Namespaces</h1>
      {overview.namespaces.map((namespace, at) => (
        <Fragment key={namespace.id}>
          <NamespaceCard overview={overview} namespace={namespace} cells={overview.availability[at] ?? []} />
          {at < LEDGERS_MAX && <RecentConflicts namespace={namespace.name} overview={overview} />}
        </Fragment>
      ))}
    </>
  );
}

function NamespaceCard(props: {
  overview: Overview;
  namespace: Namespace;
  cells: readonly Availability[];
}): JSX.Element {
  const { overview, namespace, cells } = props;
  const { name, policy, n } = namespace;
  const survival = survivalOf(namespace, overview);
  const facts = [
    [
      "Policy",
      <>
        {policy}
        <small>{POLICIES[policy]}</small>
      </>,
    ],
    ["Database", databaseOf(namespace) ?? "none"],
    ["Replication factor", n],
    ["Survives the loss of", <Survives survival={survival} />],
    ...cells.map((value, at) => [overview.regions[at]?.name, <Cell value={value} />]),
  ];
  return (
    <Card title={name} aside={<a href={keysLink(namespace.name)}>Browse keys</a>}>
      <dl class="facts">
        {facts.map(([label, value]) => (
          <div>
            <dt>{label}</dt>
            <dd>{value}</dd>
          </div>
        ))}
      </dl>
      {survival.limits.map(({ level, cause, remedy }) => (
        <p class="limit">
          <Icon severity={level === "warning" ? level : "info"} />
          <Prose text={`This namespace ${cause}. ${remedy}`} />
        </p>
      ))}
    </Card>
  );
}
