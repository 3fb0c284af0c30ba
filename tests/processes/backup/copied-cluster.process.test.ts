/** Follows docs/runbooks/copied-data.md#backups-of-a-copy: only the original may continue its archive. */
import { cpSync, readdirSync, writeFileSync } from "node:fs";
import { type Running, eventually } from "@kvorum/testkit";
import { expect, test } from "vitest";
import { sandboxForFile } from "../../../packages/cli/src/fixtures/kvorum-process.fixture.ts";
import { COMPLETE, RUN } from "../../fixtures/backups.fixture.ts";

const { sandbox, base } = await sandboxForFile();

/** Where a cluster runs: its data directories, its range of ports, and its secret. */
interface Site {
  readonly dir: string;
  readonly port: number;
  readonly secretFile: string;
}

const IDS = [1, 2, 3];
const PRODUCTION = { dir: "production", port: base, secretFile: "first.secret" };
const STAGING = { dir: "staging", port: base + 10, secretFile: "staging.secret" };
const MOVED = { dir: "production", port: base + 20, secretFile: "second.secret" };

const begin = ({ port }: Site, line: string): Running =>
  sandbox.begin([...line.split(" "), "--server", `127.0.0.1:${port + 101}`]);
const archived = () => readdirSync(sandbox.path("archive"), { recursive: true });

function start({ dir, port, secretFile }: Site): Running[] {
  const members = IDS.map((id) => {
    const [peer, resp, http] = [0, 100, 200].map((offset) => `127.0.0.1:${port + offset + id}`);
    return { id, name: `m${id}`, host: `h${id}`, peer, resp, http };
  });
  const config = sandbox.path(`${dir}.yaml`);
  writeFileSync(config, JSON.stringify({ cluster: "shop", partitions: 16, secretFile, members }));
  return IDS.map((id) =>
    sandbox.begin(["start", "--config", config, "--self", `m${id}`, "--dir", sandbox.path(dir, `m${id}`)]),
  );
}

const stop = (processes: readonly Running[]) => Promise.all(processes.map((each) => each.stop("SIGTERM")));
const put = (site: Site, value: string) =>
  eventually(async () =>
    expect(await begin(site, `put key ${value} --w all`).ended).toMatchObject({ code: 0 }),
  );

test("a copy is refused even if it comes first, and the original continues with new addresses and a new secret", async () => {
  const production = start(PRODUCTION);
  await sandbox.init(["--config", sandbox.path("production.yaml")]);
  await put(PRODUCTION, "first");
  const first = begin(PRODUCTION, RUN);
  await first.says(COMPLETE);
  await stop([first, ...production]);
  cpSync(sandbox.path("production"), sandbox.path("staging"), { recursive: true });
  const before = archived();

  const staging = start(STAGING);
  await put(STAGING, "staged");
  const refused = await begin(STAGING, RUN).ended;
  const failed = await begin(STAGING, "backup verify --from archive --test-restore").ended;
  expect([refused.code, failed.code]).toEqual([4, 1]);
  for (const text of [refused.err, failed.out]) expect(text).toContain("started from copies");
  expect(archived()).toEqual(before);
  await stop(staging);

  const moved = start(MOVED);
  await put(MOVED, "second");
  const second = begin(MOVED, RUN);
  await second.says(COMPLETE);
  const verified = await begin(MOVED, "backup verify --from archive --test-restore").ended;
  expect(verified.out).toContain("1 keys match");
  expect(verified.code).toBe(0);
  expect((await second.stop()).out).not.toMatch(/lost or dropped|has a gap/);
  await stop(moved);
});
