import {
  existsSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  writeFileSync,
} from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterAll, describe, expect, test, onTestFinished, vi } from "vitest";
import { DevDirectory, writeAtomically } from "./dev-directory.ts";
import { memberSpecs, portsOf, writeConfig } from "./member-spec.ts";
import {
  type DevSettings,
  keepSettings,
  PORT_BASE_MAX,
  resolveSettings,
  type RequestedDevSettings,
} from "./settings.ts";

const folder = mkdtempSync(join(tmpdir(), "kvorum-dev-"));
afterAll(() => rmSync(folder, { recursive: true, force: true }));

let made = 0;
function directory(): DevDirectory {
  const created = new DevDirectory(join(folder, `dir-${made++}`));
  created.create();
  return created;
}

const nothing: RequestedDevSettings = {};

describe("the settings of a local cluster", () => {
  test("default to three members in three zones, with a unique cluster name", () => {
    const first = resolveSettings(directory(), nothing);
    expect(first).toMatchObject({ members: 3, zones: 3, namespaces: [], portBase: 7400 });
    expect(resolveSettings(directory(), nothing).cluster).not.toBe(first.cluster);
  });

  test("persist across restarts", () => {
    const dir = directory();
    const namespaces = [{ name: "carts", policy: "siblings" as const }];
    const requested = {
      ...nothing,
      members: 5,
      zones: 2,
      regions: 2,
      namespace: namespaces,
      portBase: 21_000,
    };
    const settings = resolveSettings(dir, requested);
    keepSettings(dir, settings);
    expect(resolveSettings(dir, nothing)).toEqual(settings);
    expect(resolveSettings(dir, requested)).toEqual(settings);
  });

  test("give several regions no second database, unless an earlier release has created one", () => {
    const dir = directory();
    const configOf = (settings: DevSettings): string => {
      const specs = memberSpecs(settings);
      writeConfig(dir, settings, specs, specs[0] ?? expect.unreachable());
      return readFileSync(dir.configFile("member-1"), "utf8");
    };
    const settings = resolveSettings(dir, { ...nothing, regions: 3 });
    expect(configOf(settings)).not.toContain("policy");
    keepSettings(dir, { ...settings, policy: "merge" });
    expect(configOf(resolveSettings(dir, nothing))).toMatch(
      /default\W+policy: merge.*locks\W+policy: strong/s,
    );
  });

  test("keep the number of partitions, and reject a different one", () => {
    const dir = directory();
    keepSettings(dir, resolveSettings(dir, { ...nothing, partitions: 32 }));
    expect(resolveSettings(dir, nothing).partitions).toBe(32);
    expect(() => resolveSettings(dir, { ...nothing, partitions: 64 })).toThrow("--partitions 32, not 64");
  });

  test("enable FLUSHALL only for the run that requests it", () => {
    const dir = directory();
    const first = resolveSettings(dir, { ...nothing, allowFlush: true });
    keepSettings(dir, first);
    expect([first.allowFlush, resolveSettings(dir, nothing).allowFlush]).toEqual([true, false]);
    expect(resolveSettings(dir, { ...nothing, allowFlush: true })).toEqual(first);
  });

  test("reject conflicting options, listing the differences and the next step", () => {
    const dir = directory();
    keepSettings(dir, resolveSettings(dir, nothing));
    expect(() => resolveSettings(dir, { ...nothing, members: 5, zones: 1 })).toThrow(
      /different options: --members 3, not 5; --zones 3, not 1$/,
    );
    const more = { ...nothing, namespace: [{ name: "carts", policy: "siblings" as const }] };
    expect(() => resolveSettings(dir, more)).toThrow("--namespace (none), not carts:siblings");
    expect(() => resolveSettings(dir, { ...nothing, members: 3, zones: 3 })).not.toThrow();
  });

  test("allow the ports to change, because the data does not depend on them", () => {
    const dir = directory();
    const settings = resolveSettings(dir, nothing);
    keepSettings(dir, settings);
    const moved = resolveSettings(dir, { ...nothing, portBase: 8000 });
    expect(moved).toEqual({ ...settings, portBase: 8000 });
    keepSettings(dir, moved);
    expect(resolveSettings(dir, nothing).portBase).toBe(8000);
  });

  test("that are corrupt or of a newer format are refused", () => {
    for (const text of ["", "{", "[]", '{"format":3}', '{"format":4}']) {
      const dir = directory();
      writeFileSync(dir.settingsFile, text);
      expect(() => resolveSettings(dir, nothing)).toThrow(dir.settingsFile);
    }
  });
});

describe("the directory", () => {
  test("is not modified if it contains unrelated files, even with --clean", () => {
    const path = join(folder, "mine");
    mkdirSync(path);
    writeFileSync(join(path, "thesis.txt"), "");
    expect(() => new DevDirectory(path).create()).toThrow(/contains files.*thesis\.txt/);
    expect(() => new DevDirectory(path).clean()).toThrow(/thesis\.txt/);
    expect(readdirSync(path)).toEqual(["thesis.txt"]);
  });

  test("is not modified if it only resembles a cluster directory, even with --clean", () => {
    const path = join(folder, "project");
    mkdirSync(join(path, "config"), { recursive: true });
    mkdirSync(join(path, "data"));
    writeFileSync(join(path, "data", "customers.db"), "precious");
    expect(() => new DevDirectory(path).clean()).toThrow(/contains files.*such as data/);
    expect(() => new DevDirectory(path).create()).toThrow(/contains files.*such as data/);
    expect(readFileSync(join(path, "data", "customers.db"), "utf8")).toBe("precious");
    expect(readdirSync(path)).toEqual(["config", "data"]);
  });

  test("is rejected if its path or a parent is a file", () => {
    const path = join(folder, "file");
    writeFileSync(path, "");
    expect(() => new DevDirectory(path).create()).toThrow(`${path} is not a directory`);
    expect(() => new DevDirectory(join(path, "below")).create()).toThrow("is not a directory");
  });

  test("is emptied by --clean, except for the socket that we listen on", () => {
    const dir = directory();
    keepSettings(dir, resolveSettings(dir, nothing));
    mkdirSync(dir.dataDir("member-1"));
    writeFileSync(join(dir.dataDir("member-1"), "journal"), "x");
    writeFileSync(dir.controlSocket, "");
    dir.clean();
    expect(dir.holdsCluster()).toBe(false);
    expect(existsSync(dir.dataDir("member-1"))).toBe(false);
    expect(readdirSync(dir.root).sort()).toEqual(["config", "control.sock", "data", "log"]);
  });

  test("uses a stable alternative socket path when its own path is too long", () => {
    const short = directory();
    expect(short.controlSocket).toBe(join(short.root, "control.sock"));
    const at = (length: number): DevDirectory => {
      const room = length - folder.length - 1 - "/control.sock".length;
      const dir = new DevDirectory(join(folder, "d".repeat(room)));
      dir.create();
      return dir;
    };
    for (const length of [102, 103]) expect(at(length).controlSocket).toHaveLength(length);
    const long = at(104);
    expect(long.controlSocket).toMatch(/kvorum-[0-9a-f]{16}\.sock$/);
    expect(new DevDirectory(long.root).controlSocket).toBe(long.controlSocket);
    expect(at(105).controlSocket).not.toBe(long.controlSocket);
    vi.stubEnv("TMPDIR", long.root);
    onTestFinished(() => void vi.unstubAllEnvs());
    expect(long.controlSocket).toMatch(/^\/tmp\/kvorum-[0-9a-f]{16}\.sock$/);
  });

  test("a file is replaced atomically", () => {
    const path = join(directory().root, "cluster.json");
    writeAtomically(path, "old");
    writeAtomically(path, "new");
    expect(readFileSync(path, "utf8")).toBe("new");
    expect(readdirSync(join(path, "..")).filter((name) => name.endsWith(".tmp"))).toEqual([]);
  });
});

describe("the members", () => {
  test("get zones round-robin, one host each, and ports derived from their numbers", () => {
    const usual = resolveSettings(directory(), nothing);
    const specs = memberSpecs({ ...usual, members: 4, regions: 2, added: 2, addedTo: ["", "asia"] });
    expect(specs.map(({ name, region, zone, host }) => [name, region, zone, host])).toEqual([
      ["member-1", "region-1", "zone-1", "host-1"],
      ["member-2", "region-1", "zone-2", "host-2"],
      ["member-3", "region-2", "zone-3", "host-3"],
      ["member-4", "region-2", "zone-1", "host-4"],
      // The two members that were added later.
      ["member-5", "region-1", "zone-2", "host-5"],
      ["member-6", "asia", "zone-3", "host-6"],
    ]);
    expect(specs[1] && portsOf(specs[1]).map(({ port }) => port)).toEqual([7402, 7502, 7602]);
  });

  test("have distinct ports at the maximum member count and port base", () => {
    const specs = memberSpecs({
      ...resolveSettings(directory(), nothing),
      members: 99,
      portBase: PORT_BASE_MAX,
    });
    const ports = specs.flatMap(portsOf).map(({ port }) => port);
    expect(new Set(ports).size).toBe(297);
    expect(Math.max(...ports)).toBe(65_535);
  });
});
