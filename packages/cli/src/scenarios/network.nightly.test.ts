/**
 * Tests a cluster on three simulated machines with a client on a fourth: a shared configuration, host names
 * and failing links.
 */
import { writeFileSync } from "node:fs";
import { eventually, needs, NetworkLab, CliSandbox, type Ended, type Running } from "@kvorum/testkit";
import { afterAll, expect, test } from "vitest";

const MEMBERS = ["apple", "pear", "plum"] as const;
const sandbox = new CliSandbox();
afterAll(() => sandbox.dispose());

/** Writes the configuration file that all members share. */
function writeConfig(): string {
  const members = MEMBERS.map(
    (name, at) =>
      `  - { id: ${at + 1}, name: ${name}, host: ${name}, peer: "${name}:7601", resp: "${name}:7401", http: "${name}:7501" }\n`,
  );
  const path = sandbox.path("kvorum.yaml");
  const header = "cluster: test\ninsecure: true\nlisten: { host: 0.0.0.0 }\nmembers:\n";
  writeFileSync(path, `${header}${members.join("")}`);
  return path;
}

test(
  "writes continue while a link is down, and the member catches up",
  needs("network-namespaces"),
  async () => {
    const lab = new NetworkLab(sandbox.path("hosts"));
    try {
      for (const [at, name] of MEMBERS.entries()) lab.add(name, `10.77.0.${at + 1}`);
      lab.add("client", "10.77.0.9");
      const config = writeConfig();
      const kvorum = (...words: string[]): Promise<Ended> =>
        sandbox.begin(words, { through: lab.on("client") }).ended;
      const start = async (name: string): Promise<Running> => {
        const words = ["start", "--config", config, "--self", name, "--dir", sandbox.path(name)];
        const running = sandbox.begin(words, { through: lab.on(name) });
        await running.says(`${name} is ready: redis-cli -h ${name} -p 7401\n`);
        return running;
      };
      /** Waits until every member serves and reaches the others, and all replicas of `key` are equal. */
      const untilHealthy = (key: string): Promise<void> =>
        eventually(async () => {
          const status = await kvorum("status", "--server", "apple:7401");
          expect([status.code, status.out]).toEqual([0, expect.stringMatching(/insecure:\s+true/)]);
          const { out } = await kvorum("explain", key, "--json", "--server", "apple:7401");
          expect(JSON.parse(out)).toMatchObject({ equal: true, views: [{}, {}, {}] });
        });
      const put = async (key: string, ...words: string[]): Promise<void> => {
        const { code, err } = await kvorum("put", key, "value", "--server", "apple:7401", ...words);
        expect([code, err]).toEqual([0, ""]);
      };

      const starting = Promise.all(MEMBERS.map(start));
      await sandbox.init(["--config", config], lab.on("client"));
      const members = await starting;
      expect(members[0]?.err).toContain('"event":"insecure"');
      await untilHealthy("before");
      await put("before", "--w", "all");

      lab.link("plum", "down");
      await put("meanwhile");
      expect((await kvorum("get", "before", "--server", "plum:7401")).code).toBe(3);
      lab.link("plum", "up");
      await untilHealthy("meanwhile");

      // Change a member's IP address, as when a container restarts elsewhere. Its peers must find it by name.
      lab.move("pear", "10.77.0.22");
      await untilHealthy("meanwhile");
      await put("after", "--w", "all");

      for (const member of members) member.child.kill("SIGTERM");
      for (const member of members) expect((await member.ended).code).toBe(0);
      await sandbox.expectNothingLeft();
    } finally {
      lab.dispose();
    }
  },
);
