/** Starts the systems that a run needs. */
import { WorkDirectory } from "../processes/work-directory.ts";
import { startCassandra } from "./cassandra.ts";
import { startEcho } from "./echo.ts";
import { startEngine } from "./engine.ts";
import { startEtcd, type EtcdPrograms } from "./etcd.ts";
import { KvorumCluster } from "./kvorum.ts";
import { isMissing, type Ground, type Missing, type System, type SystemName } from "./system.ts";
import { startRedisCluster } from "./redis-cluster.ts";

export interface Started {
  readonly systems: ReadonlyMap<SystemName, System>;
  readonly missing: readonly Missing[];
}

export function startSystem(name: SystemName, ground: Ground, etcd: EtcdPrograms): Promise<System | Missing> {
  switch (name) {
    case "echo":
      return startEcho(ground);
    case "kvorum":
      return KvorumCluster.start(ground);
    case "baseline":
      return KvorumCluster.start(
        { ...ground, work: new WorkDirectory(ground.work.make(name)) },
        { checkout: ground.baseline },
      );
    case "kvorum-tls":
      return KvorumCluster.start(
        { ...ground, work: new WorkDirectory(ground.work.make(name)) },
        { isSecure: true },
      );
    case "redis-cluster":
      return startRedisCluster(ground);
    case "etcd":
      return startEtcd(ground, etcd);
    case "cassandra":
      return startCassandra(ground);
    case "engine":
      return startEngine(ground);
    default:
      throw new RangeError(`there is no system ${String(name)}`);
  }
}

/**
 * Starts the named systems, calls `use` with those that are available, and stops them all, even after an error. Their
 * data stays in `ground.work`, which the caller must remove.
 */
export async function withSystems<T>(
  names: Iterable<SystemName>,
  ground: Ground,
  etcd: EtcdPrograms,
  onProgress: (text: string) => void,
  use: (started: Started) => Promise<T>,
): Promise<T> {
  const systems = new Map<SystemName, System>();
  const missing: Missing[] = [];
  try {
    for (const name of new Set(names)) {
      onProgress(`start: ${name}`);
      const found = await startSystem(name, ground, etcd);
      if (isMissing(found)) missing.push(found);
      else systems.set(name, found);
    }
    return await use({ systems, missing });
  } finally {
    await Promise.all([...systems.values()].map((system) => system.stop()));
  }
}

/** The version of each system, for the report. */
export function versionsOf(systems: ReadonlyMap<SystemName, System>): Record<string, string> {
  return Object.fromEntries([...systems].map(([name, { version }]) => [name, version]));
}
