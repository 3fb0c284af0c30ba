/** Injects messages of a faulty or malicious peer, in well-formed frames. */
import type { LinkWriter } from "../ports/transport.ts";
import { hlcOfMs } from "../version/hlc.ts";
import { FrameBuilder } from "../wire/frame-builder.ts";
import type { TestCluster } from "./cluster.fixture.ts";

/** Queues a frame with the messages that `encode` writes on every link from member 2 to member 1. Returns the number of frames. */
export function forge(cluster: TestCluster, encode: (writer: LinkWriter, clock: number) => void): number {
  const clock = hlcOfMs(1_700_000_000_000 + cluster.nowMs);
  const ends = [...cluster.at(2).ends.values()].filter(({ other }) => other?.owner.id === 1);
  for (const { writer } of ends) {
    const builder = new FrameBuilder();
    builder.begin(writer);
    encode(writer, clock);
    builder.finish(writer, 1, clock);
  }
  return ends.length;
}
