import { expect, it } from "vitest";
import type { OutcomeCode } from "../base/outcome.ts";
import { latin1Decode, latin1Encode } from "../base/utf8.ts";
import type { MemberId } from "../model/member.ts";
import type { NamespaceSettings } from "../model/namespace.ts";
import { topologyText } from "../algorithms/ring/topology-text.ts";
import { isRecordKey } from "../storage/keyspace.ts";
import { TestCluster } from "./cluster.fixture.ts";

interface Creation {
  code: OutcomeCode | null;
  text: string;
  id: number;
}

function create(cluster: TestCluster, at: MemberId, name: string, n = 3): Creation {
  const creation: Creation = { code: null, text: "", id: 0 };
  const handler = {
    onNamespaceCreated: (_tag: number, code: OutcomeCode, text: string, created: { id: number } | null) =>
      Object.assign(creation, { code, text, id: created?.id ?? 0 }),
  };
  cluster.at(at).member?.createNamespace({ name, policy: "siblings", n, timeoutMs: 2_000 }, handler, 0);
  return creation;
}

function namesAt(cluster: TestCluster, id: MemberId): string[] {
  const { namespaces = [], epoch = 0 } = cluster.at(id).member?.topology ?? {};
  return [`${epoch}`, ...namespaces.map((namespace) => `${namespace.id} ${namespace.name}`)];
}

it("a namespace that one member creates can be used at all of them immediately", () => {
  const cluster = new TestCluster(3);
  const creation = create(cluster, 2, "carts");
  cluster.run(100);
  expect(creation).toEqual({ code: "OK", text: "", id: 2 });
  for (const id of [1, 2, 3]) expect(namesAt(cluster, id)).toEqual(["2", "1 default", "2 carts"]);
  expect(cluster.set(1, "k", "v", { namespace: 2 }).code).toBe("OK");
  expect(cluster.set(3, "k", "w", { namespace: 2 }).code).toBe("OK");
  expect(cluster.set(3, "k", "w", { namespace: 3 }).text).toBe("there is no such namespace");
});

it("a creation that is decided, but not saved by its deadline, times out and can be repeated", () => {
  const cluster = new TestCluster(3);
  const [firstLine = ""] = topologyText(cluster.topology).split("\n");
  const held = cluster.at(2).storage.holdRows("", (value) => latin1Decode(value).startsWith(firstLine));
  const creation = create(cluster, 2, "carts");
  cluster.run(2_100);
  expect(creation.code).toBe("TIMEOUT");
  held.release();
  cluster.run(100);
  expect(create(cluster, 2, "carts")).toEqual({ code: "OK", text: "", id: 2 });
});

it("settings reach all members, and two namespaces never get the same database number", () => {
  const cluster = new TestCluster(3);
  create(cluster, 1, "carts");
  cluster.run(100);
  const ends: string[] = [];
  const set = (at: MemberId, namespace: number, settings: NamespaceSettings): void =>
    cluster
      .at(at)
      .member?.changeMembers({ kind: "set", namespace, settings }, 2_000, (code) => ends.push(code));
  const settingsAt = (at: MemberId) =>
    cluster
      .at(at)
      .member?.topology.namespaces.map(({ multiKey = "refuse", database = 0 }) => `${multiKey} ${database}`);
  set(1, 1, { database: 1 });
  set(2, 2, { database: 1 });
  cluster.run(1_000);
  expect(ends.toSorted()).toEqual(["INVALID", "OK"]);
  set(1, 1, { database: 0 });
  set(2, 2, { database: 5 });
  set(3, 2, { multiKey: "batch" });
  cluster.run(1_000);
  for (const id of [1, 2, 3]) expect(settingsAt(id)).toEqual(["refuse 0", "batch 5"]);
});

it("namespaces that two members create concurrently both exist, with distinct IDs", () => {
  const cluster = new TestCluster(3);
  const [carts, logins, again] = [
    create(cluster, 1, "carts"),
    create(cluster, 2, "logins"),
    create(cluster, 3, "carts"),
  ];
  cluster.run(1_000);
  expect([carts.code, logins.code, again.code]).toEqual(["OK", "OK", "OK"]);
  expect(carts.id).not.toBe(logins.id);
  expect(again.id).toBe(carts.id);
  expect(namesAt(cluster, 1)).toHaveLength(4);
  for (const id of [2, 3]) expect(namesAt(cluster, id)).toEqual(namesAt(cluster, 1));
});

it("earlier topologies are not kept on disk", () => {
  const cluster = new TestCluster(3);
  for (const [at, name] of ["carts", "logins"].entries()) {
    create(cluster, at + 1, name);
    cluster.run(500);
  }
  const epochs = cluster.members.map(({ storage }) => {
    const texts = [...storage.rows.values()].map((row) => latin1Decode(row));
    return new Set(texts.flatMap((text) => /\nepoch (\d+)\n/.exec(text)?.[1] ?? []));
  });
  // Each member keeps only the current topology and the one with which the cluster was formed.
  for (const kept of epochs) expect(kept).toEqual(new Set(["1", "3"]));
});

it("a member that was down learns of a new namespace when it returns, and retains it after restarting alone", () => {
  const cluster = new TestCluster(3);
  cluster.at(3).kill();
  cluster.run(100);
  const creation = create(cluster, 1, "carts");
  cluster.run(500);
  expect(creation.code).toBe("OK");
  cluster.at(3).boot();
  cluster.run(3_000);
  expect(namesAt(cluster, 3)).toEqual(["2", "1 default", "2 carts"]);
  expect(cluster.at(1).member?.reachable(3)).toBe(true);
  for (const id of [1, 2, 3]) cluster.at(id).crash();
  cluster.at(3).boot();
  cluster.run(100);
  expect(namesAt(cluster, 3)).toEqual(["2", "1 default", "2 carts"]);
});

it("a member that returns with an empty directory learns of a new namespace and receives its keys", () => {
  const cluster = new TestCluster(3);
  create(cluster, 1, "carts");
  cluster.run(500);
  expect(cluster.set(1, "k", "v", { namespace: 2, w: 3 }).code).toBe("OK");
  cluster.at(3).crash();
  cluster.at(3).storage.rows.clear();
  cluster.at(3).boot();
  cluster.run(5_000);
  expect(cluster.at(3).member?.status().state).toBe("serving");
  expect(namesAt(cluster, 3)).toEqual(["2", "1 default", "2 carts"]);
  const held = [...cluster.at(3).storage.rows.keys()];
  for (const key of cluster.at(1).storage.rows.keys())
    if (isRecordKey(latin1Encode(key))) expect(held).toContain(key);
});

it("a member without a majority cannot create a namespace, and reports that nothing was written", () => {
  const cluster = new TestCluster(3);
  for (const id of [2, 3]) cluster.at(id).kill();
  cluster.run(100);
  const creation = create(cluster, 1, "carts");
  cluster.run(3_000);
  expect(creation.code).toBe("QUORUM");
  expect(namesAt(cluster, 1)).toEqual(["1", "1 default"]);
});

it("an invalid request is rejected with the reason", () => {
  const cluster = new TestCluster(3);
  expect(create(cluster, 1, "default")).toEqual({ code: "OK", text: "", id: 1 });
  const texts = [create(cluster, 1, "default", 2), create(cluster, 1, "a b"), create(cluster, 1, "two", 2)];
  expect(texts.map(({ code, text }) => `${code} ${text}`)).toEqual([
    "INVALID namespace default already exists, with policy 'siblings' and replication factor 3",
    "INVALID namespace name is a b; it must be 1 to 64 letters, digits, dots, dashes or underscores",
    "INVALID replication factor 2 is not available; use one of the replication factors that the cluster was initialized with: 3",
  ]);
});
