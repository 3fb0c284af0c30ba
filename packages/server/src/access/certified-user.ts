/** Logs in users by TLS client certificate, without a password. */
import type { Socket } from "node:net";
import { TLSSocket } from "node:tls";
import { certifiedNames } from "../tls/certified-name.ts";
import type { User, Users } from "./users.ts";

/**
 * Returns the user named in the client's verified certificate. Null if there is no such certificate, or the user is
 * unknown or disabled.
 */
export function certifiedUser(socket: Socket, cluster: string, users: Users): User | null {
  if (!(socket instanceof TLSSocket && socket.authorized)) return null;
  const [name] = certifiedNames(socket.getPeerCertificate().subjectaltname, cluster, "user");
  const user = name === undefined ? null : users.find(name);
  return user?.account.isOn === true ? user : null;
}
