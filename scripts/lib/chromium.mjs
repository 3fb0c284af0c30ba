// Starts the Chromium on the PATH, for the test of the console and for its picture.
import { existsSync } from "node:fs";
import { delimiter, join } from "node:path";
import { chromium } from "playwright-core";

const CHROMIUM = (process.env["PATH"] ?? "")
  .split(delimiter)
  .map((folder) => join(folder, "chromium"))
  .find((path) => existsSync(path));

/** `executablePath` may be a script that starts Chromium. @param {number} timeout */
export function launchChromium(timeout, executablePath = CHROMIUM) {
  if (executablePath === undefined)
    throw new Error("chromium is not on the PATH; on Debian: apt-get install chromium");
  return chromium.launch({ executablePath, args: ["--disable-gpu", "--disable-quic"], timeout });
}
