/** KV.ADMIN, the command behind the `kvorum` CLI. Replies are JSON; `answers.ts` has the schemas. */
import {
  dotText,
  localMembers,
  isIn,
  msOfHlc,
  regionNames,
  regionOf,
  seenFrom,
  replicasOf,
  partitionOfSlot,
  slotOf,
  PROTOCOL_MAX,
  slotsOfPartition,
  type Bytes,
  type Explanation,
  type MemberApi,
  type MemberId,
  type NamespaceId,
  type PreferenceList,
  type Topology,
} from "@kvorum/core";
import type { HostStatus } from "../observability/host-status.ts";
import { type ReportedStatus, reportedStatus } from "../observability/listed-peers.ts";
import type { RefusedCommand } from "../observability/refused.ts";
import { type ReplicationStatus, replicationStatus } from "../observability/replication-status.ts";
import { argument, utf8 } from "../protocol/arguments.ts";
import { actorOf, writeOf } from "../commands/kv/writers.ts";
import { resetPassword } from "../commands/server/acl.ts";
import { audit } from "../commands/session/audit.ts";
import { defaultNamespace } from "../commands/session/cluster-view.ts";
import type { Command } from "../commands/session/command.ts";
import { type Subcommand, container } from "../commands/session/subcommands.ts";
import { wrongArity } from "../programs/commands/key-command.ts";
import type { ReplySlot } from "../commands/session/reply-slot.ts";
import type { ServerContext, Session } from "../commands/session/session.ts";
import type { FrontendStats } from "../commands/session/frontend-stats.ts";
import { missedIn } from "./advice-answer.ts";
import { adminBudget } from "./admin-budget.ts";
import type { AdminAnswers, AdminVerb } from "./answers.ts";
import { auditRestore, changeReader, replyNote, topologyOf } from "./backup.ts";
import { replySpace } from "./disk-space.ts";
import { addMember, changeMembers, moves } from "./change-members.ts";
import { createNamespace } from "./create-namespace.ts";
import { membersOf } from "./members-of.ts";
import { changeNamespace, decidersOf, deleteNamespace, namespacesOf } from "./namespaces-of.ts";
import { replyHistory, replyMemberReport, replyOverview } from "./overview.ts";
import { changeRegions, regionsOf } from "./regions-of.ts";
import { leaseRestart, restartSafe } from "./restart.ts";
import { exchangesOf, hintsOf, replyAnswer, replyPartitions, replyVerified } from "./admin-copies.ts";
import type { User } from "../access/users.ts";

type AdminStatus = ReportedStatus & {
  readonly protocol: number;
  readonly release: string;
  readonly replication: ReplicationStatus;
  readonly process: HostStatus;
  readonly clients: FrontendStats;
  readonly largeCollections: AdminAnswers["STATUS"]["largeCollections"];
  readonly refused: readonly RefusedCommand[];
  readonly conditionalNamespaces: readonly [];
};

type AdminPartitionRange = AdminAnswers["RING"]["ranges"][number];

/** The handler of a subcommand. `words` are the arguments after the subcommand's name. */
type Run = (session: Session, slot: ReplySlot, words: readonly Bytes[]) => void;

/** `wordsMax` limits the subcommand's arguments. Without it, the handler checks them. */
function subcommand(verb: string, summary: string, run: Run, wordsMin = 0, wordsMax = Infinity): Subcommand {
  const name = verb.toLowerCase();
  return {
    name,
    arity: (wordsMin === wordsMax ? 1 : -1) * (2 + wordsMin),
    summary,
    run: (session, slot, args) =>
      args.length > 2 + wordsMax
        ? slot.error(wrongArity(`kv.admin|${name}`))
        : run(session, slot, args.slice(2)),
  };
}

/** A subcommand without arguments that reports this member's state. */
function report<Verb extends AdminVerb>(
  verb: Verb,
  subject: string,
  answerOf: (member: MemberApi, session: Session) => Parameters<typeof replyAnswer<Verb>>[2],
): Subcommand {
  const run: Run = (session, slot) => replyAnswer(slot, verb, answerOf(session.frontend.member, session));
  return subcommand(verb, `Report ${subject}`, run, 0, 0);
}

/** A subcommand that changes the cluster or this member, and is written to the audit log. */
function change(verb: string, summary: string, run: Run, wordsMax = Infinity): Subcommand {
  const audited: Run = (session, slot, words) => {
    auditChange(session, slot, verb, words);
    run(session, slot, words);
  };
  return subcommand(verb, summary, audited, 0, wordsMax);
}

/** Changes that share a handler. `summaries` is keyed by their names. */
function changes<Verb extends string>(
  run: (member: MemberApi, slot: ReplySlot, verb: NoInfer<Verb>, words: readonly Bytes[]) => void,
  summaries: Record<Verb, string>,
): Subcommand[] {
  return (Object.keys(summaries) as Verb[]).map((verb) =>
    change(verb, summaries[verb], ({ frontend }, slot, words) => run(frontend.member, slot, verb, words)),
  );
}

function auditChange(session: Session, slot: ReplySlot, verb: string, words: readonly Bytes[]): void {
  audit(session, slot, "cluster-change", ["KV.ADMIN", verb, ...words.map(utf8)].join(" "));
}

function feeds({ frontend }: Session, slot: ReplySlot): void {
  slot.task(frontend.member.changes.feeds.all(), (all) => replyAnswer(slot, "FEEDS", all));
}

const REPORTS: readonly Subcommand[] = [
  report("STATUS", "this member's status", (_, { frontend, user }) => statusOf(frontend, user)),
  report("MEMBERS", "the members", membersOf),
  report("NAMESPACES", "the namespaces", namespacesOf),
  report("DECIDERS", "the regions that decide conditional writes", decidersOf),
  report("REGIONS", "the regions", regionsOf),
  report("ADVICE", "what an operator has to do", (member) => member.advice()),
  report("OWN-ADVICE", "what an operator has to do about this member", ownAdviceOf),
  report("REVOCATIONS", "the machines that were removed", (member) => member.topology.revocations),
  subcommand("RING", "Report the replicas of each partition in a region", replyRing, 0, 1),
  report("EXCHANGES", "the progress of anti-entropy", exchangesOf),
  report("HINTS", "the hints that this member holds", hintsOf),
  report("TOPOLOGY", "the topology, for backups and status reports", topologyOf),
  subcommand("FEEDS", "Report the namespace of each feed", feeds, 0, 0),
  report("COMPACTION", "the state of the last compaction", (_, { frontend }) => frontend.space.status),
  subcommand("MOVES", "Report pending moves, or those that a change would cause", moves),
  subcommand("RESTART-SAFE", "Report whether a member can be restarted", restartSafe),
  subcommand("SPACE", "Report the members that lack the disk space for a bulk write", replySpace, 1, 2),
  subcommand("PLACE", "Report the replicas of a key", place, 1, 1),
  subcommand("EXPLAIN", "Report each replica's versions of a key", explain, 1, 1),
  subcommand("PARTITIONS", "Report this member's partitions", replyPartitions, 0, 1),
  subcommand("VERIFY", "Compare the replicas of a range of keys", replyVerified),
  subcommand("OVERVIEW", "Report the whole cluster, for the console", replyOverview, 0, 0),
  subcommand("MEMBER-REPORT", "Report any one member, for the console", replyMemberReport, 1, 1),
  subcommand("HISTORY", "Report recent traffic, for the console", replyHistory, 1, 1),
];

const CHANGES: readonly Subcommand[] = [
  change("INIT", "Initialize a new cluster", init, 0),
  change("KEEP-COPY", "Keep the data of a restored directory", keepCopy, 0),
  change("COMPACT", "Start a compaction", compact, 0),
  change("ADD-MEMBER", "Add a member", addMember),
  change("CREATE-NAMESPACE", "Create a namespace", createNamespace),
  ...changes(changeNamespace, {
    "DECIDE-NAMESPACE": "Choose the regions that decide a namespace's conditional writes",
    "PLACE-NAMESPACE": "Choose the regions that store a namespace",
    "SET-NAMESPACE": "Change a namespace's settings",
  }),
  ...changes(deleteNamespace, { "DELETE-NAMESPACE": "Delete a namespace and all its data" }),
  ...changes(changeRegions, { "ADD-REGION": "Add a region", "REMOVE-REGION": "Remove a region" }),
  ...changes(changeMembers, {
    "SET-WEIGHT": "Change a member's share of the data",
    "REMOVE-MEMBER": "Remove a member",
    "ABANDON-MEMBERS": "Remove lost members without a quorum",
    "CANCEL-REMOVAL": "Keep a member that is leaving",
    "SPLIT-PARTITIONS": "Increase the number of partitions",
    "PAUSE-MOVES": "Pause rebalancing",
    "RESUME-MOVES": "Resume rebalancing",
  }),
  ...changes(changeReader, { "ADD-BACKUP": "Register a backup", "REMOVE-BACKUP": "Unregister a backup" }),
  change("RESTART-LEASE", "Announce a restart of this member", leaseRestart),
  subcommand("RESET-PASSWORD", "Replace a lost password of the user default", resetPassword, 1, 1),
  subcommand("BUDGET", "Show or limit background work", budget),
  subcommand("NOTE", "Read or save the progress of a restore", replyNote),
  subcommand("AUDIT", "Add a restore or an import to the audit log", auditRestore, 1, 2),
];

export const ADMIN_COMMAND: Command = container({
  name: "kv.admin",
  arity: -2,
  flags: ["admin"],
  group: "kvorum",
  since: "1.0.0",
  summary: "Administrative subcommands used by the kvorum CLI, with JSON replies",
  subcommands: [...REPORTS, ...CHANGES],
  acl: { deniedWith: ["cluster", "config"] },
});

function keepCopy({ frontend }: Session, slot: ReplySlot): void {
  replyAnswer(slot, "KEEP-COPY", { partitions: frontend.member.keepCopy() });
}

function init({ frontend }: Session, slot: ReplySlot): void {
  const error = frontend.member.bootstrap();
  slot.report(error);
  replyAnswer(slot, "INIT", { error });
}

/** `KV.ADMIN BUDGET`: replies with the background budget, in the same form as in `KV.ADMIN STATUS`. */
function budget(session: Session, slot: ReplySlot, words: readonly Bytes[]): void {
  if (words.length > 0) auditChange(session, slot, "BUDGET", words);
  const status = adminBudget(session.frontend.member, words);
  if (typeof status === "string") slot.error(status);
  else replyAnswer(slot, "BUDGET", status);
}

/** `KV.ADMIN COMPACT`: starts a compaction and replies at once. `KV.ADMIN COMPACTION` reports its end. */
function compact({ frontend }: Session, slot: ReplySlot): void {
  frontend.space.compactAll();
  replyAnswer(slot, "COMPACT", frontend.space.status);
}

function place({ frontend, namespace }: Session, slot: ReplySlot, words: readonly Bytes[]): void {
  replyAnswer(slot, "PLACE", placementOf(frontend.member, namespace, argument(words, 0)));
}

function ownAdviceOf(member: MemberApi): AdminAnswers["OWN-ADVICE"] {
  const advice = member.advice();
  return { advice: advice.filter((each) => "member" in each), missed: missedIn(advice).length };
}

/** `wanted` names peers that must be listed even in a large cluster. */
export function statusOf(
  frontend: ServerContext,
  user: Session["user"] | null = null,
  wanted: readonly string[] = [],
): AdminStatus {
  const { member, release, host, stats, refused } = frontend;
  const status = member.status();
  return {
    ...reportedStatus(status, member.topology.members, wanted),
    release,
    protocol: PROTOCOL_MAX,
    replication: replicationStatus(member.topology, status),
    process: host(),
    clients: stats,
    largeCollections: largeCollectionsOf(frontend, user),
    refused: refused.recent(member.topology),
    conditionalNamespaces: [],
  };
}

/** The argument names a region. The default is that of this member. */
function replyRing({ frontend: { member } }: Session, slot: ReplySlot, [word]: readonly Bytes[]): void {
  const { topology } = member;
  if (word === undefined) replyAnswer(slot, "RING", ringOf(topology));
  else if (!regionNames(topology).includes(utf8(word)))
    slot.error("ERR no region of that name has partitions");
  else replyAnswer(slot, "RING", ringOf(seenFrom(topology, utf8(word))));
}

function ringOf(topology: Topology): AdminAnswers["RING"] {
  const { cluster, epoch, replicas, preferenceLists } = topology;
  const partitions = preferenceLists.length;
  return {
    cluster,
    epoch,
    partitions,
    replicas,
    members: sharesOf(topology),
    ranges: partitionRangesOf(preferenceLists),
  };
}

function partitionRangesOf(lists: readonly PreferenceList[]): AdminPartitionRange[] {
  const ranges: AdminPartitionRange[] = [];
  for (const [partition, { replicas, fallbacks }] of lists.entries()) {
    const { first, last } = slotsOfPartition(partition, lists.length);
    const before = ranges.at(-1);
    if (before !== undefined && sameIds(before.replicas, replicas) && sameIds(before.fallbacks, fallbacks)) {
      ranges[ranges.length - 1] = { ...before, lastPartition: partition, lastSlot: last };
    } else {
      const range = { firstPartition: partition, lastPartition: partition, firstSlot: first, lastSlot: last };
      ranges.push({ ...range, replicas, fallbacks });
    }
  }
  return ranges;
}

/** Counts, for each member of this region, the partitions in which it is a replica, and the first one. */
function sharesOf(topology: Topology): AdminAnswers["RING"]["members"] {
  const { preferenceLists } = topology;
  const replicas = new Map<MemberId, number>();
  const firstReplicas = new Map<MemberId, number>();
  for (const list of preferenceLists) {
    for (const id of list.replicas) replicas.set(id, (replicas.get(id) ?? 0) + 1);
    const first = list.replicas[0] ?? 0;
    firstReplicas.set(first, (firstReplicas.get(first) ?? 0) + 1);
  }
  return localMembers(topology).map(({ id, name }) => {
    return { id, name, replicas: replicas.get(id) ?? 0, firstReplicas: firstReplicas.get(id) ?? 0 };
  });
}

function placementOf(member: MemberApi, namespace: NamespaceId, key: Bytes): AdminAnswers["PLACE"] {
  const { topology } = member;
  const slot = slotOf(key);
  const partition = partitionOfSlot(slot, topology.preferenceLists.length);
  const info = topology.namespaces.find(({ id }) => id === namespace) ?? defaultNamespace(topology);
  const replicas = isIn(info, regionOf(topology, member.id)) ? replicasOf(topology, info.n, partition) : [];
  const fallbacks = topology.preferenceLists[partition]?.fallbacks ?? [];
  return { key: utf8(key), slot, partition, replicas, fallbacks, epoch: topology.epoch };
}

function explain({ frontend, namespace }: Session, slot: ReplySlot, words: readonly Bytes[]): void {
  const { member } = frontend;
  const key = argument(words, 0);
  if (key.length > member.limits.keyBytesMax) {
    slot.error(
      `TOOLARGE key is ${key.length} bytes, the limit is ${member.limits.keyBytesMax} (keyBytesMax)`,
    );
    return;
  }
  slot.explain(member, namespace, key, member.limits.requestTimeoutMs, (waiting, explanation) => {
    replyAnswer(waiting, "EXPLAIN", explanationOf(member, namespace, key, explanation));
  });
}

function explanationOf(
  { topology }: MemberApi,
  namespace: NamespaceId,
  key: Bytes,
  explanation: Explanation,
): AdminAnswers["EXPLAIN"] {
  const members = new Map(topology.members.map((each) => [each.id, each]));
  const {
    slot,
    partition,
    replicas,
    fallbacks,
    epoch,
    equal,
    merged = false,
    keepsSiblings = false,
  } = explanation;
  const views = explanation.views.map(({ member, code, versions, context, acceptor }) => ({
    member,
    name: members.get(member)?.name ?? "",
    region: members.get(member)?.region ?? "",
    code,
    versions: versions.map((version) => {
      const { dot, kind, type, expiryMs } = version;
      return { dot: dotText(dot), ...writeOf(version, topology, namespace), kind, type, expiryMs };
    }),
    vector: context.map((entry) => ({
      actor: actorOf(entry, topology, namespace),
      writtenMs: msOfHlc(entry.clock),
    })),
    acceptor,
  }));
  return { key: utf8(key), slot, partition, replicas, fallbacks, epoch, equal, merged, keepsSiblings, views };
}

function sameIds(a: readonly MemberId[], b: readonly MemberId[]): boolean {
  return a.length === b.length && a.every((id, i) => id === b[i]);
}

const GET = Buffer.from("get");
const SHOWN_BYTES_MAX = 100;

/**
 * The collections near their limit, for `KV.ADMIN STATUS`.
 *
 * A key can be a secret, such as the ID of a session, so it is named only to a `user` who may read it.
 */
function largeCollectionsOf(
  { largeCollections, commands, member: { topology } }: ServerContext,
  user: User | null,
): AdminAnswers["STATUS"]["largeCollections"] {
  const get = commands.find(GET);
  return largeCollections.recent.map(({ namespace, key, percent }) => {
    const isShown =
      user !== null &&
      get !== null &&
      (user.permissions?.denial(get, [GET, key], namespace, topology) ?? null) === null;
    const text = utf8(key.subarray(0, SHOWN_BYTES_MAX)).replaceAll(/\p{C}/gu, "?");
    return {
      namespace: topology.namespaces.find(({ id }) => id === namespace)?.name ?? "",
      key: isShown ? text + (key.length > SHOWN_BYTES_MAX ? "..." : "") : null,
      percent,
    };
  });
}
