/**
 * The push messages with which Redis Software announces maintenance, which kvorum sends before a planned
 * stop. The number after the name of a message lets a client recognize a duplicate.
 */
import { type Bytes, type MemberId, addressText } from "@kvorum/core";
import type { ClusterView } from "../../commands/session/cluster-view.ts";

/**
 * Gives a client one second to reconnect to the address that it was configured with. It waits for its last
 * replies on the old connection, and loses no request. The notice must not have an address, because that
 * would replace the configured one permanently.
 */
export const MOVING_NOTICE = Buffer.from(">4\r\n$6\r\nMOVING\r\n:1\r\n:1\r\n_\r\n", "latin1");

/**
 * Gives a cluster client a slot map without the member `self`. The client sends its waiting commands to the
 * new masters, and a standalone client ignores the notice. Null if no other member is available.
 */
export function slotsMigratedNotice(view: ClusterView, self: MemberId): Bytes | null {
  const others = view.alternatives();
  const [fallback] = others;
  const source = view.nodes().find(({ id }) => id === self);
  if (source === undefined || fallback === undefined) return null;
  const slots = new Map<string, string[]>();
  for (const { first, last, members } of view.ranges()) {
    const master = members.find(({ id }) => others.some((other) => other.id === id)) ?? fallback;
    const address = addressText(master.resp);
    slots.set(address, [...(slots.get(address) ?? []), `${first}-${last}`]);
  }
  const moves = [...slots].map(
    ([address, ranges]) => `*3\r\n${[addressText(source.resp), address, ranges.join()].map(bulk).join("")}`,
  );
  return Buffer.from(`>3\r\n${bulk("SMIGRATED")}:${Date.now()}\r\n*${moves.length}\r\n${moves.join("")}`);
}

function bulk(text: string): string {
  return `$${Buffer.byteLength(text)}\r\n${text}\r\n`;
}
