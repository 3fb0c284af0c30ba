/** `kvorum verify`: compares all replicas of all keys in all regions. */
import type { Command } from "commander";
import { SLOTS } from "@kvorum/core/for-clients";
import type { AdminAnswers } from "@kvorum/server/admin-answers";
import { Unreachable, askAdmin, type AdminReply } from "../client/ask.ts";
import { Failover } from "../client/failover.ts";
import { askPlacement } from "../client/takeovers.ts";
import { EXIT, type ExitCode } from "../shell/failure.ts";
import { withCommonOptions, type KeyOptions } from "../shell/options.ts";
import { progressOf } from "../output/progress.ts";
import { printJson, type Terminal } from "../shell/terminal.ts";
import { isInSync, verifyResultJson, verifyResultText, type VerifyResult } from "../output/verify-result.ts";

/** Timeout for one page of `KV.ADMIN VERIFY`, longer than a member spends on a page. */
const PAGE_TIMEOUT_MS = 30_000;
/** Maximum number of differing keys that are listed by name. */
const NAMED_MAX = 20;

export function addVerify(program: Command, terminal: Terminal, done: (code: ExitCode) => void): void {
  withCommonOptions(program.command("verify"))
    .summary("compare all replicas of all keys")
    .description(
      "Compare all replicas of all keys, in all regions. Exits with 1 if any replicas differ or any replica does not respond. A write that reaches the other regions within five seconds is not a difference.",
    )
    .option("--namespace <name>", "verify only this namespace; see kvorum namespace list")
    .action(async (options: KeyOptions) => {
      const { servers } = options;
      const members = await askAdmin(servers, "MEMBERS");
      const names = new Map(members.value.map((member) => [member.id, member]));
      const result = await verify(await planOf(servers, members, options.namespace), terminal);
      if (options.json === true) printJson(terminal, verifyResultJson(result, names));
      else terminal.out(verifyResultText(result, names));
      done(isInSync(result) ? EXIT.yes : EXIT.no);
    });
}

interface VerifyScan extends SlotAssignment {
  readonly namespace: string;
  /** Addresses of members in the regions that hold the namespace, that of `member` first. */
  readonly servers: readonly string[];
}

interface VerifyPlan extends Pick<VerifyResult, "namespaces" | "unavailable" | "syncing"> {
  readonly scans: readonly VerifyScan[];
}

/**
 * Divides each namespace among the members of one region that serves it, preferably that of the member that
 * has answered. They compare their ranges of slots in parallel, and fetch the pages of the other regions.
 */
async function planOf(
  servers: readonly string[],
  { server, value: members }: AdminReply<"MEMBERS">,
  wanted: string | undefined,
): Promise<VerifyPlan> {
  const placement = await askPlacement([server]);
  const asked = placement.namespaces.filter(({ name, regions }) =>
    wanted === undefined ? regions?.length !== 0 : name === wanted,
  );
  const scans: VerifyScan[] = [];
  const unavailable = new Map<number, string>();
  const syncing = new Set<string>();
  // A member explains why the namespace cannot be verified.
  if (wanted !== undefined && asked.every(({ regions }) => regions?.length === 0))
    return {
      namespaces: [wanted],
      unavailable,
      syncing,
      scans: [{ namespace: wanted, servers, ...ALL_SLOTS }],
    };
  const able = members.filter(({ reachable }) => reachable);
  const rings = new Map<string, { readonly value: Pick<AdminAnswers["RING"], "ranges"> }>();
  for (const { name, n, regions, change } of asked) {
    const stored = placement.regions.filter((region) => regions?.includes(region.name) ?? true);
    const stateOf = (region: (typeof stored)[number]): string =>
      region.name === change?.region ? change.state : region.state;
    for (const region of stored) if (stateOf(region) === "syncing") syncing.add(region.name);
    const serving = members
      .filter((member) =>
        stored.some((region) => region.name === member.region && stateOf(region) === "serving"),
      )
      .toSorted((a, b) => Number(b.self) - Number(a.self) || Number(b.reachable) - Number(a.reachable));
    // The member that answered is asked at the address that is known to work.
    const addressOf = ({ self, resp }: (typeof members)[number]): string => (self ? server : resp);
    const others = serving.map(addressOf);
    const ring =
      rings.get(others.join()) ??
      (await askAdmin(others, "RING").catch((error: unknown) => {
        if (!(error instanceof Unreachable)) throw error;
        for (const { id } of serving) unavailable.set(id, "QUORUM");
        return { value: { ranges: [] } };
      }));
    rings.set(others.join(), ring);
    for (const assignment of assignSlots(ring.value, n, new Set(able.map(({ id }) => id)))) {
      const chosen = able.filter(({ id }) => id === assignment.member).map(addressOf);
      scans.push({ ...assignment, namespace: name, servers: [...new Set([...chosen, ...others])] });
    }
  }
  return { namespaces: asked.map(({ name }) => name), unavailable, syncing, scans };
}

async function verify({ scans, ...plan }: VerifyPlan, terminal: Terminal): Promise<VerifyResult> {
  const result: VerifyResult = { ...plan, keys: 0, compared: 0, different: 0, differences: [] };
  const progress = await progressOf(terminal, SLOTS * plan.namespaces.length);
  /** The keys to report, by scan, so that their order does not depend on which member is faster. */
  const named = new Map(scans.map((each) => [each, new Array<VerifyResult["differences"][number]>()]));
  // A connection has one namespace at a time, so the scans of different members do not share connections.
  const failovers = new Map(scans.map(({ member }) => [member, new Failover()]));
  let slotsDone = 0;
  const scanAt = async ([member, failover]: [number, Failover]): Promise<void> => {
    for (const each of scans.filter((one) => one.member === member))
      for await (const { page, slots } of pagesOf(each, failover)) {
        add(result, named.get(each) ?? [], each.namespace, page);
        progress.show((slotsDone += slots), `${result.keys} keys, ${result.different} differ`);
      }
  };
  try {
    await Promise.all([...failovers].map(scanAt));
  } finally {
    for (const failover of failovers.values()) failover.close();
    progress.end();
  }
  result.differences.push(...[...named.values()].flat().slice(0, NAMED_MAX));
  return result;
}

/** Yields each page with the number of slots that it completes. A cursor is valid at any member. */
async function* pagesOf({ servers, namespace, first, last }: VerifyScan, failover: Failover) {
  const options = { namespace, failover, timeoutMs: PAGE_TIMEOUT_MS };
  let asked = servers;
  for (let cursor: string[] | null = [], slot = first; cursor !== null;) {
    const words: string[] = [String(first), String(last), ...cursor];
    const { server, value: page }: AdminReply<"VERIFY"> = await askAdmin(asked, "VERIFY", words, options);
    yield { page, slots: page.slots - slot };
    asked = [...new Set([server, ...servers])];
    slot = page.slots;
    cursor = page.cursor === null ? null : [page.cursor];
  }
}

function add(
  result: VerifyResult,
  named: VerifyResult["differences"],
  namespace: string,
  page: AdminAnswers["VERIFY"],
): void {
  result.keys += page.keys;
  result.compared += page.compared;
  result.different += page.different;
  for (const { keyBase64, ...each } of page.differences.slice(0, NAMED_MAX - named.length))
    named.push({ namespace, key: Buffer.from(keyBase64, "base64"), ...each });
  for (const { member, code } of page.unavailable) result.unavailable.set(member, code);
}

/** The slots from `first` to `last`, and the member that is to compare them; 0 if no replica can. */
interface SlotAssignment {
  readonly first: number;
  readonly last: number;
  readonly member: number;
}

const ALL_SLOTS: SlotAssignment = { first: 0, last: SLOTS - 1, member: 0 };

/**
 * Divides the slots among the members for `kvorum verify`, so that each compares a similar number of slots,
 * all of which it replicates.
 *
 * `n` is the namespace's number of replicas. Neighboring partitions stay with one member while they can, to
 * save calls.
 */
export function assignSlots(
  { ranges }: Pick<AdminAnswers["RING"], "ranges">,
  n: number,
  reachable: ReadonlySet<number>,
): SlotAssignment[] {
  const slotsMax = Math.ceil(SLOTS / Math.max(1, reachable.size));
  const loads = new Map<number, number>();
  const loadOf = (member: number): number => loads.get(member) ?? 0;
  const found: SlotAssignment[] = [];
  for (const { firstSlot, lastSlot, replicas } of ranges) {
    const able = replicas.slice(0, n).filter((replica) => reachable.has(replica));
    const previous = found.at(-1);
    const continues =
      previous !== undefined && able.includes(previous.member) && loadOf(previous.member) < slotsMax;
    const member = continues ? previous.member : (able.toSorted((a, b) => loadOf(a) - loadOf(b))[0] ?? 0);
    if (member === previous?.member) found[found.length - 1] = { ...previous, last: lastSlot };
    else found.push({ first: firstSlot, last: lastSlot, member });
    loads.set(member, loadOf(member) + lastSlot - firstSlot + 1);
  }
  return found;
}
