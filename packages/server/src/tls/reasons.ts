/** Why a TLS handshake has failed, in words for the log. */
import type { TLSSocket } from "node:tls";

/** OpenSSL's words without its numbers and places. */
export function reasonOf(error: Error): string {
  const [, words] = /:SSL routines:[^:]*:([^:]+):/.exec(error.message) ?? [];
  return words ?? error.message;
}

/**
 * Why this end has rejected the certificate of the other end; null if it has not. A listener needs this because Node reports
 * such a rejection only as "socket hang up".
 */
export function rejectionOf(socket: TLSSocket): string | null {
  // Node's types say Error; it is OpenSSL's code as a string, or null.
  const code: unknown = socket.authorizationError;
  if (typeof code !== "string" || !/^[A-Z_]+$/.test(code)) return null;
  return `this member does not accept its certificate (${code}); all certificates must be valid now, and signed by an authority in the ca.pem of every member`;
}
