/** Issues valid and invalid certificates as an external CA might, without `kvorum certs create`. Needs `openssl`. */
import { execFileSync } from "node:child_process";
import { join } from "node:path";

export interface Issue {
  /** Base name of the files to create: `STEM.pem` and `STEM.key`. */
  readonly stem: string;
  /** Base name of the signing CA's files. If omitted, the certificate is self-signed. */
  readonly by?: string;
  /** X.509 extensions in OpenSSL's syntax. */
  readonly extensions: readonly string[];
  readonly days?: number;
}

export const AUTHORITY = ["basicConstraints=critical,CA:TRUE"];

/** The extensions of a certificate for these members of a cluster. */
export function forMembers(
  cluster: string,
  names: readonly string[],
  usages = "serverAuth,clientAuth",
): string[] {
  const uris = names.map((name) => `URI:kvorum://${cluster}/member/${name}`);
  return [
    "basicConstraints=CA:FALSE",
    `extendedKeyUsage=${usages}`,
    `subjectAltName=${uris.join()},IP:127.0.0.1`,
  ];
}

export function issue(dir: string, { stem, by, extensions, days = 30 }: Issue): void {
  const key = [
    "-newkey",
    "ec",
    "-pkeyopt",
    "ec_paramgen_curve:P-256",
    "-nodes",
    "-keyout",
    join(dir, `${stem}.key`),
  ];
  const signer = by === undefined ? [] : ["-CA", join(dir, `${by}.pem`), "-CAkey", join(dir, `${by}.key`)];
  const contents = [
    "-subj",
    `/CN=${stem}`,
    "-days",
    String(days),
    ...extensions.flatMap((each) => ["-addext", each]),
  ];
  const words = ["req", "-x509", "-config", "/dev/null", ...key, ...signer, ...contents];
  execFileSync("openssl", [...words, "-out", join(dir, `${stem}.pem`)], { stdio: "pipe" });
}
