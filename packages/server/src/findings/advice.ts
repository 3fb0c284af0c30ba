/** Renders the members' advice (core's `advice.ts`) as text and commands for the operator. */
import { entryOf, splitBrainText } from "@kvorum/core/for-clients";
import type { AdminAnswers } from "../admin/answers.ts";

export type AdviceRow = AdminAnswers["ADVICE"][number];

const HELD_ELSEWHERE =
  "Every partition has a replica on another member, but that replica may lack the latest writes.";

/** A member does not know how it was installed, so no single command would be right. */
const HOW_TO_ADD = 'see "Add a machine" in docs/guides/resize.md';

/** Names the problem and the next step. Suggests giving members up only if their data has other replicas. */
export function adviceText(advice: AdviceRow): string {
  if ("lastCopies" in advice && advice.lastCopies !== undefined)
    return `${startText(advice.members)} Keep the data directories: they hold the last copy of ${advice.lastCopies} ${advice.lastCopies === 1 ? "partition" : "partitions"}. If the disks are destroyed, see "When the last copy is gone" in docs/runbooks/quorum-loss.md`;
  switch (advice.kind) {
    case "split-brain":
      return splitBrainText(advice.other);
    case "start":
      return `${startText(advice.members)} Then check again: kvorum status`;
    case "remove-lost": {
      const members = entriesOf(advice.members);
      const name = members.length === 1 ? members.join() : "NAME";
      return `${startText(members)} Replace or remove ${members.length === 1 ? "the member" : "a member"} only if it is permanently lost. To replace it, see "Replace a failed machine" in docs/runbooks/member-down.md, or start a new member by hand with --replace ${name}. To preview the data loss from removing it, run: kvorum member remove ${name} --lost`;
    }
    case "abandon":
      return `Start ${advice.members.join(", ")}: too few members are available to vote on cluster changes. ${HELD_ELSEWHERE} You can force these members out of the cluster, but do so only if all of them are permanently lost. To preview the data loss, run: kvorum member abandon ${advice.members.join(" ")}`;
    case "region-lost":
      return `All members in ${advice.region} are unreachable. Start them, or check for a network failure. ${HELD_ELSEWHERE} Remove the region only if it is permanently lost. To preview the data loss from removing it, run: kvorum region lost ${advice.region}`;
    case "add-members": {
      const members =
        advice.count === 1 ? "a member on another host" : `members on ${advice.count} other hosts`;
      const { region, replicas, left } = advice;
      const effect = left > replicas / 2 ? "" : ", so requests that need a quorum fail";
      const lack =
        left < replicas ? `: some keys have only ${left} of their ${replicas} replicas${effect}` : "";
      return `Region ${region} has too few hosts${lack}. Add ${members}; ${HOW_TO_ADD}`;
    }
    case "await-repair":
      return `The data from ${advice.members.join(", ")} is being re-replicated. Some keys are under-replicated until this completes. To follow the progress: kvorum moves --wait`;
    case "repair-blocked": {
      const cause = {
        voters: `a quorum of the voting members. ${absentText(advice.awaited)}`,
        handover: "a data transfer between regions, or a change of deciding regions, to complete.",
        replicas: `all remaining replicas of the affected partitions. ${absentText(advice.awaited)}`,
      }[advice.cause];
      return `Some keys are under-replicated after the loss of ${advice.members.join(", ")}. The repair is waiting for ${cause}`;
    }
    case "handover-blocked": {
      const subject = {
        decision: `The change of deciding regions (takeover) for ${advice.name === "" ? "users and feeds" : `namespace ${advice.name}`}`,
        namespace: `The cross-region transfer of namespace ${advice.name}`,
        region: `The data transfer to or from region ${advice.name}`,
      }[advice.subject];
      return `${subject} is stalled until more members are available. No partitions can move in the meantime. ${absentText(advice.awaited)}`;
    }
    case "resume-moves":
      return `Partition moves are paused, so the data from ${advice.members.join(", ")} is not being re-replicated. To resume: kvorum moves resume`;
    case "keep-copy":
      return `${advice.member} may have the last copy of ${advice.partitions} ${advice.partitions === 1 ? "partition" : "partitions"}, but its copy may be out of date. If a stopped member has newer data, start that member. Otherwise, you can keep the copy on ${advice.member} as a last resort. To review the risks, run: kvorum recovery keep`;
    case "low-disk":
      return `${advice.member} is nearly out of disk space. It still accepts writes, but moves, recovery, and repairs that need space there are paused, and so are restores and imports. They continue when there is space. Free up space or enlarge the disk. For other ways, see "Continue a paused copy" in docs/runbooks/disk.md`;
    case "free-disk":
      return `${advice.member} is out of disk space and is rejecting new values. Only the emergency reserve (diskReserveBytes) is left. Free up space, delete keys, or add a member; ${HOW_TO_ADD}`;
    case "step-refused":
      return `${advice.member} cannot commit the next step of a cluster change and is retrying. The last error was ${advice.code}: ${advice.text}`;
  }
}

/** A member's name stands for all its processes, so they are not listed separately. */
function entriesOf(names: readonly string[]): string[] {
  return names.filter((each) => entryOf(each) === each || !names.includes(entryOf(each)));
}

function absentText(names: readonly string[]): string {
  return `${names.join(", ")} ${names.length === 1 ? "is" : "are"} down, isolated, or recovering.`;
}

function startText(names: readonly string[]): string {
  return `Start ${entriesOf(names).join(", ")}, or check for a hung machine or a network failure.`;
}
