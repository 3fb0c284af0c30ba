/** A fake peer that connects to a member and sends hand-written protocol messages. */
import { EMPTY_BYTES } from "../base/bytes.ts";
import { encodeHello } from "../wire/encode-link.ts";
import { FrameBuilder } from "../wire/frame-builder.ts";
import { FrameParser } from "../wire/frame-parser.ts";
import { MessageDecoder } from "../wire/message-decoder.ts";
import { type Hello, PROTOCOL_MAX, PROTOCOL_MIN } from "../wire/messages.ts";
import { type PlainMessage, newRecorder, TestWriter } from "../wire/wire.fixture.ts";
import { topologyOf } from "./topology.fixture.ts";
import { type TestMember, type TestMemberOptions, World, directoryIdOf } from "./world.fixture.ts";

export class Stranger {
  readonly member: TestMember;
  readonly #connection: ReturnType<TestMember["transport"]["accept"]>;
  readonly #recorder = newRecorder();
  readonly #parser: FrameParser;
  #read = 0;

  constructor(member: TestMember) {
    this.member = member;
    this.#connection = member.transport.accept();
    const decoder = new MessageDecoder(this.#recorder);
    this.#parser = new FrameParser(
      { onFrame: (bytes, from, to) => decoder.decode(bytes, from, to, this.#recorder) },
      1 << 23,
    );
  }

  send(write: (writer: TestWriter) => void, epoch = 1, clock = this.member.hlc.reading(), round = 0): this {
    const writer = new TestWriter();
    const builder = new FrameBuilder();
    builder.begin(writer);
    write(writer);
    builder.finish(writer, epoch, clock, round, this.member.hlc.expiry.wallMs());
    return this.sendBytes(writer.written());
  }

  sendBytes(bytes: Uint8Array): this {
    this.#connection.send(bytes);
    return this;
  }

  hello(fields: Partial<Hello> = {}, clock?: number): this {
    const hello: Hello = {
      protocolMin: PROTOCOL_MIN,
      protocolMax: PROTOCOL_MAX,
      cluster: "test",
      member: 1,
      lane: "foreground",
      epoch: 1,
      digest: topologyOf([1, 2, 3]).digest,
      session: 1,
      heard: 0,
      directoryId: directoryIdOf(1),
      known: 0,
      heardRound: 0,
      heardSession: 0,
      isRecovering: false,
      formerDirectoryIds: [],
      clusterId: 1,
      addresses: EMPTY_BYTES,
      ...fields,
    };
    return this.send((writer) => encodeHello(writer, hello), 1, clock);
  }

  /** The messages that the member has sent on this connection so far. */
  heard(): PlainMessage[] {
    const { received } = this.#connection;
    for (; this.#read < received.length; this.#read++)
      this.#parser.push(received[this.#read] ?? new Uint8Array(0));
    return this.#recorder.messages;
  }

  get names(): string[] {
    return this.heard().map(({ name }) => name);
  }

  get refusal(): string {
    const refusal = this.heard().find(({ name }) => name === "refuse");
    return refusal === undefined
      ? ""
      : `${String(refusal.fields["code"])}: ${String(refusal.fields["text"])}`;
  }

  get open(): boolean {
    return this.member.transport.ends.get(this.#connection.id)?.open ?? false;
  }
}

/** Starts member 2 of a three-member topology, with the other two absent. */
export function aloneMember2(options: Partial<TestMemberOptions> = {}): TestMember {
  return new World(5).start(2, { topology: topologyOf([1, 2, 3]), ...options });
}

/** The text of the first event called `name` that the member logged; "" if there is none. */
export function textOf(member: TestMember, name: string): string {
  return member.told.find((told) => told.name === name)?.text ?? "";
}
