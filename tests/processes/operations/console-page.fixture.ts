/** Opens the console in a browser, and finds the parts of its pages. */
import { HANG_MS } from "@kvorum/testkit";
import axe from "axe-core";
import type { Browser, Locator, Page } from "playwright-core";
import { expect, onTestFinished } from "vitest";

export const HEALTHY = "All keys are readable and writable; one more member can fail safely.";

/** Opens `origin` for the current test, which fails if the page throws or contacts another host. */
export async function openConsole(browser: Browser, origin: string, ignoreHTTPSErrors = true): Promise<Page> {
  const page = await browser.newPage({ ignoreHTTPSErrors });
  const errors: string[] = [];
  page.setDefaultTimeout(HANG_MS);
  page.on("pageerror", ({ message }) => errors.push(message));
  page.on(
    "console",
    (message) => void (/Content Security|Trusted/.test(message.text()) && errors.push(message.text())),
  );
  page.on("request", (request) => void (request.url().startsWith(origin) || errors.push(request.url())));
  onTestFinished(async () => {
    await page.close();
    expect(errors).toEqual([]);
  });
  await page.goto(origin);
  return page;
}

export const headline = (page: Page, name: string): Promise<void> =>
  page.getByRole("heading", { level: 1, name }).waitFor();
export const card = (page: Page, name: string): Locator => page.getByRole("region", { name, exact: true });
export const press = (page: Page, name: string): Promise<void> =>
  page.getByRole("button", { name, exact: true }).click();

/** Checks the page with axe in both color schemes, and that it fits a narrow screen. */
export async function expectAccessible(page: Page): Promise<void> {
  await page.evaluate(axe.source);
  for (const [colorScheme, width] of [
    ["light", 1_280],
    ["dark", 360],
  ] as const) {
    await page.emulateMedia({ colorScheme });
    await page.setViewportSize({ width, height: 800 });
    const violations =
      "axe.run().then(({ violations }) => violations.map(({ id, nodes }) => `${id}: ${nodes[0].html}`))";
    expect(await page.evaluate(violations)).toEqual([]);
    expect(await page.evaluate("document.documentElement.scrollWidth")).toBeLessThanOrEqual(width);
  }
}

export async function logIn(page: Page, user: string, password: string): Promise<void> {
  await page.getByLabel("Username").fill(user);
  await page.getByLabel("Password").fill(password);
  await page.keyboard.press("Enter");
}
