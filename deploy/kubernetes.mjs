// The lifecycle steps of the Helm chart (design/operations.md#kubernetes):
//   preflight   a Helm hook that validates the configuration and creates missing Secrets
//   configure   an init container that writes the member's configuration file and certificate
//   add-region  a Job that prepares the databases for several regions, and adds the release's region
//   pre-stop    a preStop hook that waits until the member can stop without breaking a quorum
import { spawn, spawnSync } from "node:child_process";
import { randomBytes } from "node:crypto";
import { lookup } from "node:dns/promises";
import { copyFileSync, existsSync, readFileSync, renameSync, rmSync, writeFileSync } from "node:fs";
import { setTimeout as sleep } from "node:timers/promises";

/**
 * The output of the chart's `kvorum.release` template.
 * @typedef {object} Release
 * @property {string} name
 * @property {string} cluster
 * @property {string} domain Members advertise POD.DOMAIN.
 * @property {string[]} zones Static zone assignments. If empty, zones are read from node labels.
 * @property {string[] | null} certificateNames Null unless the chart issues the certificates.
 * @property {object} member Settings for each entry under `members`.
 * @property {object} bootstrapConfig Settings that apply only to the initial members.
 * @property {object} config All other settings.
 */

const CONFIG_DIR = "/etc/kvorum";
const CONFIG_FILE = `${CONFIG_DIR}/kvorum.yaml`;
const ZONES_FILE = "/var/lib/kvorum/zones.json";
const DEFAULT_ZONE = "zone-1";
const INITIAL_ORDINALS = [0, 1, 2];
/** Nothing renews a certificate while its pod is running, so it is valid for as long as the CA. */
const CERTIFICATE_DAYS = 3_650;
const POLL_MS = 2_000;

/** @param {string} name */
const env = (name) => process.env[name] ?? "";
/** @type {(text: string) => unknown} */
const parseJson = JSON.parse;
const pod = env("POD_NAME");
const namespacePath = `namespaces/${env("POD_NAMESPACE")}`;
const servers = [env("CHART_SEEDS"), env("KVORUM_SERVER")].filter(Boolean).join(",");

/**
 * Reads a Kubernetes object, or creates one if `body` is given. Resolves to null if it is missing or already
 * exists, respectively.
 * @param {string} path @param {object} [body]
 */
async function kubernetes(path, body) {
  const token = readFileSync("/run/kubernetes/token", "utf8");
  const response = await fetch(`https://kubernetes.default.svc/api/v1/${path}`, {
    headers: { authorization: `Bearer ${token}`, "content-type": "application/json" },
    ...(body === undefined ? {} : { method: "POST", body: JSON.stringify(body) }),
  });
  const text = await response.text();
  if (response.status === (body === undefined ? 404 : 409)) return null;
  if (!response.ok) throw new Error(`The Kubernetes API rejected a request for ${path}: ${text}`);
  return /** @type {{ metadata: { labels?: Record<string, string> }, spec: { nodeName?: string } }} */ (
    parseJson(text)
  );
}

/**
 * The ordinals of the pods in a member's configuration. The initial members list each other; a joining member
 * lists only itself.
 * @param {Release} release @param {number} ordinal
 */
function listedOrdinals({ name, cluster }, ordinal) {
  return name === cluster && INITIAL_ORDINALS.includes(ordinal) ? INITIAL_ORDINALS : [ordinal];
}

/** @param {Release} release @param {number} ordinal @param {Record<string, string>} zones */
function writeConfig(release, ordinal, zones) {
  const members = listedOrdinals(release, ordinal).map((index) => {
    const name = `${release.name}-${index}`;
    const [resp, http, peer] = [7401, 7501, 7601].map((port) => `${name}.${release.domain}:${port}`);
    const zone = release.zones[index % release.zones.length] ?? zones[name];
    return { id: index + 1, name, host: name, zone, resp, http, peer, ...release.member };
  });
  const role = members.length > 1 ? release.bootstrapConfig : { join: servers.split(",") };
  const config = { ...release.config, ...role, self: `${release.name}-${ordinal}`, members };
  writeFileSync(CONFIG_FILE, JSON.stringify(config, null, 2));
}

/** Waits until a pod has been scheduled, and resolves to its node's zone. @param {string} name */
async function nodeZone(name) {
  for (; ; await sleep(POLL_MS)) {
    const nodeName = (await kubernetes(`${namespacePath}/pods/${name}`))?.spec.nodeName;
    const node = nodeName === undefined ? null : await kubernetes(`nodes/${nodeName}`);
    if (node !== null) return node.metadata.labels?.["topology.kubernetes.io/zone"] ?? DEFAULT_ZONE;
    console.log(`Waiting for ${name} to be scheduled.`);
  }
}

/** The members of the running cluster, or an empty list if no member is running yet. */
function registeredMembers() {
  const result = spawnSync("kvorum", ["members", "--json", "--server", servers], { encoding: "utf8" });
  if (result.status === 0) return /** @type {{ name: string, zone: string }[]} */ (parseJson(result.stdout));
  if (env("CHART_SEEDS") === "") return [];
  throw new Error(`Cannot fetch the member list from the seeds: ${result.stdout}${result.stderr}`);
}

/**
 * A member's zone never changes, and the initial members must agree on each other's zones, so the running
 * cluster takes precedence over node labels. The result is persisted on the data volume, so that restarts do
 * not depend on the Kubernetes API.
 * @param {string[]} names
 */
async function discoverZones(names) {
  if (existsSync(ZONES_FILE))
    return /** @type {Record<string, string>} */ (parseJson(readFileSync(ZONES_FILE, "utf8")));
  const members = registeredMembers();
  /** @type {Record<string, string>} */
  const zones = {};
  for (const name of names)
    zones[name] = members.find((member) => member.name === name)?.zone ?? (await nodeZone(name));
  const actual = await nodeZone(pod);
  if (zones[pod] !== actual)
    console.warn(`warning: ${pod} is registered in zone ${zones[pod]}, but its node is in zone ${actual}.`);
  writeFileSync(`${ZONES_FILE}.new`, JSON.stringify(zones), { flush: true });
  renameSync(`${ZONES_FILE}.new`, ZONES_FILE);
  return zones;
}

/**
 * Issues certificates in the configuration directory, after creating a CA there if none exists.
 * @param {string} cluster @param {{ use: "member", name: string, hosts: string[] }[]} certificates
 */
async function issue(cluster, certificates) {
  const { makeCertificateFiles } = await import("@kvorum/server/certificate-files");
  const options = { dir: CONFIG_DIR, days: CERTIFICATE_DAYS, renew: true, newAuthority: false };
  await makeCertificateFiles({ ...options, cluster, certificates });
}

/** @param {string} name @param {Record<string, string>} stringData */
async function createSecret(name, stringData) {
  if (name === "") return;
  const metadata = { name, labels: { "app.kubernetes.io/name": "kvorum" } };
  const created = await kubernetes(`${namespacePath}/secrets`, { metadata, stringData });
  console.log(created === null ? `Using the existing Secret ${name}.` : `Created the Secret ${name}.`);
}

/** @param {Release} release */
async function preflight(release) {
  writeConfig(release, 0, {});
  // The CLI's environment variables are omitted, because they refer to Secrets that may not exist yet.
  const check = spawnSync("kvorum", ["config", "check", CONFIG_FILE], {
    stdio: "inherit",
    env: { PATH: env("PATH") },
  });
  if (check.status !== 0) {
    console.error("The configuration is invalid, and no pod was changed. Correct the values and try again.");
    process.exit(1);
  }
  await createSecret(env("CHART_PASSWORD_SECRET"), { password: randomBytes(16).toString("hex") });
  await issue(release.cluster, []);
  await createSecret(env("CHART_CA_SECRET"), {
    "ca.crt": readFileSync(`${CONFIG_DIR}/ca.pem`, "utf8"),
    "ca.key": readFileSync(`${CONFIG_DIR}/ca.key`, "utf8"),
  });
}

/** @param {Release} release */
async function configure(release) {
  const ordinal = Number(pod.split("-").at(-1));
  const names = listedOrdinals(release, ordinal).map((index) => `${release.name}-${index}`);
  writeConfig(release, ordinal, release.zones.length > 0 ? {} : await discoverZones(names));
  if (release.certificateNames === null) return;
  try {
    copyFileSync("/run/kvorum/ca.crt", `${CONFIG_DIR}/ca.pem`);
    copyFileSync("/run/kvorum/ca.key", `${CONFIG_DIR}/ca.key`);
    await issue(release.cluster, [{ use: "member", name: pod, hosts: release.certificateNames }]);
  } finally {
    // The member's container mounts this directory, and must not have access to the CA key.
    for (const file of ["ca.pem", "ca.key"]) rmSync(`${CONFIG_DIR}/${file}`, { force: true });
  }
}

/** Runs a command at the seeds and returns its output. Exits if the command fails. @param {string[]} words */
function atSeeds(...words) {
  const { status, stdout } = spawnSync("kvorum", [...words, "--server", env("CHART_SEEDS")], {
    encoding: "utf8",
    stdio: ["ignore", "pipe", "inherit"],
  });
  if (status !== 0 || !words.includes("--json")) console.log(stdout.trimEnd());
  if (status !== 0) process.exit(status ?? 1);
  return stdout;
}

function listNamespaces() {
  return /** @type {{ name: string, policy: string, database: number | null, regions: string[] | null }[]} */ (
    parseJson(atSeeds("namespace", "list", "--json"))
  );
}

/**
 * Checks the policy of database 0, and creates database 1.
 *
 * @param {string} policy
 * @param {{ name: string, policy: string }} second
 */
function prepareDatabases(policy, second) {
  const namespaces = listNamespaces();
  const actual = namespaces.find((each) => each.name === "default")?.policy;
  if (actual !== policy) {
    // A change of policy cannot be undone, so it is left to the operator.
    const next =
      actual === second.policy
        ? `Install this release with policy: ${actual}`
        : `Install this release without a policy. Or, to preview a change, run in a pod of the first release: kvorum namespace set default --policy ${policy}`;
    console.error(`Database 0 has the ${actual} policy, so the region was not added. ${next}`);
    process.exit(1);
  }
  if (!namespaces.some((each) => each.name === second.name || each.database === 1))
    atSeeds("namespace", "create", second.name, "--policy", second.policy, "--database", "1");
}

/** Every step can be repeated, because Kubernetes reruns a Job that fails. */
function addRegion() {
  const {
    name,
    policy = "",
    witness,
    second,
  } = /** @type {{ name: string, policy?: string, witness?: boolean, second: { name: string, policy: string } }} */ (
    parseJson(env("CHART_REGION"))
  );
  if (policy !== "") prepareDatabases(policy, second);
  if (witness === true) {
    const regions = /** @type {{ name: string }[]} */ (parseJson(atSeeds("region", "list", "--json")));
    const others = regions.map((each) => each.name).filter((each) => each !== name);
    if (others.length < 2) {
      console.error(
        "A witness needs two other regions, so it was not added. Install the second region first.",
      );
      process.exit(1);
    }
  }
  atSeeds("region", "add", name, "--wait", ...(witness === true ? ["--witness"] : []));
}

/**
 * Whether DNS reports that the release's Service does not exist. A DNS outage produces a different error
 * code.
 */
async function isServiceDeleted() {
  try {
    await lookup(env("CHART_SERVICE"));
    return false;
  } catch (error) {
    return error instanceof Error && "code" in error && error.code === "ENOTFOUND";
  }
}

/**
 * After an uninstall, no pod is replaced, so a restart never becomes safe. The wait therefore also ends if
 * the Service is deleted.
 */
async function preStop() {
  // Give kube-proxy time to stop routing new connections to this pod.
  await sleep(POLL_MS);
  const check = spawn("kvorum", ["restart-safe", pod, "--wait"], { stdio: "inherit" });
  check.on("exit", (code) => process.exit(code ?? 1));
  for (let misses = 0; misses < 2; await sleep(POLL_MS)) misses = (await isServiceDeleted()) ? misses + 1 : 0;
  check.kill();
  process.exit(0);
}

const step = process.argv[2];
const readRelease = () => /** @type {Release} */ (parseJson(env("CHART_RELEASE")));
if (step === "preflight") await preflight(readRelease());
else if (step === "configure") await configure(readRelease());
else if (step === "add-region") addRegion();
else if (step === "pre-stop") await preStop();
else throw new Error("usage: kubernetes.mjs preflight|configure|add-region|pre-stop");
