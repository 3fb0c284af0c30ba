/** Formats what each replica holds of a key. Equal replicas are grouped, so a difference stands out. */
import type { AdminAnswers } from "@kvorum/server/admin-answers";
import { exactText, instantText, outcomeText, shownText } from "./printable.ts";
import { wrapped } from "./wrap.ts";
import { groupBy } from "@kvorum/server/findings/group-by";

export type Explanation = AdminAnswers["EXPLAIN"];
type View = Explanation["views"][number];

const JOIN_NOTE = `
The versions are siblings that different regions wrote concurrently. Under the 'merge' policy, reads return the merged value (see kvorum get). The next write or a background task stores that value, so no action is needed.`;
const SIBLINGS_NOTE = `
The values were written concurrently with a context, so all of them are retained. To replace them, write a new value with the context that a read returns.`;

export function explanationText(key: string, explanation: Explanation): string {
  const { slot, partition, epoch, views, merged, keepsSiblings } = explanation;
  // Dots are compared too, because two writes in the same millisecond look alike.
  const groups = groupBy(views, (view) =>
    JSON.stringify([view.versions.map(({ dot }) => dot), linesOf(view)]),
  );
  const blocks = [...groups.values()].flatMap((group) => [
    ...regionsOf(group).map((region) => {
      const names = group.flatMap((view) => (view.region === region ? view.name : [])).join(", ");
      return regionsOf(views).length > 1 ? `${region}: ${names}` : names;
    }),
    ...group.slice(0, 1).flatMap(linesOf),
  ]);
  const title = `${shownText(key)}: slot ${slot}, partition ${partition}, epoch ${epoch}`;
  const note = keepsSiblings === true ? SIBLINGS_NOTE : merged ? JOIN_NOTE : "";
  return [title, "", ...blocks, "", summaryOf(explanation) + note, ""].join("\n");
}

function regionsOf(views: readonly View[]): string[] {
  return [...new Set(views.map(({ region }) => region))];
}

function summaryOf({ views, equal }: Explanation): string {
  if (equal && views.length === 1) return "The key has one replica.";
  const { length } = regionsOf(views);
  const isMoving = new Set(views.map(({ versions, vector }) => JSON.stringify([versions, vector]))).size > 1;
  if (equal)
    return `All ${views.length} replicas${length > 1 ? ` in ${length} regions` : ""} are in sync${isMoving ? ", except for the newest writes" : ""}.`;
  const answered = views.filter(({ code }) => code === "OK").length;
  if (answered < views.length) return `${answered} of ${views.length} replicas responded.`;
  return "The replicas differ. Hints, read repair or anti-entropy will update them.";
}

function linesOf({ code, versions, vector, acceptor }: View): string[] {
  if (code !== "OK") return [`  ${outcomeText(code)}`];
  const stored = versions.map(({ kind, type, writer, writtenMs, expiryMs }) => {
    const expiry =
      expiryMs === 0 ? "" : `, ${expiryMs > Date.now() ? "expires" : "expired"} ${instantText(expiryMs)}`;
    return `  ${type ?? kind} written by ${writer} at ${exactText(writtenMs)}${expiry}`;
  });
  const [newest] = versions;
  const contents = newest === undefined ? ["  not found"] : [...stored, vectorText(vector, newest.writtenMs)];
  return acceptor?.unfinished === true
    ? [...contents, "  has accepted a conditional write that is not committed yet"]
    : contents;
}

/** Lists the entries oldest first. The date is left out if it is the same as that of `newestMs`. */
function vectorText(vector: View["vector"], newestMs: number): string {
  const [newestDate] = exactText(newestMs).split("T");
  const entries = vector
    .toSorted((a, b) => a.writtenMs - b.writtenMs)
    .map(({ actor, writtenMs }) => `${actor}@${exactText(writtenMs).replace(`${newestDate}T`, "")}`);
  return wrapped("  version vector: ", entries.join(", "));
}
