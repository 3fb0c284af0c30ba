/** Runs Garage, a real S3 server, for one test. */
import { execFile, spawn } from "node:child_process";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { promisify } from "node:util";
import { eventually } from "@kvorum/testkit";
import { onTestFinished } from "vitest";

const [KEY_ID, SECRET] = [`GK${"1".repeat(24)}`, "2".repeat(64)];

/** Starts a server with one bucket in `dir`, on `port` and the next. Resolves to the variables with which clients reach it. */
export async function startS3Server(
  dir: string,
  port: number,
  bucket: string,
): Promise<Record<string, string>> {
  const config = join(dir, "garage.toml");
  writeFileSync(
    config,
    `metadata_dir = "${dir}/garage-meta"
data_dir = "${dir}/garage-data"
db_engine = "sqlite"
replication_factor = 1
rpc_bind_addr = "127.0.0.1:${port + 1}"
rpc_secret = "${"3".repeat(64)}"
[s3_api]
s3_region = "garage"
api_bind_addr = "127.0.0.1:${port}"
`,
  );
  const server = spawn("garage", ["-c", config, "server"], { stdio: "ignore" });
  onTestFinished(() => void server.kill("SIGKILL"));
  const garage = async (line: string): Promise<string> =>
    (await promisify(execFile)("garage", ["-c", config, ...line.split(" ")])).stdout;
  await eventually(() => garage("status"));
  const [node] = (await garage("node id --quiet")).trim().split("@");
  await garage(`layout assign --zone here --capacity 1G ${node}`);
  await garage("layout apply --version 1");
  await eventually(() => garage(`bucket create ${bucket}`));
  await garage(`key import --yes ${KEY_ID} ${SECRET}`);
  await garage(`bucket allow --read --write --key ${KEY_ID} ${bucket}`);
  return {
    AWS_ACCESS_KEY_ID: KEY_ID,
    AWS_SECRET_ACCESS_KEY: SECRET,
    AWS_REGION: "garage",
    AWS_ENDPOINT_URL: `http://127.0.0.1:${port}`,
  };
}
