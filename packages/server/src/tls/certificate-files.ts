/** Writes a cluster's `ca.pem` and `ca.key`, and `NAME.pem` and `NAME.key` for each member. */
import { X509Certificate } from "node:crypto";
import { existsSync } from "node:fs";
import { isIP } from "node:net";
import { join } from "node:path";
import { CA_FILE } from "../config/tls-config.ts";
import { makeDirectoryDurably, writeDurably } from "../files/durable.ts";
import { readText } from "../files/text.ts";
import { type CertificateOptions, type KeyPair, makeAuthority, makeCertificate } from "./authority.ts";

/** Lists the extra names, one per line, so that renewals and later members get them too. */
const EXTRA_NAMES_FILE = "extra-names";

export interface CertificateFilesOptions {
  readonly dir: string;
  readonly cluster: string;
  readonly certificates: readonly Omit<CertificateOptions, "cluster" | "days">[];
  /** Host names or IP addresses, such as a load balancer's, for every member's certificate from now on. */
  readonly extraNames?: readonly string[];
  readonly days: number;
  readonly renew: boolean;
  /** Whether to create a new CA. Certificates of earlier ones stay valid while those are in `ca.pem`. */
  readonly newAuthority: boolean;
}

/**
 * Creates the missing files and returns their names in order of creation. Existing files are kept unless
 * `renew` or `newAuthority` is set, or a certificate lacks an extra name.
 */
export async function makeCertificateFiles(options: CertificateFilesOptions): Promise<string[]> {
  const { dir, cluster, days, certificates, renew, newAuthority } = options;
  makeDirectoryDurably(dir);
  const made: string[] = [];
  const caPath = join(dir, CA_FILE);
  const caKeyPath = join(dir, "ca.key");
  const former = existsSync(caPath) ? readText(caPath) : "";
  let authority: KeyPair;
  if (former === "" || newAuthority) {
    authority = await makeAuthority(cluster);
    writeDurably(caKeyPath, () => authority.key);
    writeDurably(caPath, () => authority.cert + former, 0o644);
    made.push("ca.key", CA_FILE);
  } else authority = { cert: former, key: readText(caKeyPath) };
  const extraNames = rememberNames(join(dir, EXTRA_NAMES_FILE), options.extraNames ?? []);
  for (const each of certificates) {
    const stem = fileStem(each);
    if (!renew && covers(join(dir, `${stem}.pem`), each.use === "member" ? extraNames : [])) continue;
    const hosts = [...each.hosts, ...extraNames];
    const { cert, key } = await makeCertificate(authority, { ...each, hosts, cluster, days });
    writeDurably(join(dir, `${stem}.key`), () => key);
    writeDurably(join(dir, `${stem}.pem`), () => cert, 0o644);
    made.push(`${stem}.key`, `${stem}.pem`);
  }
  return made;
}

/** Adds names to the list in `path`, and returns the whole list. */
function rememberNames(path: string, added: readonly string[]): string[] {
  const kept = existsSync(path) ? (readText(path).match(/\S+/g) ?? []) : [];
  const names = [...new Set([...kept, ...added])];
  if (added.length > 0) writeDurably(path, () => `${names.join("\n")}\n`, 0o644);
  return names;
}

function covers(path: string, names: readonly string[]): boolean {
  const has = (name: string): boolean => {
    const certificate = new X509Certificate(readText(path));
    return (isIP(name) === 0 ? certificate.checkHost(name) : certificate.checkIP(name)) !== undefined;
  };
  return existsSync(path) && names.every(has);
}

function fileStem({ use, name }: Pick<CertificateOptions, "use" | "name">): string {
  return use === "member" ? name : `${use}-${name}`;
}
