/** What a link hears from the other end about itself. */
import type { Bytes } from "../base/bytes.ts";
import type { MemberId } from "../model/member.ts";
import type { Hello } from "./messages.ts";

/** One link, as the decoder sees it: who is at the other end, and what it says about the link itself. */
export interface LinkHandler {
  /** Who is at the other end; 0 while it has not said so. */
  readonly peer: MemberId;
  /** Both sides have agreed to talk, so requests and replies are let through. */
  readonly up: boolean;
  /** False as soon as the link is being closed; the rest of a frame is then dropped. */
  readonly open: boolean;
  onHello(hello: Hello): void;
  /** A HELLO that cannot be read, of a release whose newest protocol is this. Without this method it counts as malformed. */
  onOtherProtocol?(protocol: number): void;
  /** The sender's canonical topology text (UTF-8), since the digests differ. */
  onTopology(text: Bytes): void;
  /** The other side will not talk, and closes. `code` is stable, `text` is for people. */
  onRefuse(code: string, text: string): void;
  /** Where members can be reached, as `AddressBook` writes it. */
  onAddresses(rows: Bytes): void;
  /**
   * `echo` comes back as it is. `minted`: the highest clock the sender has minted since it started; 0: none.
   * `isStalled`: the sender's disk does not answer.
   */
  onPing(echo: number, minted: number, isStalled: boolean): void;
  onPong(echo: number, minted: number): void;
  /** The sender is about to stop: ask it nothing new. */
  onLeave(): void;
  /** The sender has heard that, and what it asked before has come in. */
  onLeaveReply(): void;
}
