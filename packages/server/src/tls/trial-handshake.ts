/**
 * Tests certificates with an in-memory TLS handshake, as between two members. Only a handshake checks everything that
 * OpenSSL requires: the chain to a CA, validity periods, key usages and key sizes.
 */
import { duplexPair } from "node:stream";
import {
  connect,
  createServer,
  type DetailedPeerCertificate,
  type SecureContextOptions,
  type TLSSocket,
} from "node:tls";
import { reasonOf } from "./reasons.ts";

export type HandshakeResult =
  /** `expiresMs` is the earliest expiry time in the chain, including the CA, as Unix time in ms. */
  | { readonly ok: true; readonly expiresMs: number }
  /** `role` is the side whose certificate failed. `code` is OpenSSL's code, such as `INVALID_PURPOSE`, or its message. */
  | { readonly ok: false; readonly role: "server" | "client"; readonly code: string };

/** Runs a handshake in which both sides present `options.cert` and verify the other side against `options.ca`. */
export async function tryHandshake(options: SecureContextOptions): Promise<HandshakeResult> {
  const [near, far] = duplexPair();
  const both = { ...options, minVersion: "TLSv1.3", rejectUnauthorized: false } as const;
  const server = createServer({ ...both, requestCert: true });
  const accepted = new Promise<TLSSocket>((resolve, reject) => {
    server.on("secureConnection", (socket) => resolve(socket.on("error", reject)));
    server.on("tlsClientError", reject);
  });
  server.emit("connection", far);
  const caller = connect({ ...both, socket: near, checkServerIdentity: () => undefined });
  const connected = new Promise<void>((resolve, reject) => {
    caller.on("secureConnect", resolve).on("error", reject);
  });
  try {
    const [listener] = await Promise.all([accepted, connected]);
    if (!caller.authorized) return { ok: false, role: "server", code: String(caller.authorizationError) };
    if (!listener.authorized) return { ok: false, role: "client", code: String(listener.authorizationError) };
    return { ok: true, expiresMs: chainExpiresMs(caller.getPeerCertificate(true)) };
  } catch (error) {
    return { ok: false, role: "server", code: error instanceof Error ? reasonOf(error) : String(error) };
  } finally {
    for (const each of [caller, near, far]) each.destroy();
  }
}

function chainExpiresMs(certificate: DetailedPeerCertificate): number {
  // A root CA is its own issuer; collecting the chain in a set ends that cycle.
  const chain = new Set([certificate]);
  for (const { issuerCertificate } of chain) if (issuerCertificate) chain.add(issuerCertificate);
  return Math.min(...[...chain].map(({ valid_to }) => Date.parse(valid_to)));
}
