/** The keys of the system namespace under which topologies are decided, one for each epoch (ADR 24). */
import type { Bytes } from "../base/bytes.ts";
import { latin1Decode, latin1Encode } from "../base/utf8.ts";
import type { Epoch } from "../model/topology.ts";

const PREFIX = "topology ";

export function topologyKey(epoch: Epoch): Bytes {
  return latin1Encode(`${PREFIX}${epoch}`);
}

export function isTopologyKey(key: Bytes): boolean {
  return latin1Decode(key).startsWith(PREFIX);
}
