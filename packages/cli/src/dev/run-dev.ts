/** `kvorum dev`: runs a cluster on this machine until it is stopped. */
import { once } from "node:events";
import { resolve as resolvePath } from "node:path";
import { bytesText } from "@kvorum/server/findings/units";
import { shellWord } from "@kvorum/server/shell-word";
import { type ConfirmationOptions, confirm } from "../client/confirmation.ts";
import { EXIT, type ExitCode, refusal } from "../shell/failure.ts";
import { ConsoleServer } from "./console-server.ts";
import { DemoLoad } from "./demo-load.ts";
import { DemoRegions } from "./demo-regions.ts";
import { listenControl, declined } from "./control.ts";
import { DevDirectory } from "./dev-directory.ts";
import { readDevFile, type DevFileView } from "./dev-file.ts";
import { consolePort, memberSpecs, portsOf, writeConfig, type DevMemberSpec } from "./member-spec.ts";
import { takenPorts, type WantedPort } from "./ports.ts";
import { secure } from "./security.ts";
import { keepSettings, resolveSettings, type DevSettings, type RequestedDevSettings } from "./settings.ts";
import { StopSignal } from "../shell/stop-signal.ts";
import { COMMAND, Supervisor } from "./supervisor.ts";
import { indent, tableOf } from "../output/table.ts";
import { databaseLines } from "./databases.ts";

export interface DevOptions extends ConfirmationOptions, RequestedDevSettings {
  readonly dir: string;
  readonly clean?: boolean;
  /** Whether to run a small load, for the console to show. */
  readonly demo?: boolean;
}

/** How long the members of a supervisor that was killed may still hold their ports. */
const PREVIOUS_RUN_MS = 8000;
const POLL_INTERVAL_MS = 100;

export async function runDev(options: DevOptions, print: (text: string) => void): Promise<ExitCode> {
  const stopSignal = new StopSignal();
  const directory = new DevDirectory(options.dir);
  directory.create();
  let supervisor: Supervisor | null = null;
  const control = await listenControl(
    directory,
    async (request) => supervisor?.answer(request) ?? declined("the cluster is still starting"),
  );
  try {
    // A leftover `dev.json` means that the previous supervisor was killed. Its members may still be exiting.
    const previous = readDevFile(directory);
    if (previous !== null) await untilEnded(previous, stopSignal);
    if (stopSignal.isRequested) return EXIT.yes;
    const { settings, specs } = await prepare(directory, options);
    print(
      `kvorum: starting ${specs.length} ${specs.length === 1 ? "member" : "members"} in ${directory.root}\n`,
    );
    supervisor = new Supervisor(directory, settings, specs, (line) => print(`kvorum: ${line}\n`));
    return await supervise(supervisor, { directory, settings }, stopSignal, { ...options, print });
  } finally {
    // Closing the control socket releases the lock on the directory.
    await once(control.close(), "close");
  }
}

/** Determines the settings, checks that the ports are free, and writes each member's configuration. */
async function prepare(
  directory: DevDirectory,
  options: DevOptions,
): Promise<{ settings: DevSettings; specs: DevMemberSpec[] }> {
  if (options.clean && directory.holdsCluster())
    await confirm(options, () => ({
      effects: [
        `The cluster in ${directory.root} would be deleted, with ${bytesText(directory.dataBytes())} of files.`,
      ],
      backup: "Only a backup that you have made with kvorum backup run could restore its keys.",
    }));
  if (options.clean) directory.clean();
  const settings = resolveSettings(directory, options);
  const specs = memberSpecs(settings);
  await refuseTakenPorts([...specs.flatMap(portsOf), { port: consolePort(settings), use: "the console" }]);
  keepSettings(directory, settings);
  await secure(directory, settings, specs);
  for (const spec of specs) writeConfig(directory, settings, specs, spec);
  return { settings, specs };
}

/** Waits up to `PREVIOUS_RUN_MS` for the previous run's ports to become free. */
async function untilEnded(previous: DevFileView, stopSignal: StopSignal): Promise<void> {
  const untilMs = performance.now() + PREVIOUS_RUN_MS;
  const wanted = previous.ports.map((port) => ({ port, use: "" }));
  while ((await takenPorts(wanted)).length > 0 && performance.now() < untilMs && !stopSignal.isRequested) {
    await new Promise((resolve) => setTimeout(resolve, POLL_INTERVAL_MS));
  }
}

async function refuseTakenPorts(wanted: readonly WantedPort[]): Promise<void> {
  const [taken] = await takenPorts(wanted);
  if (taken === undefined) return;
  throw refusal(
    "PORT",
    `port ${taken.port} (${taken.use}) is in use by another process`,
    "choose other ports with --port-base, such as --port-base 8400; or stop that process",
  );
}

/** Starts the members and the console's address, and runs until a signal asks for a stop. */
async function supervise(
  supervisor: Supervisor,
  { directory, settings }: { directory: DevDirectory; settings: DevSettings },
  stopSignal: StopSignal,
  { print, demo }: DevOptions & { print: (text: string) => void },
): Promise<ExitCode> {
  let load: DemoLoad | null = null;
  let regions: DemoRegions | null = null;
  const web = new ConsoleServer({
    directory,
    supervisor,
    isSecure: settings.secure,
    hasControls: true,
    load: () => load?.counts ?? null,
    regions: () => regions?.views ?? [],
  });
  await web.listen(consolePort(settings));
  const stop = (): Promise<void> => {
    load?.stop();
    regions?.stop();
    web.close();
    return supervisor.stop();
  };
  const stopped = stopSignal.requested.then(() => {
    print("\nkvorum: stopping the members\n");
    return stop();
  });
  // Killing the members is safe for their data.
  stopSignal.onRepeat = () => supervisor.killNow();
  process.once("exit", () => supervisor.killNow());
  process.once("uncaughtException", (error) => {
    supervisor.killNow();
    process.stderr.write(`kvorum: dev failed: ${error.stack ?? error.message}\n`);
    process.exit(EXIT.crashed);
  });
  const startError = await supervisor.start();
  if (startError !== null && !supervisor.stopping) {
    await stop();
    throw refusal("START", startError);
  }
  if (!supervisor.stopping) {
    const names = [...new Set(supervisor.state().members.map(({ region }) => region))];
    if (demo) load = new DemoLoad(() => supervisor.servers(), names.length);
    if (demo && names.length > 1) regions = new DemoRegions(names, (region) => supervisor.servers(region));
    print(welcome(directory, settings, supervisor.running()));
  }
  await stopped;
  print("kvorum: stopped; the data is preserved for the next run of kvorum dev\n");
  return EXIT.yes;
}

function welcome(
  directory: DevDirectory,
  settings: DevSettings,
  specs: readonly (DevMemberSpec & { readonly pid: number })[],
): string {
  const addresses = tableOf(specs, {
    member: ({ name }) => name,
    redis: ({ respPort }) => `127.0.0.1:${respPort}`,
    http: ({ httpPort }) => `127.0.0.1:${httpPort}`,
    peers: ({ peerPort }) => `127.0.0.1:${peerPort}`,
    region: settings.regions > 1 && (({ region }) => region),
    zone: ({ zone }) => zone,
    pid: ({ pid }) => pid,
  });
  const { root, caFile } = directory;
  const where = root === resolvePath(".kvorum") ? "" : ` --dir ${shellWord(root)}`;
  const first = specs[0]?.respPort ?? 0;
  const last = specs.at(-1)?.respPort ?? 0;
  const victim = (specs[1] ?? specs[0])?.id ?? 1;
  const link = settings.regions > 1 ? "region-1" : `${specs[0]?.id ?? 1}:${victim}`;
  const cut = specs.length > 1 ? [`  ${COMMAND} dev partition ${link}${where}   # undo with dev heal`] : [];
  const tls = settings.secure ? `--tls --cacert ${shellWord(caFile)} ` : "";
  const credentials = settings.secure
    ? [`  export REDISCLI_AUTH="$(cat ${shellWord(directory.passwordFile)})"`]
    : [];
  const web = settings.secure ? `--cacert ${shellWord(caFile)} -u "default:$REDISCLI_AUTH" https` : "http";
  const count = specs.length === 1 ? "1 member" : `${specs.length} members`;
  return [
    `kvorum: started ${count} of cluster ${settings.cluster}, with data in ${root}`,
    "",
    indent(addresses),
    ...(settings.policy === null ? [] : [...databaseLines(settings.policy), ""]),
    `Web console: ${settings.secure ? "https" : "http"}://127.0.0.1:${consolePort(settings)}/`,
    ...(settings.secure
      ? [`  (trust ${caFile}; log in as 'default', with the password in ${directory.passwordFile})`]
      : []),
    "",
    "Try these commands in another terminal:",
    ...credentials,
    `  redis-cli ${tls}-p ${first} set greeting hello`,
    `  redis-cli ${tls}-p ${last} get greeting`,
    `  ${COMMAND} dev kill ${victim}${where}      # reads and writes continue; undo with dev start ${victim}`,
    ...cut,
    `  ${COMMAND} status${where}`,
    `  ${COMMAND} explain greeting${where}`,
    `  curl ${web}://127.0.0.1:${first + 100}/v1/kv/default/greeting`,
    "",
    "Ctrl-C stops every member and keeps the data.",
    "",
  ].join("\n");
}
