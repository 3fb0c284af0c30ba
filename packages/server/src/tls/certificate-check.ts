/** Reads the certificate files of a member, and checks that other members could accept them. */
import { X509Certificate, constants } from "node:crypto";
import {
  createSecureContext,
  type SecureContext,
  type SecureContextOptions,
  type TLSSocket,
  connect,
  createServer,
  type DetailedPeerCertificate,
} from "node:tls";
import { duplexPair } from "node:stream";
import type { TlsConfig } from "../config/tls-config.ts";
import { unreadableFile } from "../config/unreadable-file.ts";
import { readText } from "../files/text.ts";
import { certifiedNames, uriOf } from "./certified-name.ts";
import { reasonOf } from "./reasons.ts";

/** Prefer AES-128, which is cheaper than the default, AES-256. The last two suites are for TLS 1.2. */
const CIPHERS = [
  "TLS_AES_128_GCM_SHA256",
  "TLS_AES_256_GCM_SHA384",
  "TLS_CHACHA20_POLY1305_SHA256",
  "ECDHE-ECDSA-AES128-GCM-SHA256",
  "ECDHE-RSA-AES128-GCM-SHA256",
].join(":");

/** The advice is to copy, because `kvorum certs create` without `ca.key` would create a second CA. */
const COPY =
  "copy it from the machine where the cluster's certificates were created (kvorum certs create); look in the directory that contains ca.key";
export const RENEW =
  "renew it on the machine that has ca.key (kvorum certs create --renew), and copy the new files here";

export interface Identity {
  readonly cluster: string;
  readonly member: string;
}

export interface Pems {
  readonly ca: string;
  readonly cert: string;
  readonly key: string;
}

export interface Checked {
  readonly pems: Pems;
  readonly options: SecureContextOptions;
  readonly context: SecureContext;
  /** Earliest expiry time in the certificate's chain, as Unix time in ms. */
  readonly expiresMs: number;
}

/** Reads the three PEM files. Throws an `Error` that tells the operator what to do. */
export function readPems({ ca, cert, key }: TlsConfig): Pems {
  return { ca: read(ca), cert: read(cert), key: read(key) };
}

/**
 * Checks that `pems` is a valid certificate for this member. `files` supplies the paths for error messages.
 * Rejects with an `Error` that tells the operator what to do.
 */
export async function checkPems(
  pems: Pems,
  files: TlsConfig,
  { cluster, member }: Identity,
): Promise<Checked> {
  const options = optionsOf(pems);
  parse(() => new X509Certificate(pems.ca), `${files.ca} contains no PEM certificate`, COPY);
  const [own, context] = parse(
    () =>
      [new X509Certificate(pems.cert), createSecureContext({ ...options, minVersion: "TLSv1.3" })] as const,
    `${files.cert} and ${files.key} are not a matching PEM certificate and key`,
    "copy both files again",
  );
  if (!certifiedNames(own.subjectAltName, cluster, "member").includes(member))
    throw new Error(
      `${files.cert} is not the certificate of this member, which must have the subject alternative name URI:${uriOf(cluster, "member", member)}; ${COPY}`,
    );
  if (Date.parse(own.validTo) <= Date.now())
    throw new Error(`the certificate ${files.cert} has expired (${own.validTo}); ${RENEW}`);
  const trial = await tryHandshake(options);
  if (!trial.ok) throw new Error(failureText(trial, files));
  return { pems, options, context, expiresMs: trial.expiresMs };
}

/** Whether a member that trusts the CA certificates `ca` would accept the certificate in `pems`. */
export async function isTrusted(pems: Pems, ca: string): Promise<boolean> {
  return (await tryHandshake(optionsOf({ ...pems, ca }))).ok;
}

export function authoritiesIn(ca: string): X509Certificate[] {
  const pems = ca.match(/-----BEGIN CERTIFICATE-----[^-]+-----END CERTIFICATE-----/g) ?? [];
  return pems.map((pem) => new X509Certificate(pem));
}

/** Whether a connection's certificate is signed by one of `authorities`, possibly through intermediates. */
export function isSignedBy(socket: TLSSocket, authorities: readonly X509Certificate[]): boolean {
  for (let link = socket.getPeerCertificate(true); ; link = link.issuerCertificate) {
    const certificate = new X509Certificate(link.raw);
    if (authorities.some(({ publicKey }) => certificate.verify(publicKey))) return true;
    if (!Object.hasOwn(link, "issuerCertificate") || link.issuerCertificate === link) return false;
    if (!certificate.verify(new X509Certificate(link.issuerCertificate.raw).publicKey)) return false;
  }
}

function optionsOf(pems: Pems): SecureContextOptions {
  return {
    ...pems,
    ciphers: CIPHERS,
    minVersion: "TLSv1.2",
    // Disable session tickets: a resumed session could outlive the certificate that it began with.
    secureOptions: constants.SSL_OP_NO_TICKET,
  };
}

function failureText(
  { role, code }: Extract<HandshakeResult, { ok: false }>,
  { ca, cert }: TlsConfig,
): string {
  if (code === "INVALID_PURPOSE")
    return `${cert} may not be used by a TLS ${role} (${code}); members act as both client and server, so use a certificate with both extended key usages, serverAuth and clientAuth`;
  if (code === "CERT_NOT_YET_VALID")
    return `${cert} or its CA is not valid yet (${code}); check this machine's clock`;
  if (code === "CERT_HAS_EXPIRED")
    return `a CA that signed ${cert} has expired (${code}); get a certificate from a valid CA`;
  if (/ISSUER|SIGNATURE|SELF_SIGNED/.test(code))
    return `${cert} is not signed by a CA in ${ca} (${code}); put the cluster's root CA into ${ca}, and intermediate certificates into ${cert}, after the member's certificate`;
  return `${cert} fails in a TLS handshake as the ${role} (${code}); get another certificate`;
}

function parse<T>(work: () => T, problem: string, next: string): T {
  try {
    return work();
  } catch (error) {
    const why = error instanceof Error ? error.message : String(error);
    throw new Error(`${problem} (${why}); ${next}`, { cause: error });
  }
}

function read(path: string): string {
  try {
    return readText(path);
  } catch (error) {
    throw new Error(unreadableFile(path, error, COPY), { cause: error });
  }
}

type HandshakeResult =
  /** `expiresMs` is the earliest expiry time in the chain, including the CA, as Unix time in ms. */
  | { readonly ok: true; readonly expiresMs: number }
  /** `role` is the side whose certificate failed. `code` is OpenSSL's code, or else its message. */
  | { readonly ok: false; readonly role: "server" | "client"; readonly code: string };

/**
 * Tests certificates with an in-memory TLS handshake, as between two members. Only a handshake checks
 * everything that OpenSSL requires: the chain to a CA, validity periods, key usages and key sizes.
 *
 * Runs a handshake in which both sides present `options.cert` and verify the other side against `options.ca`.
 */
async function tryHandshake(options: SecureContextOptions): Promise<HandshakeResult> {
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
