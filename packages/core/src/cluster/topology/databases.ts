/**
 * Decides which of Redis's databases a client's `SELECT` may create (design/requests.md#databases).
 *
 * A database is created automatically only once. After a deletion, a client that reconnects would otherwise
 * bring it back with the policy of `default`, and locks that were global could become regional. So the
 * topology lists the numbers that a namespace has had and that none has now. The list is checked against the
 * topology that the proposal extends, because the proposing member may not have heard of the deletion.
 */
import { AUTOMATIC_DATABASE_MAX, type NamespaceInfo } from "../../model/namespace.ts";
import type { Topology } from "../../model/topology.ts";

const AUTOMATIC = Array.from({ length: AUTOMATIC_DATABASE_MAX }, (_, at) => at + 1);

/** Whether a namespace has the number `database`, or the name that automatic creation would give it. */
function isTaken(namespaces: readonly NamespaceInfo[], database: number): boolean {
  return namespaces.some((each) => each.database === database || each.name === `db${database}`);
}

/** Returns the retired databases of a successor of `topology` that has `namespaces`. */
export function retiredAfter(topology: Topology, namespaces: readonly NamespaceInfo[]): readonly number[] {
  if (namespaces === topology.namespaces) return topology.retiredDatabases;
  return AUTOMATIC.filter(
    (database) =>
      (topology.retiredDatabases.includes(database) || isTaken(topology.namespaces, database)) &&
      !isTaken(namespaces, database),
  );
}

/** Why an unassigned database is not created automatically, and what to do instead. Null if it is. */
export function automaticDatabaseProblem(topology: Topology, database: number): string | null {
  const name = `db${database}`;
  if (topology.retiredDatabases.includes(database))
    return `database ${database} was deleted or renumbered, and is not created again automatically, because its policy could differ; to create it, run: kvorum namespace create ${name} --policy POLICY --database ${database}`;
  const isNameTaken = topology.namespaces.some((each) => each.name === name);
  if (database <= AUTOMATIC_DATABASE_MAX && !isNameTaken) return null;
  return `DB index is out of range: no namespace has this database number; to assign it, run: kvorum namespace ${isNameTaken ? "set" : "create"} ${name} --database ${database}`;
}
