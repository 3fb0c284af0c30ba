import { addressText, fromAll, type MemberApi } from "@kvorum/core";
import type { AdminAnswers } from "./answers.ts";

/** Builds the reply of `KV.ADMIN MEMBERS`: all members, as `member` sees them. */
export function membersOf(member: MemberApi): AdminAnswers["MEMBERS"] {
  const { members } = member.topology;
  const preferenceLists = fromAll(member.topology).flatMap((seen) => seen.preferenceLists);
  const moving = preferenceLists.flatMap(({ move }) => (move === undefined ? [] : [move]));
  return members.map((info) => ({
    id: info.id,
    name: info.name,
    host: info.host,
    zone: info.zone,
    region: info.region,
    weight: info.weight,
    peer: addressText(info.peer),
    resp: addressText(info.resp),
    http: addressText(info.http),
    reachable: member.reachable(info.id),
    self: info.id === member.id,
    state: info.state ?? "stays",
    partitions: preferenceLists.filter(({ replicas }) => replicas.includes(info.id)).length,
    arriving: moving.filter((move) => move.member === info.id && move.stage !== "draining").length,
    leaving: moving.filter((move) => move.member === info.id && move.stage === "draining").length,
  }));
}
