/** A certificate authority for tests, with its files in a temporary directory. */
import { join } from "node:path";
import type { TlsConfig } from "../config/tls-config.ts";
import { temporaryDirectory } from "../storage/temporary-directory.fixture.ts";
import { makeCertificateFiles } from "./certificate-files.ts";
import { Certificates } from "./certificates.ts";

export class TestAuthority {
  readonly dir: string;
  readonly cluster: string;

  private constructor(dir: string, cluster: string) {
    this.dir = dir;
    this.cluster = cluster;
  }

  /** Creates an authority and certificates for `members`, valid for 127.0.0.1. */
  static async make(members: readonly string[], cluster = "test"): Promise<TestAuthority> {
    const authority = new TestAuthority(temporaryDirectory(), cluster);
    await authority.certify(members);
    return authority;
  }

  /** Issues certificates for `members`, replacing existing ones. */
  async certify(members: readonly string[], newAuthority = false): Promise<void> {
    const { dir, cluster } = this;
    const certificates = members.map((name) => ({ name, hosts: [], use: "member" as const }));
    await makeCertificateFiles({ dir, cluster, certificates, days: 30, renew: true, newAuthority });
  }

  async certifyUser(name: string): Promise<void> {
    const { dir, cluster } = this;
    const certificates = [{ name, hosts: [], use: "user" as const }];
    await makeCertificateFiles({ dir, cluster, certificates, days: 30, renew: true, newAuthority: false });
  }

  filesOf(stem: string): TlsConfig {
    const [ca = "", cert = "", key = ""] = ["ca.pem", `${stem}.pem`, `${stem}.key`].map((name) =>
      join(this.dir, name),
    );
    return { mode: "require", clientCertificates: "none", ca, cert, key };
  }

  of(member: string): Promise<Certificates> {
    return Certificates.open(this.filesOf(member), { cluster: this.cluster, member });
  }
}
