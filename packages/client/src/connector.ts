/** Opens the sockets of ioredis, whose own connector passes on too few options to override Node's defaults. */
import { type Socket, connect, isIP } from "node:net";
import { type ConnectionOptions, connect as connectTls } from "node:tls";
import { AbstractConnector } from "ioredis";

/** The wait for each address of a host name. Node's default of 250 ms abandons the only working address of a distant member. */
const ADDRESS_ATTEMPT_MS = 1_000;

export function connectorTo(
  { host, port }: { readonly host: string; readonly port: number },
  tls: ConnectionOptions | undefined,
): new () => AbstractConnector {
  const options = { host, port, autoSelectFamilyAttemptTimeout: ADDRESS_ATTEMPT_MS };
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
