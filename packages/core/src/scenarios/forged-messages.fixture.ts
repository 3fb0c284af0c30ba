/** Injects messages of a faulty or malicious peer, in well-formed frames. */
import type { Bytes } from "../base/bytes.ts";
import type { LinkWriter } from "../ports/transport.ts";
import { HLC_TICKS, hlcOfMs } from "../version/hlc.ts";
import { encodeCall } from "../wire/encode-calls.ts";
import { FrameBuilder } from "../wire/frame-builder.ts";
import { FrameParser } from "../wire/frame-parser.ts";
import { MessageDecoder } from "../wire/message-decoder.ts";
import { newRecorder } from "../wire/wire.fixture.ts";
import type { TestCluster } from "./cluster.fixture.ts";

/**
 * Queues a frame with the messages that `encode` writes on every link from member 2 to member 1. Returns the number of frames.
 * `clock` is the hybrid clock that the frame carries.
 */
export function forge(
  cluster: TestCluster,
  encode: (writer: LinkWriter, clock: number) => void,
  clock = hlcOfMs(1_700_000_000_000 + cluster.nowMs),
): number {
  const ends = [...cluster.at(2).ends.values()].filter(({ other }) => other?.owner.id === 1);
  for (const { writer } of ends) {
    const builder = new FrameBuilder();
    builder.begin(writer);
    encode(writer, clock);
    builder.finish(writer, 1, clock);
  }
  return ends.length;
}

/** Sends a background call with any body from member 2 to member 1, and returns the reply's code and its body in hex. */
export function callFrom2(cluster: TestCluster, number: number, body: Bytes): { code: string; body: string } {
  const id = 1_000_000 + cluster.nowMs;
  const recorder = newRecorder();
  const decoder = new MessageDecoder(recorder);
  const onFrame = (chunk: Bytes, start: number, end: number) => decoder.decode(chunk, start, end, recorder);
  cluster.onDelivery = (sender, _, bytes) => {
    if (sender === 1) new FrameParser({ onFrame }, 1 << 20).push(bytes);
  };
  forge(cluster, (writer, clock) => encodeCall(writer, id, clock + 1_000 * HLC_TICKS, number, body));
  cluster.run(100);
  const reply = recorder.messages.find(({ name, fields }) => name === "callReply" && fields["id"] === id);
  return { code: String(reply?.fields["code"]), body: String(reply?.fields["body"]) };
}
