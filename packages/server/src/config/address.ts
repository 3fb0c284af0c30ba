/** Parses addresses such as `127.0.0.1:7401` and `[::1]:7401`. */
import { isIP } from "node:net";
import type { Address } from "@kvorum/core";

const hostName = /^[A-Za-z0-9]([A-Za-z0-9.-]{0,251}[A-Za-z0-9])?$/;

/** Parses `HOST:PORT`, with an IPv6 host in brackets. Null if the text is not a valid address. */
export function parseAddress(text: string): Address | null {
  const [, bracketed, plain, digits] = /^(?:\[([^\]]*)\]|([^:[\]]*)):([0-9]{1,5})$/.exec(text) ?? [];
  const port = Number(digits);
  if (digits === undefined || port < 1 || port > 65_535) return null;
  if (bracketed !== undefined) return isIP(bracketed) === 6 ? { host: bracketed, port } : null;
  if (plain === undefined || !(isIP(plain) === 4 || hostName.test(plain))) return null;
  return { host: plain === "localhost" ? "127.0.0.1" : plain, port };
}
