/** What histories are played against: a cluster in virtual time, real members, or a Redis server. */
import { replyEnd, request } from "../processes/raw-replies.fixture.ts";

export interface Site {
  /** How many members clients can connect to. */
  readonly members: number;
  /** After this long, every member agrees that a time to live of 1 ms has passed. */
  readonly expiryUs: number;
  /** A new connection to a member, from 1, that speaks RESP3. */
  connect(member: number): Line;
  /** A monotonic clock of all clients. */
  nowUs(): number;
  /** Ms since 1970, to within seconds of the members' clocks. */
  wallMs(): number;
  after(delayUs: number, then: () => void): void;
}

/** A client's end of a connection. Callbacks instead of promises, so that it also works in virtual time. */
export class Line {
  readonly #write: (bytes: Buffer) => void;
  readonly #waiting: ((reply: string) => void)[] = [];
  #received = "";

  constructor(write: (bytes: Buffer) => void) {
    this.#write = write;
  }

  /** Sends commands in one piece, as a pipeline. Each reply is given as it came, a character for each byte. */
  send(commands: readonly (readonly string[])[], onReply: (reply: string, index: number) => void): void {
    for (const index of commands.keys()) this.#waiting.push((reply) => onReply(reply, index));
    this.#write(Buffer.from(commands.map(request).join(""), "latin1"));
  }

  /** Takes what the server has sent, a character for each byte. */
  receive(text: string): void {
    this.#received += text;
    for (let end = replyEnd(this.#received, 0); end >= 0; end = replyEnd(this.#received, 0)) {
      const reply = this.#received.slice(0, end);
      this.#received = this.#received.slice(end);
      this.#waiting.shift()?.(reply);
    }
  }
}
