import type { Server } from "node:net";
import { assert } from "@kvorum/core";

/** The port on which a TCP server listens. */
export function portOf(server: Server): number {
  const address = server.address();
  assert(address !== null && typeof address === "object", "a listening server has an address");
  return address.port;
}
