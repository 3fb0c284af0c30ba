/**
 * The identity in a certificate is a subject alternative name: `kvorum://CLUSTER/member/NAME` or
 * `kvorum://CLUSTER/user/NAME`. The other alternative names are addresses, for clients that verify host names.
 */
export type CertificateUse = "member" | "user";

/** Matches one `KIND:value` entry of Node's list of alternative names. Node quotes a value with special characters as JSON. */
const NAME = /([^:,]+):("(?:[^"\\]|\\.)*"|[^,]*)(?:, |$)/gy;

export function uriOf(cluster: string, use: CertificateUse, name: string): string {
  return `kvorum://${cluster}/${use}/${name}`;
}

/**
 * Returns the names of all members or users of `cluster` in a certificate. A certificate may name several members, as
 * when all share one Kubernetes secret. `names` is Node's string of subject alternative names.
 */
export function certifiedNames(names: string | undefined, cluster: string, use: CertificateUse): string[] {
  const start = uriOf(cluster, use, "");
  return [...(names ?? "").matchAll(NAME)].flatMap(([, kind, value = ""]) =>
    kind === "URI" && value.startsWith(start) ? [value.slice(start.length)] : [],
  );
}
