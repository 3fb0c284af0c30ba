/** Names the member, region or link behind reports of unsteady links (design/topology.md#unsteady-links). */
import type { LapseCounts } from "@kvorum/core";
import type { MemberRow } from "../admin/answers.ts";
import type { ObservedMember } from "./health.ts";

/** The member `by` finds that `of` lapses frequently. */
interface Complaint {
  readonly by: MemberRow;
  readonly of: MemberRow;
  readonly lapses: LapseCounts;
}

/** A member or a region, with the complaints about the links that cross its border. */
interface Suspect {
  readonly level: "name" | "region";
  readonly name: string;
  readonly complaints: readonly Complaint[];
}

const ADVICE = "see docs/runbooks/unsteady.md";

/** A member, region or link that keeps failing and recovering. */
export interface UnsteadyPart {
  /** The name of the unsteady member, link or region. A finding uses it as the subject of a sentence. */
  readonly subject: string;
  /** The member, or both ends of a link between members. Empty for regions. */
  readonly members: readonly string[];
  readonly finding: string;
}

/** Both ends of a bad link complain, so each finding blames the part that explains the most complaints. */
export function unsteadyParts(seen: readonly ObservedMember[]): UnsteadyPart[] {
  const members = new Map(seen.map(({ member }) => [member.name, member]));
  let left = seen.flatMap(({ member: by, status }) =>
    (status?.peers ?? []).flatMap(({ name, unsteady: lapses }): Complaint[] => {
      const of = members.get(name);
      return lapses === null || of === undefined ? [] : [{ by, of, lapses }];
    }),
  );
  const found: UnsteadyPart[] = [];
  for (let suspect = likeliest(left); suspect !== undefined; suspect = likeliest(left)) {
    const explained = new Set(suspect.complaints);
    found.push(partOf(suspect));
    left = left.filter((complaint) => !explained.has(complaint));
  }
  return found;
}

/** If a member explains as much as its region, the member is blamed. */
function likeliest(complaints: readonly Complaint[]): Suspect | undefined {
  const suspects = (["name", "region"] as const).flatMap((level) =>
    [...new Set(complaints.map(({ of }) => of[level]))].map((name) => ({
      level,
      name,
      complaints: complaints.filter(({ by, of }) => (by[level] === name) !== (of[level] === name)),
    })),
  );
  return suspects.toSorted((a, b) => b.complaints.length - a.complaints.length)[0];
}

function partOf({ level, name, complaints }: Suspect): UnsteadyPart {
  const against = complaints.filter(({ of }) => of[level] === name);
  const others = new Set(complaints.map(({ by, of }) => (by[level] === name ? of[level] : by[level])));
  const isOneLink = others.size === 1 && against.length < complaints.length;
  const prefix = level === "region" ? "region " : "";
  const subject = isOneLink
    ? `the link between ${prefix}${name} and ${prefix}${[...others].join()}`
    : `${prefix}${name}`;
  const most = (kind: keyof LapseCounts): number => Math.max(...against.map(({ lapses }) => lapses[kind]));
  const symptoms = [
    ["went silent", most("silences")],
    ["was delayed by lost packets or connections", most("delays")],
    ["waited for a slow disk", most("slowDiskCalls")],
  ] as const;
  const texts = symptoms.flatMap(([text, count]) =>
    count === 0 ? [] : `${text} ${count === 1 ? "once" : `${count} times`}`,
  );
  return {
    subject,
    members: level === "region" ? [] : [name, ...(isOneLink ? others : [])],
    finding: `${subject} is unsteady: in the last minute, it ${texts.join(" and ")}; ${ADVICE}`,
  };
}
