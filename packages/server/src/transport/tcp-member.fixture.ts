/** A test member that has only the peer links, over real sockets, and records the messages and events that it receives. */
import { eventually } from "@kvorum/testkit";
import {
  type Address,
  DEFAULT_LIMITS,
  type EventFields,
  type EventLevel,
  type MemberId,
  type Topology,
  type Transport,
} from "@kvorum/core";
import {
  AddressBook,
  HybridClock,
  LiveTopology,
  type MessageHandler,
  type PeerEvents,
  PeerLinks,
  Timers,
  encodeRead,
  encodeReplicate,
} from "@kvorum/core/testing";
import type { Certificates } from "../tls/certificates.ts";
import { systemClock } from "../environment/system-clock.ts";
import { SystemRandom } from "../environment/system-random.ts";
import { TimerAlarm } from "../environment/timer-alarm.ts";
import { TEST_SECRET } from "./secret-proof.fixture.ts";
import { TcpTransport } from "./tcp-transport.ts";
import { Turn } from "./turn.ts";

const nothing = (): void => undefined;

export interface TcpMemberOptions {
  readonly topology: Topology;
  readonly addresses: Map<MemberId, Address>;
  readonly overrides?: ReadonlyMap<MemberId, Address>;
  readonly certificates?: Certificates;
  /** The cluster secret; `TEST_SECRET` by default. Null to allow only TLS links. */
  readonly secret?: Buffer | null;
}

export class TcpMember implements MessageHandler, PeerEvents {
  readonly id: MemberId;
  readonly transport: TcpTransport;
  readonly turn: Turn;
  readonly links: PeerLinks;
  /** Ids of the received READ messages, in order of arrival. */
  readonly reads: number[] = [];
  /** Length and checksum of the record in each received REPLICATE message. */
  readonly records: { length: number; sum: number }[] = [];
  /** The peer's id for each time that a bulk link went down. */
  readonly bulkDowns: MemberId[] = [];
  readonly peerEvents: string[] = [];
  readonly texts: string[] = [];
  readonly failures: unknown[] = [];
  readonly onBehind = nothing;
  readonly onTopology = (): "other" => "other";
  readonly onPeerForgot = nothing;
  readonly onHint = nothing;
  readonly onKeepHint = nothing;
  readonly onKeepForRegions = nothing;
  readonly onProbe = nothing;
  readonly onProbed = nothing;
  readonly onReplicated = nothing;
  readonly onReadReply = nothing;
  readonly onWrite = nothing;
  readonly onWritten = nothing;
  readonly onCount = nothing;
  readonly onCounted = nothing;
  readonly onScan = nothing;
  readonly onScanned = nothing;
  readonly onCall = nothing;
  readonly onCallReply = nothing;
  readonly onPrepare = nothing;
  readonly onPrepared = nothing;
  readonly onAccept = nothing;
  readonly onAccepted = nothing;
  readonly onConditional = nothing;
  readonly onConditionalDone = nothing;
  readonly #alarm: TimerAlarm;
  readonly addresses: Map<MemberId, Address>;

  constructor(id: MemberId, options: TcpMemberOptions) {
    const { topology, addresses, overrides = new Map(), certificates = null, secret = TEST_SECRET } = options;
    this.id = id;
    this.addresses = addresses;
    this.turn = new Turn((error) => this.failures.push(error));
    const onRefused = (reason: string): void => void this.texts.push(`refused: ${reason}`);
    this.transport = new TcpTransport({ turn: this.turn, secret, certificates, overrides, onRefused });
    const ring = (): void => {
      timers.onAlarm();
      this.turn.arm();
    };
    this.#alarm = new TimerAlarm(systemClock, ring);
    const timers = new Timers(systemClock, this.#alarm);
    const live = new LiveTopology(topology);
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
      events: {
        event: (_level: EventLevel, name: string, text: string, _fields: EventFields) =>
          void this.texts.push(`${name}: ${text}`),
        fatal: (code: string, text: string) => void this.texts.push(`fatal ${code}: ${text}`),
      },
      memory: {
        ceiling: 0,
        directoryId: id,
        heard: new Map(),
        directoryIds: new Map(),
        rounds: new Map(),
        isRecovering: false,
        isEmpty: false,
        clusterId: 1,
        recoveredLastId: 0,
        formerDirectoryIds: [],
        acceptorFloor: 0,
      },
      startRound: 0,
      syncedRound: () => 0,
      disk: { isStalled: false, onBeat: () => undefined },
      handler: this,
      peerEvents: this,
    });
    this.transport.attach(this.links);
    this.turn.add(() => this.links.onTurnEnd());
    this.turn.add(() => this.transport.flush());
  }

  /** Wraps the transport to dial the addresses in `addresses`. The system chooses the ports, so those in the topology are wrong. */
  #byAddress(): Transport {
    const { transport } = this;
    return {
      dial: (peer, lane, configured) => transport.dial(peer, lane, this.addresses.get(peer) ?? configured),
      writer: (link) => transport.writer(link),
      close: (link) => transport.close(link),
    };
  }

  /** Listens on `port`, or on a free port if it is 0, and records the address in `addresses`. */
  async listen(port = 0): Promise<Address> {
    const address = await this.transport.listen({ host: "127.0.0.1", port });
    this.addresses.set(this.id, address);
    return address;
  }

  start(): void {
    this.links.start();
    this.turn.arm();
  }

  /** Closes all sockets at once, as if the process had exited. */
  async stop(): Promise<void> {
    this.#alarm.stop();
    await this.transport.stop();
  }

  /** Sends up to `count` READ messages in one turn, with ids starting at `from`. Returns how many the link accepted. */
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
    await eventually(() => {
      if (this.links.state(peer) !== state) {
        const { id, links } = this;
        throw new Error(`to ${id} member ${peer} is ${links.state(peer)}: ${links.reason(peer)}`);
      }
    });
  }

  onRead(_peer: MemberId, id: number): void {
    this.reads.push(id);
  }

  onReplicate(
    _peer: MemberId,
    _id: number,
    _deadline: number,
    _fsync: boolean,
    _overwrite: boolean,
    _key: Uint8Array,
    record: Uint8Array,
  ): void {
    this.records.push({ length: record.length, sum: record.reduce((sum, byte) => (sum * 31 + byte) | 0, 0) });
  }

  onPeerUp(peer: MemberId): void {
    this.peerEvents.push(`up ${peer}`);
  }

  onPeerDown(peer: MemberId): void {
    this.peerEvents.push(`down ${peer}`);
  }

  onBulkDown(peer: MemberId): void {
    this.bulkDowns.push(peer);
  }

  onSuspect(): void {
    // Ignore suspicions: two members share this process with the test, so their replies can be arbitrarily slow.
  }
}
