import { X509Certificate } from "node:crypto";
import { appendFileSync, copyFileSync, readFileSync, rmSync, utimesSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { needs, until } from "@kvorum/testkit";
import { expect, onTestFinished, test } from "vitest";
import { Certificates } from "./certificates.ts";
import { TestAuthority } from "./certificates.fixture.ts";
import { AUTHORITY, forMembers, issue } from "./own-authority.fixture.ts";

const apple = { cluster: "test", member: "apple" };
const APPLE = forMembers("test", ["apple"]);
const DAY_MS = 86_400_000;

/**
 * Opens the certificates of the member `apple` and watches their files. `checked()` waits until the current files have
 * been checked, and returns the last event.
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

test("the file of another member, of another cluster, or of nobody is refused with the next step", async () => {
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
    "a certificate of another authority",
    (dir) => {
      issue(dir, { stem: "other", extensions: AUTHORITY });
      issue(dir, { stem: "apple", by: "other", extensions: APPLE });
    },
    "is not signed by an authority in",
  ],
  [
    "a certificate that signs itself",
    (dir) => issue(dir, { stem: "apple", extensions: APPLE }),
    "is not signed by",
  ],
  ["a certificate without its intermediate", byIntermediate, "intermediate certificates into"],
  ["an empty ca.pem", (dir) => writeFileSync(join(dir, "ca.pem"), ""), "ca.pem has no certificate"],
  [
    "another key",
    (dir) => copyFileSync(join(dir, "ca.key"), join(dir, "apple.key")),
    "no certificate and its key",
  ],
])(
  "%s is refused at a start, and a running member keeps what it has",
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
  "an intermediate after the member's certificate completes the chain, which ends when its first link does",
  needs("openssl"),
  async () => {
    const authority = await TestAuthority.make([]);
    byIntermediate(authority.dir);
    appendFileSync(authority.filesOf("apple").cert, readFileSync(authority.filesOf("middle").cert));
    const { endsMs } = (await authority.of("apple")).status();
    expect(Math.round((endsMs - Date.now()) / DAY_MS)).toBe(20);
  },
);

test("good files are taken into use, also after bad ones", async () => {
  const authority = await TestAuthority.make(["apple"]);
  const { certificates, checked } = await watched(authority);
  const { cert, key } = authority.filesOf("apple");
  writeFileSync(key, "rubbish");
  expect(await checked()).toContain("certificates-unusable");
  await authority.certify(["apple"]);
  expect(await checked()).toContain("certificates-read");
  expect(certificates.options.cert).toEqual(readFileSync(cert));
  const endsMs = Date.parse(new X509Certificate(readFileSync(cert)).validTo);
  expect(certificates.status()).toEqual({ endsMs, problem: "", isUnchecked: false });
});

test(
  "files of another authority, good in themselves, are used only step by step, as their errors advise",
  needs("openssl"),
  async () => {
    const authority = await TestAuthority.make(["apple"]);
    const { certificates, checked } = await watched(authority);
    const { ca, cert } = authority.filesOf("apple");
    const [formerCa, formerCert] = [readFileSync(ca), readFileSync(cert)];
    issue(authority.dir, { stem: "ca", extensions: AUTHORITY });
    issue(authority.dir, { stem: "apple", by: "ca", extensions: APPLE });
    expect(await checked()).toContain("keep both authorities in it");
    expect(certificates.options).toMatchObject({ ca: formerCa, cert: formerCert });

    appendFileSync(ca, formerCa);
    expect(await checked()).toContain(`run: touch ${cert}`);
    expect(certificates.options).toMatchObject({ ca: readFileSync(ca), cert: formerCert });

    utimesSync(cert, new Date(), new Date());
    expect(await checked()).toContain("certificates-read");
    expect(certificates.options.cert).toEqual(readFileSync(cert));
  },
);
