/** KV.GET, KV.PUT, KV.DEL, KV.EXPLAIN. Replies are maps with stable field names. */
import {
  dotText,
  msOfHlc,
  type Bytes,
  type ConditionalResult,
  type Explanation,
  type GetResult,
  type NamespaceId,
  type ReplicaView,
  type PutResult,
  type Receipt,
  type Topology,
  type Version,
  POLICIES,
} from "@kvorum/core";
import { collectionRefusal } from "../../programs/commands/stored-form.ts";
import { decodeAnswer, encodeProgram } from "../../programs/program.ts";
import { argument } from "../../protocol/arguments.ts";
import { command, type Command } from "../session/command.ts";
import type { ReplySlot } from "../session/reply-slot.ts";
import type { ReplyValue } from "../../protocol/reply-writer.ts";
import type { Session } from "../session/session.ts";
import { fillDelete, fillPut, fillRead } from "../session/calls.ts";
import { fillConditional } from "../session/conditional-call.ts";
import { parseKvOptions, type KvOption, type KvOptions } from "./kv-options.ts";
import { actorOf, writeOf } from "./writers.ts";

type Written = Pick<PutResult, "existed" | "receipt">;

const oneKey = { firstKey: 1, lastKey: 1, step: 1, group: "kvorum" } as const;

const GET_OPTIONS: readonly KvOption[] = ["r", "repair", "timeout", "serial"];
const WRITE_OPTIONS: readonly KvOption[] = [
  "context",
  "w",
  "durability",
  "fallbacks",
  "timeout",
  "ifcontext",
  "ifvalue",
];
const DELETE_OPTIONS: readonly KvOption[] = [...WRITE_OPTIONS, "ifpresent"];
const PUT_OPTIONS: readonly KvOption[] = [
  ...WRITE_OPTIONS,
  "ttl",
  "pxat",
  "ifabsent",
  "ifpresent",
  "type",
  "keepttl",
];
const EXPLAIN_OPTIONS: readonly KvOption[] = ["timeout"];
const SET = Buffer.from("set");
const KEEPTTL = Buffer.from("keepttl");

export const KV_COMMANDS: readonly Command[] = [
  command({
    ...oneKey,
    name: "kv.get",
    arity: -2,
    flags: ["readonly"],
    summary:
      "Get all versions of a key, the causal context for the next write, and the replicas that responded",
    effect: "read",
    carriesValues: true,
    run: get,
    acl: { deniedWith: ["get"] },
  }),
  command({
    ...oneKey,
    name: "kv.put",
    arity: -3,
    flags: ["write", "denyoom"],
    summary: "Set the value of a key and report which members stored the change",
    effect: "write",
    run: put,
    acl: { deniedWith: ["set"] },
  }),
  command({
    ...oneKey,
    name: "kv.del",
    arity: -2,
    flags: ["write"],
    summary: "Delete a key and report which members stored the change",
    effect: "write",
    run: del,
    acl: { deniedWith: ["del"] },
  }),
  command({
    ...oneKey,
    name: "kv.explain",
    arity: -2,
    flags: ["readonly"],
    summary: "Show a key's placement and the contents of each replica",
    effect: "read",
    carriesValues: true,
    run: explain,
    acl: { deniedWith: ["get"] },
  }),
];

function get(session: Session, slot: ReplySlot, args: readonly Bytes[]): void {
  const { member } = session.frontend;
  const options = parseKvOptions(session, args, 2, GET_OPTIONS);
  if (options.error !== "") {
    slot.error(options.error);
    return;
  }
  if (options.serial) {
    const call = fillConditional(slot.conditionalCall, session, argument(args, 1));
    call.want = "record";
    call.timeoutMs = options.timeoutMs;
    slot.conditional(member, (asked, { read }) => {
      if (read !== null) replyVersions(asked, read);
    });
    return;
  }
  const call = fillRead(slot.getCall, session, argument(args, 1), false);
  call.r = options.r;
  if (options.hasExplicitR) call.serial = false;
  call.repair = options.repair;
  call.timeoutMs = options.timeoutMs;
  slot.get(member, replyVersions);
}

function replyVersions(slot: ReplySlot, result: GetResult): void {
  const all = result.versions();
  const live = all.filter((version) => isLive(version, result.nowMs));
  slot.value({
    versions: live.map(versionValue),
    tombstones: all.filter(({ kind }) => kind === "tombstone").length,
    context: result.token(),
    receipt: { r: result.r, answered: result.answered, served_by: result.servedBy, epoch: result.epoch },
  });
}

/** A live version in a reply. A collection is in its stored form, which KV.PUT also accepts. */
export function versionValue({ value, type, dot, expiryMs }: Version): ReplyValue {
  return { value, type, dot: dotText(dot), expires_ms: expiryMs === 0 ? undefined : expiryMs };
}

function isLive({ kind, expiryMs }: Version, nowMs: number): boolean {
  return kind === "value" && (expiryMs === 0 || expiryMs > nowMs);
}

function put(session: Session, slot: ReplySlot, args: readonly Bytes[]): void {
  fillPut(slot.putCall, session, argument(args, 1), argument(args, 2));
  write(session, slot, args, 3, PUT_OPTIONS, replyPut);
}

function del(session: Session, slot: ReplySlot, args: readonly Bytes[]): void {
  fillDelete(slot.putCall, session, argument(args, 1), false);
  write(session, slot, args, 2, DELETE_OPTIONS, replyDeleted);
}

function write(
  session: Session,
  slot: ReplySlot,
  args: readonly Bytes[],
  from: number,
  known: readonly KvOption[],
  reply: (slot: ReplySlot, result: Written) => void,
): void {
  const { member } = session.frontend;
  const options = parseKvOptions(session, args, from, known);
  const isMerge = member.topology.namespaces.some(
    ({ id, policy }) => id === session.namespace && POLICIES[policy].conflicts === "joined",
  );
  const error = options.error || collectionRefusal(options.type, slot.putCall.value, member.limits, isMerge);
  if (error !== "") {
    slot.error(error);
    return;
  }
  // Under `merge`, a put with a type also replaces other regions' values for a key that this region lacks.
  slot.putCall.type = options.type === "string" && !isMerge ? undefined : options.type;
  if (options.condition !== "none") {
    writeIf(session, slot, args, options, reply);
    return;
  }
  const call = slot.putCall;
  call.context = options.context;
  call.expiryMs = options.expiryMs;
  call.w = options.w;
  call.durability = options.durability;
  call.fallbacks = options.fallbacks;
  call.timeoutMs = options.timeoutMs;
  call.wantReceipt = true;
  slot.put(member, reply);
}

/** Runs KV.PUT or KV.DEL as a conditional write, whose condition a majority of the replicas decides. */
function writeIf(
  session: Session,
  slot: ReplySlot,
  args: readonly Bytes[],
  options: KvOptions,
  reply: (slot: ReplySlot, result: Written) => void,
): void {
  const key = argument(args, 1);
  const call = fillConditional(slot.conditionalCall, session, key);
  call.condition = options.condition;
  call.operand = options.operand;
  if (options.keepsTtl) {
    // Only the proposer knows the current TTL, because a TTL update does not change the context.
    call.change = "apply";
    call.value = encodeProgram({
      protocol: 2,
      caller: null,
      commands: [[SET, key, slot.putCall.value, KEEPTTL]],
    });
  } else {
    call.change = slot.putCall.kind === "delete" ? "delete" : "put";
    call.value = slot.putCall.value;
    call.type = slot.putCall.type;
    call.expiryMs = options.expiryMs;
  }
  call.want = "record";
  call.w = options.w;
  call.wantReceipt = true;
  call.timeoutMs = options.timeoutMs;
  slot.conditional(session.frontend.member, (asked, result) => {
    // A limit can abort the program, although the request itself has succeeded.
    const answer = options.keepsTtl && result.bytes !== null ? decodeAnswer(result.bytes, 1) : null;
    if (typeof answer?.replies === "string") asked.error(answer.replies);
    else if (result.code === "OK") reply(asked, result);
    else asked.error(`CONDITION the condition was not met; nothing was written; ${found(result)}`);
  });
}

/** Describes the key's current state for a `CONDITION` error, with the context that a retry can use. */
function found({ read, existed }: ConditionalResult): string {
  const token = read?.token() ?? "";
  return `${existed ? "there is a value" : "there is no value"}, its context is ${token}`;
}

function replyPut(slot: ReplySlot, { receipt }: Written): void {
  slot.value(receiptValue(receipt));
}

/** Replies to KV.DEL. The receipt is null if there was nothing to delete, and so nothing was written. */
function replyDeleted(slot: ReplySlot, { existed, receipt }: Written): void {
  slot.value({ existed: existed ? 1 : 0, receipt: receiptValue(receipt) });
}

function receiptValue(receipt: Receipt | null): ReplyValue {
  if (receipt === null) return null;
  const { token, dot, coordinator, w, replicas, fallbacks, fsynced, zones, regions, epoch } = receipt;
  const where = { replicas, fallbacks, fsynced, zones, regions, served_by: receipt.servedBy };
  return { context: token, dot: dotText(dot), coordinator, w, ...where, epoch };
}

function explain(session: Session, slot: ReplySlot, args: readonly Bytes[]): void {
  const { member } = session.frontend;
  const options = parseKvOptions(session, args, 2, EXPLAIN_OPTIONS);
  if (options.error !== "") {
    slot.error(options.error);
    return;
  }
  const { namespace } = session;
  slot.explain(member, namespace, argument(args, 1), options.timeoutMs, (asked, explanation) =>
    asked.value(explanationValue(explanation, member.topology, namespace)),
  );
}

function explanationValue(explanation: Explanation, topology: Topology, namespace: NamespaceId): ReplyValue {
  const { slot, partition, replicas, fallbacks, epoch, equal, merged } = explanation;
  const views = explanation.views.map((view) => viewValue(view, topology, namespace));
  return { slot, partition, replicas, fallbacks, epoch, equal, merged, views };
}

function viewValue(view: ReplicaView, topology: Topology, namespace: NamespaceId): ReplyValue {
  const { member, code, versions, context, acceptor } = view;
  return {
    member,
    region: topology.members.find(({ id }) => id === member)?.region,
    code,
    versions: versions.map((version) => {
      const { dot, kind, type, expiryMs } = version;
      const { writer, writtenMs } = writeOf(version, topology, namespace);
      const expiry = expiryMs === 0 ? undefined : expiryMs;
      return { dot: dotText(dot), writer, written_ms: writtenMs, kind, type, expires_ms: expiry };
    }),
    vector: context.map((entry) => ({
      actor: actorOf(entry, topology, namespace),
      written_ms: msOfHlc(entry.clock),
    })),
    acceptor:
      acceptor === null ? undefined : { accepted: acceptor.accepted, unfinished: acceptor.unfinished },
  };
}
