/**
 * Dials a peer over TLS and checks that it is a member of this cluster. Core, which knows the members' names, checks
 * that it is the intended one.
 */
import { connect, type TLSSocket } from "node:tls";
import type { LookupFunction } from "node:net";
import { addressText, type Address, type PeerCertificate } from "@kvorum/core";
import { certifiedNames, memberCertificateOf } from "../tls/certified-name.ts";
import type { Certificates } from "../tls/certificates.ts";
import { reasonOf, rejectionOf } from "../tls/reasons.ts";

export interface TlsDialOptions {
  readonly certificates: Certificates;
  readonly address: Address;
  readonly lookup: LookupFunction;
  readonly msMax: number;
  readonly onUp: (socket: TLSSocket, certificate: PeerCertificate) => void;
  /** Called once if the connection fails. `isPlain` means that the peer reset the connection, as a member without TLS does. */
  readonly onFailed: (reason: string, isPlain: boolean) => void;
}

const NO_MEMBER = "the remote certificate does not belong to a member of this cluster";

export function dialTls(options: TlsDialOptions): TLSSocket {
  const { certificates, address, msMax, onUp, onFailed } = options;
  const { cluster } = certificates.identity;
  let reason = "closed before the connection was established";
  let isConnected = false;
  let isPlain = false;
  let isUp = false;
  const socket = connect({
    ...address,
    lookup: options.lookup,
    secureContext: certificates.context,
    // Verify the member name in the certificate instead of the host name, because members can move between machines (ADR 29).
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
    // A host name with several addresses fails with an `AggregateError` that has one error per address.
    reason =
      error instanceof AggregateError
        ? error.errors.map(String).join("; ")
        : (rejectionOf(socket) ?? reasonOf(error));
    isPlain = isConnected && error.code === "ECONNRESET";
  });
  socket.once("secureConnect", () => {
    isUp = true;
    clearTimeout(timer);
    certificates.track(socket);
    onUp(socket, memberCertificateOf(socket, cluster));
  });
  socket.once("close", () => {
    clearTimeout(timer);
    if (!isUp) onFailed(reason, isPlain);
  });
  return socket;
}
