/**
 * Rejects requests whose Host header is an unknown name. Otherwise a web page could reach this server through a browser
 * on the same machine (DNS rebinding).
 */
import { isIP } from "node:net";

/**
 * Whether the Host header (such as `127.0.0.1:7501`) is an IP address, `localhost`, or one of the cluster's lower-case
 * host `names`.
 */
export function isOwnHost(host: string | undefined, names: ReadonlySet<string>): boolean {
  const [, bracketed, plain] = /^(?:\[([^\]]*)\]|([^:[\]]*))(?::[0-9]{1,5})?$/.exec(host ?? "") ?? [];
  if (bracketed !== undefined) return isIP(bracketed) === 6;
  const name = (plain ?? "").toLowerCase();
  return isIP(name) === 4 || name === "localhost" || names.has(name);
}
