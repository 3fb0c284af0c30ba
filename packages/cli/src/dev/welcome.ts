/** The message that `kvorum dev` prints when the cluster is up. */
import { resolve } from "node:path";
import { indent, table } from "../output/table.ts";
import { databaseLines } from "./databases.ts";
import type { DevDirectory } from "./dev-directory.ts";
import { consolePort, type DevMemberSpec } from "./member-spec.ts";
import type { DevSettings } from "./settings.ts";

/** The command as the user typed it, for the examples. npm and npx set `npm_command` for their child processes. */
const command = process.env["npm_command"] === undefined ? "kvorum" : "npx kvorum";

const ADDRESSES = ["member", "redis", "http", "peers"];

export function welcome(
  directory: DevDirectory,
  settings: DevSettings,
  specs: readonly DevMemberSpec[],
  pids: readonly number[],
): string {
  const rows = specs.map((spec, index) => [
    spec.name,
    `127.0.0.1:${spec.respPort}`,
    `127.0.0.1:${spec.httpPort}`,
    `127.0.0.1:${spec.peerPort}`,
    ...(settings.regions > 1 ? [spec.region] : []),
    spec.zone,
    String(pids[index] ?? 0),
  ]);
  const { root, caFile } = directory;
  const where = root === resolve(".kvorum") ? "" : ` --dir ${root}`;
  const first = specs[0]?.respPort ?? 0;
  const last = specs.at(-1)?.respPort ?? 0;
  const victim = specs.length > 1 ? 2 : 1;
  const link = settings.regions > 1 ? "region-1" : "1:2";
  const cut = specs.length > 1 ? [`  ${command} dev partition ${link}${where}   # undo with dev heal`] : [];
  const tls = settings.secure ? `--tls --cacert ${caFile} ` : "";
  const credentials = settings.secure ? [`  export REDISCLI_AUTH=$(cat ${directory.passwordFile})`] : [];
  const web = settings.secure ? `--cacert ${caFile} -u default:$REDISCLI_AUTH https` : "http";
  const count = specs.length === 1 ? "1 member" : `${specs.length} members`;
  return [
    `kvorum: started ${count} of cluster ${settings.cluster}, with data in ${root}`,
    "",
    indent(table([...ADDRESSES, ...(settings.regions > 1 ? ["region"] : []), "zone", "pid"], rows)),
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
    `  ${command} dev kill ${victim}${where}      # reads and writes continue; undo with dev start ${victim}`,
    ...cut,
    `  ${command} status${where}`,
    `  ${command} explain greeting${where}`,
    `  curl ${web}://127.0.0.1:${first + 100}/v1/kv/default/greeting`,
    "",
    "Ctrl-C stops every member and keeps the data.",
    "",
  ].join("\n");
}
