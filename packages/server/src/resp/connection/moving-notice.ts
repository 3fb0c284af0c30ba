/**
 * The `MOVING` push message, with which Redis Software sends a client to another address before maintenance. node-redis
 * then connects to that address, waits for its last replies on the old connection, and loses no request.
 */
import { addressText, type Address, type Bytes } from "@kvorum/core";

/** Time that the client is given to move. */
const MOVE_SECONDS = 1;

/**
 * Encodes the `MOVING` message. If `to` is null, the client reconnects to the address it already knows, after half of
 * `MOVE_SECONDS`.
 */
export function movingNotice(to: Address | null): Bytes {
  const address = to === null ? "" : addressText(to);
  const target = to === null ? "_" : `$${address.length}\r\n${address}`;
  return Buffer.from(`>4\r\n$6\r\nMOVING\r\n:1\r\n:${MOVE_SECONDS}\r\n${target}\r\n`, "latin1");
}
