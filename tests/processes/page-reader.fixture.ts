import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { onTestFinished } from "vitest";
import { Running } from "../../packages/cli/src/fixtures/kvorum-process.fixture.ts";
import type { Site } from "./site.fixture.ts";

/** Runs a manual page's commands in order, substituting the test's paths, hosts, and times for those on the page. */
export class Reader {
  readonly substitutions = new Map<string, string>();
  readonly left: string[];
  readonly #site: Site;
  readonly #env: Record<string, string>;

  constructor(site: Site, own: readonly string[], env: Record<string, string> = {}) {
    [this.#site, this.left, this.#env] = [site, own.flatMap((block) => block.split("\n")), env];
  }

  /** Starts the next line, which must contain `part`. */
  begin(part: string): Running {
    const written = this.left.shift() ?? "";
    assert(written.includes(part), `the page has "${written}" where "${part}" is expected`);
    const line = [...this.substitutions].reduce((text, [from, to]) => text.replaceAll(from, to), written);
    const script = `set -o pipefail; kvorum() { exec "${process.execPath}" "${this.#site.sandbox.launcher}" "$@"; }; ${line}`;
    const child = spawn("bash", ["-c", script], {
      cwd: this.#site.sandbox.root,
      env: { ...process.env, KVORUM_SERVER: "", ...this.#env },
    });
    onTestFinished(() => void child.kill("SIGKILL"));
    return new Running(child);
  }

  async run(part: string): Promise<string> {
    const { code, out, err } = await this.begin(part).ended;
    assert.equal(code, 0, `${part}\n${out}${err}`);
    return out;
  }
}
