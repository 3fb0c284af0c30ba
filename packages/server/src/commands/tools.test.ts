import { createHash } from "node:crypto";
import { expect, test } from "vitest";
import {
  array,
  expectConversation,
  expectReplies,
  map,
  NULL,
  OK,
  repliesTo,
} from "../fixtures/resp/conversation.fixture.ts";
import { bulk, startFrontend } from "../fixtures/resp/resp-server.fixture.ts";

test("CONFIG GET returns the settings in effect", async () => {
  const frontend = await startFrontend({ limits: { maxValueBytes: 12_345 } });
  await expectConversation(frontend, [
    ["config get appendonly", array(bulk("appendonly"), bulk("yes"))],
    ["config get DATABASES", array(bulk("DATABASES"), bulk("16"))],
    ["config get proto-max-*", array(bulk("proto-max-bulk-len"), bulk("12345"))],
    [
      "config get save maxmemory*",
      map({ save: bulk(""), maxmemory: bulk("0"), "maxmemory-policy": bulk("noeviction") }),
    ],
    ["config get port", array(bulk("port"), bulk(String(frontend.port)))],
    [
      "config set maxmemory 1",
      "-UNSUPPORTED CONFIG SET is not supported: change the configuration file and restart the member\r\n",
    ],
    [
      "config rewrite",
      "-UNSUPPORTED CONFIG REWRITE is not supported: settings come only from the configuration file\r\n",
    ],
    [["config", "get", "*".repeat(1025)], "*0\r\n"],
  ]);
});

test("command", async () => {
  const frontend = await startFrontend();
  const get = array(
    bulk("get"),
    ":2\r\n",
    array("+readonly\r\n", "+fast\r\n"),
    ":1\r\n:1\r\n:1\r\n",
    array("+@read\r\n", "+@string\r\n", "+@fast\r\n"),
    "*0\r\n*0\r\n*0\r\n",
  ).replace("*6", "*10");
  await expectConversation(frontend, [
    ["command info get nosuch", array(get, NULL)],
    ["command info nosuch|x client|nosuch get|key", array(NULL, NULL, NULL)],
    [
      "command docs echo",
      map({
        echo: map({
          summary: bulk("Return the given message"),
          since: bulk("1.0.0"),
          group: bulk("connection"),
        }),
      }),
    ],
    ["command list filterby pattern m?et", array(bulk("mget"), bulk("mset"))],
    ["command list filterby pattern client|i*", array(bulk("client|id"), bulk("client|info"))],
    ["command getkeys get", "-ERR Invalid number of arguments specified for command\r\n"],
    ["command getkeys ping", "-ERR The command has no key arguments\r\n"],
    ["command count", `:${frontend.server.commands.commands.length}\r\n`],
  ]);
});

test("MEMORY USAGE returns the size of a key", () =>
  expectReplies([
    ["set key value", OK],
    ["memory usage key", ":8\r\n"],
    ["memory usage key samples 5", ":8\r\n"],
    ["memory usage key samples x", "-ERR value is not an integer or out of range\r\n"],
    ["memory usage key 5", "-ERR syntax error\r\n"],
  ]));

test("help", () =>
  expectReplies([
    [
      "config help",
      array(
        "+CONFIG <subcommand> [<arg> [value] [opt] ...]. Subcommands are:\r\n",
        "+GET\r\n",
        "+    Return parameters matching the glob-like patterns, and their values.\r\n",
        "+RESETSTAT\r\n",
        "+    Reset the INFO statistics; Prometheus counters are not affected.\r\n",
        "+REWRITE\r\n",
        "+    Not supported: settings come only from the configuration file.\r\n",
        "+SET\r\n",
        "+    Not supported: change the configuration file and restart the member.\r\n",
        "+HELP\r\n",
        "+    Prints this help.\r\n",
      ),
    ],
  ]));

test("info", async () => {
  const frontend = await startFrontend();
  const everything = await repliesTo(frontend, "info");
  const sections = "Server Clients Memory Persistence Stats Replication CPU Cluster Kvorum";
  for (const section of sections.split(" ")) expect(everything).toContain(`# ${section}\r\n`);
  for (const line of [
    "redis_mode:cluster",
    "cluster_enabled:1",
    "role:master",
    "loading:0",
    "connected_clients:1",
    "member_name:member-1",
    "members:3",
    `run_id:${createHash("sha1").update("kvorum member test 1").digest("hex")}`,
    `tcp_port:${frontend.port}`,
    "kvorum_version:0.0.0-test",
  ]) {
    expect(everything).toContain(`${line}\r\n`);
  }
  const keyspace = "# Keyspace\r\ndb0:keys=1,expires=0,avg_ttl=0\r\n";
  await expectConversation(frontend, [
    ["INFO cluster", bulk("# Cluster\r\ncluster_enabled:1\r\n")],
    ["SET k v", OK],
    ["INFO keyspace", bulk(keyspace)],
  ]);
  // `redis-cli --stat` reads the key count from plain INFO. If the count fails, INFO must still reply.
  expect(await repliesTo(frontend, "INFO")).toContain(keyspace);
  frontend.member.failures.set("*", { code: "OVERLOADED", text: "" });
  expect(await repliesTo(frontend, "INFO keyspace")).toBe(bulk("# Keyspace\r\n"));
});
