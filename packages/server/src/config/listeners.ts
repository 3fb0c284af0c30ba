/**
 * Determines a member's listen addresses: its own entry under `members`, unless `listen` overrides it. A listener that
 * other machines can reach needs TLS and a password, except in a private network with `insecure: true`.
 */
import { addressText, type Address } from "@kvorum/core";
import type { FoundProblem } from "./issue-text.ts";
import type { Listeners } from "./member-config.ts";
import { reachOf, type Reach } from "./reach.ts";
import type { ConfigShape } from "./schema.ts";

type MemberShape = ConfigShape["members"][number];

/** An unsafe listener. `repair` identifies the fix: of several problems with the same fix, only the first is reported. */
export interface ListenerProblem extends FoundProblem {
  readonly repair: string;
}

export interface FoundListeners {
  readonly listen: Listeners;
  /** Whether other machines can reach any listener without TLS or without a password. */
  readonly isOpen: boolean;
  readonly problems: readonly ListenerProblem[];
}

export function listenersOf(shape: ConfigShape, self: MemberShape, hasPassword: boolean): FoundListeners {
  const { listen, insecure, tls } = shape;
  const lacks = [
    ...(tls?.mode === "require" ? [] : ["tls: {}"]),
    ...(hasPassword ? [] : ["passwordFile: FILE"]),
  ];
  const index = shape.members.indexOf(self);
  const problems: ListenerProblem[] = [];
  let isOpen = false;
  const one = (frontend: keyof Listeners): Address => {
    const own = listen[frontend];
    const { host, port } = own ?? self[frontend];
    const address = { host: own === undefined ? (listen.host ?? host) : host, port };
    const reach = reachOf(address.host);
    const isOpenHere = reach !== "loopback" && lacks.length > 0;
    isOpen ||= isOpenHere;
    if (isOpenHere && (reach === "public" || !insecure)) {
      const inherited = listen.host === undefined ? ["members", index, frontend] : ["listen", "host"];
      const path = own === undefined ? inherited : ["listen", frontend];
      const repair = reach === "public" ? path.join() : "insecure";
      problems.push({ path, repair, text: refusalText(address, reach, lacks) });
    }
    return address;
  };
  return { listen: { peer: one("peer"), resp: one("resp"), http: one("http") }, isOpen, problems };
}

function refusalText(address: Address, reach: Reach, lacks: readonly string[]): string {
  const needs = `needs ${lacks.map((each) => `"${each}"`).join(" and ")}`;
  if (reach === "public") return `${addressText(address)} is a public address, and ${needs}`;
  return `${addressText(address)} can be reached from other machines, and ${needs}; or, if only machines that you trust are in that network, set "insecure: true"`;
}

/** Reports member addresses that are wildcards such as 0.0.0.0: they are advertised to peers and clients, who cannot dial them. */
export function uncallable({ members }: ConfigShape): FoundProblem[] {
  return members.flatMap((member, index) =>
    (["peer", "announce", "resp", "http"] as const).flatMap((key) => {
      const address = member[key];
      // `resp` may be a wildcard if `announce` is set, because clients are given that address instead.
      if (address === undefined || (key === "resp" && member.announce !== undefined)) return [];
      if (reachOf(address.host) !== "any") return [];
      const text = `others cannot call ${addressText(address)}; write the member's own name or address here, and to listen on all addresses set "listen: { host: '${address.host}' }"`;
      return [{ path: ["members", index, key], text }];
    }),
  );
}
