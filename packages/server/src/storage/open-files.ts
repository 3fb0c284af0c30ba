/**
 * Divides the process's limit of open files among the storage engine, the member's own files and links, and
 * connections. A member that cannot open a file must stop, so connections never get more than their share.
 *
 * The engine gets half. A read of a table file that is not open loads its whole index and filter first,
 * hundreds of kilobytes.
 */
import { readFileSync } from "node:fs";

/** The open-file limit assumed on systems without `/proc/self/limits`. */
const LIMIT_UNKNOWN = 1_024;
/** Cap on the engine's open files, because containers often have a limit of a billion. */
const FILES_MAX = 1_048_576;
/** Typical size of a table file: RocksDB's `target_file_size_base`. */
const FILE_BYTES = 64 * 1024 * 1024;
/** Warn at this fraction of the engine's open-file limit, before reads get slow. */
const WARNING_SHARE = 0.8;

/** An eighth of the limit, up to this many, is left for Node, the journal, and four links per peer. */
const OWN_FILES_MAX = 2_048;

export interface ConnectionLimits {
  /** RESP clients, and HTTP clients that have used the key API. */
  readonly clients: number;
  /** Clients beyond that limit that are being sent the error. */
  readonly rejecting: number;
  /** Other HTTP connections. */
  readonly httpUnauthenticated: number;
  /** Unfinished TLS handshakes, at each of the two client ports. */
  readonly handshakes: number;
  /** Unauthenticated connections on the peer port. The limit applies separately to TLS and plaintext. */
  readonly unauthenticatedPeers: number;
}

/** The engine may keep half of the process's limit open. `limits` is the text of `/proc/self/limits`. */
export function engineFilesMax(limits = ownLimits()): number {
  return Math.min(FILES_MAX, Math.floor((softLimitIn(limits) ?? LIMIT_UNKNOWN) / 2));
}

/** Lowers the `wanted` limits until they fit into the process's limit of open files, if that is known. */
export function fitConnections(wanted: ConnectionLimits, limits = ownLimits()): ConnectionLimits {
  const all = softLimitIn(limits);
  if (all === null) return wanted;
  // The six groups of connections that are not clients get an eighth of the limit together.
  const fit = (count: number): number => Math.max(1, Math.min(count, Math.floor(all / 48)));
  const rejecting = fit(wanted.rejecting);
  const httpUnauthenticated = fit(wanted.httpUnauthenticated);
  const handshakes = fit(wanted.handshakes);
  const unauthenticatedPeers = fit(wanted.unauthenticatedPeers);
  const own = Math.min(OWN_FILES_MAX, Math.floor(all / 8));
  const left =
    all -
    engineFilesMax(limits) -
    own -
    rejecting -
    httpUnauthenticated -
    2 * (handshakes + unauthenticatedPeers);
  return {
    clients: Math.max(1, Math.min(wanted.clients, left)),
    rejecting,
    httpUnauthenticated,
    handshakes,
    unauthenticatedPeers,
  };
}

function softLimitIn(limits: string): number | null {
  const soft = /^Max open files +(\d+)/m.exec(limits)?.[1];
  return soft === undefined ? null : Number(soft);
}

/** Warns if an engine of `engineBytes` is close to needing more than `filesMax` open files. */
export function openFilesWarning(engineBytes: number, filesMax: number): string | null {
  const files = Math.ceil(engineBytes / FILE_BYTES);
  if (files < WARNING_SHARE * filesMax) return null;
  return `the open file limit is too low: the storage engine has about ${files} files and is allowed to keep ${filesMax} open (half of the process limit). Reads become several times slower once files must be reopened; raise the open file limit (LimitNOFILE, ulimit -n) to at least ${4 * files} and restart the member`;
}

function ownLimits(): string {
  try {
    return readFileSync("/proc/self/limits", "latin1");
  } catch {
    return "";
  }
}
