/** A test member that has only the peer links, over real sockets, and records the messages and events that it receives. */
import { randomInt } from "node:crypto";
import { eventually } from "@kvorum/testkit";
import { type Address, DEFAULT_LIMITS, type MemberId, type Transport } from "@kvorum/core";
import {
  AddressBook,
  encodeRead,
  encodeReplicate,
  HybridClock,
  LiveTopology,
  NEW_DIRECTORY_STATE,
  newRecorder,
  type PeerEvents,
  PeerLinks,
  Revocations,
  Timers,
  topologyOf,
} from "@kvorum/core/testing";
import { assert, onTestFinished } from "vitest";
import type { Certificates } from "../tls/certificates.ts";
import { systemClock } from "../environment/system-clock.ts";
import { SystemRandom } from "../environment/system-random.ts";
import { TimerAlarm } from "../environment/timer-alarm.ts";
import { TEST_SECRET } from "./secret-proof.fixture.ts";
import { TcpTransport } from "./tcp-transport.ts";
import { IterationScheduler } from "./iteration-scheduler.ts";

const nothing = (): void => undefined;

export interface TcpMemberOptions {
  readonly overrides?: ReadonlyMap<MemberId, Address>;
  readonly certificates?: Certificates;
  /** The cluster secret; `TEST_SECRET` by default. Null to allow only TLS links. */
  readonly secret?: Buffer | null;
}

/** Starts members 1 and 2. Their addresses are recorded in `addresses`. */
export async function startPair(
  first: TcpMemberOptions = {},
  second: TcpMemberOptions = {},
  addresses = new Map<MemberId, Address>(),
): Promise<[TcpMember, TcpMember]> {
  const [a, b] = [new TcpMember(1, addresses, first), new TcpMember(2, addresses, second)];
  for (const member of [a, b]) await member.listen();
  for (const member of [a, b]) member.start();
  return [a, b];
}

export async function linkedPair(...options: Parameters<typeof startPair>): Promise<[TcpMember, TcpMember]> {
  const [a, b] = await startPair(...options);
  await Promise.all([a.waitFor("up", 2), b.waitFor("up", 1)]);
  return [a, b];
}

export class TcpMember implements PeerEvents {
  readonly id: MemberId;
  readonly transport: TcpTransport;
  readonly iteration: IterationScheduler;
  readonly links: PeerLinks;
  /** IDs of the received READ messages, in order of arrival. */
  readonly reads: number[] = [];
  /** The record of each received REPLICATE message. */
  readonly records: Buffer[] = [];
  readonly peerEvents: string[] = [];
  readonly texts: string[] = [];
  readonly failures: unknown[] = [];
  readonly onBehind = nothing;
  readonly onRemoved = nothing;
  readonly onTopology = (): "other" => "other";
  readonly onPeerLostData = nothing;
  readonly onBulkDown = nothing;
  readonly #alarm: TimerAlarm;
  readonly addresses: Map<MemberId, Address>;

  constructor(id: MemberId, addresses: Map<MemberId, Address>, options: TcpMemberOptions = {}) {
    const { overrides = new Map(), certificates = null, secret = TEST_SECRET } = options;
    this.id = id;
    this.addresses = addresses;
    this.iteration = new IterationScheduler((error) => this.failures.push(error));
    const onRefused = (reason: string): void => void this.texts.push(`refused: ${reason}`);
    this.transport = new TcpTransport({
      iteration: this.iteration,
      secret,
      certificates,
      overrides,
      onRefused,
    });
    const ring = (): void => {
      timers.onAlarm();
      this.iteration.arm();
    };
    this.#alarm = new TimerAlarm(systemClock, ring);
    const timers = new Timers(systemClock, this.#alarm);
    const live = new LiveTopology(topologyOf([1, 2]));
    this.links = new PeerLinks({
      self: id,
      topology: live,
      limits: DEFAULT_LIMITS,
      clock: systemClock,
      hlc: new HybridClock(systemClock, DEFAULT_LIMITS.maxClockDriftMs, 0),
      timers,
      random: new SystemRandom(),
      transport: this.#byAddress(),
      addresses: new AddressBook({ self: id, topology: live, stored: null, save: nothing }),
      revocations: new Revocations(live, null, nothing),
      abandoned: { load: nothing, save: nothing },
      events: {
        event: (_level, name, text) => void this.texts.push(`${name}: ${text}`),
        fatal: (code: string, text: string) => void this.texts.push(`fatal ${code}: ${text}`),
      },
      memory: { ...NEW_DIRECTORY_STATE, directoryId: id, clusterId: 1, isRecovering: false, isEmpty: false },
      session: randomInt(1, 2 ** 48),
      starts: [],
      syncedCommit: () => 0,
      isDiskFull: () => false,
      disk: { isStalled: false, onBeat: () => undefined },
      handler: {
        ...newRecorder(),
        onRead: (_peer, read) => void this.reads.push(read),
        onReplicate: (_peer, _id, _deadline, _fsync, _overwrite, _key, record) =>
          void this.records.push(Buffer.from(record)),
      },
      peerEvents: this,
    });
    this.transport.attach(this.links);
    this.iteration.add(() => this.links.onIterationEnd());
    this.iteration.add(() => this.transport.flush());
    onTestFinished(() => this.stop());
  }

  get address(): Address {
    return this.addresses.get(this.id) ?? assert.fail("the member does not listen");
  }

  /** Wraps the transport to dial the addresses in `addresses`. The system chooses the ports, so those in the topology are wrong. */
  #byAddress(): Transport {
    const { transport } = this;
    return {
      dial: (peer, channel, configured) =>
        transport.dial(peer, channel, this.addresses.get(peer) ?? configured),
      writer: (link) => transport.writer(link),
      close: (link) => transport.close(link),
    };
  }

  /** Listens on `port`, or on a free port if it is 0, and records the address in `addresses`. */
  async listen(port = 0): Promise<void> {
    this.addresses.set(this.id, await this.transport.listen({ host: "127.0.0.1", port }));
  }

  start(): void {
    this.links.start();
    this.iteration.arm();
  }

  /** Closes all sockets at once, as if the process had exited. */
  async stop(): Promise<void> {
    this.#alarm.stop();
    await this.transport.stop();
  }

  /** Sends up to `count` READ messages in one iteration, with IDs starting at `from`. Returns how many the link accepted. */
  sendReads(to: MemberId, from: number, count: number): number {
    const key = new Uint8Array(40);
    let sent = 0;
    for (; sent < count; sent++) {
      const writer = this.links.writer(to, "foreground");
      if (writer === null) break;
      encodeRead(writer, from + sent, 1, true, key);
    }
    return sent;
  }

  sendRecord(to: MemberId, record: Uint8Array): boolean {
    const writer = this.links.writer(to, record.length >= 65_536 ? "bulk" : "foreground");
    if (writer === null) return false;
    encodeReplicate(writer, 1, 1, true, false, new Uint8Array([1]), record);
    return true;
  }

  async waitFor(state: string, peer: MemberId): Promise<void> {
    await eventually(() => assert.equal(this.links.state(peer), state, this.links.reason(peer)));
  }

  onPeerUp(peer: MemberId): void {
    this.peerEvents.push(`up ${peer}`);
  }

  onPeerDown(peer: MemberId): void {
    this.peerEvents.push(`down ${peer}`);
  }

  onSuspect(): void {
    // Ignore suspicions: two members share this process with the test, so their replies can be arbitrarily slow.
  }
}
