/** Formats the short summary of a comparison for the README. */
import type { Comparison } from "./comparison.ts";
import { grouped, markdownTable } from "./markdown.ts";

/** For each system, the row ids of its write, read and conditional write. Null where that operation is not measured. */
const LINES = {
  kvorum: ["kvorum/set/256/1/spread", "kvorum/get/256/1/spread", "kvorum/set-if/256/1/spread"],
  Cassandra: ["cassandra/set/256/1/spread", "cassandra/get/256/1/spread", "cassandra/set-if/256/1/spread"],
  etcd: ["etcd/put/256/1/spread", null, null],
  "Redis Cluster": ["redis-cluster/set/256/1/slots", "redis-cluster/get/256/1/slots", null],
};

/** The text always has the same number of lines, because the README's length is limited. */
export function overviewText({ at, machine, connections, rows, void: reason }: Comparison): string {
  const speeds = new Map<string | null, string>(rows.map(({ id, perSecond }) => [id, grouped(perSecond)]));
  const table = markdownTable(
    ["per second", "writes", "reads", "conditional writes"],
    ["left", "right", "right", "right"],
    Object.entries(LINES).map(([name, ids]) => [name, ...ids.map((id) => speeds.get(id) ?? "–")]),
  );
  const note = reason === null ? "" : ` **Void:** ${reason}.`;
  return `${table}\n\n[One run](docs/performance.md#comparison) on ${at.slice(0, 10)}: ${machine.cores} cores for servers and clients, ${connections} requests in flight, 256 bytes. All but Redis fsync before they answer. A dash: not measured.${note}\n`;
}
