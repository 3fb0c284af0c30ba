/**
 * Whom a certificate is for, as one of its alternative names says: `kvorum://CLUSTER/member/NAME` or
 * `kvorum://CLUSTER/user/NAME`. Its other names are addresses, for clients that check those.
 */
export type CertificateUse = "member" | "user";

/** One name with its kind; Node puts a value with special characters in quotes, as JSON. */
const NAME = /([^:,]+):("(?:[^"\\]|\\.)*"|[^,]*)(?:, |$)/gy;

export function uriOf(cluster: string, use: CertificateUse, name: string): string {
  return `kvorum://${cluster}/${use}/${name}`;
}

/**
 * All members or users of the cluster that a certificate is for. One certificate may name several members, as a single
 * Kubernetes secret for all of them does. `names`: the alternative names, as Node gives them.
 */
export function certifiedNames(names: string | undefined, cluster: string, use: CertificateUse): string[] {
  const start = uriOf(cluster, use, "");
  return [...(names ?? "").matchAll(NAME)].flatMap(([, kind, value = ""]) =>
    kind === "URI" && value.startsWith(start) ? [value.slice(start.length)] : [],
  );
}
