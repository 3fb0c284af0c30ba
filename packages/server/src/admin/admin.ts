/** KV.ADMIN, the command behind the `kvorum` CLI. Replies are JSON; `answers.ts` has the schemas. */
import {
  dotText,
  localMembers,
  isIn,
  regionOf,
  replicasOf,
  partitionOfSlot,
  slotOf,
  slotsOfPartition,
  type Bytes,
  type Explanation,
  type MemberApi,
  type MemberId,
  type MemberStatus,
  type NamespaceId,
  type PreferenceList,
  type Topology,
} from "@kvorum/core";
import type { HostStatus } from "../observability/host-status.ts";
import type { RefusedCommand } from "../observability/refused.ts";
import { argument, latin1, utf8 } from "../protocol/arguments.ts";
import { audit } from "../commands/session/audit.ts";
import { defaultNamespace } from "../commands/session/cluster-view.ts";
import { command, type Command } from "../commands/session/command.ts";
import { wrongArity } from "../programs/commands/key-command.ts";
import type { ReplySlot } from "../commands/session/reply-slot.ts";
import type { ServerContext, Session } from "../commands/session/session.ts";
import type { FrontendStats } from "../commands/session/frontend-stats.ts";
import { adminBudget } from "./admin-budget.ts";
import type { AdminAnswers } from "./answers.ts";
import { changeReader, replyNote, topologyOf } from "./backup.ts";
import { addMember, changeMembers, moves } from "./change-members.ts";
import { createNamespace } from "./create-namespace.ts";
import { membersOf } from "./members-of.ts";
import { changeNamespace, decidersOf, namespacesOf } from "./namespaces-of.ts";
import { replyHistory, replyOverview } from "./overview.ts";
import { changeRegions, regionsOf } from "./regions-of.ts";
import { leaseRestart, restartSafe } from "./restart.ts";
import { largeCollectionsOf } from "./large-collections-of.ts";
import { exchangesOf, hintsOf, replyAnswer, replyPartitions, replyVerified } from "./admin-copies.ts";

/** The reply of `KV.ADMIN STATUS`. */
type AdminStatus = MemberStatus & {
  readonly release: string;
  readonly process: HostStatus;
  readonly clients: FrontendStats;
  readonly largeCollections: AdminAnswers["STATUS"]["largeCollections"];
  readonly refused: readonly RefusedCommand[];
};

type AdminPartitionRange = AdminAnswers["RING"]["ranges"][number];

const NO_BYTES: Bytes = new Uint8Array();

const CHANGING = new Set([
  "CREATE-NAMESPACE",
  "DECIDE-NAMESPACE",
  "PLACE-NAMESPACE",
  "SET-NAMESPACE",
  "ADD-REGION",
  "REMOVE-REGION",
  "ADD-MEMBER",
  "SET-WEIGHT",
  "REMOVE-MEMBER",
  "ABANDON-MEMBERS",
  "CANCEL-REMOVAL",
  "SPLIT-PARTITIONS",
  "PAUSE-MOVES",
  "RESUME-MOVES",
  "ADD-BACKUP",
  "REMOVE-BACKUP",
]);

interface AdminSubcommand {
  /** Whether the subcommand takes one argument: never, optionally or always. With `many`, the subcommand parses its arguments itself. */
  readonly word: "never" | "maybe" | "always" | "many";
  run(session: Session, slot: ReplySlot, word: Bytes | null, words: readonly Bytes[]): void;
}

const VERBS: ReadonlyMap<string, AdminSubcommand> = new Map<string, AdminSubcommand>([
  [
    "STATUS",
    {
      word: "never",
      run: ({ frontend, user }, slot) => replyAnswer(slot, "STATUS", statusOf(frontend, user)),
    },
  ],
  ["INIT", { word: "never", run: init }],
  ["KEEP-COPY", { word: "never", run: keepCopy }],
  [
    "MEMBERS",
    { word: "never", run: ({ frontend }, slot) => replyAnswer(slot, "MEMBERS", membersOf(frontend.member)) },
  ],
  [
    "NAMESPACES",
    {
      word: "never",
      run: ({ frontend }, slot) => replyAnswer(slot, "NAMESPACES", namespacesOf(frontend.member)),
    },
  ],
  [
    "CREATE-NAMESPACE",
    {
      word: "many",
      run: ({ frontend }, slot, _word, words) => createNamespace(frontend.member, slot, words),
    },
  ],
  ...(["DECIDE-NAMESPACE", "PLACE-NAMESPACE", "SET-NAMESPACE"] as const).map(
    (name): [string, AdminSubcommand] => [
      name,
      {
        word: "many",
        run: ({ frontend }, slot, _, words) => changeNamespace(frontend.member, slot, name, words),
      },
    ],
  ),
  [
    "DECIDERS",
    {
      word: "never",
      run: ({ frontend }, slot) => replyAnswer(slot, "DECIDERS", decidersOf(frontend.member)),
    },
  ],
  [
    "REGIONS",
    { word: "never", run: ({ frontend }, slot) => replyAnswer(slot, "REGIONS", regionsOf(frontend.member)) },
  ],
  ...(["ADD-REGION", "REMOVE-REGION"] as const).map((name): [string, AdminSubcommand] => [
    name,
    {
      word: "many",
      run: ({ frontend }, slot, _, words) => changeRegions(frontend.member, slot, name, words),
    },
  ]),
  [
    "ADD-MEMBER",
    { word: "many", run: ({ frontend }, slot, _word, words) => addMember(frontend.member, slot, words) },
  ],
  ...[
    "SET-WEIGHT",
    "REMOVE-MEMBER",
    "ABANDON-MEMBERS",
    "CANCEL-REMOVAL",
    "SPLIT-PARTITIONS",
    "PAUSE-MOVES",
    "RESUME-MOVES",
  ].map((name): [string, AdminSubcommand] => [
    name,
    {
      word: "many",
      run: ({ frontend }, slot, _, words) => changeMembers(frontend.member, slot, name, words),
    },
  ]),
  ["MOVES", { word: "many", run: ({ frontend }, slot, _, words) => moves(frontend.member, slot, words) }],
  [
    "ADVICE",
    { word: "never", run: ({ frontend }, slot) => replyAnswer(slot, "ADVICE", frontend.member.advice()) },
  ],
  [
    "RING",
    { word: "never", run: ({ frontend }, slot) => replyAnswer(slot, "RING", ringOf(frontend.member)) },
  ],
  [
    "PLACE",
    {
      word: "always",
      run: ({ frontend, namespace }, slot, key) =>
        replyAnswer(slot, "PLACE", placementOf(frontend.member, namespace, key ?? NO_BYTES)),
    },
  ],
  ["EXPLAIN", { word: "always", run: explain }],
  [
    "EXCHANGES",
    {
      word: "never",
      run: ({ frontend }, slot) => replyAnswer(slot, "EXCHANGES", exchangesOf(frontend.member)),
    },
  ],
  [
    "HINTS",
    { word: "never", run: ({ frontend }, slot) => replyAnswer(slot, "HINTS", hintsOf(frontend.member)) },
  ],
  [
    "RESTART-SAFE",
    { word: "many", run: ({ frontend }, slot, _, words) => restartSafe(frontend, slot, words) },
  ],
  [
    "RESTART-LEASE",
    { word: "many", run: ({ frontend }, slot, _, words) => leaseRestart(frontend, slot, words) },
  ],
  ["PARTITIONS", { word: "maybe", run: replyPartitions }],
  ["VERIFY", { word: "many", run: replyVerified }],
  [
    "BUDGET",
    { word: "many", run: ({ frontend }, slot, _word, words) => budget(frontend.member, slot, words) },
  ],
  [
    "TOPOLOGY",
    {
      word: "never",
      run: ({ frontend }, slot) => replyAnswer(slot, "TOPOLOGY", topologyOf(frontend.member)),
    },
  ],
  ...(["ADD-BACKUP", "REMOVE-BACKUP"] as const).map((name): [string, AdminSubcommand] => [
    name,
    { word: "many", run: ({ frontend }, slot, _, words) => changeReader(frontend.member, slot, name, words) },
  ]),
  ["NOTE", { word: "many", run: ({ frontend }, slot, _, words) => replyNote(frontend.member, slot, words) }],
  ["OVERVIEW", { word: "never", run: replyOverview }],
  ["HISTORY", { word: "always", run: replyHistory }],
  ["COMPACT", { word: "never", run: compact }],
  [
    "COMPACTION",
    { word: "never", run: ({ frontend }, slot) => replyAnswer(slot, "COMPACTION", frontend.space.status) },
  ],
]);

export const ADMIN_COMMAND: Command = command({
  name: "kv.admin",
  arity: -2,
  flags: ["admin"],
  group: "kvorum",
  summary: `Administrative subcommands used by the kvorum CLI, with JSON replies: ${[...VERBS.keys()].join(", ")}`,
  run: admin,
  acl: { deniedWith: ["cluster", "config"] },
});

function admin(session: Session, slot: ReplySlot, args: readonly Bytes[]): void {
  const name = latin1(argument(args, 1).subarray(0, 64)).toUpperCase();
  const verb = VERBS.get(name);
  const word = args[2] ?? null;
  if (verb === undefined) {
    slot.error(`ERR unknown KV.ADMIN subcommand '${name}'; expected one of ${[...VERBS.keys()].join(", ")}`);
  } else if (verb.word === "many") {
    if (CHANGING.has(name))
      audit(session, ["KV.ADMIN", name, ...args.slice(2).map(utf8)].join(" ").slice(0, 256));
    verb.run(session, slot, null, args.slice(2));
  } else if (args.length > 3 || (verb.word === "never" && word !== null)) {
    slot.error(wrongArity(`kv.admin|${name.toLowerCase()}`));
  } else if (verb.word === "always" && word === null) {
    slot.error(wrongArity(`kv.admin|${name.toLowerCase()}`));
  } else {
    verb.run(session, slot, word, []);
  }
}

function keepCopy(session: Session, slot: ReplySlot): void {
  const partitions = session.frontend.member.keepCopy();
  if (partitions > 0) audit(session, "KV.ADMIN KEEP-COPY");
  replyAnswer(slot, "KEEP-COPY", { partitions });
}

function init(session: Session, slot: ReplySlot): void {
  const error = session.frontend.member.bootstrap();
  if (error === "") audit(session, "KV.ADMIN INIT");
  replyAnswer(slot, "INIT", { error });
}

/** `KV.ADMIN BUDGET`: replies with the background budget, in the same form as in `KV.ADMIN STATUS`. */
function budget(member: MemberApi, slot: ReplySlot, words: readonly Bytes[]): void {
  const { error, status } = adminBudget(member, words);
  if (status === null) slot.error(error);
  else replyAnswer(slot, "BUDGET", status);
}

/** `KV.ADMIN COMPACT`: starts a compaction and replies immediately. `KV.ADMIN COMPACTION` reports when it has ended. */
function compact(session: Session, slot: ReplySlot): void {
  audit(session, "KV.ADMIN COMPACT");
  session.frontend.space.compactAll();
  replyAnswer(slot, "COMPACT", session.frontend.space.status);
}

export function statusOf(frontend: ServerContext, user: Session["user"] | null = null): AdminStatus {
  const { member, release, host, stats, refused } = frontend;
  return {
    ...member.status(),
    release,
    process: host(),
    clients: stats,
    largeCollections: largeCollectionsOf(frontend, user),
    refused: refused.recent(member.topology),
  };
}

function ringOf({ topology }: MemberApi): AdminAnswers["RING"] {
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

/** Counts, for each member of this region, the partitions of which it is a replica and those of which it is the first replica. */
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
  const coordinator = replicas.find((id) => member.reachable(id)) ?? 0;
  return { key: utf8(key), slot, partition, replicas, fallbacks, coordinator, epoch: topology.epoch };
}

function explain({ frontend, namespace }: Session, slot: ReplySlot, key: Bytes | null): void {
  const { member } = frontend;
  if (key === null) return;
  if (key.length > member.limits.keyBytesMax) {
    slot.error(
      `TOOLARGE key is ${key.length} bytes, the limit is ${member.limits.keyBytesMax} (keyBytesMax)`,
    );
    return;
  }
  slot.explain(member, namespace, key, member.limits.requestTimeoutMs, (waiting, explanation) => {
    replyAnswer(waiting, "EXPLAIN", explanationOf(member, key, explanation));
  });
}

function explanationOf(
  { topology }: MemberApi,
  key: Bytes,
  explanation: Explanation,
): AdminAnswers["EXPLAIN"] {
  const names = new Map(topology.members.map(({ id, name }) => [id, name]));
  const { slot, partition, replicas, fallbacks, coordinator, epoch, equal, merged = false } = explanation;
  const views = explanation.views.map(({ member, code, versions, context, acceptor }) => ({
    member,
    name: names.get(member) ?? "",
    code,
    versions: versions.map(({ dot, kind, type, expiryMs }) => ({ dot: dotText(dot), kind, type, expiryMs })),
    context: context.map(dotText),
    acceptor,
  }));
  return { key: utf8(key), slot, partition, replicas, fallbacks, coordinator, epoch, equal, merged, views };
}

function sameIds(a: readonly MemberId[], b: readonly MemberId[]): boolean {
  return a.length === b.length && a.every((id, i) => id === b[i]);
}
