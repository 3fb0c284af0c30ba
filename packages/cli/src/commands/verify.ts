/** `kvorum verify`: compares all replicas of all keys. */
import type { Command } from "commander";
import { SLOTS } from "@kvorum/core/terms";
import type { AdminAnswers } from "@kvorum/server/admin-answers";
import { askAdmin, type AdminReply } from "../client/ask.ts";
import { ADMIN_MS } from "../client/each-member.ts";
import { EXIT, type ExitCode } from "../shell/failure.ts";
import { withCommonOptions, type KeyOptions } from "../shell/options.ts";
import { progressOf, type Progress } from "../output/progress.ts";
import { serversToAsk } from "./servers.ts";
import { printJson, type Terminal } from "../shell/terminal.ts";
import { isWhole, verdictJson, verdictText, type Verdict } from "../output/verdict.ts";

/** Timeout for one page of `KV.ADMIN VERIFY`, longer than a member spends on a page. */
const STRETCH_MS = 30_000;
/** Maximum number of differing keys that are listed by name. */
const NAMED_MAX = 20;

export function addVerify(program: Command, terminal: Terminal, done: (code: ExitCode) => void): void {
  withCommonOptions(program.command("verify"))
    .summary("compare all replicas of all keys")
    .description(
      "compare all replicas of all keys; exits 1 unless every replica answered and all hold the same",
    )
    .option("--namespace <name>", "only keys of this one; see kvorum namespace list")
    .action(async (options: KeyOptions) => {
      const servers = serversToAsk({ server: options.server ?? null, dir: options.dir, env: terminal.env });
      const members = (await askAdmin(servers, ADMIN_MS, "MEMBERS")).value;
      const names = new Map(members.map(({ id, name }) => [id, name]));
      const verdict = await verify(await walksOf(servers, members, options.namespace), terminal);
      if (options.json === true) printJson(terminal, verdictJson(verdict, names));
      else terminal.out(verdictText(verdict, names));
      done(isWhole(verdict) ? EXIT.yes : EXIT.no);
    });
}

interface Walk {
  readonly namespace: string;
  /** Addresses of members in the regions that hold the namespace. */
  readonly servers: readonly string[];
}

async function walksOf(
  servers: readonly string[],
  members: AdminAnswers["MEMBERS"],
  wanted: string | undefined,
): Promise<readonly Walk[]> {
  const { value } = await askAdmin(servers, ADMIN_MS, "NAMESPACES");
  const asked = value.filter(({ name, regions }) =>
    wanted === undefined ? regions?.length !== 0 : name === wanted,
  );
  if (wanted !== undefined && asked.length === 0) return [{ namespace: wanted, servers }];
  return asked.map(({ name, regions }) => {
    const own = members.filter(({ region, reachable }) => reachable && regions?.includes(region) === true);
    return { namespace: name, servers: own.length === 0 ? servers : own.map(({ resp }) => resp) };
  });
}

async function verify(walks: readonly Walk[], terminal: Terminal): Promise<Verdict> {
  const namespaces = walks.map(({ namespace }) => namespace);
  const counts = { keys: 0, compared: 0, different: 0 };
  const verdict: Verdict = { namespaces, ...counts, differences: [], unasked: new Map() };
  const progress = await progressOf(terminal, SLOTS * namespaces.length);
  try {
    for (const [i, each] of walks.entries())
      await walk(each, verdict, {
        ...progress,
        show: (slots, text) => progress.show(SLOTS * i + slots, text),
      });
  } finally {
    progress.end();
  }
  return verdict;
}

/** Verifies one namespace page by page, adding the results to `verdict`. Any member can continue from another's cursor. */
async function walk({ servers, namespace }: Walk, verdict: Verdict, progress: Progress): Promise<void> {
  for (let words: string[] | null = []; words !== null;) {
    const page: AdminReply<"VERIFY"> = await askAdmin(servers, STRETCH_MS, "VERIFY", words, namespace);
    const { keys, compared, different, differences, unasked, slots }: AdminAnswers["VERIFY"] = page.value;
    verdict.keys += keys;
    verdict.compared += compared;
    verdict.different += different;
    const named = differences.slice(0, NAMED_MAX - verdict.differences.length);
    verdict.differences.push(
      ...named.map(({ keyBase64, ...each }) => ({
        namespace,
        key: Buffer.from(keyBase64, "base64"),
        ...each,
      })),
    );
    for (const { member, code } of unasked) verdict.unasked.set(member, code);
    progress.show(slots, `${verdict.keys} keys, ${verdict.different} differ`);
    words = page.value.cursor === null ? null : [page.value.cursor];
  }
}
