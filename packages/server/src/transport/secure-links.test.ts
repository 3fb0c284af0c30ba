/** Tests peer links that are authenticated by certificates, and the rejection of other connections. */
import { readFileSync, writeFileSync } from "node:fs";
import { once } from "node:events";
import { connect, Socket } from "node:net";
import { connect as connectTls } from "node:tls";
import { eventually } from "@kvorum/testkit";
import { expect, onTestFinished, test, vi } from "vitest";
import { TestClient } from "../fixtures/resp/resp-server.fixture.ts";
import { TestAuthority } from "../fixtures/tls/certificates.fixture.ts";
import { TEST_SECRET } from "../fixtures/transport/secret-proof.fixture.ts";
import { linkedPair, startPair } from "../fixtures/transport/tcp-member.fixture.ts";

const NAMES = ["member-1", "member-2"];

async function onlyTls(authority: TestAuthority, name: string) {
  return { certificates: await authority.of(name), secret: null };
}

test.each(["a secret", "certificates"])(
  "a dial with %s gives each address of a name a second",
  async (proof) => {
    const dial = vi.spyOn(Socket.prototype, "connect");
    onTestFinished(() => dial.mockRestore());
    const authority = await TestAuthority.make(NAMES);
    const optionsOf = async (name: string) =>
      proof === "a secret" ? { secret: TEST_SECRET } : await onlyTls(authority, name);
    await linkedPair(await optionsOf("member-1"), await optionsOf("member-2"));
    // `net.connect` passes its arguments as a list, and `tls.connect` one by one.
    const dialed = dial.mock.calls.map((call) => call.flat()[0]);
    expect(dialed.length).toBeGreaterThan(0);
    for (const options of dialed) expect(options).toMatchObject({ autoSelectFamilyAttemptTimeout: 1_000 });
  },
);

test("members with certificates connect, and stay connected when their certificates change", async () => {
  const authority = await TestAuthority.make(NAMES);
  const both = [await onlyTls(authority, "member-1"), await onlyTls(authority, "member-2")] as const;
  const [a, b] = await linkedPair(...both);
  let changed = 0;
  for (const { certificates: each } of both) {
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
  a.transport.setDialAddress(2, b.address);
  await eventually(() => expect(a.peerEvents).toEqual(["up 2", "down 2", "up 2"]));
});

test("an open link is closed when the CA of the peer's certificate is removed", async () => {
  const authority = await TestAuthority.make(NAMES);
  const own = await onlyTls(authority, "member-1");
  const [a] = await linkedPair(own, await onlyTls(authority, "member-2"));
  let changed = 0;
  own.certificates.onChanged(() => void changed++);
  own.certificates.watch({ event: () => undefined, fatal: () => undefined }, 10);
  onTestFinished(() => own.certificates.stop());
  await authority.certify([], true);
  await eventually(() => expect(changed).toBe(1));
  await authority.certify(["member-1"]);
  await eventually(() => expect(changed).toBe(2));
  const { ca } = authority.filesOf("member-1");
  writeFileSync(ca, readFileSync(ca, "utf8").replace(/(?<=END CERTIFICATE-----\n).*/s, ""));
  await a.waitFor("down", 2);
});

test("a member's certificate cannot be used to impersonate another member", async () => {
  const authority = await TestAuthority.make([...NAMES, "plum"]);
  const [a, b] = await startPair(await onlyTls(authority, "member-1"), await onlyTls(authority, "plum"));
  await eventually(() => expect(a.links.reason(2)).toContain('"plum" does not belong to a current member'));
  expect([a.links.code(2), a.peerEvents, b.peerEvents]).toEqual(["CERTIFICATE", [], []]);
});

test("a dial that fails because of the peer's certificate has a code, and one to a closed port has none", async () => {
  const [ours, other] = [await TestAuthority.make(NAMES), await TestAuthority.make(NAMES)];
  const [a, b] = await startPair(await onlyTls(ours, "member-1"), await onlyTls(other, "member-2"));
  await eventually(() => expect([a.links.state(2), a.links.code(2)]).toEqual(["down", "CERTIFICATE"]));
  await b.transport.stop();
  await eventually(() => expect(a.links.code(2)).toBe(""));
});

test("during a migration to TLS, members with and without TLS can connect", async () => {
  const authority = await TestAuthority.make(NAMES);
  const plain = { secret: TEST_SECRET };
  for (const [first, second] of [
    [{ ...plain, certificates: await authority.of("member-1") }, plain],
    [plain, { ...plain, certificates: await authority.of("member-2") }],
  ]) {
    const [a, b] = await linkedPair(first, second);
    expect([a.failures, b.failures]).toEqual([[], []]);
  }
});

test("unauthenticated peers are disconnected without receiving any data", async () => {
  const authority = await TestAuthority.make(NAMES);
  const [, b] = await linkedPair(await onlyTls(authority, "member-1"), await onlyTls(authority, "member-2"));
  const { port } = b.address;
  const other = await TestAuthority.make(["member-1"], "test");
  const elsewhere = await TestAuthority.make(["member-1"], "other");
  await authority.certifyUser("joe");
  for (const text of ["KVP1 and some numbers", "GET / HTTP/1.1\r\n\r\n", "\u0016\u0003 half a handshake"]) {
    const socket = connect(port, "127.0.0.1");
    socket.end(text);
    expect(await new TestClient(socket).untilEnd()).not.toContain("KVP1");
  }
  for (const files of [
    null,
    other.filesOf("member-1"),
    elsewhere.filesOf("member-1"),
    authority.filesOf("user-joe"),
  ]) {
    const shown = files === null ? {} : { cert: readFileSync(files.cert), key: readFileSync(files.key) };
    const socket = connectTls({ port, host: "127.0.0.1", rejectUnauthorized: false, ...shown });
    expect(await new TestClient(socket).untilEnd()).toBe("");
  }
  const refused = b.texts.filter((text) => text.startsWith("refused"));
  expect(refused).toEqual(expect.arrayContaining(["refused: the remote side is not using TLS"]));
  expect(b.links.state(1)).toBe("up");
});

test("idle connections are limited and do not lock members out", async () => {
  const authority = await TestAuthority.make(NAMES);
  const [a, b] = await startPair(await onlyTls(authority, "member-1"), await onlyTls(authority, "member-2"));
  const { port } = b.address;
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
