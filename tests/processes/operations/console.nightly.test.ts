/**
 * Tests the installed package's console in Chromium. These tests only wait for conditions;
 * `overview/overviews.test.ts` checks in virtual time how quickly a paused member is reported.
 */
import { readFileSync } from "node:fs";
import { ADMIN_ANSWERS } from "@kvorum/server/admin-answers";
import {
  claimPorts,
  eventually,
  HANG_MS,
  installedPackage,
  needs,
  type Running,
  CliSandbox,
} from "@kvorum/testkit";
import { Redis } from "ioredis";
import type { Browser, Locator, Page } from "playwright-core";
import { afterAll, beforeAll, describe, expect, onTestFinished, test } from "vitest";
import { launchChromium } from "../../../scripts/lib/chromium.mjs";
import { thousandMembers } from "./console.fixture.ts";
import {
  HEALTHY,
  card,
  expectAccessible,
  headline,
  logIn,
  openConsole,
  press,
} from "./console-page.fixture.ts";

describe("the console", needs("chromium"), () => {
  let sandbox: CliSandbox;
  let dev: Running;
  let browser: Browser;
  let base = 0;

  beforeAll(async () => {
    const ports = await claimPorts();
    base = ports.base;
    sandbox = new CliSandbox((await installedPackage()).launcher);
    browser = await launchChromium(HANG_MS);
    dev = await sandbox.dev("--demo", "--port-base", String(base));
    return () => ports.release();
  });

  afterAll(async () => {
    await browser.close();
    sandbox.dispose();
  });

  /** Opens a member's console, or the `kvorum dev` console if `member` is 0. */
  const open = (member: number, scheme = "http"): Promise<Page> =>
    openConsole(browser, `${scheme}://127.0.0.1:${base + 100 + member}/`);

  test("reports a paused member, and clears the report when the member resumes", async () => {
    const page = await open(0);
    await headline(page, HEALTHY);
    await card(page, "Most read keys").getByRole("link").first().waitFor();
    await card(page, "Traffic")
      .getByText(/\d ms$/)
      .first()
      .waitFor();
    await press(page, "Pause");
    const finding = card(page, "Needs attention").getByText("member-3 is not responding");
    await finding.waitFor();
    await headline(page, "no further member failure can be tolerated");
    await page.getByText("Start member-3, or check for a hung machine").waitFor();
    expect(await page.getByText("--lost").count()).toBe(0);
    await card(page, "Replication").getByText("256 of 256").waitFor();
    await card(page, "Replication").getByText("for member-3").waitFor();
    await expectAccessible(page);
    await press(page, "Resume");
    await finding.waitFor({ state: "detached" });
    await headline(page, HEALTHY);
    await card(page, "Replication").getByText("all replicas are serving").waitFor();
    await page.getByText(/failed of [\d,]+ requests/).waitFor();
  });

  test("shows each member's version and disk capacity, and links to its page", async () => {
    const page = await open(0);
    const rows = page.getByRole("row", { name: /member-\d.* serving \d+\.\d+\.\d.*B free of .*B/ });
    await rows.nth(2).waitFor();
    expect(await rows.count()).toBe(3);
    await page.getByRole("link", { name: "member-2" }).click();
    await headline(page, "member-2");
    const figures = {
      CPU: /\d%/,
      Memory: /MiB/,
      Disk: /KiB/,
      Compaction: /idle|running/,
      "Hinted handoff": /^\d/,
      Repair: /s ago/,
    };
    for (const [name, text] of Object.entries(figures))
      await card(page, name).getByText(text).first().waitFor();
    await expectAccessible(page);
  });

  test("pages through the keys that have a prefix", async () => {
    const client = new Redis(base + 2);
    onTestFinished(() => client.disconnect());
    const keys = Array.from({ length: 300 }, (_, at) => `page*:${at}`);
    await eventually(() => Promise.all([...keys, "pages:1"].map((key) => client.set(key, "1"))));
    const page = await open(0);
    await page.goto(`${page.url()}#/keys?prefix=page*`);
    const list = card(page, "Keys");
    const next = list.getByRole("link", { name: "Next page" });
    await next.waitFor();
    await expectAccessible(page);
    const found = await list.getByRole("table").getByRole("link").allInnerTexts();
    while (await next.isVisible()) {
      const previous = await list.elementHandle();
      await next.click();
      await previous?.waitForElementState("hidden");
      await list.waitFor();
      found.push(...(await list.getByRole("table").getByRole("link").allInnerTexts()));
    }
    expect(found.toSorted()).toEqual(keys.toSorted());
  });

  test.each([
    { type: "sorted set", command: "ZADD", args: ["10", "a", "9", "b"], cells: ["b", "9", "a", "10"] },
    { type: "list", command: "RPUSH", args: ["b", "a"], cells: ["0", "b", "1", "a"] },
    { type: "hash", command: "HSET", args: ["a", "b"], cells: ["a", "b"] },
    { type: "set", command: "SADD", args: ["a"], cells: ["a"] },
  ])(
    "finds a $type by its type and binary prefix, and shows its contents",
    async ({ type, command, args, cells }) => {
      const client = new Redis(base + 2);
      onTestFinished(() => client.disconnect());
      const key = Buffer.from(`\xff\0${command}`, "latin1");
      await eventually(async () => {
        await client.del(key);
        await client.call(command, key, ...args);
        await client.expire(key, 10 * 86_400 - 60);
      });
      const page = await open(0);
      await page.getByRole("link", { name: "Keys" }).click();
      await page.getByLabel("Type").selectOption({ label: type });
      await page.getByLabel("Prefix").fill("\\xff\\x00");
      // A refresh of the overview must not reset the form.
      for (let refreshes = 0; refreshes < 2; refreshes++) await page.waitForResponse("**/overview");
      await press(page, "Search");
      await page.getByText(/^1 key on this page/).waitFor();
      await page.getByRole("row", { name: new RegExp(`${type} \\d+ B 9d`) }).waitFor();
      await page.getByRole("link", { name: `\\xff\\x00${command}` }).click();
      await card(page, "Value").getByText(`${type},`).waitFor();
      expect(await card(page, "Value").getByRole("cell").allInnerTexts()).toEqual(cells);
    },
  );

  test("stops updating a hot key list while it is focused", async () => {
    const page = await open(0);
    const list = card(page, "Most written keys").getByRole("list");
    await list.getByRole("link").first().waitFor();
    await page.evaluate(`document.querySelectorAll(".hot")[1].querySelector("li:last-child a").focus()`);
    const before = await list.textContent();
    for (let refreshes = 0; refreshes < 6; refreshes++) await page.waitForResponse("**/overview");
    expect(await list.textContent()).toBe(before);
  });

  test("shows partition moves to a new member until they complete", async () => {
    const page = await open(0);
    // A member that an earlier test has paused counts as unsteady for up to a minute.
    await headline(page, HEALTHY);
    // Paused moves cannot end before the page has shown them.
    await eventually(async () => expect((await sandbox.run("moves", "pause")).code).toBe(0));
    // Record everything that the page displays, however briefly.
    await page.evaluate(`window.texts = new Set();
      new MutationObserver(() => texts.add(document.body.textContent))
        .observe(document.body, { subtree: true, childList: true, characterData: true })`);
    await press(page, "Add a member");
    await card(page, "In progress").getByText("member-4 0 →").waitFor();
    await expectAccessible(page);
    await eventually(async () => expect((await sandbox.run("moves", "resume")).code).toBe(0));
    await card(page, "In progress").waitFor({ state: "detached" });
    await page.getByRole("row", { name: /member-4.* serving .* 128 / }).waitFor();
    expect(await page.evaluate("[...texts].join()")).not.toMatch(/\.invalid|Needs attention/);
  });

  test("reconnects after its member restarts, while the kvorum dev console stays available", async () => {
    const [own, proxied] = [await open(1), await open(0)];
    await headline(own, HEALTHY);
    await proxied.getByLabel("Inject a failure").selectOption("member-1");
    await press(proxied, "Kill");
    await headline(own, "member-1, which serves this page, is not responding.");
    await card(proxied, "Needs attention").getByText("member-1 is not responding").waitFor();
    const events = card(proxied, "Recent events");
    await events.getByRole("button", { name: /Show all \d/ }).click();
    await events
      .getByText(/member-1\S* .*is down/)
      .first()
      .waitFor();
    await press(proxied, "Start");
    await headline(own, HEALTHY);
    expect(await own.getByRole("button", { name: "Kill" }).count()).toBe(0);
  });

  test.each([
    ["#/key/default/aw%3D%3D", "key?*", "Reading the key…"],
    ["#/member?name=member-1", "member?*", "Loading the member's figures…"],
    ["#/keys", "overview", "Loading namespaces…"],
  ])("shows that the page %s is loading", async (fragment, path, text) => {
    const page = await open(1);
    await page.route(`**/v1/console/${path}`, () => undefined);
    await page.goto(`${page.url()}?reload${fragment}`);
    await expect(page.getByText(text).waitFor()).resolves.toBeUndefined();
  });

  test("looks up a key using only the keyboard, and never renders data as markup", async () => {
    const markup = `"><img src=x onerror=alert(1)></pre><script>alert(2)</script>`;
    const key = Buffer.concat([Buffer.from(`${markup}/+#`), Buffer.of(0, 0xff)]);
    const client = new Redis(base + 2);
    onTestFinished(() => client.disconnect());
    const writeSiblings = async (...values: string[]): Promise<void> => {
      const [, , , , , context] = (await eventually(() => client.call("KV.GET", key))) as string[];
      for (const value of values)
        await eventually(() => client.call("KV.PUT", key, value, "CONTEXT", context ?? "", "W", "all"));
    };
    await writeSiblings(`a${markup}`, `b${markup}`);
    await eventually(() => client.set(key, "plain"));
    await writeSiblings(`c${markup}`, `d${"long".repeat(2_000)}`);

    const page = await open(2);
    await headline(page, "All keys are readable");
    const focused = page.getByLabel("Key", { exact: true }).and(page.locator(":focus"));
    for (let presses = 0; presses < 6 && (await focused.count()) === 0; presses++)
      await page.keyboard.press("Tab");
    expect(await focused.count()).toBe(1);
    await page.keyboard.type(`${markup}/+#\\x00\\xff\n`);
    // A key that is not UTF-8 is shown with its spaces escaped.
    await headline(page, `${markup.replaceAll(" ", "\\x20")}/+#\\x00\\xff`);
    await page.getByRole("region", { name: "siblings" }).getByText(`c${markup}`).first().waitFor();
    await card(page, "Conflict ledger").getByText(`a${markup}`).first().waitFor();
    expect(await card(page, "Replicas").getByRole("row").count()).toBe(4);
    await page
      .getByRole("region", { name: "siblings" })
      .getByText(/^written by member-\d at [\d :-]+\.\d{3}$/)
      .first()
      .waitFor();
    expect(await page.locator("main img, main script").count()).toBe(0);
    await expectAccessible(page);
  });

  test("shows 1,000 members by zone, listing unavailable members first", async () => {
    const real: unknown = await (await fetch(`http://127.0.0.1:${base + 102}/v1/console/overview`)).json();
    const json = thousandMembers(ADMIN_ANSWERS.OVERVIEW.parse(real));
    const page = await open(2);
    await page.route("**/overview", (route) => route.fulfill({ json: { ...json, refreshMs: 10_000 } }));
    await card(page, "Regions").getByRole("button", { name: /^us/ }).click();
    const rows = card(page, "Members in us").getByRole("row");
    await rows.getByText("m-801").waitFor();
    expect(await rows.count()).toBe(5);
    await expectAccessible(page);
    await card(page, "Members in us").locator("summary").first().press("Enter");
    await rows.nth(150).waitFor();
  });

  test("shows regions diverging during a network partition and converging afterward", async () => {
    await dev.stop();
    dev = await sandbox.dev(
      "--demo",
      "--regions",
      "3",
      "--members",
      "1",
      "--namespace",
      "locks:strong",
      "--dir",
      "regions",
      "--port-base",
      String(base),
    );
    const page = await open(0);
    const demo = card(page, "Active-active demo");
    const row = (region: number): Locator => demo.getByRole("row").nth(region);
    const seenIn = async (
      region: number,
    ): Promise<Record<"visits" | "apples" | "pears" | "plums", number>> => {
      const text = (await row(region).innerText()).replaceAll(",", "");
      const [, visits, apples, pears, plums] =
        /(\d+)\s+(\d+) apples (\d+) pears (\d+) plums/.exec(text) ?? [];
      return { visits: Number(visits), apples: Number(apples), pears: Number(pears), plums: Number(plums) };
    };
    for (const region of [1, 3])
      await row(region)
        .getByText(/apples.*pears.*plums/)
        .waitFor();

    await press(page, "Isolate region-3");
    await row(3).getByText("(isolated)").waitFor();
    const locksIn = (side: Page, cells: string): Promise<void> =>
      card(side, "What works where")
        .getByRole("row", { name: `${cells} a region` })
        .getByText("locks")
        .waitFor();
    await locksIn(page, "available available unknown");
    await card(page, "Replication").getByText("256 of 768").waitFor();
    const totals = await card(page, "Replication").boundingBox();
    expect(totals === null ? Infinity : totals.y + totals.height).toBeLessThan(720);
    const isolated = await open(3);
    await headline(isolated, "Some commands are rejected in region-3");
    await locksIn(isolated, "unknown unknown no quorum");
    await card(isolated, "Needs attention").locator("summary").click();
    await isolated.getByText("This is only the view from region-3").waitFor();
    await isolated.getByRole("link", { name: "Namespaces", exact: true }).click();
    await card(isolated, "locks").getByText("no quorum").waitFor();
    await expectAccessible(isolated);
    const diverged = await eventually(async () => {
      const [first, third] = [await seenIn(1), await seenIn(3)];
      expect(first.apples).toBeGreaterThan(third.apples + 3);
      expect(third.plums).toBeGreaterThan(first.plums + 3);
      return { apples: first.apples, plums: third.plums };
    });
    await demo.getByText("regions have diverged").waitFor();
    await expectAccessible(page);

    await press(page, "Heal network");
    await eventually(async () => {
      for (const { visits, apples, pears, plums } of [await seenIn(1), await seenIn(3)]) {
        expect(apples).toBeGreaterThanOrEqual(diverged.apples);
        expect(plums).toBeGreaterThanOrEqual(diverged.plums);
        // A client counts a visit before it adds a fruit, so the counter would stay behind if it had lost one
        // side's increments.
        expect(visits).toBeGreaterThanOrEqual(apples + pears + plums);
      }
    });
    // The console has used a member of region-1 so far, and must switch to the larger side.
    await sandbox.run("dev", "partition", "region-1", "--dir", "regions");
    await locksIn(page, "unknown available available");
    await press(page, "Heal network");
    await locksIn(page, "available available available");
  });

  test("shows a key's merged value and the siblings on its replicas", async () => {
    const run = async (...words: string[]): Promise<string> =>
      (await sandbox.run(...words, "--dir", "regions")).out;
    expect(await run("namespace", "list")).toMatch(/demo +merge .* every region +a region\n/);
    // region-1 would store the merged value, so it remains isolated.
    for (const region of ["region-1", "region-2"]) await run("dev", "partition", region);
    for (const member of [2, 3]) {
      const client = new Redis(base + member);
      onTestFinished(() => client.disconnect());
      await client.call("KV.USE", "demo");
      await eventually(() => client.hset("profile", `field-${member}`, "yes"));
    }
    await run("dev", "heal", "region-2:region-3");
    const explain = ["explain", "profile", "--namespace", "demo", "--server", `127.0.0.1:${base + 2}`];
    await eventually(async () => expect(await run(...explain)).toContain("reads return the merged value"));

    const page = await open(2);
    await page.getByLabel("Namespace", { exact: true }).selectOption("demo");
    await page.getByLabel("Key", { exact: true }).fill("profile");
    // Each of the two connected replicas gets both siblings, but not at the same moment.
    await eventually(async () => {
      await press(page, "Inspect");
      await card(page, "Merged value").waitFor();
      expect(await card(page, "Replicas").getByText("value (sibling)").count()).toBe(4);
    });
    for (const name of ["field-2 yes", "field-3 yes"])
      await card(page, "Merged value").getByRole("row", { name }).waitFor();
    await expectAccessible(page);
  });

  test("requires a login, reports a missing permission, and logs out", async () => {
    await dev.stop();
    dev = await sandbox.dev("--secure", "--dir", "secure", "--port-base", String(base));
    const password = readFileSync(sandbox.path("secure", "password"), "utf8").trim();
    const admin = new Redis({
      port: base + 1,
      host: "127.0.0.1",
      password,
      tls: { rejectUnauthorized: false },
    });
    onTestFinished(() => admin.disconnect());
    await eventually(() => admin.call("ACL", "SETUSER", "app", "on", ">pässword", "+get", "~*"));
    const page = await open(1, "https");
    await logIn(page, "default", "wrong");
    await page.getByRole("alert").getByText("Incorrect username or password").waitFor();
    await expectAccessible(page);
    await logIn(page, "app", "pässword");
    await page.getByText("requires the monitoring role").waitFor();
    await page.getByRole("link", { name: "Keys" }).click();
    await page
      .getByRole("alert")
      .getByText(/Could not list keys.*permission/)
      .waitFor();
    await page.getByRole("link", { name: "Overview" }).click();
    await press(page, "Log out");
    await logIn(page, "default", password);
    await headline(page, HEALTHY);
    await page.reload();
    await headline(page, HEALTHY);
    expect(await page.context().cookies()).toEqual([]);
    await press(page, "Log out");
    await headline(page, "Log in");
    expect(await page.evaluate("sessionStorage.length")).toBe(0);
  });
});
