/** `kvorum user`: creates users with the predefined roles, and rotates passwords. */
import { existsSync, readFileSync, readdirSync, realpathSync, rmSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { certificateNeeds, clientSettings } from "@kvorum/server";
import { readPassword } from "@kvorum/server/text-files";
import { type Command, Option } from "commander";
import { currentAccess, memberAccessOf, useAccess } from "../client/access.ts";
import { ask, askAdmin } from "../client/ask.ts";
import { makePassword } from "../dev/dev-directory.ts";
import {
  type ConfirmationOptions,
  NOT_IN_BACKUP,
  confirm,
  withConfirmation,
} from "../client/confirmation.ts";
import { EXIT, Failure, usage, withConfigErrors, fileFailure } from "../shell/failure.ts";
import { type CommonOptions, withCommonOptions } from "../shell/options.ts";
import { printJson, type Terminal } from "../shell/terminal.ts";
import { CERTIFICATE_DAYS } from "./certs.ts";

const ROLES = {
  application: ["~*", "+@application"],
  monitoring: ["+@monitoring"],
  backup: ["~*", "allnamespaces", "+@backup"],
  administrator: ["~*", "allnamespaces", "+@all"],
};

interface SetOptions extends CommonOptions, Pick<ConfirmationOptions, "yes"> {
  readonly role: keyof typeof ROLES;
  readonly newPasswordFile: string;
  readonly namespaces?: string;
}

interface ChangeOptions extends CommonOptions {
  readonly reset?: true;
}

export function addUser(program: Command, terminal: Terminal): void {
  const user = program.command("user").description("create users and change passwords");
  withConfirmation(withCommonOptions(user.command("set")))
    .summary("create a user with a predefined role")
    .description(
      "Create a user with a predefined role. If the user exists, its permissions and passwords are replaced, which requires --yes. For other permissions, use ACL SETUSER.",
    )
    .argument("<name>")
    .addOption(
      new Option("--role <role>", "the user's permissions").choices(Object.keys(ROLES)).makeOptionMandatory(),
    )
    .requiredOption("--new-password-file <file>", "the user's password; generated if the file does not exist")
    .option("--namespaces <names>", "comma-separated namespaces of an application (default: default)")
    .action((name: string, options: SetOptions) => setUser(name, options, terminal).catch(explainFileError));
  withCommonOptions(user.command("change-password"))
    .summary("replace your password in the cluster and in its file")
    .description(
      "Replace all passwords of the administrator that you log in as with a generated one, and write it to your password file. Connections that used an old password are closed. If the file is in a directory of kvorum setup, the installers are updated too. If the command is interrupted, run it again.",
    )
    .option(
      "--reset",
      "replace a lost password of the user default, by using a member's private key from --config",
    )
    .action((options: ChangeOptions) => changePassword(options, terminal).catch(explainFileError));
}

async function setUser(name: string, options: SetOptions, terminal: Terminal): Promise<void> {
  const { role, newPasswordFile: passwordFile, namespaces } = options;
  const { servers } = options;
  if (name === (currentAccess().credentials?.user ?? "default"))
    throw usage(
      `you are logged in as ${name}, and could lock yourself out`,
      "to change your password, run: kvorum user change-password",
    );
  if (namespaces !== undefined && role !== "application")
    throw usage("--namespaces applies only to --role application");
  const limited =
    namespaces === undefined
      ? []
      : ["resetnamespaces", ...namespaces.split(",").map((each) => `namespace:${each}`)];
  const rules = [...ROLES[role], ...limited];
  if (namespaces !== undefined) await warnOfMissing(servers, namespaces.split(","), terminal);
  await confirm(options, async () => {
    const request = { name: "ACL", words: ["GETUSER", name], repeatable: true };
    if ((await ask(servers, request)).reply === null) return null;
    const effects = [
      `User ${name} exists. All its permissions would be replaced with: ${rules.join(" ")}`,
      `Its clients would be disconnected, and could log in only with the password in ${passwordFile}.`,
    ];
    return { effects, backup: NOT_IN_BACKUP };
  });
  await applyRules(servers, name, ["reset", "on", `>${newPassword(passwordFile)}`, ...rules]);
  if (options.json === true) printJson(terminal, { user: name, rules, passwordFile });
  else
    terminal.out(`${name} has the ${role} role (${rules.join(" ")}), and the password in ${passwordFile}\n`);
}

/** A missing namespace may be a typo, but is not an error, because it can be created later. */
async function warnOfMissing(
  servers: readonly string[],
  names: readonly string[],
  terminal: Terminal,
): Promise<void> {
  const { value: existing } = await askAdmin(servers, "NAMESPACES");
  for (const name of names)
    if (!existing.some((each) => each.name === name))
      terminal.err(`warning: namespace ${name} does not exist yet; see: kvorum namespace list\n`);
}

/** Saves the new password under another name first, so that an interruption cannot lose it. */
async function changePassword(options: ChangeOptions, terminal: Terminal): Promise<void> {
  const { servers } = options;
  const { tls, credentials } = currentAccess();
  const user = credentials?.user ?? "default";
  const passwordFile = await passwordFileOf(user, options, terminal);
  if (options.reset === true && (user !== "default" || tls === null))
    throw usage("--reset needs TLS, and applies only to the user default; nothing was changed");
  // Fail now if the file cannot be written.
  writeFileSync(passwordFile, "", { flag: "r+" });
  const former = readPassword(passwordFile);
  const pending = `${passwordFile}.new`;
  const password = newPassword(pending);
  const change = (): Promise<void> => applyRules(servers, user, ["resetpass", `>${password}`]);
  if (options.reset === true) await resetPassword(servers, password, options, terminal);
  else
    await change().catch((error: unknown) => {
      if (!(error instanceof Failure) || error.code !== "WRONGPASS") throw error;
      // An earlier attempt may have succeeded without getting its reply.
      useAccess({ tls, credentials: { user, password } });
      return change();
    });
  // A cluster that is rebuilt from old copies of its data directories needs the password of that time.
  writeFileSync(`${passwordFile}.old`, `${former}\n`, {
    flag: "a",
    mode: 0o600,
    flush: true,
  });
  // The file is overwritten in place, so that it keeps its owner.
  writeFileSync(passwordFile, `${password}\n`, { flush: true });
  rmSync(pending, { force: true });
  const installers = await updateInstallers(dirname(passwordFile));
  if (options.json === true) return printJson(terminal, { user, passwordFile, installers });
  terminal.out(
    `The password of ${user} was changed, and saved in ${passwordFile}. The members need no restart.\n`,
  );
  if (installers.length > 0)
    terminal.out(
      "The installers were updated. Run one again only if you use kvorum commands on that machine.\n",
    );
}

/** A member accepts the reset only with its own certificate, so each is tried until one's key is here. */
async function resetPassword(
  servers: readonly string[],
  password: string,
  options: CommonOptions,
  { env }: Terminal,
): Promise<void> {
  const { config } = options;
  useAccess(
    memberAccessOf(
      options,
      env,
      config === undefined ? undefined : await clientSettings({ config, self: null }),
    ),
  );
  const request = {
    name: "KV.ADMIN",
    words: ["RESET-PASSWORD", password],
    repeatable: true,
    isChange: true,
  };
  const failures: Failure[] = [];
  for (const server of servers) {
    try {
      return void (await ask([server], request));
    } catch (error) {
      if (!(error instanceof Failure)) throw error;
      failures.push(error);
    }
  }
  const exitCode = failures.some((each) => each.exitCode === EXIT.unknown) ? EXIT.unknown : EXIT.refused;
  const text = `no member confirmed the reset (${failures.map(({ message }) => message).join("; ")})`;
  throw new Failure(
    exitCode,
    "RESET",
    text,
    "run the command again with the --config of a running member, once the cluster has a quorum",
  );
}

async function passwordFileOf(
  user: string,
  { passwordFile, config }: CommonOptions,
  { env }: Terminal,
): Promise<string> {
  const configured =
    config !== undefined && user === "default" ? await clientSettings({ config, self: null }) : null;
  const path = passwordFile ?? env["KVORUM_PASSWORD_FILE"] ?? configured?.passwordFile;
  if (path !== undefined) return realpathSync(path);
  throw usage(
    "there is no password file to update; nothing was changed",
    "specify --config FILE or --password-file FILE",
  );
}

/** Regenerates the installers if `dir` was created by `kvorum setup`, and returns their paths. */
async function updateInstallers(dir: string): Promise<string[]> {
  const config = join(dir, "kvorum.yaml");
  const { INSTALLER_MARK } = await import("../setup/installer.ts");
  const isInstaller = (name: string): boolean =>
    name.endsWith(".sh") && readFileSync(join(dir, name), "utf8").includes(INSTALLER_MARK);
  if (!existsSync(config) || !readdirSync(dir).some(isInstaller)) return [];
  const { setUp } = await import("../setup/cluster-files.ts");
  return withConfigErrors(async () => {
    const { cluster } = await certificateNeeds(config);
    const { members } = await setUp({
      cluster,
      dir,
      machines: [],
      days: CERTIFICATE_DAYS,
      renew: false,
      policy: null,
    });
    return members.map(({ installer }) => installer);
  });
}

/** Reads the password in a file, after generating the file if it does not exist. */
function newPassword(path: string): string {
  makePassword(path);
  const password = readPassword(path);
  if (password !== "") return password;
  throw usage(
    `${path} is empty; nothing was changed`,
    "write a password to it, or delete it to get a generated one",
  );
}

async function applyRules(servers: readonly string[], name: string, rules: readonly string[]): Promise<void> {
  try {
    await ask(servers, {
      name: "ACL",
      words: ["SETUSER", name, ...rules],
      repeatable: true,
      isChange: true,
    });
  } catch (error) {
    if (!(error instanceof Failure) || error.exitCode !== EXIT.unknown) throw error;
    throw error.withNext("run the same command again");
  }
}

function explainFileError(error: unknown): never {
  throw fileFailure(
    error,
    "make sure that the file and its directory are writable and have free space, and run the same command again",
  );
}
