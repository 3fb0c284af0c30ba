/** Collects all metrics for a Prometheus scrape. */
import type { MemberApi, MemberId } from "@kvorum/core";
import { readiness } from "../observability/readiness.ts";
import { replicationStatus } from "../observability/replication-status.ts";
import { CLIENT_METRICS, collectionFillRatio, type ClientMetricsSources } from "./client-metrics.ts";
import { exposition } from "../observability/exposition.ts";
import type { Family, Sample } from "../observability/family.ts";
import type { HostStatus } from "../observability/host-status.ts";
import type { LoopWatch } from "../observability/loop-watch.ts";
import { type Metric, counter, gauge } from "./metric.ts";
import { MEMBER_METRICS } from "./member-metrics.ts";
import { PROCESS_METRICS } from "./process-metrics.ts";
import { REPAIR_METRICS } from "./repair-metrics.ts";
import { STORAGE_METRICS } from "./storage-metrics.ts";

export interface MetricSources {
  readonly member: MemberApi;
  readonly resp: ClientMetricsSources;
  /** Number of connections that the HTTP frontend has rejected. */
  readonly http: { readonly refused: number };
  readonly loop: Pick<LoopWatch, "delays">;
  readonly host: () => HostStatus;
  /** Returns the bytes sent and received on links that this member dialed, by peer. */
  readonly carried: () => ReadonlyMap<MemberId, number>;
}

export const STATUS_METRICS = [...MEMBER_METRICS, ...STORAGE_METRICS, ...REPAIR_METRICS];

const SERVER_METRICS: readonly Metric<MetricSources>[] = [
  collectionFillRatio,
  counter(
    "kvorum_http_connections_rejected_total",
    "HTTP connections closed because too many open connections had not yet sent a request to read or write keys.",
    ({ http }) => http.refused,
  ),
  counter(
    "kvorum_peer_network_bytes_total",
    "Bytes sent and received on peer connections. Only the member that opened a connection counts them.",
    ({ member, carried }) => trafficByPeer(member, carried()),
  ),
  gauge(
    "kvorum_under_replicated_partitions",
    "Partitions, in all regions, with a replica that is unavailable to this member. Take the minimum across members, not the sum.",
    ({ member }) => replicationStatus(member.topology, member.status()).underReplicated,
  ),
  gauge("kvorum_ready", "1 if the /readyz check passes, otherwise 0.", ({ member, host }) => {
    const { certificate } = host();
    return (["traffic", "restart"] as const).map((check) => ({
      labels: { for: check },
      value: Number(readiness(member, check, certificate).ready),
    }));
  }),
];

export function metricFamilies(sources: MetricSources): Family[] {
  const status = sources.member.status();
  const host = sources.host();
  return [
    ...CLIENT_METRICS.map((metric) => metric(sources.resp)),
    ...SERVER_METRICS.map((metric) => metric(sources)),
    ...PROCESS_METRICS.map((metric) => metric(host)),
    ...STATUS_METRICS.map((metric) => metric(status)),
  ];
}

export function metricsText(sources: MetricSources): Promise<string> {
  return exposition(metricFamilies(sources), [
    {
      name: "kvorum_resp_request_duration_seconds",
      help: "Time from reading a command to sending its reply.",
      rows: sources.resp.meter
        .read()
        .map(({ command, latency }) => ({ labels: { command }, counts: latency })),
    },
    {
      name: "kvorum_event_loop_delay_seconds",
      help: "Event-loop delay, sampled every 20 ms.",
      rows: [{ labels: {}, counts: sources.loop.delays }],
    },
  ]);
}

function trafficByPeer({ topology, id }: MemberApi, bytes: ReadonlyMap<MemberId, number>): Sample[] {
  const infoOf = (member: MemberId) => topology.members.find((each) => each.id === member);
  const from = infoOf(id)?.region ?? "";
  return [...bytes].flatMap(([peer, value]) => {
    const info = infoOf(peer);
    return info === undefined ? [] : [{ labels: { peer: info.name, region: info.region, from }, value }];
  });
}
