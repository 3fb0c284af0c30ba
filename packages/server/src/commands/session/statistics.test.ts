import { expect, test } from "vitest";
import { request, startFrontend, startWithClient } from "../../fixtures/resp/resp-server.fixture.ts";
import { Statistics } from "./statistics.ts";

test("CONFIG RESETSTAT resets the INFO counters but not the Prometheus counters", async () => {
  const { client, server } = await startWithClient();
  const ask = async (...said: readonly string[][]): Promise<string> => {
    const before = client.text.length;
    client.send(Buffer.concat([...said, ["echo", "end"]].map((words) => request(...words))));
    return (await client.until((text) => text.slice(before).endsWith("$3\r\nend\r\n"))).slice(before);
  };
  await ask(["get", "a"], ["get"], ["nosuch"]);
  expect(await ask(["info", "all"])).toMatch(/cmdstat_get:calls=1,.*rejected_calls=1,failed_calls=0\r\n/);
  expect(await ask(["config", "resetstat"])).toContain("+OK\r\n");
  const fresh = await ask(["info", "all"]);
  expect(fresh).not.toMatch(/cmdstat_get|errorstat_|usec_get/);
  for (const line of ["total_error_replies:0", "total_connections_received:0", "connected_clients:1"])
    expect(fresh).toContain(`${line}\r\n`);
  expect(Number(/total_commands_processed:(\d+)/.exec(fresh)?.[1])).toBeLessThan(5);

  await ask(["get", "a"], ["get", "a"], ["get"], ["get"], ["get"]);
  const later = await ask(["info", "all"]);
  expect(later).toMatch(/cmdstat_get:calls=2,.*rejected_calls=3,failed_calls=0\r\n/);
  expect(later).toContain("errorstat_ERR:count=3\r\n");
  expect(later).toMatch(/latency_percentiles_usec_get:p50=\d/);
  const get = server.meter.read().find(({ command }) => command === "get");
  expect([get?.latency.count, get?.rejected]).toEqual([7, 4]);
});

test("the command rate covers the last second", async () => {
  const { stats } = (await startFrontend()).server;
  const statistics = new Statistics({ read: () => [] }, stats);
  const rates = [0, 100, 200, 200, 200].map((commands, look) => {
    stats.commands = commands;
    statistics.sweep(500 * look);
    return statistics.rate();
  });
  expect(rates).toEqual([0, 200, 200, 100, 0]);
});
