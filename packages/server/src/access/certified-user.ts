/** Users that log in by a certificate and need no password. */
import type { Socket } from "node:net";
import { TLSSocket } from "node:tls";
import { certifiedNames } from "../tls/certified-name.ts";
import type { User, Users } from "./users.ts";

/** Whose certificate the client has shown, if that is a user who may log in. */
export function certifiedUser(socket: Socket, cluster: string, users: Users): User | null {
  if (!(socket instanceof TLSSocket && socket.authorized)) return null;
  const [name] = certifiedNames(socket.getPeerCertificate().subjectaltname, cluster, "user");
  const user = name === undefined ? null : users.find(name);
  return user?.account.isOn === true ? user : null;
}
