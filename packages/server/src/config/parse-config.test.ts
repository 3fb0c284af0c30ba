import { describe, expect, test } from "vitest";
import { DEFAULT_LIMITS, VALUE_BYTES_CEILING } from "@kvorum/core";
import { DEFAULT_CLIENT_SETTINGS } from "./limits.ts";
import { ConfigError, type MemberConfig } from "./member-config.ts";
import { checkConfig, parseConfig, type CheckedConfig } from "./parse-config.ts";
import { renderConfig } from "./render-config.ts";

function member(id: number, more = ""): string {
  return `  - { id: ${id}, name: member-${id}, host: host-${id}, zone: zone-${id}, peer: "127.0.0.1:${7600 + id}", resp: "127.0.0.1:${7400 + id}", http: "127.0.0.1:${7500 + id}"${more} }`;
}

const members = `members:\n${member(1)}\n${member(2)}\n${member(3)}\n`;
const valid = `cluster: orchard\nself: member-2\n${members}`;

function parse(text: string, dir: string | null = "/data"): MemberConfig {
  const input = { source: "kvorum.yaml", text, baseDir: "/etc/kvorum" };
  return parseConfig(dir === null ? input : { ...input, dir });
}

function errors(text: string, dir: string | null = "/data"): string[] {
  try {
    parse(text, dir);
  } catch (error) {
    if (error instanceof ConfigError) return error.message.split("\n");
    throw error;
  }
  throw new Error("the configuration should have been rejected");
}

test("a member that joins a cluster must list only itself", () => {
  const join = `join: ["127.0.0.1:7401"]\n`;
  const alone = `cluster: orchard\nmembers:\n${member(4)}\n`;
  expect(parse(alone + join).join).toEqual([{ host: "127.0.0.1", port: 7401 }]);
  expect(parse(alone).join).toEqual([]);
  expect(errors(valid + join)).toEqual([
    "kvorum.yaml:7: join: a member that joins a cluster must list only itself under members",
  ]);
});

describe("a valid configuration", () => {
  test("identifies this member and defines the initial topology", () => {
    const config = parse(valid);
    expect(config.self).toBe(2);
    expect(config.dir).toBe("/data");
    expect(config.topology.cluster).toBe("orchard");
    expect(config.topology.epoch).toBe(1);
    expect(config.topology.members.map(({ name }) => name)).toEqual(["member-1", "member-2", "member-3"]);
    expect(config.topology.preferenceLists).toHaveLength(256);
    expect(config.listen.resp).toEqual({ host: "127.0.0.1", port: 7402 });
    expect(config.limits).toEqual(DEFAULT_LIMITS);
    expect(config.clients).toEqual(DEFAULT_CLIENT_SETTINGS);
    expect(config.log.level).toBe("warn");
  });

  test("includes a default namespace with three replicas unless overridden", () => {
    expect(parse(valid).topology.namespaces).toMatchObject([
      { id: 1, name: "default", policy: "siblings", n: 3 },
    ]);
    const two = parse(`${valid}namespaces: [{ name: default, n: 2 }]\n`).topology.namespaces;
    expect(two.map(({ name, n }) => [name, n])).toEqual([["default", 2]]);
    const more = parse(`${valid}namespaces: [{ name: carts }]\n`).topology.namespaces;
    expect(more.map(({ name }) => name).sort()).toEqual(["carts", "default"]);
  });

  test("gives the same topology to members that differ only in local settings", () => {
    const plain = parse(valid).topology;
    const local = `self: 3\nlisten: { peer: "127.0.0.1:9000" }\npeerOverrides: { member-1: "127.0.0.1:9999", 4: "127.0.0.1:9998" }\n`;
    const other = parse(`cluster: orchard\n${members}${local}limits: { maxValueBytes: 1024 }\n`);
    expect(other.topology.digest).toEqual(plain.digest);
    expect(other.listen.peer.port).toBe(9000);
    expect(other.listen.resp.port).toBe(7403);
    expect(Object.fromEntries(other.peerOverrides)).toEqual({
      1: { host: "127.0.0.1", port: 9999 },
      4: { host: "127.0.0.1", port: 9998 },
    });
  });

  test("resolves dir relative to the file, and lets --dir override it", () => {
    expect(parse(`${valid}dir: data\n`, null).dir).toBe("/etc/kvorum/data");
    expect(parse(`${valid}dir: data\n`, "/elsewhere").dir).toBe("/elsewhere");
  });

  test("does not require self if there is only one member", () => {
    expect(parse(`cluster: alone\nmembers:\n${member(7)}\n`).self).toBe(7);
  });

  test("can be written by renderConfig", () => {
    const text = renderConfig({
      cluster: "orchard",
      self: "a",
      members: [{ id: 1, name: "a", host: "h", peer: "[::1]:1", resp: "[::1]:2", http: "[::1]:3" }],
    });
    expect(parse(text).listen.peer).toEqual({ host: "::1", port: 1 });
  });
});

describe("errors are reported with their location", () => {
  test.each([
    ["partition: 64", 'partition: is not a known setting; did you mean "partitions"?'],
    [
      "limits: { maxValueByte: 1 }",
      'limits.maxValueByte: is not a known setting; did you mean "maxValueBytes"?',
    ],
    [
      "log: { zebra: 1 }",
      "log.zebra: is not a known setting; the valid settings in this section are: level, slowRequestMs",
    ],
    [member(4, ", wieght: 3"), 'members[3].wieght: is not a known setting; did you mean "weight"?'],
    ['listen: { resp: "7401" }', 'listen.resp: must be HOST:PORT such as 127.0.0.1:7401, not "7401"'],
    ['peerOverrides: { member-4: "a:1" }', "peerOverrides.member-4: is not a member; did you mean member-1?"],
    [
      "namespaces: [{ name: a, policy: counter }]",
      'namespaces[0].policy: must be "siblings" or "lww" or "strong" or "merge", not "counter"',
    ],
  ])("%s", (line, error) => {
    expect(errors(`${valid}${line}\n`)).toEqual([`kvorum.yaml:7: ${error}`]);
  });

  test.each([
    ["self: membr-2", 'kvorum.yaml:2: self: "membr-2" is not a member; did you mean member-2?'],
    ["self: 9", 'kvorum.yaml:2: self: "9" is not a member; the members are member-1, member-2, member-3'],
    ["", "self: is missing; choose the member to start"],
  ])("%j does not identify a member", (line, error) => {
    expect(errors(`cluster: orchard\n${line}\n${members}`)).toEqual([expect.stringContaining(error)]);
  });

  test("multiple errors are reported together", () => {
    const found = errors(`cluster: "or chard"\nself: 1\nmembers:\n${member(1)}\nmaxFallbacks: many\n`);
    expect(found).toHaveLength(2);
    expect(found[0]).toMatch(/^kvorum\.yaml:1: cluster: must be 1 to 64 letters.*not "or chard"$/);
    expect(found[1]).toBe('kvorum.yaml:5: maxFallbacks: must be an integer, not "many"');
  });

  test("a missing setting is reported at its parent's line", () => {
    expect(errors(`cluster: orchard\nmembers:\n  - { id: 1 }\n`)).toContain(
      "kvorum.yaml:3: members[0].name: is missing",
    );
    expect(errors("self: 1\n")).toEqual([
      "kvorum.yaml:1: cluster: is missing",
      "kvorum.yaml:1: members: is missing",
    ]);
    expect(errors(valid, null)).toEqual([
      "kvorum.yaml: dir: is missing; set it in this file or pass --dir DIR",
    ]);
  });

  test("a namespace's policy is applied", () => {
    expect(parse(`${valid}namespaces: [{ name: a, policy: lww, n: 1 }]\n`).topology.namespaces).toMatchObject(
      [
        { id: 1, name: "default", policy: "siblings", n: 3 },
        { id: 2, name: "a", policy: "lww", n: 1 },
      ],
    );
  });

  test("a region with fewer hosts than another", () => {
    const spread = [member(1, ", region: a"), member(2, ", region: a"), member(3, ", region: b")].join("\n");
    expect(errors(`cluster: c\nself: 1\nmembers:\n${spread}\n`).join()).toMatch(/region b has 1 host,/);
  });

  test("an empty file, invalid YAML, a list and a second document are rejected", () => {
    expect(errors(" \n")).toEqual(["kvorum.yaml: is empty; the settings cluster and members are required"]);
    expect(errors("cluster: [a\nself: b: c\n")[0]).toMatch(/^kvorum\.yaml:[12]: /);
    expect(errors("cluster: a\ncluster: b\n")[0]).toMatch(/^kvorum\.yaml:2: .*unique/);
    expect(errors("- a\n")).toEqual(["kvorum.yaml:1: must be a mapping (key: value), not a list"]);
    expect(errors("# nothing here\n")).toEqual([
      "kvorum.yaml: must be a mapping (key: value), not an empty value",
    ]);
    expect(errors(`${valid}---\na: 1\n`)[0]).toMatch(/document/);
  });

  test("exponentially expanding aliases are rejected", () => {
    const bomb = ["a: &a [x,x,x,x,x,x,x,x,x]"];
    for (let i = 0; i < 8; i++)
      bomb.push(
        `b${i}: &b${i} [${Array(9)
          .fill(i === 0 ? "*a" : `*b${i - 1}`)
          .join()}]`,
      );
    expect(errors(`${bomb.join("\n")}\n`)[0]).toMatch(/alias/i);
  });

  test("keys such as __proto__ are rejected", () => {
    expect(errors(`${valid}__proto__: { dir: x }\n`)[0]).toContain("__proto__: is not a known setting");
    expect(errors(`${valid}constructor: 1\n`)[0]).toContain("constructor: is not a known setting");
  });
});

describe("a listener that other machines could reach", () => {
  const near =
    '10.0.0.1:7602 can be reached from other machines, so it requires "tls: {}" and "passwordFile: FILE"';
  const listen = (own: string, more = ""): string => `${valid}listen: { ${own} }\n${more}`;

  test("is rejected with instructions unless insecure is set", () => {
    const peer = listen('peer: "10.0.0.1:7602"');
    expect(errors(peer)).toEqual([
      `kvorum.yaml:7: listen.peer: ${near}; alternatively, if you trust every machine on that network, set "insecure: true"`,
    ]);
    expect(parse(`${peer}insecure: true\n`)).toMatchObject({
      insecure: true,
      listen: { peer: { host: "10.0.0.1", port: 7602 }, resp: { host: "127.0.0.1", port: 7402 } },
    });
    expect(parse(`${valid}insecure: true\n`).insecure).toBe(false);
    for (const host of ["[::]", "0.0.0.0", "[fd00::1]", "db-1.internal"]) {
      const http = listen(`http: "${host}:7502"`);
      expect(errors(http)[0]).toContain(`listen.http: ${host}:7502 can be reached`);
      expect(parse(`${http}insecure: true\n`).insecure).toBe(true);
    }
  });

  test("is accepted with TLS and a password, at any address", () => {
    const resp = listen('resp: "203.0.113.7:7402"', "tls: {}\npasswordFile: first\n");
    expect(parse(resp)).toMatchObject({
      insecure: false,
      initialPassword: { file: "/etc/kvorum/first" },
      tls: { mode: "require", cert: "/etc/kvorum/certs/member-2.pem" },
    });
    expect(errors(resp.replace("tls: {}", "tls: { mode: prefer }"))).toEqual([
      expect.stringMatching(/ is a public address, so it requires "tls: \{\}"$/),
    ]);
    expect(errors(listen('resp: "10.0.0.1:7402"', "tls: {}\n"))).toEqual([
      expect.stringContaining('so it requires "passwordFile: FILE"; alternatively'),
    ]);
  });

  test("is rejected at a public address without TLS and a password, even if insecure is set", () => {
    const found = errors(listen('resp: "203.0.113.7:7402"', "insecure: true\n"));
    expect(found).toEqual([
      expect.stringMatching(/:7: listen\.resp: 203\.0\.113\.7:7402 is a public address, /),
    ]);
  });

  test("is not checked if it belongs to another member", () => {
    const other = member(2).replace("127.0.0.1:7602", "10.0.0.2:7602");
    expect(parse(`cluster: c\nself: 1\nmembers:\n${member(1)}\n${other}\n`).self).toBe(1);
  });
});

describe("one file for all members", () => {
  const address = (id: number): string => member(id).replaceAll("127.0.0.1", `db-${id}`);
  const all = `cluster: c\ninsecure: true\nlisten: { host: "::" }\nmembers:\n${[1, 2, 3].map(address).join("\n")}\n`;
  const as = (self: string, text = all): MemberConfig =>
    parseConfig({
      source: "kvorum.yaml",
      text,
      baseDir: "/",
      dir: "/data",
      self: { member: self, source: "KVORUM_SELF" },
    });

  test("each member listens on its own ports and advertises its own host name", () => {
    for (const [id, self] of ["member-1", "member-2", "3"].entries()) {
      const config = as(self, `${all}self: member-2\n`);
      expect(config.self).toBe(id + 1);
      expect(config.listen.resp).toEqual({ host: "::", port: 7401 + id });
      expect(config.topology.digest).toEqual(as("1").topology.digest);
      expect(config.topology.members[id]?.resp).toEqual({ host: `db-${id + 1}`, port: 7401 + id });
    }
    expect(() => as("membr-3")).toThrow(
      'kvorum.yaml: KVORUM_SELF: "membr-3" is not a member; did you mean member-3?',
    );
  });

  test("announce changes the advertised address but not the listen address", () => {
    const text = all.replace('http: "db-2', 'announce: "192.168.1.2:17402", http: "db-2');
    const config = as("2", text);
    expect(config.topology.members[1]?.resp).toEqual({ host: "192.168.1.2", port: 17_402 });
    expect(config.listen.resp).toEqual({ host: "::", port: 7402 });
  });

  test("a wildcard address cannot be advertised", () => {
    expect(errors(`self: 1\n${all.replace('"db-2:7602"', '"0.0.0.0:7602"')}`)).toEqual([
      "kvorum.yaml:7: members[1].peer: peers and clients cannot connect to 0.0.0.0:7602, because it is a wildcard address; use the member's host name or IP address " +
        "instead. To listen on all interfaces, set \"listen: { host: '0.0.0.0' }\"",
    ]);
  });

  test("is validated for every member, with a line number for each error", () => {
    const check = (text: string): CheckedConfig =>
      checkConfig({ source: "kvorum.yaml", text, baseDir: "/", dir: "/data" });
    expect(check(all)).toEqual({ cluster: "c", members: ["member-1", "member-2", "member-3"] });
    expect(check(`${all}self: 2\n`).members).toEqual(["member-2"]);
    const closed = all.replace("insecure: true", "partitions: 17").replace('listen: { host: "::" }', "");
    const wrong = closed.replace("id: 3", "id: 2").replace('"db-1:7501"', '"127.0.0.1:7501"');
    const lines = [2, 7, 5];
    expect(() => check(wrong)).toThrow(ConfigError);
    try {
      check(wrong);
    } catch (error) {
      expect(error instanceof ConfigError && error.problems.map(({ line }) => line)).toEqual(lines);
    }
  });
});

describe("settings are accepted only within their ranges", () => {
  test.each([
    ["limits", "maxValueBytes", 1024, VALUE_BYTES_CEILING],
    ["limits", "requestTimeoutMs", 1, DEFAULT_LIMITS.timeoutMsMax],
    ["limits", "maxClockDriftMs", DEFAULT_LIMITS.clockReserveMs + 1, 3_600_000],
    ["limits", "diskTimeoutMs", 500, 3_600_000],
    ["limits", "diskReserveBytes", 0, 2 ** 50],
    ["limits", "journalRetentionBytes", 0, 2 ** 50],
    ["limits", "maxHintBytes", 16 << 20, 100 * 2 ** 30],
    ["clients", "maxConnections", 1, 1_000_000],
    ["clients", "receiveTimeoutMs", 1_000, 86_400_000],
    ["clients", "idleTimeoutMs", 0, 31_536_000_000],
    ["clients", "sendTimeoutMs", 1_000, 86_400_000],
    ["clients", "shedLoadAfterMs", 0, 86_400_000],
  ])("%s.%s from %d to %d", (section, name, min, max) => {
    const given = (value: number): string => `${valid}${section}: { ${name}: ${value} }\n`;
    for (const value of [min, max]) expect(parse(given(value))).toHaveProperty([section, name], value);
    const location = `kvorum.yaml:7: ${section}.${name}`;
    expect(errors(given(min - 1))).toEqual([`${location}: must be at least ${min}, not ${min - 1}`]);
    expect(errors(given(max + 1))).toEqual([`${location}: must be at most ${max}, not ${max + 1}`]);
    expect(errors(given(min + 0.5))[0]).toContain("must be an integer");
  });

  test("the caches are derived from memoryBytes", () => {
    expect(parse(`${valid}memoryBytes: ${2 ** 34}\n`).limits.valueCacheBytesMax).toBe(2 ** 30);
    expect(errors(`${valid}memoryBytes: 16\n`)[0]).toContain("memoryBytes: must be at least 536870912");
  });

  test("FLUSHALL and compression are controlled by strict booleans", () => {
    expect([parse(valid).allowFlush, parse(`${valid}allowFlush: true\n`).allowFlush]).toEqual([
      undefined,
      true,
    ]);
    expect(errors(`${valid}allowFlush: sometimes\n`)[0]).toContain("allowFlush: ");
    expect(
      [parse(valid), parse(`${valid}compressRegionTraffic: true\n`)].map(
        (each) => each.compressRegionTraffic,
      ),
    ).toEqual([false, true]);
  });

  test("slow requests", () => {
    const given = (value: number): string => `${valid}log: { slowRequestMs: ${value} }\n`;
    expect(parse(valid)).toMatchObject({ log: { slowRequestMs: 1000, level: "warn" } });
    for (const value of [0, 1, 60_000]) expect(parse(given(value)).log.slowRequestMs).toBe(value);
    expect(errors(given(-1))[0]).toContain("log.slowRequestMs: must be at least 0");
    expect(errors(given(60_001))[0]).toContain("log.slowRequestMs: must be at most 60000");
  });

  test.each([
    [{}, { hintsMax: 100_000, hintsTotalMax: 400_000, hintBytesPerTargetMax: 2 ** 28 }],
    [{}, { backgroundOpsMax: 10_000, backgroundLateMs: 30, conflictEntriesMax: 65_536 }],
    [
      { maxHintBytes: 2 ** 31 },
      { hintsMax: 200_000, hintsTotalMax: 800_000, hintBytesPerTargetMax: 2 ** 29 },
    ],
    [{ maxHintBytes: 2 ** 24 }, { hintsMax: 1_563, hintBytesPerTargetMax: 2 ** 24 }],
    [{ maxBackgroundBytesPerSec: 2 ** 27 }, { backgroundOpsMax: 5_000 }],
    [{ maxBackgroundBytesPerSec: 2 ** 16 }, { backgroundOpsMax: 100 }],
    [{ targetP99Ms: 100 }, { backgroundLateMs: 105 }],
    [{ targetP99Ms: 1 }, { backgroundLateMs: 30 }],
    [{ maxConflictLedgerBytes: 2 ** 21 }, { conflictEntriesMax: 2_048 }],
    [{ maxConflictLedgerBytes: 2 ** 36 }, { conflictEntriesMax: 1_000_000 }],
  ])("the settings %j imply the limits %j", (settings, derived) => {
    expect(parse(`${valid}limits: ${JSON.stringify(settings)}\n`).limits).toMatchObject(derived);
  });

  test("members: id, weight and name", () => {
    const one = (more: string, id = "1", name = "a"): string =>
      `cluster: c\nmembers:\n  - { id: ${id}, name: ${name}, host: h, peer: "[::1]:1", resp: "[::1]:2", http: "[::1]:3"${more} }\n`;
    for (const id of ["1", "4294967295"]) expect(parse(one("", id)).self).toBe(Number(id));
    for (const id of ["0", "-1", "4294967296", "1.5", "x"])
      expect(errors(one("", id))[0]).toContain("members[0].id");
    for (const weight of [1, 2, 999, 1000]) expect(parse(one(`, weight: ${weight}`)).self).toBe(1);
    for (const weight of [0, 1001])
      expect(errors(one(`, weight: ${weight}`))[0]).toContain("members[0].weight");
    for (const length of [1, 63, 64]) expect(parse(one("", "1", "n".repeat(length))).self).toBe(1);
    expect(errors(one("", "1", "n".repeat(65)))[0]).toContain("members[0].name");
    expect(errors(one("", "1", '""'))[0]).toContain("members[0].name");
  });

  test("partitions, fallbacks and replicas", () => {
    for (const partitions of [16, 32, 16_384]) {
      expect(parse(`${valid}partitions: ${partitions}\n`).topology.preferenceLists).toHaveLength(partitions);
    }
    for (const partitions of [15, 17, 100, 16_385]) {
      expect(errors(`${valid}partitions: ${partitions}\n`).join()).toContain("partitions");
    }
    for (const fallbacks of [0, 3]) expect(parse(`${valid}maxFallbacks: ${fallbacks}\n`).self).toBe(2);
    for (const fallbacks of [-1, 4])
      expect(errors(`${valid}maxFallbacks: ${fallbacks}\n`)[0]).toContain("maxFallbacks");
    for (const n of [1, 7]) expect(parse(`${valid}namespaces: [{ name: a, n: ${n} }]\n`).self).toBe(2);
    for (const n of [0, 8])
      expect(errors(`${valid}namespaces: [{ name: a, n: ${n} }]\n`)[0]).toContain("namespaces[0].n");
  });
});
