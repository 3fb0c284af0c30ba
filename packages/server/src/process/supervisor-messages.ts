/** Messages from a supervisor to a member, over their IPC channel. */
import { isIP } from "node:net";
import type { Address, MemberId } from "@kvorum/core";

export interface SetDialAddress {
  readonly kind: "set-dial-address";
  readonly peer: MemberId;
  /** The address to dial `peer` at from now on, where the supervisor runs a proxy. */
  readonly address: Address;
}

/** Validates an IPC message. Null if it is not a known supervisor message. */
function parseSupervisorMessage(message: unknown): SetDialAddress | null {
  if (typeof message !== "object" || message === null) return null;
  if (!(
    "kind" in message &&
    message.kind === "set-dial-address" &&
    "peer" in message &&
    "address" in message
  ))
    return null;
  const { peer, address } = message;
  if (typeof peer !== "number" || typeof address !== "object" || address === null) return null;
  if (!("host" in address && "port" in address)) return null;
  const { host, port } = address;
  if (typeof host !== "string" || isIP(host) === 0 || typeof port !== "number") return null;
  return { kind: "set-dial-address", peer, address: { host, port } };
}

/** Buffers a supervisor's messages from process start, until the member runs and `follow` is called. */
export class SupervisorMessages {
  readonly #waiting: SetDialAddress[] = [];
  #follow: ((parsed: SetDialAddress) => void) | null = null;

  constructor(channel: { on(event: "message", listener: (message: unknown) => void): unknown }) {
    channel.on("message", (message) => {
      const parsed = parseSupervisorMessage(message);
      if (parsed === null) return;
      if (this.#follow === null) this.#waiting.push(parsed);
      else this.#follow(parsed);
    });
  }

  follow(act: (parsed: SetDialAddress) => void): void {
    this.#follow = act;
    for (const parsed of this.#waiting.splice(0)) act(parsed);
  }
}
