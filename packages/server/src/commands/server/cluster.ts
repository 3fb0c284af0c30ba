/** CLUSTER: the topology in the form that Redis Cluster clients expect. */
import { SLOTS, slotOf, type MemberInfo } from "@kvorum/core";
import { argument } from "../../protocol/arguments.ts";
import type { ClusterView } from "../session/cluster-view.ts";
import { type Command, command } from "../session/command.ts";
import type { ReplySlot } from "../session/reply-slot.ts";
import type { ReplyValue } from "../../protocol/reply-writer.ts";
import type { ServerContext, Session } from "../session/session.ts";
import { container } from "../session/subcommands.ts";
import { COUNT_KEYS_IN_SLOT, GET_KEYS_IN_SLOT } from "./slot-keys.ts";

export const CLUSTER_COMMAND: Command = container({
  name: "cluster",
  arity: -2,
  flags: ["loading", "stale"],
  group: "cluster",
  since: "3.0.0",
  summary: "Inspect the cluster topology and slot assignment",
  subcommands: [
    COUNT_KEYS_IN_SLOT,
    GET_KEYS_IN_SLOT,
    {
      name: "info",
      arity: 2,
      summary: "Return the state of the cluster",
      run: ({ frontend }, slot) => slot.verbatim(infoText(frontend)),
    },
    {
      name: "keyslot",
      arity: 3,
      summary: "Return the slot of a key",
      run: (_session, slot, args) => slot.integer(slotOf(argument(args, 2))),
    },
    {
      name: "myid",
      arity: 2,
      summary: "Return this member's node ID",
      run: ({ frontend }, slot) => slot.text(frontend.cluster.nodeId(frontend.member.id)),
    },
    {
      name: "nodes",
      arity: 2,
      summary: "List the members and the slots for which each is the master",
      run: (session, slot) => slot.verbatim(nodesText(session)),
    },
    {
      name: "shards",
      arity: 2,
      since: "7.0.0",
      summary: "List the shards with their slots and members",
      run: replyShards,
    },
    { name: "slots", arity: 2, summary: "Return the slots with their members", run: replySlots },
  ],
});

/** kvorum's client finds members with KV.NODES, because standalone mode disables CLUSTER NODES. */
export const NODES_COMMAND: Command = command({
  name: "kv.nodes",
  arity: 1,
  flags: ["loading", "stale"],
  group: "kvorum",
  summary: "Return the reply of CLUSTER NODES, even in standalone mode",
  run: (session, slot) => slot.verbatim(nodesText(session)),
  acl: { deniedWith: ["cluster", "cluster|nodes"] },
});

function viewOf({ frontend, defaults }: Session): ClusterView {
  return defaults.r === 1 || defaults.w === 1 ? frontend.clusterForOne : frontend.cluster;
}

function replySlots(session: Session, slot: ReplySlot): void {
  const cluster = viewOf(session);
  slot.value(
    cluster
      .ranges()
      .map(({ first, last, members }) => [
        first,
        last,
        ...members.map(({ id, resp }) => [resp.host, resp.port, cluster.nodeId(id), {}]),
      ]),
  );
}

function replyShards(session: Session, slot: ReplySlot): void {
  const cluster = viewOf(session);
  slot.value(
    cluster.shards().map(({ members, ranges }) => ({
      slots: ranges.flatMap(({ first, last }) => [first, last]),
      nodes: members.map((info, position) => nodeValue(cluster, info, position === 0)),
    })),
  );
}

function nodeValue(cluster: ClusterView, info: MemberInfo, isMaster: boolean): ReplyValue {
  const { host, port } = info.resp;
  return {
    id: cluster.nodeId(info.id),
    port,
    ip: host,
    endpoint: host,
    role: isMaster ? "master" : "replica",
    "replication-offset": 0,
    health: cluster.isOnline(info.id) ? "online" : "fail",
  };
}

/**
 * Builds the reply of CLUSTER NODES. Lists only this region, so that a client that spreads its requests does
 * not send them far away. Every member is listed as a master: it is the first replica of some slots, and a
 * replica of others.
 */
function nodesText(session: Session): string {
  const { member } = session.frontend;
  const cluster = viewOf(session);
  const rangesOf = new Map(cluster.shards().map(({ members: [master], ranges }) => [master, ranges]));
  const lines = cluster.nodes().map((info) => {
    const address = `${info.resp.host}:${info.resp.port}@${info.peer.port}`;
    const reachable = cluster.isOnline(info.id);
    const role = info.id === member.id ? "myself,master" : reachable ? "master" : "master,fail";
    const link = reachable ? "connected" : "disconnected";
    const state = `${cluster.nodeId(info.id)} ${address} ${role} - 0 0 ${member.topology.epoch} ${link}`;
    const slots = (rangesOf.get(info) ?? []).map(({ first, last }) =>
      first === last ? String(first) : `${first}-${last}`,
    );
    return [state, ...slots].join(" ");
  });
  return `${lines.join("\n")}\n`;
}

/** The state is `ok` while any slot is served, because ioredis does not connect if it is `fail`. */
function infoText({ member, cluster }: ServerContext): string {
  const ok = cluster.slotsOk();
  const lines = [
    `cluster_state:${ok > 0 ? "ok" : "fail"}`,
    `cluster_slots_assigned:${SLOTS}`,
    `cluster_slots_ok:${ok}`,
    "cluster_slots_pfail:0",
    `cluster_slots_fail:${SLOTS - ok}`,
    `cluster_known_nodes:${cluster.nodes().length}`,
    `cluster_size:${cluster.shards().length}`,
    `cluster_current_epoch:${member.topology.epoch}`,
    `cluster_my_epoch:${member.topology.epoch}`,
  ];
  return `${lines.join("\r\n")}\r\n`;
}
