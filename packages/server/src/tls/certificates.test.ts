import { X509Certificate } from "node:crypto";
import { appendFileSync, copyFileSync, readFileSync, rmSync, utimesSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { needs, until } from "@kvorum/testkit";
import { expect, onTestFinished, test } from "vitest";
import { Certificates } from "./certificates.ts";
import { TestAuthority } from "../fixtures/tls/certificates.fixture.ts";
import { AUTHORITY, forMembers, issue } from "../fixtures/tls/own-authority.fixture.ts";

const apple = { cluster: "test", member: "apple" };
const APPLE = forMembers("test", ["apple"]);
const DAY_MS = 86_400_000;

/**
 * Opens the certificates of the member `apple` and watches their files. `checked()` waits until the current
 * files have been checked, and returns the last event.
 */
async function watched(authority: TestAuthority) {
  const certificates = await authority.of("apple");
  const events: string[] = [];
  const fatal = (): void => undefined;
  certificates.watch({ event: (_level, name, text) => void events.push(`${name}: ${text}`), fatal }, 2);
  onTestFinished(() => certificates.stop());
  const checked = async (): Promise<string> => {
    await until("the files are checked", () => !certificates.status().isUnchecked);
    return events.at(-1) ?? "";
  };
  return { certificates, checked };
}

test("a certificate for another member or cluster, or a missing file, is rejected with advice", async () => {
  const authority = await TestAuthority.make(["apple", "pear"]);
  const files = authority.filesOf("pear");
  await expect(Certificates.open(files, apple)).rejects.toThrow(
    /URI:kvorum:\/\/test\/member\/apple; copy it/,
  );
  await expect(Certificates.open(files, { cluster: "other", member: "pear" })).rejects.toThrow(
    "not the certificate",
  );
  rmSync(files.cert);
  await expect(Certificates.open(files, apple)).rejects.toThrow("pear.pem does not exist; copy it");
});

function byIntermediate(dir: string): void {
  issue(dir, { stem: "ca", extensions: AUTHORITY });
  issue(dir, { stem: "middle", by: "ca", extensions: AUTHORITY, days: 20 });
  issue(dir, { stem: "apple", by: "middle", extensions: APPLE });
}

test.each<[string, (dir: string) => void, string]>([
  [
    "a certificate for servers only",
    (dir) => issue(dir, { stem: "apple", by: "ca", extensions: forMembers("test", ["apple"], "serverAuth") }),
    "may not be used by a TLS client",
  ],
  [
    "a certificate for clients only",
    (dir) => issue(dir, { stem: "apple", by: "ca", extensions: forMembers("test", ["apple"], "clientAuth") }),
    "may not be used by a TLS server",
  ],
  [
    "a certificate from another CA",
    (dir) => {
      issue(dir, { stem: "other", extensions: AUTHORITY });
      issue(dir, { stem: "apple", by: "other", extensions: APPLE });
    },
    "is not signed by a CA in",
  ],
  [
    "a self-signed certificate",
    (dir) => issue(dir, { stem: "apple", extensions: APPLE }),
    "is not signed by",
  ],
  ["a certificate without its intermediate", byIntermediate, "intermediate certificates into"],
  ["an empty ca.pem", (dir) => writeFileSync(join(dir, "ca.pem"), ""), "ca.pem contains no PEM certificate"],
  [
    "a mismatched key",
    (dir) => copyFileSync(join(dir, "ca.key"), join(dir, "apple.key")),
    "not a matching PEM certificate and key",
  ],
])(
  "%s is rejected at startup, and a running member keeps its current certificate",
  needs("openssl"),
  async (_what, spoil, words) => {
    const authority = await TestAuthority.make(["apple"]);
    const { certificates, checked } = await watched(authority);
    const { context } = certificates;
    spoil(authority.dir);
    expect(certificates.status().isUnchecked).toBe(true);
    expect(await checked()).toMatch(new RegExp(`^certificates-unusable: .*${words}`));
    expect(certificates.context).toBe(context);
    expect(certificates.status().problem).toContain(words);
    await expect(authority.of("apple")).rejects.toThrow(words);
  },
);

test(
  "an intermediate after the member's certificate completes the chain, which expires with its earliest-expiring certificate",
  needs("openssl"),
  async () => {
    const authority = await TestAuthority.make([]);
    byIntermediate(authority.dir);
    appendFileSync(authority.filesOf("apple").cert, readFileSync(authority.filesOf("middle").cert));
    const { expiresMs } = (await authority.of("apple")).status();
    expect(Math.round((expiresMs - Date.now()) / DAY_MS)).toBe(20);
  },
);

test("valid files are loaded, even after invalid files", async () => {
  const authority = await TestAuthority.make(["apple"]);
  const { certificates, checked } = await watched(authority);
  const { cert, key } = authority.filesOf("apple");
  writeFileSync(key, "rubbish");
  expect(await checked()).toContain("certificates-unusable");
  await authority.certify(["apple"]);
  expect(await checked()).toContain("certificates-reloaded");
  expect(certificates.options.cert).toEqual(readFileSync(cert, "utf8"));
  const expiresMs = Date.parse(new X509Certificate(readFileSync(cert, "utf8")).validTo);
  expect(certificates.status()).toEqual({ expiresMs, problem: "", isUnchecked: false });
});

test(
  "valid files from another CA are adopted only in the steps that the errors describe",
  needs("openssl"),
  async () => {
    const authority = await TestAuthority.make(["apple"]);
    const { certificates, checked } = await watched(authority);
    const { ca, cert } = authority.filesOf("apple");
    const [formerCa, formerCert] = [readFileSync(ca, "utf8"), readFileSync(cert, "utf8")];
    issue(authority.dir, { stem: "ca", extensions: AUTHORITY });
    issue(authority.dir, { stem: "apple", by: "ca", extensions: APPLE });
    expect(await checked()).toContain("keep both CAs in the file");
    expect(certificates.options).toMatchObject({ ca: formerCa, cert: formerCert });

    appendFileSync(ca, formerCa);
    expect(await checked()).toContain(`run: touch ${cert}`);
    expect(certificates.options).toMatchObject({ ca: readFileSync(ca, "utf8"), cert: formerCert });

    utimesSync(cert, new Date(), new Date());
    expect(await checked()).toContain("certificates-reloaded");
    expect(certificates.options.cert).toEqual(readFileSync(cert, "utf8"));
  },
);
