/** Checks that the console tells the truth in an incident, and that an operator can find the cause. */
import { randomBytes } from "node:crypto";
import { readFileSync } from "node:fs";
import { CliSandbox, HANG_MS, claimPorts, eventually, installedPackage, needs } from "@kvorum/testkit";
import { Redis, type RedisOptions } from "ioredis";
import type { Browser, Page } from "playwright-core";
import { afterAll, beforeAll, describe, expect, onTestFinished, test } from "vitest";
import { launchChromium } from "../../../scripts/lib/chromium.mjs";
import {
  HEALTHY,
  card,
  expectAccessible,
  headline,
  logIn,
  openConsole,
  press,
} from "./console-page.fixture.ts";

describe("the console in an incident", needs("chromium"), () => {
  let browser: Browser;
  beforeAll(async () => void (browser = await launchChromium(HANG_MS)));
  afterAll(() => browser.close());

  /** Starts a local cluster for the current test. Member 0 stands for the console of `kvorum dev`. */
  async function start(...options: string[]) {
    const ports = await claimPorts();
    const sandbox = new CliSandbox((await installedPackage()).launcher);
    onTestFinished(() => {
      sandbox.dispose();
      ports.release();
    });
    await sandbox.dev("--port-base", String(ports.base), ...options);
    const scheme = options.includes("--secure") ? "https" : "http";
    const origin = (member: number): string => `${scheme}://127.0.0.1:${ports.base + 100 + member}/`;
    return {
      sandbox,
      open: (member: number) => openConsole(browser, origin(member)),
      run: async (line: string) => (await sandbox.run(...line.split(" "))).out,
      connect: (member: number, more: Pick<RedisOptions, "password" | "tls"> = {}) => {
        const client = new Redis({ port: ports.base + member, host: "127.0.0.1", ...more });
        onTestFinished(() => client.disconnect());
        return client.on("error", () => undefined);
      },
    };
  }

  async function lookUp(page: Page, key: string): Promise<void> {
    await page.getByLabel("Key", { exact: true }).fill(key);
    await press(page, "Inspect");
  }

  test("an unsteady member has its own mark, and makes the loss of another one worse", async () => {
    const { open, run } = await start();
    const page = await open(1);
    await headline(page, HEALTHY);
    for (let round = 0; round < 3; round++) {
      await run("dev pause 3");
      await page.getByRole("row", { name: /member-3.*(slow to respond|not responding|unsteady)/ }).waitFor();
      await run("dev resume 3");
      await page.getByRole("row", { name: /member-3.* (serving|unsteady)/ }).waitFor();
    }
    await headline(page, "no further member failure can be tolerated, as member-3 is unsteady");
    await page.getByRole("row", { name: /member-3.* unsteady/ }).waitFor();
    await run("dev kill 2");
    await headline(page, "member-3 is unsteady, and quorums need it, because member-2 is not serving");
    const runbook = page.waitForEvent("popup");
    await page.getByRole("link", { name: "docs/runbooks/unsteady.md" }).first().click();
    await (await runbook).getByText("# A member or link is unsteady").waitFor();
    await (await runbook).close();
    await expectAccessible(page);
  });

  test("the conflicts of a network partition can be found, and name their writers", async () => {
    const namespaces = ["--namespace", "last:lww", "--namespace", "carts:merge"];
    const { open, run, connect } = await start("--regions", "3", "--members", "1", ...namespaces);
    const [second, third] = [connect(2), connect(3)];
    const callIn = async (client: Redis, namespace: string, command: string): Promise<unknown> => {
      const [name = "", ...words] = command.split(" ");
      await client.call("KV.USE", namespace);
      return eventually(() => client.call(name, words));
    };
    await callIn(second, "carts", "SET note old");
    await eventually(async () => expect(await callIn(third, "carts", "GET note")).toBe("old"));
    const [, , , , , context] = (await callIn(second, "carts", "KV.GET cart")) as string[];
    // region-1 would store the merged values, so it remains isolated.
    for (const region of ["region-1", "region-2"]) await run(`dev partition ${region}`);
    for (const [client, value] of [
      [second, "two"],
      [third, "three"],
    ] as const) {
      await callIn(client, "default", `SET both ${value}`);
      await callIn(client, "last", `SET lost ${value}`);
      await callIn(client, "carts", `KV.PUT cart ${value} CONTEXT ${context}`);
      await callIn(client, "carts", client === second ? "SET note new" : "EXPIRE note 9999");
    }
    await run("dev heal region-2:region-3");
    const page = await open(2);
    const show = (check: () => Promise<number>, link: string): Promise<void> =>
      eventually(async () => {
        await page.goto(new URL(`?${randomBytes(4).toString("hex")}#/${link}`, page.url()).href);
        await page.waitForResponse("**/overview");
        await page.waitForResponse("**/overview");
        expect(await check()).toBeGreaterThan(0);
      });
    await show(() => page.getByRole("row", { name: "both 2 siblings" }).count(), "keys");
    await show(
      () => card(page, "Recent conflicts in last").getByRole("link", { name: "lost" }).count(),
      "namespaces",
    );
    await expectAccessible(page);

    await show(() => card(page, "2 siblings").count(), `key/carts/${btoa("cart")}`);
    await page.getByText("To replace them").waitFor();
    expect(await page.getByText("No action").count()).toBe(0);
    const explanation = await run(`explain cart --namespace carts --server 127.0.0.1:${second.options.port}`);
    expect([/To replace them/.test(explanation), /no action/i.test(explanation)]).toEqual([true, false]);
    await show(() => card(page, "Merged value").count(), `key/carts/${btoa("note")}`);
    expect(await card(page, "Merged value").innerText()).toMatch(/new[^]*written by region-2/);
  });

  test("a key page is read again on request, and says when its member has died", async () => {
    const { open, run, connect } = await start("--namespace", "other:lww");
    const client = connect(2);
    await client.call("KV.USE", "other");
    for (const key of ["a b", "a  b", "a b "]) await eventually(() => client.set(key, "one\ntwo 👩\u200d💻"));
    const page = await open(1);
    await page.goto(`${page.url()}#/keys?namespace=other`);
    await page.getByText("3 keys on this page").waitFor();
    const names = await card(page, "Keys").getByRole("table").getByRole("link").allInnerTexts();
    expect(names.toSorted()).toEqual(["a b", "a b\\x20", "a\\x20\\x20b"]);
    await lookUp(page, "a b");
    expect(await card(page, "Value").locator("pre").innerText()).toBe("one\ntwo 👩\u200d💻");
    await eventually(() => client.set("a b", "changed"));
    await lookUp(page, "a b");
    await card(page, "Value").getByText("changed").waitFor();
    await page.getByText(/^Read at [\d :-]+$/).waitFor();
    await run("dev kill 1");
    await headline(page, "member-1, which serves this page, is not responding.");
    await card(page, "Replicas").getByRole("row", { name: "member-1 not responding" }).waitFor();
  });

  test("the page of kvorum dev loads while all members are down, and starts them", async () => {
    const { open, run } = await start("--members", "1");
    await run("dev stop 1");
    const page = await open(0);
    await page.getByText("no member is responding").waitFor();
    await press(page, "Start");
    await headline(page, "All keys are readable and writable");
    expect(await page.getByRole("row", { name: /member-1.* serving / }).count()).toBe(1);
  });

  test("the progress of a join follows the copy, and never falls back", async () => {
    const { open, run, connect } = await start();
    const client = connect(1);
    for (let page = 0; page < 60; page++)
      await eventually(() =>
        client.mset(Array.from({ length: 100 }, (_, at) => [`${page} ${at}`, randomBytes(10_000)]).flat()),
      );
    const page = await open(1);
    await headline(page, HEALTHY);
    await page.evaluate(`window.shown = [];
      new MutationObserver(() => {
        const card = document.querySelector("[aria-label='In progress']");
        if (card?.querySelector("progress")) shown.push([card.querySelector("progress").value, card.innerText]);
      }).observe(document.body, { subtree: true, attributes: true, childList: true, characterData: true })`);
    await run("dev add");
    await page.getByRole("row", { name: /member-4.* serving .* 128 / }).waitFor();
    await card(page, "In progress").waitFor({ state: "detached" });
    const shown = await page.evaluate<[share: number, text: string][]>("shown");
    const shares = shown.map(([share]) => share);
    expect(shares).toEqual(shares.toSorted((a, b) => a - b));
    expect(shares.filter((share) => share > 0 && share < 1)).not.toEqual([]);
    expect(shown.filter(([share, text]) => share > 0.5 && /\b0 of \d+ partitions/.test(text))).toEqual([]);
  });

  test("a user sees only what the current rights allow, and is told why a session has ended", async () => {
    const { sandbox, open, connect } = await start("--secure", "--members", "1", "--namespace", "other:lww");
    const password = readFileSync(sandbox.path(".kvorum", "password"), "utf8").trim();
    const admin = connect(1, { password, tls: { rejectUnauthorized: false } });
    const setUser = (rules: string) =>
      eventually(() => admin.call("ACL", "SETUSER", "ann", ...rules.split(" ")));
    await admin.call("KV.USE", "other");
    await eventually(() => admin.set("hers", "a value"));
    await setUser("on >secret +@all ~*");
    const page = await open(1);
    await logIn(page, "ann", "wrong");
    await page.getByRole("alert").getByText("Incorrect username or password").waitFor();
    expect(await page.getByLabel("Username").inputValue()).toBe("ann");
    await logIn(page, "ann", "secret");
    await card(page, "Most read keys").waitFor();

    await setUser("-@all +@read +kv.get +kv.explain resetnamespaces namespace:other");
    await page.getByText("requires the monitoring role").waitFor();
    expect(await page.getByRole("region").count()).toBe(0);
    await page.getByLabel("Namespace").fill("other");
    await lookUp(page, "hers");
    await card(page, "Value").getByText("a value").waitFor();

    await setUser("resetpass >changed");
    await page.getByRole("alert").getByText("Your session has ended").waitFor();
  });
});
