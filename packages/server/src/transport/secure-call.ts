/** Calls another member by TLS. Whether it is the one that was meant is for core to say, which knows the names. */
import { connect, type TLSSocket } from "node:tls";
import type { LookupFunction } from "node:net";
import { addressText, type Address } from "@kvorum/core";
import { certifiedNames } from "../tls/certified-name.ts";
import type { Certificates } from "../tls/certificates.ts";
import { reasonOf, rejectionOf } from "../tls/reasons.ts";

export interface SecureCall {
  readonly certificates: Certificates;
  readonly address: Address;
  readonly lookup: LookupFunction;
  readonly msMax: number;
  readonly onUp: (socket: TLSSocket, certified: readonly string[]) => void;
  /** Once, if it does not come up. `isPlain`: the other side has hung up as one does that does not speak TLS. */
  readonly onFailed: (reason: string, isPlain: boolean) => void;
}

const NO_MEMBER = "its certificate is not that of a member of this cluster";

export function callSecurely(call: SecureCall): TLSSocket {
  const { certificates, address, msMax, onUp, onFailed } = call;
  const { cluster } = certificates.identity;
  let reason = "closed before it was up";
  let isConnected = false;
  let isPlain = false;
  let isUp = false;
  const socket = connect({
    ...address,
    lookup: call.lookup,
    secureContext: certificates.context,
    // Members are known by the names that the cluster has given them, not by those of their machines.
    servername: "",
    checkServerIdentity: (_host, { subjectaltname }) =>
      certifiedNames(subjectaltname, cluster, "member").length === 0 ? new Error(NO_MEMBER) : undefined,
  });
  const timer = setTimeout(() => {
    reason = `no secure connection to ${addressText(address)} within ${msMax} ms`;
    socket.destroy();
  }, msMax);
  socket.once("connect", () => (isConnected = true));
  socket.on("error", (error: NodeJS.ErrnoException) => {
    // Of a name with several addresses, each has failed in its own way.
    reason =
      error instanceof AggregateError
        ? error.errors.map(String).join("; ")
        : (rejectionOf(socket) ?? reasonOf(error));
    isPlain = isConnected && error.code === "ECONNRESET";
  });
  socket.once("secureConnect", () => {
    isUp = true;
    clearTimeout(timer);
    onUp(socket, certifiedNames(socket.getPeerCertificate().subjectaltname, cluster, "member"));
  });
  socket.once("close", () => {
    clearTimeout(timer);
    if (!isUp) onFailed(reason, isPlain);
  });
  return socket;
}
