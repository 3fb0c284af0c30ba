/**
 * The `KV.ADMIN` verbs for namespaces. `NAMESPACES` lists them. `DECIDE-NAMESPACE name region` makes that region decide
 * the namespace's conditional writes. `PLACE-NAMESPACE name eu,us` keeps the namespace in exactly these regions.
 */
import {
  type Bytes,
  type MemberApi,
  type TopologyRequest,
  type NamespaceInfo,
  decisionOf,
  regionsWith,
} from "@kvorum/core";
import { argument, utf8 } from "../../protocol/arguments.ts";
import type { ReplySlot } from "../../session/reply-slot.ts";
import { replyAnswer } from "./admin-copies.ts";
import type { AdminAnswers } from "./answers.ts";
import { changeTimeoutMs } from "./change-timeout.ts";

export function namespacesOf(member: MemberApi): AdminAnswers["NAMESPACES"] {
  return member.topology.namespaces.map((info) => answerOf(member, info));
}

export function namespaceAnswer(
  { topology }: MemberApi,
  info: NamespaceInfo,
): AdminAnswers["CREATE-NAMESPACE"] {
  const { id, name, policy, n, regions } = info;
  return { id, name, policy, n, regions: regions === undefined ? null : regionsWith(topology, info) };
}

function answerOf(member: MemberApi, info: NamespaceInfo): AdminAnswers["NAMESPACES"][number] {
  const { topology } = member;
  const answer = namespaceAnswer(member, info);
  if (answer.regions?.length === 0) return { ...answer, decides: "", before: "", change: null };
  const { region, from } = decisionOf(topology, info);
  const nameOf = (wanted: number | undefined): string =>
    topology.regions?.find((each) => each.id === wanted)?.name ?? "";
  const { change } = info;
  return {
    ...answer,
    decides: nameOf(region),
    before: nameOf(from),
    change:
      change === undefined
        ? null
        : { region: nameOf(change.region), state: change.kind, other: nameOf(change.other) },
  };
}

const USAGES = {
  "DECIDE-NAMESPACE": "the names of a namespace and of a region",
  "PLACE-NAMESPACE": "the name of a namespace, and those of all its regions with commas between them",
} as const;

/**
 * Runs DECIDE-NAMESPACE or PLACE-NAMESPACE, and replies once all reachable members know of the change. Data is copied
 * afterwards, while the other region is reachable.
 */
export function changeNamespace(
  member: MemberApi,
  slot: ReplySlot,
  verb: keyof typeof USAGES,
  words: readonly Bytes[],
): void {
  if (words.length !== 2) return slot.error(`ERR KV.ADMIN ${verb} takes ${USAGES[verb]}`);
  const name = utf8(argument(words, 0));
  const find = (): NamespaceInfo | undefined => member.topology.namespaces.find((each) => each.name === name);
  const namespace = find()?.id;
  if (namespace === undefined)
    return slot.error("ERR there is no namespace of this name; KV.ADMIN NAMESPACES lists them");
  const region = utf8(argument(words, 1));
  const change: TopologyRequest =
    verb === "DECIDE-NAMESPACE"
      ? { kind: "decide", namespace, region }
      : { kind: "place", namespace, regions: region.split(",") };
  slot.change(
    (ended) => member.changeMembers(change, changeTimeoutMs(member), ended),
    () => {
      const info = find();
      if (info !== undefined) replyAnswer(slot, verb, answerOf(member, info));
    },
  );
}
