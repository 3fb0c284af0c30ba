/** Micro-benchmarks of finding a key's replicas and its in-memory entry, and of topology changes. */
import {
  crc32c,
  formTopology,
  readTopology,
  recordKey,
  slotOf,
  topologyText,
  type Bytes,
  type MemberInfo,
  type Topology,
} from "@kvorum/core";
import {
  balanced,
  ByteMap,
  followedBy,
  Goals,
  hash32,
  HotKeys,
  keyHash,
  KeyPlacement,
} from "@kvorum/core/parts";
import { bytesOf, type Subject } from "./subject.ts";

const SMALL = { members: 3, partitions: 256 };
/** The largest cluster that is allowed. */
const LARGE = { members: 1_000, partitions: 16_384 };
const CACHED = 100_000;
const NAMESPACE = 1;

function memberAt(index: number): MemberInfo {
  return {
    id: index + 1,
    name: `member-${index + 1}`,
    host: `host-${index + 1}`,
    zone: `zone-${(index % 3) + 1}`,
    region: "region-1",
    weight: 100,
    peer: { host: `member-${index + 1}`, port: 7600 },
    resp: { host: `member-${index + 1}`, port: 7400 },
    http: { host: `member-${index + 1}`, port: 7500 },
  };
}

function topologyOf({ members: count, partitions }: typeof SMALL): Topology {
  const members = Array.from({ length: count }, (_, index) => memberAt(index));
  const namespaces = [{ name: "default", policy: "siblings", n: 3 }] as const;
  const formed = formTopology({ cluster: "bench", members, namespaces, partitions, fallbacksMax: 3 });
  if (!formed.ok) throw new Error(formed.problems.map(({ text }) => text).join("; "));
  return formed.topology;
}

/** The functions that a topology change runs: on every member, and on the member that plans it. */
function topologySubjects(size: typeof SMALL): Subject[] {
  const topology = topologyOf(size);
  const text = topologyText(topology);
  const more = followedBy(topology, { members: [...topology.members, memberAt(size.members)] });
  const on = `${size.members.toLocaleString("en")} members, ${size.partitions.toLocaleString("en")} partitions`;
  const places = new KeyPlacement(topology);
  return [
    { name: "KeyPlacement.replicasOf", on, run: () => places.replicasOf(NAMESPACE, 42) },
    {
      name: "topologyText",
      on: `${on}: ${text.length.toLocaleString("en")} bytes`,
      run: () => topologyText(topology),
    },
    {
      name: "readTopology",
      on,
      run: () => readTopology(text, (id) => memberAt(id - 1), topology.preferenceLists),
    },
    {
      name: "balanced",
      on: `${on}, one member more`,
      run: () => balanced(more, { goals: new Goals(3), atOnce: 1_000, isReachable: () => true }),
    },
  ];
}

interface Entry {
  readonly key: Bytes;
  readonly hash: number;
}

function filledMap(): { map: ByteMap<Entry>; keys: Bytes[] } {
  const map = new ByteMap<Entry>();
  const keys: Bytes[] = [];
  for (let index = 0; index < CACHED; index++) {
    const key = Buffer.from(`key:${String(index).padStart(12, "0")}`);
    map.set({ key, hash: keyHash(key) });
    keys.push(key);
  }
  return { map, keys };
}

export function ringSubjects(): Subject[] {
  const key = Buffer.from("key:000000000042");
  const { map, keys } = filledMap();
  const long = bytesOf(300);
  const hot = new HotKeys(0);
  let turn = 0;
  return [
    { name: "slotOf", on: "a key of 16 bytes", run: () => slotOf(key) },
    { name: "recordKey", on: "a key of 16 bytes", run: () => recordKey(42, NAMESPACE, key) },
    ...topologySubjects(SMALL),
    ...topologySubjects(LARGE),
    {
      name: "HotKeys.add",
      on: "one of 100,000 keys of 16 bytes",
      run: () => {
        const asked = (turn = (turn + 7919) % CACHED);
        return hot.add(keys[asked] ?? key, asked, 0);
      },
    },
    {
      name: "keyHash and ByteMap.get",
      on: "one of 100,000 keys of 16 bytes",
      run: () => {
        const wanted = keys[(turn = (turn + 7919) % CACHED)] ?? key;
        return map.get(wanted, keyHash(wanted));
      },
    },
    { name: "hash32", on: "16 bytes", run: () => hash32(key, 0, key.length, 1) },
    { name: "crc32c", on: "40 bytes", run: () => crc32c(long, 0, 40) },
    { name: "crc32c", on: "300 bytes", run: () => crc32c(long, 0, 300) },
  ];
}
