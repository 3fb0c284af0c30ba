/**
 * Uses the console from a workstation in the cluster's network. The browser verifies certificates, and is set
 * up with the commands of docs/guides/console.md.
 */
import { execFileSync } from "node:child_process";
import { mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { CliSandbox, HANG_MS, NetworkLab, installedPackage, needs } from "@kvorum/testkit";
import type { Page } from "playwright-core";
import { beforeAll, describe, expect, onTestFinished, test } from "vitest";
import { launchChromium } from "../../../scripts/lib/chromium.mjs";
import { HEALTHY, headline, logIn, openConsole } from "./console-page.fixture.ts";

const NAMES = ["apple", "pear", "plum"];
const ORIGIN = "https://apple:7501/";
const PAGE = readFileSync(new URL("../../../docs/guides/console.md", import.meta.url), "utf8");
const [TRUST = "", IMPORT = ""] = [...PAGE.matchAll(/^```sh\n([^]*?)^```$/gm)].map(([, lines]) => lines);

describe(
  "the console on separate machines",
  needs("chromium", "network-namespaces", "nftables", "openssl"),
  () => {
    let sandbox: CliSandbox;
    let lab: NetworkLab;

    async function kvorum(line: string): Promise<void> {
      const words = [...line.split(" "), "--config", "kvorum.yaml"];
      const { code, err } = await sandbox.begin(words, { through: lab.on("desk") }).ended;
      if (code !== 0) throw new Error(`${line}: ${err}`);
    }

    beforeAll(async () => {
      sandbox = new CliSandbox((await installedPackage()).launcher);
      lab = new NetworkLab(sandbox.path("hosts"));
      for (const [at, name] of [...NAMES, "desk"].entries()) lab.add(name, `10.78.0.${at + 1}`);
      const members = NAMES.map(
        (name, at) =>
          `  - { id: ${at + 1}, name: ${name}, host: ${name}, resp: "${name}:7401", http: "${name}:7501", peer: "${name}:7601" }\n`,
      );
      const settings = "cluster: orchard\ntls: { clientCertificates: optional }\npasswordFile: password";
      writeFileSync(sandbox.path("kvorum.yaml"), `${settings}\nmembers:\n${members.join("")}`);
      writeFileSync(sandbox.path("password"), "the-first-password\n", { mode: 0o600 });
      await kvorum("certs create --user ann");
      for (const name of NAMES)
        sandbox.begin(["start", "--config", "kvorum.yaml", "--self", name, "--dir", name], {
          through: lab.on(name),
        });
      await sandbox.init(["--config", "kvorum.yaml"], lab.on("desk"));
      return () => {
        sandbox.dispose();
        lab.dispose();
      };
    });

    /** Opens the console in a browser with a home directory of its own, after the shell commands `setup`. */
    async function open(setup: string): Promise<Page> {
      const home = sandbox.path(`home-${setup.length}-${expect.getState().currentTestName?.length}`);
      mkdirSync(`${home}/etc/policies/managed`, { recursive: true });
      execFileSync("sh", ["-ec", setup], { cwd: sandbox.path("certs"), env: { ...process.env, HOME: home } });
      // This policy makes the choice that a user makes in the browser's dialog.
      const policy = { AutoSelectCertificateForUrls: [JSON.stringify({ pattern: ORIGIN, filter: {} })] };
      writeFileSync(`${home}/etc/policies/managed/test.json`, JSON.stringify(policy));
      const inside = `mount --bind ${home}/etc /etc/chromium && HOME=${home} exec chromium "$@"`;
      const words = [...lab.on("desk"), "sh", "-c", inside, "sh"].map((word) => `'${word}'`);
      writeFileSync(`${home}/browser`, `#!/bin/sh\nexec ${words.join(" ")} "$@"\n`, { mode: 0o755 });
      const browser = await launchChromium(HANG_MS, `${home}/browser`);
      onTestFinished(() => browser.close());
      return openConsole(browser, ORIGIN, false);
    }

    test("a browser that does not trust ca.pem refuses the page", async () => {
      await expect(open("")).rejects.toThrow("ERR_CERT_AUTHORITY_INVALID");
    });

    test("a client certificate replaces the login", async () => {
      await kvorum("user set ann --role monitoring --new-password-file ann.password");
      const page = await open(TRUST + IMPORT);
      await headline(page, HEALTHY);
      expect(await page.getByRole("button", { name: "Log out" }).count()).toBe(0);
    });

    test("a browser that trusts ca.pem shows a member that loses packets as unsteady", async () => {
      const page = await open(TRUST);
      await logIn(page, "default", "the-first-password");
      await headline(page, HEALTHY);
      lab.lose({ machine: "plum" }, 20);
      await headline(page, "plum is unsteady");
      await page.getByRole("row", { name: /plum.* unsteady/ }).waitFor();
      expect(lab.framesLost()).toBeGreaterThan(0);
    });
  },
);
