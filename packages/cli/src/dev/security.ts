/** Sets up `kvorum dev --secure`: certificates and an initial password, as for a cluster on several machines. */
import { randomBytes } from "node:crypto";
import { existsSync } from "node:fs";
import { accessOf, useAccess } from "../client/access.ts";
import { type DevDirectory, writeAtomically } from "./dev-directory.ts";
import type { DevMemberSpec } from "./member-spec.ts";
import type { DevSettings } from "./settings.ts";

const DAYS = 365;

/** For a secure cluster, creates any missing certificates and password, and uses them for this process's own connections. */
export async function secure(
  directory: DevDirectory,
  { cluster, secure: isSecure }: DevSettings,
  specs: readonly DevMemberSpec[],
): Promise<void> {
  if (!isSecure) return;
  const { makeCertificateFiles } = await import("@kvorum/server/certificate-files");
  const certificates = specs.map(({ name }) => ({ name, hosts: [], use: "member" as const }));
  const dir = directory.certificatesDir;
  await makeCertificateFiles({ dir, cluster, certificates, days: DAYS, renew: false, newAuthority: false });
  const { passwordFile, caFile: ca } = directory;
  if (!existsSync(passwordFile)) writeAtomically(passwordFile, `${randomBytes(16).toString("hex")}\n`);
  useAccess(accessOf({ ca, passwordFile }, {}));
}
