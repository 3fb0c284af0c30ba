/** Asks a peer what its directory knows about forgetting (`ForgetClocks`). */
import { type Bytes, EMPTY_BYTES } from "../base/bytes.ts";
import type { OutcomeCode } from "../base/outcome.ts";
import type { MemberId } from "../model/member.ts";
import { PeerOperation, type OperationParts } from "../replica/operation.ts";
import type { Peers } from "../replica/peers.ts";
import { encodeTree } from "../wire/encode-trees.ts";
import { ForgetClocks } from "./forget-clocks.ts";
import type { ForgetServer } from "./forget-server.ts";
import { FORGOTTEN } from "../antientropy/tree-parts.ts";

export interface OrderFetchParts extends OperationParts {
  readonly peers: Peers;
}

const ANSWER_MS = 10_000;

export class OrderFetch extends PeerOperation<OrderFetchParts> {
  #ended: ((code: OutcomeCode, clocks: ForgetClocks | null) => void) | null;

  /** `ended`: once, with the clocks if the code is `OK`. */
  constructor(
    parts: OrderFetchParts,
    peer: MemberId,
    ended: (code: OutcomeCode, clocks: ForgetClocks | null) => void,
  ) {
    super(parts, peer);
    this.#ended = ended;
  }

  start(): void {
    this.register();
    this.parts.timers.after(this, ANSWER_MS);
    const writer = this.parts.peers.writer(this.peer, "bulk");
    if (writer === null) this.end("QUORUM");
    else encodeTree(writer, this.id, this.deadlineClock(ANSWER_MS), FORGOTTEN, [0], EMPTY_BYTES);
  }

  override onTreeReply(peer: MemberId, code: OutcomeCode, _next: Bytes, bytes: Bytes): void {
    if (peer !== this.peer) return;
    const clocks = code === "OK" ? ForgetClocks.decode(bytes) : null;
    this.end(code === "OK" && clocks === null ? "CORRUPT" : code, clocks);
  }

  protected override end(code: OutcomeCode, clocks: ForgetClocks | null = null): void {
    const ended = this.#ended;
    this.#ended = null;
    this.retire();
    ended?.(code, clocks);
  }
}

/**
 * A member that takes over data from a peer takes over the peer's orders first. Otherwise nobody would recognise an outdated copy
 * once the members that were there at the time have left. `ended` with `OK`: the orders are on disk.
 */
export function learnOrders(
  parts: OrderFetchParts,
  server: ForgetServer,
  peer: MemberId,
  ended: (code: OutcomeCode) => void,
): void {
  new OrderFetch(parts, peer, (code, clocks) => {
    if (clocks === null) ended(code);
    else if (!server.isLoaded) ended("LOADING");
    else {
      server.clocks.learn(clocks);
      server.save(() => ended("OK"));
    }
  }).start();
}
