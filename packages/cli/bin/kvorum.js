#!/usr/bin/env node
// Plain JavaScript and committed, so that installing links it before anything is built.

// Node reads this variable when it first uses its thread pool, and loading an ES module uses the pool. So
// this file is CommonJS (see the package.json beside it). With eight threads, fsync, the engine and reads do
// not wait for each other.
process.env["UV_THREADPOOL_SIZE"] ??= "8";

// Without a listener, SIGUSR1 opens Node's debugger, which lets any local user read the process's memory and
// run code in it.
process.on("SIGUSR1", () => {});

/** @param {string} message */
function refuse(message) {
  process.stderr.write(`kvorum: ${message}\n`);
  process.exit(2);
}

/** @param {string} name @returns {Promise<unknown>} */
function bundled(name) {
  return import(`../dist/bundle/${name}.js`);
}

/** @param {readonly string[]} words */
async function launch(words) {
  const [major = 0, minor = 0] = process.versions.node.split(".").map(Number);
  if (major < 20 || (major === 20 && minor < 19))
    refuse(`Node.js 20.19 or newer is required (found ${process.versions.node}); install Node.js 24`);
  const { existsSync } = await import("node:fs");
  if (!existsSync(`${__dirname}/../dist/bundle/cli.js`))
    refuse("the project has not been built yet; run: npm run build");
  // Tune first, so that the program is loaded only once.
  if (words[0] === "start") {
    const tuning = /** @type {typeof import("../dist/host/node-tuning.js")} */ (await bundled("node-tuning"));
    tuning.tuneThisProcess();
  }
  const { main } = /** @type {typeof import("../dist/main.js")} */ (await bundled("cli"));
  await main(words);
}

void launch(process.argv.slice(2));
