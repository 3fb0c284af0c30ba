/** Adds a member to a running cluster before its first start. */
import { isDenial, isLoginFailure } from "./connection.ts";
import { clientSettings, joiningMember, type ConfigChoice, type Joining } from "@kvorum/server";
import { missingText } from "@kvorum/server/shortages";
import { bytesText } from "@kvorum/server/findings/units";
import { Failure, withConfigErrors, usage, refusal } from "../shell/failure.ts";
import type { Terminal } from "../shell/terminal.ts";
import { accessOf, memberAccessOf, usesTls, useAccess } from "./access.ts";
import { askAdmin, protocolOf, Unreachable, type AdminReply } from "./ask.ts";

export interface JoinOptions {
  /** Addresses of any running members. If empty, `join` from the configuration is used. */
  readonly servers: readonly string[];
  /** A lost member that the new member replaces. `confirm` rejects unless the operator has confirmed that. */
  readonly replace?:
    | { readonly name: string; confirm(servers: readonly string[]): Promise<void> }
    | undefined;
  /** Environment variables override `tls` and `passwordFile` of the configuration. */
  readonly env: Terminal["env"];
}

/** Adds the configured member to a running cluster, unless it has joined already or names none. */
export async function joinCluster(choice: ConfigChoice, options: JoinOptions): Promise<void> {
  await withConfigErrors(async () => {
    const joining = await joiningMember(choice, options.servers);
    if (joining === null && options.replace !== undefined) throw notJoiningError();
    if (joining === null || joining.words === null) return;
    const args = [...joining.words, ...replacing(options)];
    const added = await asMember(choice, options, async () => {
      await mustNotRunRc2(joining.servers);
      await options.replace?.confirm(joining.servers);
      // A replacement is never refused: even a part of the data restores some of the lost replicas.
      if (options.replace === undefined) await mustHaveSpace(joining, args);
      return addMember(joining.servers, args);
    });
    joining.keep(added.value);
  });
}

/**
 * A cluster of 1.0.0-rc.2 would add this member, but never connect to it. Later steps report other errors.
 */
async function mustNotRunRc2(servers: readonly string[]): Promise<void> {
  await protocolOf(servers).catch((error: unknown) => {
    if (error instanceof Failure && error.code === "RELEASE") throw error;
  });
}

/** Rejects if this machine's disk is too small for its share. `ADD-MEMBER` reports other obstacles. */
async function mustHaveSpace(joining: Joining, args: readonly string[]): Promise<void> {
  const preview = await askAdmin(joining.servers, "MOVES", ["ADD-MEMBER", ...args]).catch(
    (error: unknown) => {
      const wouldRecur =
        error instanceof Unreachable
          ? error.cause !== "loading"
          : !(error instanceof Failure) || isLoginFailure(error);
      if (wouldRecur) throw error;
      return null;
    },
  );
  if (preview !== null) refuseUnlessItFits(joining, preview);
}

function refuseUnlessItFits(joining: Joining, { value: { newcomerBytes = 0 } }: AdminReply<"MOVES">): void {
  const missingBytes = joining.missingBytes(newcomerBytes);
  if (missingBytes === 0) return;
  throw refusal(
    "DISKFULL",
    `this member lacks ${missingText(missingBytes)} of disk space for its share of about ${bytesText(newcomerBytes)}; nothing was changed`,
    "free up at least that much space, or lower this member's weight in its configuration; then start it again",
  );
}

/**
 * If a whole region has lost its disks, all of `servers` may be recovering, and waiting for the very member
 * that asks. They cannot add it, but they know the members of regions that were added after the configuration
 * was written.
 */
async function addMember(
  servers: readonly string[],
  args: readonly string[],
): Promise<AdminReply<"ADD-MEMBER">> {
  try {
    return await askAdmin(servers, "ADD-MEMBER", args);
  } catch (error) {
    if (!(error instanceof Unreachable) || error.cause !== "loading") throw error;
    const { value: members } = await askAdmin(servers, "MEMBERS").catch(() => Promise.reject(error));
    const others = members.flatMap(({ resp, reachable }) =>
      reachable && !servers.includes(resp) ? [resp] : [],
    );
    if (others.length === 0) throw error;
    return askAdmin(others, "ADD-MEMBER", args);
  }
}

/** Returns the partition moves that a join would cause; null if the member has joined already. */
export function joinDryRun(choice: ConfigChoice, options: JoinOptions): Promise<AdminReply<"MOVES"> | null> {
  return withConfigErrors(async () => {
    const joining = await joiningMember(choice, options.servers);
    if (joining === null) throw notJoiningError();
    if (joining.words === null) return null;
    const args = ["ADD-MEMBER", ...joining.words, ...replacing(options)];
    const preview = await asMember(choice, options, () => askAdmin(joining.servers, "MOVES", args));
    if (options.replace === undefined) refuseUnlessItFits(joining, preview);
    return preview;
  });
}

function notJoiningError(): Failure {
  return usage("--replace and --dry-run apply only when joining a cluster: specify --join HOST:PORT");
}

function replacing({ replace }: JoinOptions): readonly string[] {
  return replace === undefined ? [] : ["REPLACES", replace.name];
}

/**
 * Asks the cluster with the certificate and the password of the joining member's own configuration. Only a
 * new machine needs the password, so a member that has lost its disk can rejoin after the password has
 * changed.
 */
async function asMember<T>(choice: ConfigChoice, { env }: JoinOptions, ask: () => Promise<T>): Promise<T> {
  const settings = await clientSettings(choice);
  useAccess(accessOf({}, env, { ...settings, needsCertificate: true }));
  try {
    return await ask().catch((error: unknown) => {
      if (!isDenied(error) || !usesTls()) throw error;
      useAccess(memberAccessOf({}, env, settings));
      return ask().catch((second: unknown) => Promise.reject(isDenied(second) ? error : second));
    });
  } catch (error) {
    if (!(error instanceof Failure)) throw error;
    throw error.withNext(nextStep(error, choice.config));
  }
}

function isDenied(error: unknown): boolean {
  return error instanceof Failure && isDenial(error);
}

/** Advice for a failed join. The usual advice names options such as `--ca` that `kvorum start` lacks. */
function nextStep(failure: Failure, config: string): string {
  const asAdmin =
    "when you first start this member, set KVORUM_USER and KVORUM_PASSWORD to the credentials of a user that is allowed to run KV.ADMIN";
  if (failure.code === "NOAUTH")
    return `copy the password file from another member, and set passwordFile in ${config}`;
  if (failure.code === "WRONGPASS")
    return `put the current password of the user default in this member's password file (with kvorum setup: in the cluster's directory, then repeat kvorum setup and the installer); or, ${asAdmin}`;
  if (failure.code === "REVOKED")
    return "on the machine that has ca.key, run 'kvorum setup CLUSTER MACHINE' and the new installer; or run 'kvorum certs create --renew' with this member's configuration, and copy the new files here";
  if (failure.code === "NOPERM") return asAdmin;
  if (!(failure instanceof Unreachable)) return failure.next;
  if (failure.cause === "needs-tls")
    return `if the cluster uses TLS, create this member's certificate on the machine that has ca.key (kvorum certs create), and add "tls: {}" to ${config}`;
  if (failure.cause !== "away" && failure.cause !== "loading") return failure.next;
  return `the 'join' setting (or --join) must be the client address of a running member, and the 'tls' setting in ${config} must match that member's configuration`;
}
