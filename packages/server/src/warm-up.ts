/**
 * Warms a starting member up before it takes clients (ADR 94). V8 optimizes only code that has run often, so the first second of
 * requests would take fifty times as long as later ones. The member therefore sends itself real requests, through a frontend of its
 * own, its peers and its journal. They use a fixed set of keys in the system namespace, which no client, backup or feed sees.
 */
import { once } from "node:events";
import { type Socket, connect } from "node:net";
import { SYSTEM_NAMESPACE, WARM_UP_PREFIX } from "@kvorum/core";
import { type Words, encoded } from "./http/gate-client.ts";
import { ErrorReply, ReplyReader } from "./resp/protocol/reply-reader.ts";
import { RespServer, type RespServerOptions } from "./resp/server.ts";

const LOOPBACK = "127.0.0.1";
const REQUESTS = 15_000;
const WARM_UP_MS_MAX = 6_000;
const KEYS = 250;
const VALUE = "v".repeat(256);

const keyOf = (kind: string, keys: number): string =>
  `${WARM_UP_PREFIX}${kind}:${Math.floor(Math.random() * keys)}`;

/** Half of the reads find no value. */
function plain(number: number): Words {
  return number % 2 === 0 ? ["GET", keyOf("string", 2 * KEYS)] : ["SET", keyOf("string", KEYS), VALUE];
}

function conditional(number: number): Words {
  return number % 2 === 0 ? ["INCR", keyOf("counter", 20)] : ["HSET", keyOf("hash", 20), "f", `${number}`];
}

/** Conditional writes have their own connections, because they may have to wait for other regions. */
const CLIENTS = [plain, plain, plain, plain, plain, plain, conditional, conditional];

export class WarmUp {
  /** A separate frontend, so that the statistics and the slow log show only the requests of clients. */
  readonly #server: RespServer;
  #sockets: readonly Socket[] = [];
  #answered = 0;

  constructor(options: RespServerOptions) {
    this.#server = new RespServer({
      ...options,
      namespace: SYSTEM_NAMESPACE,
      slowRequestMs: 0,
      // This frontend asks for no password, so no other process may use it.
      door: (onClient) => ({
        accept: (socket) => (this.#isOwn(socket) ? onClient(socket) : socket.destroy()),
        close: () => undefined,
      }),
    });
  }

  flush(): void {
    if (this.#sockets.length > 0) this.#server.flush();
  }

  /** Resolves to the number of requests that succeeded. A connection gives up at its first error, such as that of a full disk. */
  async run(isStopAsked: () => boolean): Promise<number> {
    const port = await this.#server.listen(LOOPBACK, 0);
    const end = (): void => this.#sockets.forEach((socket) => socket.destroy());
    const timer = setTimeout(end, WARM_UP_MS_MAX);
    this.#sockets = CLIENTS.map((commandOf) => {
      const [socket, reader] = [connect({ host: LOOPBACK, port, noDelay: true }), new ReplyReader()];
      socket.write(encoded(commandOf(0)));
      return socket.on("data", (chunk: Buffer) => {
        for (const reply of reader.push(chunk))
          if (reply instanceof ErrorReply) socket.destroy();
          else if (++this.#answered >= REQUESTS || isStopAsked()) end();
          else socket.write(encoded(commandOf(this.#answered)));
      });
    });
    await Promise.allSettled(this.#sockets.map((socket) => once(socket, "close")));
    clearTimeout(timer);
    await this.#server.close(0);
    this.#sockets = [];
    return this.#answered;
  }

  #isOwn({ remoteAddress, remotePort }: Socket): boolean {
    return this.#sockets.some(
      (own) => !own.destroyed && own.localAddress === remoteAddress && own.localPort === remotePort,
    );
  }
}
