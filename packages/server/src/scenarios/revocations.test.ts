/**
 * Crosses each credential with each revocation, on each channel, for a connection that is open and for a new
 * one (docs/contributing/safety-rules.md). The revocations arrive from another member.
 */
import { readFileSync } from "node:fs";
import { connect } from "node:net";
import { connect as connectTls } from "node:tls";
import type { Topology } from "@kvorum/core";
import { describe, expect, onTestFinished, test } from "vitest";
import { accountsText, OPEN_ACCOUNT } from "../access/account.ts";
import { storedFormNow } from "../access/password.ts";
import { head, makeHttp } from "../fixtures/http/http-server.fixture.ts";
import { TestClient, makeFrontend, setUser, startFrontend } from "../fixtures/resp/resp-server.fixture.ts";
import { TestAuthority } from "../fixtures/tls/certificates.fixture.ts";
import { clientTlsAcceptor } from "../tls/client-acceptor.ts";

const PASSWORD = "correct-horse";

interface Credential {
  /** The user as whom the client runs commands. Absent for a member. */
  readonly user?: "joe" | "default";
  /** The ACL rule that the user has at first, in addition to its password. */
  readonly rule?: string;
  readonly password?: string;
  /** The name of the certificate's files. */
  readonly certificate?: "user-joe" | "member-2";
  readonly isInitial?: true;
}

const CREDENTIALS = {
  password: { user: "joe", password: PASSWORD },
  "initial password": { user: "default", password: PASSWORD, isInitial: true },
  "login of a nopass user": { user: "joe", rule: "nopass", password: "any" },
  "connection without a login": { user: "default", rule: "nopass" },
  "user certificate": { user: "joe", certificate: "user-joe" },
  "member certificate": { certificate: "member-2" },
  "password beside a member certificate": { user: "joe", password: PASSWORD, certificate: "member-2" },
} satisfies Record<string, Credential>;

type Scene = Awaited<ReturnType<typeof startScene>>;

interface Revocation {
  /** ACL rules for the credential's user, null to delete it, or a change of the topology. */
  readonly change: string | null | ((topology: Topology) => Partial<Topology>);
  /** The effect: it takes away the login, all commands, or only the access to keys. */
  readonly takes: "login" | "commands" | "keys" | "nothing";
  readonly of: readonly (keyof typeof CREDENTIALS)[];
}

const PASSWORDS = ["password", "initial password"] as const;
const WITHOUT_PASSWORD = ["login of a nopass user", "connection without a login"] as const;
const USERS = [...PASSWORDS, ...WITHOUT_PASSWORD, "user certificate"] as const;
const MEMBERS = ["member certificate", "password beside a member certificate"] as const;

const REVOCATIONS: Readonly<Record<string, Revocation>> = {
  "its user is disabled": { change: "off", takes: "login", of: USERS },
  "its user is deleted": {
    change: null,
    takes: "login",
    of: ["password", "login of a nopass user", "user certificate"],
  },
  "the password is removed": { change: `<${PASSWORD}`, takes: "login", of: PASSWORDS },
  "the password is rotated": { change: "resetpass >other", takes: "login", of: PASSWORDS },
  "its user gets a password": { change: ">other", takes: "login", of: WITHOUT_PASSWORD },
  "its user gets a second password": {
    change: ">other",
    takes: "nothing",
    of: [...PASSWORDS, "user certificate"],
  },
  "its user loses its commands": { change: "-@all", takes: "commands", of: USERS },
  "its user loses its keys": { change: "resetkeys", takes: "keys", of: USERS },
  "its user loses its namespace": { change: "resetnamespaces namespace:default", takes: "keys", of: USERS },
  "its namespace is deleted": {
    change: ({ namespaces }) => ({ namespaces: namespaces.slice(0, 1) }),
    takes: "keys",
    of: ["password", "connection without a login"],
  },
  "its member is removed": {
    change: ({ members }) => ({
      members: members.map((each) => (each.id === 2 ? { ...each, state: "left" } : each)),
    }),
    takes: "commands",
    of: [MEMBERS[0]],
  },
  "the certificate is revoked": {
    change: () => ({ revocations: [{ name: "member-2", atMs: Number.MAX_SAFE_INTEGER }] }),
    takes: "login",
    of: MEMBERS,
  },
};

interface Channel {
  readonly usesKeys: boolean;
  /** The path of an HTTP request. */
  readonly path?: string;
  /** The RESP command that precedes the name and the password. */
  readonly login?: string;
}

const CHANNELS: Readonly<Record<string, Channel>> = {
  AUTH: { usesKeys: true, login: "AUTH" },
  HELLO: { usesKeys: false, login: "HELLO 2 AUTH" },
  HTTP: { usesKeys: true, path: "/v1/kv/carts/k" },
  console: { usesKeys: true, path: `/v1/console/key?namespace=carts&key=${btoa("k")}` },
  metrics: { usesKeys: false, path: "/metrics" },
  "metrics targets": { usesKeys: false, path: "/metrics/targets" },
};

describe.each(Object.entries(REVOCATIONS))("after %s", (_what, { change, takes, of }) => {
  test.each(of)(`the %s loses ${takes === "nothing" ? takes : `its ${takes}`}`, async (name) => {
    const credential: Credential = CREDENTIALS[name];
    const scene = await startScene(credential);
    const channels = Object.entries(CHANNELS).filter(
      ([, { usesKeys }]) => !usesKeys || credential.user !== undefined,
    );
    const connectAll = () =>
      Promise.all(channels.map(([, channel]) => connectBy(scene, credential, channel)));
    const servedOf = async (clients: readonly Client[]): Promise<string[]> => {
      const served = await Promise.all(clients.map((each) => each.isServed()));
      return channels.filter((_, at) => served[at]).map(([channel]) => channel);
    };
    const open = await connectAll();
    expect(await servedOf(open)).toEqual(channels.map(([channel]) => channel));

    const { member } = scene;
    if (typeof change === "function") member.topology = { ...member.topology, ...change(member.topology) };
    else await setUser(scene.other, credential.user ?? "", change);
    scene.server.sweep();

    const spared = channels
      .filter(([, { usesKeys }]) => takes === "nothing" || (takes === "keys" && !usesKeys))
      .map(([channel]) => channel);
    expect(await Promise.all([servedOf(open), connectAll().then(servedOf)])).toEqual([spared, spared]);
    // A client that has logged in is disconnected, so that it connects again with a current credential.
    const hasLogin = credential.password !== undefined || credential.certificate === "user-joe";
    if (hasLogin) expect(open[0]?.client.ended).toBe(takes === "login");
  });
});

test("an open HTTP connection is served again when its user is enabled again", async () => {
  const scene = await startScene(CREDENTIALS.password);
  const { isServed } = await connectBy(scene, CREDENTIALS.password, {
    usesKeys: true,
    path: "/v1/kv/carts/k",
  });
  expect(await isServed()).toBe(true);
  for (const rule of ["off", "on"]) await setUser(scene.other, "joe", rule);
  expect(await isServed()).toBe(true);
});

/**
 * Starts a member that requires a login, unless the credential is the lack of one. `other` stands for a
 * second member.
 */
async function startScene({ user, rule, isInitial, certificate }: Credential) {
  const authority = certificate === undefined ? null : await TestAuthority.make(["member-1", "member-2"]);
  if (certificate === "user-joe") await authority?.certifyUser("joe");
  const choice = { mode: "require", clientCertificates: "optional" } as const;
  const tls =
    authority === null
      ? {}
      : { tlsAcceptor: clientTlsAcceptor(await authority.of("member-1"), choice, () => undefined) };
  const initialPassword = isInitial === true ? PASSWORD : null;
  const frontend = await startFrontend({ ...tls, initialPassword });
  const { member } = frontend;
  const other = makeFrontend({ member, initialPassword });
  member.addNamespace("carts");
  member.overwriteConcurrently("2/k", "secret");
  if (isInitial === undefined) {
    // The lowest cost parameters keep scrypt fast.
    const account = {
      ...OPEN_ACCOUNT,
      needsNoPassword: false,
      passwords: [storedFormNow(PASSWORD, "scrypt:1:1:salt")],
    };
    member.users.stored = Buffer.from(accountsText([account, { ...account, name: "joe" }], 1));
    member.users.poll();
    await setUser(other, user ?? "joe", rule ?? "on");
  }
  const httpPort = await makeHttp(frontend, {}, tls.tlsAcceptor).server.listen("127.0.0.1", 0);
  return { ...frontend, other, httpPort, authority, hosts: 0 };
}

type Client = Awaited<ReturnType<typeof connectBy>>;

async function connectBy(
  scene: Scene,
  { user, password, certificate }: Credential,
  { path, login }: Channel,
) {
  // Each client has its own address, because repeated failures from one address are answered ever more
  // slowly.
  const address = {
    port: path === undefined ? scene.port : scene.httpPort,
    host: "127.0.0.1",
    localAddress: `127.0.0.${++scene.hosts}`,
  };
  const files = scene.authority?.filesOf(certificate ?? "");
  const socket =
    files === undefined
      ? connect(address)
      : connectTls({
          socket: connect(address),
          host: address.host,
          ca: readFileSync(files.ca),
          cert: readFileSync(files.cert),
          key: readFileSync(files.key),
        });
  onTestFinished(() => void socket.destroy());
  const client = new TestClient(socket);
  const ask = async (text: string, end: string): Promise<string> => {
    await client.ask(text, "");
    return client.until((received) => received.includes(end));
  };
  if (path !== undefined) {
    const headers = password === undefined ? [] : [`Authorization: Basic ${btoa(`${user}:${password}`)}`];
    const isServed = async () =>
      (await ask(head("HEAD", path, ...headers), "\r\n\r\n")).startsWith("HTTP/1.1 200");
    return { client, isServed };
  }
  // Everybody may send HELLO, and its error marks the end of the replies.
  const askResp = (text: string): Promise<string> => ask(`${text}\r\nHELLO 9\r\n`, "NOPROTO");
  await askResp(`${password === undefined ? "" : `${login} ${user} ${password}\r\n`}KV.USE carts`);
  const [command, wanted] = login === "AUTH" ? ["GET k", "secret"] : ["INFO server", "redis_version"];
  return { client, isServed: async () => (await askResp(command)).includes(wanted) };
}
