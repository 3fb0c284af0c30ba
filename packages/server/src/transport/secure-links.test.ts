/** Tests peer links that are authenticated by certificates, and the rejection of other connections. */
import { readFileSync } from "node:fs";
import { once } from "node:events";
import { connect, type Socket } from "node:net";
import { connect as connectTls } from "node:tls";
import { eventually } from "@kvorum/testkit";
import type { Address, MemberId } from "@kvorum/core";
import { topologyOf } from "@kvorum/core/testing";
import { expect, onTestFinished, test } from "vitest";
import type { Certificates } from "../tls/certificates.ts";
import { TestAuthority } from "../tls/certificates.fixture.ts";
import { TEST_SECRET } from "./secret-proof.fixture.ts";
import { TcpMember } from "./tcp-member.fixture.ts";

const NAMES = ["member-1", "member-2"];

interface Security {
  readonly certificates?: Certificates;
  readonly secret?: Buffer | null;
}

async function pair(first: Security, second: Security): Promise<[TcpMember, TcpMember]> {
  const addresses = new Map<MemberId, Address>();
  const shared = { topology: topologyOf([1, 2]), addresses };
  const members = [first, second].map((each, index) => new TcpMember(index + 1, { ...shared, ...each }));
  const [a, b] = members;
  if (a === undefined || b === undefined) throw new Error("there are two");
  onTestFinished(async () => {
    await Promise.all(members.map((member) => member.stop()));
  });
  for (const member of members) await member.listen();
  for (const member of members) member.start();
  return [a, b];
}

test("members with certificates meet, and stay linked when their certificates change", async () => {
  const authority = await TestAuthority.make(NAMES);
  const all = await Promise.all(NAMES.map((name) => authority.of(name)));
  const [first, second] = all.map((certificates) => ({ certificates, secret: null }));
  const [a, b] = await pair(first ?? {}, second ?? {});
  await Promise.all([a.waitFor("up", 2), b.waitFor("up", 1)]);
  let changed = 0;
  for (const each of all) {
    each.onChanged(() => void changed++);
    each.watch({ event: () => undefined, fatal: () => undefined }, 10);
    onTestFinished(() => each.stop());
  }
  // Rotate the CA in two steps: first trust both CAs, then issue certificates from the new one.
  await authority.certify([], true);
  await eventually(() => expect(changed).toBe(2));
  await authority.certify(NAMES);
  await eventually(() => expect(changed).toBe(4));
  expect([a.peerEvents, b.peerEvents]).toEqual([["up 2"], ["up 1"]]);
  a.transport.callAt(2, await addressOf(b));
  await eventually(() => expect(a.peerEvents).toEqual(["up 2", "down 2", "up 2"]));
});

test("a member's certificate does not speak for another member", async () => {
  const authority = await TestAuthority.make([...NAMES, "plum"]);
  const apple = { certificates: await authority.of("member-1"), secret: null };
  const [a, b] = await pair(apple, { certificates: await authority.of("plum"), secret: null });
  await eventually(() => expect(a.links.reason(2)).toContain('"plum" cannot speak for member "member-2"'));
  expect([a.peerEvents, b.peerEvents]).toEqual([[], []]);
});

test("while a cluster changes over, members with and without TLS meet", async () => {
  const authority = await TestAuthority.make(NAMES);
  const plain = { secret: TEST_SECRET };
  for (const [first, second] of [
    [{ ...plain, certificates: await authority.of("member-1") }, plain],
    [plain, { ...plain, certificates: await authority.of("member-2") }],
  ]) {
    const [a, b] = await pair(first ?? {}, second ?? {});
    await Promise.all([a.waitFor("up", 2), b.waitFor("up", 1)]);
    expect([a.failures, b.failures]).toEqual([[], []]);
  }
});

test("strangers get a closed connection and nothing else", async () => {
  const authority = await TestAuthority.make(NAMES);
  const [a, b] = await pair(
    { certificates: await authority.of("member-1"), secret: null },
    { certificates: await authority.of("member-2"), secret: null },
  );
  await a.waitFor("up", 2);
  const { port } = await addressOf(b);
  const other = await TestAuthority.make(["member-1"], "test");
  const elsewhere = await TestAuthority.make(["member-1"], "other");
  await authority.certifyUser("joe");
  for (const text of ["KVP1 and some numbers", "GET / HTTP/1.1\r\n\r\n", "\u0016\u0003 half a handshake"]) {
    const socket = connect(port, "127.0.0.1");
    socket.end(text);
    expect(await allOf(socket)).not.toContain("KVP1");
  }
  for (const files of [
    null,
    other.filesOf("member-1"),
    elsewhere.filesOf("member-1"),
    authority.filesOf("user-joe"),
  ]) {
    const shown = files === null ? {} : { cert: readFileSync(files.cert), key: readFileSync(files.key) };
    const socket = connectTls({ port, host: "127.0.0.1", rejectUnauthorized: false, ...shown });
    expect(await allOf(socket)).toBe("");
  }
  const refused = b.texts.filter((text) => text.startsWith("refused"));
  expect(refused).toEqual(expect.arrayContaining(["refused: it does not speak TLS"]));
  expect(b.links.state(1)).toBe("up");
});

test("silent connections are bounded, and members get in all the same", async () => {
  const authority = await TestAuthority.make(NAMES);
  const security = await Promise.all(
    NAMES.map(async (name) => ({ certificates: await authority.of(name), secret: null })),
  );
  const [a, b] = await pair(security[0] ?? {}, security[1] ?? {});
  const { port } = await addressOf(b);
  const silent = await Promise.all(
    Array.from({ length: 400 }, async () => {
      const socket = connect(port, "127.0.0.1");
      socket.on("error", () => undefined);
      onTestFinished(() => void socket.destroy());
      await once(socket, "connect");
      return socket.resume();
    }),
  );
  await eventually(() => expect(silent.filter(({ closed }) => !closed).length).toBeLessThanOrEqual(256));
  await a.waitFor("up", 2);
});

async function addressOf(member: TcpMember): Promise<Address> {
  const [address] = [...member.addresses].filter(([id]) => id === member.id).map(([, at]) => at);
  if (address === undefined) throw new Error("it listens");
  return address;
}

/** Collects everything received on `socket` until it closes. */
async function allOf(socket: Socket): Promise<string> {
  let text = "";
  socket.on("error", () => undefined);
  socket.on("data", (chunk: Buffer) => (text += chunk.toString("latin1")));
  await new Promise((resolve) => {
    socket.once("close", resolve);
  });
  return text;
}
