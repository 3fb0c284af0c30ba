/** Loads a member's credentials: the cluster secret, TLS certificates and the initial password. */
import { entryOf } from "@kvorum/core";
import { readClusterSecret } from "../config/cluster-secret.ts";
import type { MemberConfig } from "../config/member-config.ts";
import { unreadableFile } from "../config/unreadable-file.ts";
import { shellWord } from "../files/shell-word.ts";
import { passwordIn, readPassword } from "../files/text.ts";
import { StartRefusal } from "./start-refusal.ts";
import { Certificates } from "../tls/certificates.ts";

export interface Credentials {
  /** The cluster secret. Null if TLS is required, because members then authenticate by certificate. */
  readonly secret: Buffer | null;
  /** Null if TLS is not configured. */
  readonly certificates: Certificates | null;
  /** Password of the user `default` until the cluster stores that user. Null if none is needed. */
  readonly initialPassword: string | null;
}

/** Rejects with `StartRefusal`. */
export async function credentialsOf(config: MemberConfig): Promise<Credentials> {
  const { secretFile, tls, topology, self, initialPassword } = config;
  const { cluster, members } = topology;
  const member = entryOf(members.find(({ id }) => id === self)?.name ?? "");
  return {
    secret: tls?.mode === "require" ? null : await orRefuse("SECRET", () => readClusterSecret(secretFile)),
    initialPassword:
      initialPassword === null ? null : await orRefuse("PASSWORD", () => passwordOf(initialPassword)),
    certificates:
      tls === null ? null : await orRefuse("CERTIFICATE", () => Certificates.open(tls, { cluster, member })),
  };
}

const PASSWORD_CHARS_MIN = 8;
const SAME_PASSWORD =
  "all members need the same password, so copy it from another member; for the first member of a new cluster, generate one with: openssl rand -hex 16";

/** Reads the initial password. Throws an `Error` with advice if it is unreadable or too short. */
export function passwordOf(given: NonNullable<MemberConfig["initialPassword"]>): string {
  const where = "file" in given ? given.file : "KVORUM_FIRST_PASSWORD";
  let password: string;
  try {
    password = "file" in given ? readPassword(given.file) : passwordIn(Buffer.from(given.text), where);
  } catch (error) {
    throw new Error(unreadableFile(where, error, `${SAME_PASSWORD} > ${shellWord(where)}`), { cause: error });
  }
  if (password.length >= PASSWORD_CHARS_MIN) return password;
  throw new Error(
    `the initial password in ${where} has ${password.length} characters, but at least ${PASSWORD_CHARS_MIN} are required; ${SAME_PASSWORD}`,
  );
}

async function orRefuse<T>(code: string, read: () => T | Promise<T>): Promise<T> {
  try {
    return await read();
  } catch (error) {
    throw new StartRefusal(code, error instanceof Error ? error.message : String(error));
  }
}
