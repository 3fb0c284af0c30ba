/**
 * A TLS handshake in memory, as two members would make it. Only a handshake finds all that OpenSSL demands of a certificate:
 * a chain to an authority, periods of validity, key usages, key sizes.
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

export type Trial =
  /** `endsMs`: when the first certificate of the chain ends, its authority included; ms since 1970. */
  | { readonly ok: true; readonly endsMs: number }
  /** `role`: in which the certificate failed. `code`: OpenSSL's, such as `INVALID_PURPOSE`, or its words. */
  | { readonly ok: false; readonly role: "server" | "client"; readonly code: string };

/** Shakes hands with itself: both ends show `options.cert`, and verify the other end against `options.ca`. */
export async function tryHandshake(options: SecureContextOptions): Promise<Trial> {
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
    return { ok: true, endsMs: chainEndsMs(caller.getPeerCertificate(true)) };
  } catch (error) {
    return { ok: false, role: "server", code: error instanceof Error ? reasonOf(error) : String(error) };
  } finally {
    for (const each of [caller, near, far]) each.destroy();
  }
}

function chainEndsMs(certificate: DetailedPeerCertificate): number {
  // An authority is its own issuer.
  const chain = new Set([certificate]);
  for (const { issuerCertificate } of chain) if (issuerCertificate) chain.add(issuerCertificate);
  return Math.min(...[...chain].map(({ valid_to }) => Date.parse(valid_to)));
}
