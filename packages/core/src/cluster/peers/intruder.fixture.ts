/** The messages of an attacker who has a certificate and knows the cluster's topology. */
import type { Bytes } from "../../base/bytes.ts";
import { utf8Encode } from "../../base/utf8.ts";
import type { MemberId } from "../../model/member.ts";
import type { Topology } from "../../model/topology.ts";
import { topologyText } from "../../algorithms/ring/topology-text.ts";
import { encodeHello, encodeTopology } from "../../wire/encode-link.ts";
import { TestWriter, frameOf, helloWith } from "../../wire/wire.fixture.ts";
import { followedBy } from "../topology/succession.ts";

/** A handshake as `member` that offers a much later epoch of `topology`, with an additional namespace called `forged`. */
export function forgedHandshake(topology: Topology, clusterId: number, member: MemberId): Bytes {
  const namespaces = [...topology.namespaces, { id: 999, name: "forged", policy: "lww", n: 3 } as const];
  const forged = followedBy(topology, { namespaces }, topology.epoch + 5_000_000);
  const { cluster, epoch, digest } = forged;
  const [hello, text] = [new TestWriter(), new TestWriter()];
  encodeHello(hello, helloWith({ cluster, clusterId, member, epoch, digest }));
  encodeTopology(text, utf8Encode(topologyText(forged)));
  return Uint8Array.from([...frameOf(hello.written(), epoch), ...frameOf(text.written(), epoch)]);
}
