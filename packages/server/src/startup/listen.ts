/** Binds listeners to configured addresses or host names, and turns failures into advice. */
import { networkInterfaces } from "node:os";
import type { NameLookup } from "@kvorum/client/name-lookup";
import { addressText, type Address, type Events } from "@kvorum/core";
import type { Listeners } from "../config/member-config.ts";
import { reachOf } from "../config/reach.ts";
import { StartRefusal } from "./start-refusal.ts";

const ON_ALL = 'to listen on all addresses, set "listen: { host: 0.0.0.0 }"';

/** These errors are retried: while a machine boots, it may lack DNS and its IP address. */
const TRANSIENT_ERRORS = new Set(["EAI_AGAIN", "EADDRNOTAVAIL"]);
const NO_IPV6 = new Set(["EAFNOSUPPORT", "EPROTONOSUPPORT", "EADDRNOTAVAIL"]);
/** Attempts to bind a listener, one second apart. */
const TRIES_MAX = 30;

export type Listen = (
  /** Name of the listener in messages, such as `redis`. */
  use: string,
  address: Address,
  /** Callback that binds the socket. Receives `address` with the host resolved to an IP address. */
  begin: (at: Address) => Promise<unknown>,
) => Promise<void>;

/** Pass `isClosed` if TLS and a password are required. Only then may a name resolve to a public address. */
export function listenWith(names: NameLookup, events: Events, isClosed: boolean): Listen {
  return async (use, address, begin) => {
    const where = `${addressText(address)} (${use})`;
    for (let tries = 1; ; tries++) {
      try {
        const host = await hostOf(address, where, names, events, isClosed);
        await begin({ host, port: address.port }).catch((error: unknown) => {
          // "::" stands for all addresses, also on a machine without IPv6.
          if (host !== "::" || !NO_IPV6.has(codeOf(error))) throw error;
          return begin({ host: "0.0.0.0", port: address.port });
        });
        return;
      } catch (error) {
        if (error instanceof StartRefusal) throw error;
        const text = textOf(error, where);
        if (tries === TRIES_MAX || !TRANSIENT_ERRORS.has(codeOf(error))) throw new StartRefusal("PORT", text);
        if (tries === 1) events.event("warn", "listen-retrying", `${text}; retrying for ${TRIES_MAX} s`, {});
        await new Promise((resolve) => setTimeout(resolve, 1_000));
      }
    }
  };
}

/** Logs the warning that other machines can reach a listener without TLS or without a password. */
export function warnInsecure({ peer, resp, http }: Listeners, events: Events): void {
  const isOnAll = [peer, resp, http].some(({ host }) => reachOf(host) === "any");
  const addresses = Object.values(networkInterfaces()).flatMap((each) => each ?? []);
  const open = addresses.filter(({ address }) => isOnAll && reachOf(address) === "public");
  const [first] = open;
  const also =
    first === undefined
      ? ""
      : `; ${first.address} is a public address of this machine: block the ports on that address`;
  events.event(
    "warn",
    "insecure",
    `anyone who can reach ${addressText(resp)} can read and change all keys, or intercept other clients' traffic, because this member does not require TLS and a password; allow only trusted machines to reach its ports${also}`,
    { peer: addressText(peer), resp: addressText(resp), http: addressText(http) },
  );
}

async function hostOf(
  { host }: Address,
  where: string,
  names: NameLookup,
  events: Events,
  isClosed: boolean,
): Promise<string> {
  if (reachOf(host) !== "name") return host;
  const [found] = await names.resolve(host);
  const address = found?.address ?? host;
  const reach = reachOf(address);
  if (reach === "public" && !isClosed) {
    const text = `${where} resolves to the public address ${address}, so it requires "tls: {}" and "passwordFile: FILE"; alternatively, listen on a private address`;
    throw new StartRefusal("PORT", text);
  }
  if (reach === "loopback") {
    const text = `${host} resolves to ${address} on this machine, so other machines cannot reach ${where}; ${ON_ALL}`;
    events.event("warn", "listen-loopback-only", text, {});
  }
  return address;
}

function textOf(error: unknown, where: string): string {
  const code = codeOf(error);
  if (code === "EADDRINUSE") return `${where} is in use by another process; stop it, or change the port`;
  if (code === "EADDRNOTAVAIL") return `${where} is not an address of this machine; ${ON_ALL}`;
  if (code === "ENOTFOUND" || code === "EAI_AGAIN")
    return `the host name of ${where} cannot be resolved (${code}); ${ON_ALL}`;
  return `cannot listen on ${where}: ${error instanceof Error ? error.message : String(error)}`;
}

function codeOf(error: unknown): string {
  return error instanceof Error && "code" in error ? String(error.code) : "";
}
