/** Asks the running cluster about the changes that the files of `kvorum setup` do not show: removed machines and new policies. */
import { entryOf } from "@kvorum/core/terms";
import { clientSettings } from "@kvorum/server";
import { ADMIN_ANSWERS, type AdminAnswers } from "@kvorum/server/admin-answers";
import { accessOf, useAccess } from "../client/access.ts";
import { Connection } from "../client/connection.ts";

export interface ClusterView {
  /** The name of the machine that has answered. */
  readonly source: string;
  /** The names of the machines that are members. */
  readonly machines: readonly string[];
  readonly revocations: AdminAnswers["REVOCATIONS"];
  readonly namespaces: readonly Pick<
    AdminAnswers["NAMESPACES"][number],
    "name" | "policy" | "database" | "regions"
  >[];
}

const TIMEOUT_MS = 5_000;

/** Asks all `servers` with the credentials of the file `config`. Resolves to null if none answers, or during a split brain. */
export async function askCluster(config: string, servers: readonly string[]): Promise<ClusterView | null> {
  useAccess(accessOf({}, {}, await clientSettings({ config, self: null })));
  const answers = await Promise.allSettled(servers.map(viewAt));
  const views = answers.flatMap((answer) => (answer.status === "fulfilled" ? [answer.value] : []));
  // A region that was declared lost may still be running, and does not know of its removal.
  const current = views.filter(({ source }) => !views.some((view) => hasRemoved(view, source, 0)));
  return current.toSorted((a, b) => b.revocations.length - a.revocations.length)[0] ?? null;
}

/** Whether the cluster has removed the machine `name` after the Unix time `sinceMs`, and has not taken it back. */
export function hasRemoved({ machines, revocations }: ClusterView, name: string, sinceMs: number): boolean {
  return !machines.includes(name) && revocations.some((each) => each.name === name && each.atMs >= sinceMs);
}

async function viewAt(server: string): Promise<ClusterView> {
  const connection = await Connection.open(server, TIMEOUT_MS);
  const ask = async (verb: string): Promise<unknown> => {
    const reply = await connection.call(TIMEOUT_MS, "KV.ADMIN", verb);
    return Buffer.isBuffer(reply) ? JSON.parse(reply.toString()) : null;
  };
  try {
    const members = ADMIN_ANSWERS.MEMBERS.parse(await ask("MEMBERS"));
    return {
      source: entryOf(members.find(({ self }) => self)?.name ?? ""),
      machines: members.flatMap(({ name, state }) =>
        state === "lost" || state === "left" ? [] : [entryOf(name)],
      ),
      // Members of 1.0.0-beta.2 have no such list.
      revocations: ADMIN_ANSWERS.REVOCATIONS.parse(await ask("REVOCATIONS").catch(() => [])),
      namespaces: ADMIN_ANSWERS.NAMESPACES.parse(await ask("NAMESPACES")),
    };
  } finally {
    connection.close();
  }
}
