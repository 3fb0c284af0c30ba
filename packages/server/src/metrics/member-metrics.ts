/** Metrics for a member's identity, peers, clock and coordinated requests. */
import type { MemberStatus, PeerStatus } from "@kvorum/core";
import { type Metric, byKey, counter, gauge, perItem } from "./metric.ts";

const PEER_STATES = ["up", "suspect", "down", "refused", "recovering", "stopping", "stalled"] as const;

const perPeer = perItem("peer", (peers: readonly PeerStatus[]) => peers);

/** These metrics are given the peers that `listedPeers` has chosen. */
export const PEER_METRICS: readonly Metric<readonly PeerStatus[]>[] = [
  gauge(
    "kvorum_peer_state",
    "1 for the current state of the connection to the peer. The state 'up' is 0 otherwise. A large cluster reports only some peers.",
    (peers) =>
      peers.flatMap(({ name, state }) =>
        [...new Set(["up", state])].map((each) => ({
          labels: { peer: name, state: each },
          value: Number(each === state),
        })),
      ),
  ),
  gauge(
    "kvorum_peer_clock_offset_seconds",
    "How far the peer's wall clock is ahead of this member's, or 0 if unknown. A large cluster reports only some peers.",
    perPeer((peer) => peer.clockOffsetMs / 1000),
  ),
  gauge(
    "kvorum_peer_round_trip_seconds",
    "Smoothed round-trip time to the peer, or 0 if unknown. A large cluster reports only some peers.",
    perPeer((peer) => peer.roundTripMs / 1000),
  ),
  gauge(
    "kvorum_peer_unsteady",
    "1 if the peer has been late so often in the last minute that requests avoid it. A large cluster reports only some peers.",
    perPeer((peer) => Number(peer.unsteady !== null)),
  ),
  counter(
    "kvorum_peer_lapses_total",
    "Times that the peer went silent, was delayed by a lost packet or connection, or reported a slow disk. A large cluster reports only some peers.",
    (peers) =>
      peers.flatMap(({ name: peer, lapses }) => [
        { labels: { peer, kind: "silence" }, value: lapses.silences },
        { labels: { peer, kind: "delay" }, value: lapses.delays },
        { labels: { peer, kind: "slow-disk" }, value: lapses.slowDiskCalls },
      ]),
  ),
];

export const MEMBER_METRICS: readonly Metric<MemberStatus>[] = [
  gauge(
    "kvorum_member_info",
    "Name, cluster, state and topology digest of this member, as labels. Always 1.",
    ({ name, cluster, state, topologyDigest }) => [
      { labels: { member: name, cluster, state, digest: topologyDigest }, value: 1 },
    ],
  ),
  gauge("kvorum_topology_epoch", "Epoch of this member's current topology.", ({ epoch }) => epoch),
  gauge(
    "kvorum_topology_age_seconds",
    "Time since this member adopted its topology. Absent if the topology has not changed since the member started.",
    ({ epochAgeMs }) => epochAgeMs && epochAgeMs / 1000,
  ),
  gauge(
    "kvorum_cluster_initialized",
    "1 if this member belongs to an initialized cluster, otherwise 0.",
    ({ isBootstrapped }) => isBootstrapped,
  ),
  gauge(
    "kvorum_split_brain",
    "1 if members that were declared lost are running as a second cluster, otherwise 0.",
    ({ isSplitBrain }) => isSplitBrain,
  ),
  gauge("kvorum_peers", "Peers, by the state of the connection to them.", ({ peers }) =>
    PEER_STATES.map((state) => ({
      labels: { state },
      value: peers.filter((peer) => peer.state === state).length,
    })),
  ),
  counter(
    "kvorum_peer_probe_timeouts_total",
    "Times that a peer was bypassed because it did not answer a probe in time.",
    ({ counters }) => counters.slowdowns,
  ),
  counter(
    "kvorum_clock_drift_rejections_total",
    "Timestamps from peers that were rejected for being too far in the future.",
    ({ clock }) => clock.driftRejections,
  ),
  gauge(
    "kvorum_clock_ahead_seconds",
    "How far this member's write timestamps are ahead of the clock that it uses to expire keys. Rises when another member's clock is ahead.",
    ({ clock }) => clock.aheadMs / 1000,
  ),
  gauge(
    "kvorum_clock_timestamp_seconds",
    "Unix time used for key expiration, based on the wall clocks of a majority of members.",
    ({ clock }) => clock.nowMs / 1000,
  ),
  gauge(
    "kvorum_clock_suspended",
    "1 if this member has stopped coordinating writes because its clock is too far ahead.",
    ({ clock }) => clock.suspended,
  ),
  counter("kvorum_reads_total", "Read requests received from clients.", ({ counters }) => counters.gets),
  counter("kvorum_writes_total", "Write requests received from clients.", ({ counters }) => counters.puts),
  counter(
    "kvorum_deletes_total",
    "Delete requests received from clients.",
    ({ counters }) => counters.deletes,
  ),
  counter(
    "kvorum_conditional_requests_total",
    "Conditional writes and serial reads received from clients.",
    ({ counters }) => counters.conditionals,
  ),
  counter(
    "kvorum_conditional_retries_total",
    "Conditional writes and serial reads that were retried with a different replica leading the Paxos round.",
    ({ counters }) => counters.repeatedConditionals,
  ),
  counter("kvorum_request_failures_total", "Failed requests, by error code.", ({ counters }) =>
    byKey("code", counters.failures),
  ),
  counter(
    "kvorum_forwarded_writes_total",
    "Writes that were forwarded to a replica for coordination.",
    ({ counters }) => counters.forwarded,
  ),
  counter(
    "kvorum_fallback_writes_total",
    "Writes that needed stand-in members to reach their quorum. Reads may miss these writes until hints are delivered.",
    ({ counters }) => counters.fallbackWrites,
  ),
  counter(
    "kvorum_write_second_rounds_total",
    "Writes that needed a second round trip to overwrite older versions found on other replicas.",
    ({ counters }) => counters.secondRounds,
  ),
  counter(
    "kvorum_divergent_reads_total",
    "Reads for which the replicas returned different data.",
    ({ counters }) => counters.divergentReads,
  ),
  counter(
    "kvorum_hedged_reads_total",
    "Reads that were sent to additional replicas because a replica was slow.",
    ({ counters }) => counters.hedgedReads,
  ),
  counter(
    "kvorum_coalesced_reads_total",
    "Reads that were combined with another read of the same key.",
    ({ counters }) => counters.sharedReads,
  ),
  counter(
    "kvorum_coalesced_writes_total",
    "Writes that were combined with a later write to the same key. Both are acknowledged, but only the later value is stored.",
    ({ counters }) => counters.sharedWrites,
  ),
  gauge(
    "kvorum_hot_key_reads_per_second",
    "Read rate of the most frequently read key on this member.",
    ({ hotKey }) => hotKey.readsPerSecond,
  ),
  gauge(
    "kvorum_hot_key_writes_per_second",
    "Write rate of the most frequently written key on this member.",
    ({ hotKey }) => hotKey.writesPerSecond,
  ),
  gauge(
    "kvorum_requests_in_flight",
    "Requests currently in progress.",
    ({ inFlight }) => inFlight.operations,
  ),
];
