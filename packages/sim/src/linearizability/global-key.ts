/**
 * Keeps the requests for one key within what `siblings` and `lww` promise to order across regions. SET, DEL
 * and EXPIRE are ordered only in a region that has seen a conditional write of the key's value, and only
 * until the key is deleted. Otherwise a SET is a conflict, and a DEL or an EXPIRE finds nothing.
 *
 * So a key's life has two stages. In the first, nothing deletes it, and a region sends plain SETs once it has
 * the value. In the second, every command may delete it, and SETs run only in scripts and in transactions
 * that Paxos decides.
 */
import type { Command, RecordedRequest } from "./history.ts";

type Request = Pick<RecordedRequest, "form" | "commands" | "watch">;

const READS = new Set(["GET", "TTL", "HGETALL", "SMEMBERS"]);
const DELETES = new Set(["DEL", "GETDEL", "HDEL", "SPOP"]);

export const mayDelete = ([name]: Command): boolean => DELETES.has(name);
const isRead = ([name]: Command): boolean => READS.has(name);
const isPlainSet = ([name, , option = "EX"]: Command): boolean => name === "SET" && option === "EX";

function isPlainWrite(command: Command): boolean {
  const [name, , option] = command;
  return (
    isPlainSet(command) ||
    ["DEL", "PERSIST", "GETEX"].includes(name) ||
    (name === "EXPIRE" && option === undefined)
  );
}

/** Whether a request writes, and needs no Paxos if its key is plain. */
export function writesPlainly({ form, commands, watch }: Request): boolean {
  return (
    form !== "script" &&
    watch === 0 &&
    commands.some(isPlainWrite) &&
    commands.every((command) => isPlainWrite(command) || isRead(command))
  );
}

export function setsPlainly(request: Request): boolean {
  return writesPlainly(request) && request.commands.some(isPlainSet);
}

export class GlobalKey {
  /** The regions whose replicas have all stored a value of the first stage. */
  readonly seenIn = new Set<number>();
  /** The number of plain SETs that are in flight or have an unknown outcome. No delete may overtake them. */
  openSets = 0;
  /** The number of requests so far that may have deleted the key. */
  #deletes = 0;

  /**
   * Notes that a request is being sent. The result tells from its replies whether it may have been answered
   * from the region's own copy, which can be stale.
   */
  onSent(request: Request, region: number): (replies: readonly string[]) => boolean {
    const { form, commands, watch } = request;
    const ownDeletes = Number(commands.some(mayDelete));
    const wasSeen = this.seenIn.has(region);
    this.#deletes += ownDeletes;
    return ([first]) => {
      if (form === "command" && watch === 0 && commands.every(isRead)) return true;
      const isSurelyGlobal = wasSeen && this.#deletes === ownDeletes;
      return writesPlainly(request) && !isSurelyGlobal && (first === "0" || first === "nil");
    };
  }
}
