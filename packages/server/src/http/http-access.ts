/** HTTP Basic authentication against the cluster's users. */
import type { Logins } from "../access/logins.ts";
import type { Users } from "../access/users.ts";

/** A user must be allowed to run this command to read metrics and readiness details over HTTP. */
const COMMAND = "info";

export class HttpAccess {
  readonly #users: Users;
  readonly #logins: Logins;

  constructor(users: Users, logins: Logins) {
    this.#users = users;
    this.#logins = logins;
  }

  /**
   * Whether a request may read the protected pages. `authorization` is its Authorization header, `host` the client's IP address.
   */
  async mayRead(authorization: string | undefined, host: string): Promise<boolean> {
    if (!this.#users.isClosed) return true;
    const [, encoded] = /^Basic ([A-Za-z0-9+/=]{1,1024})$/i.exec(authorization ?? "") ?? [];
    if (encoded === undefined) return false;
    const text = Buffer.from(encoded, "base64").toString("latin1");
    const colon = text.indexOf(":");
    if (colon < 0) return false;
    const user = await this.#logins.check(text.slice(0, colon), text.slice(colon + 1), `${host}:http`);
    if (typeof user === "string") return false;
    const [row = 0] = this.#users.catalogue.rowsOf(COMMAND) ?? [];
    return user.rights === null || user.rights.mayRun(row);
  }
}
