/** The ioredis connection beneath this client and the `kvorum` command. Not a public interface. */
import { type Socket, connect, isIP } from "node:net";
import { type ConnectionOptions, connect as connectTls } from "node:tls";
import { AbstractConnector, Redis, type RedisOptions } from "ioredis";
import { NameLookup } from "./name-lookup.ts";

/** Remembers resolved addresses, so that a slow name server delays only the first connection. */
export const names = new NameLookup();

interface Address {
  readonly host: string;
  readonly port: number;
}

export type SingleConnection = Redis<"legacy" | "resp3">;

/**
 * Creates a connection that never reconnects, queues or resends, so that a write is sent at most once. The
 * caller opens it with `connect()`, and enforces all timeouts.
 */
export function singleConnection(
  address: Address,
  options: Pick<RedisOptions, "tls" | "username" | "password" | "protocol">,
): SingleConnection {
  return new Redis({
    ...options,
    replyMapping: options.protocol === 2 ? "legacy" : "resp3",
    Connector: connectorTo(address, options.tls),
    lazyConnect: true,
    retryStrategy: null,
    enableOfflineQueue: false,
    autoResendUnfulfilledCommands: false,
    enableReadyCheck: false,
    disableClientInfo: true,
    connectTimeout: 0,
  });
}

/** The connector of ioredis passes on too few options to override Node's defaults. */
function connectorTo(
  { host, port }: Address,
  tls: ConnectionOptions | undefined,
): new () => AbstractConnector {
  const options = { host, port, ...names.connectOptions };
  // Node sends no server name (SNI) by default, but proxies route by it.
  const servername = isIP(host) === 0 ? host : "";
  return class extends AbstractConnector {
    constructor() {
      super(0);
    }

    override connect(): Promise<Socket> {
      return new Promise((resolve) => {
        const socket = tls ? connectTls({ ...options, servername, ...tls }) : connect(options);
        this.stream = socket.once("error", (error: Error) => (this.firstError = error));
        resolve(socket);
      });
    }
  };
}
