import { addressText, fromAll, type MemberApi } from "@kvorum/core";
import type { AdminAnswers } from "./answers.ts";

/** Builds the reply of `KV.ADMIN MEMBERS`: all members, as `member` sees them. */
export function membersOf(member: MemberApi): AdminAnswers["MEMBERS"] {
  const { members } = member.topology;
  const preferenceLists = fromAll(member.topology).flatMap((seen) => seen.preferenceLists);
  const moving = preferenceLists.flatMap(({ guest }) => (guest === undefined ? [] : [guest]));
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
    arriving: moving.filter((guest) => guest.member === info.id && guest.stage !== "leaves").length,
    leaving: moving.filter((guest) => guest.member === info.id && guest.stage === "leaves").length,
  }));
}
