// A test client on its own simulated machine. It writes new keys over TLS until told to stop, and then reads them all
// back. On stdin, `mark` reports and clears the errors so far, and `stop` ends the run. It prints one JSON line for
// each input line, and `{"acked":n}` periodically.
import { readFileSync } from "node:fs";
import { createInterface } from "node:readline";
import { Cluster, Redis } from "ioredis";

const [ca = "", admin = "", ...hosts] = process.argv.slice(2);
const SIDE_BY_SIDE = 8;
const REQUEST_MS = 3_000;
const USER = "shop";
const PASSWORD = "a shop's password";

const tls = {
  /** Reread the CA file for each connection, because the test replaces the CA. */
  get ca() {
    return readFileSync(ca);
  },
};
const first = new Redis({ host: hosts[0] ?? "", port: 7401, tls, password: admin });
await first.call("ACL", "SETUSER", USER, "on", `>${PASSWORD}`, "~shop:*", "+@all", "-@dangerous");
first.disconnect();

const client = new Cluster(
  hosts.map((host) => ({ host, port: 7401 })),
  {
    // Connect by host name, without resolving it here: certificates name the members, not their current IP addresses.
    dnsLookup: (address, callback) => callback(null, address),
    // Poll the slot map: a member that is cut off stays silent, so only the others can report that it has lost its slots.
    slotsRefreshInterval: 1_000,
    enableReadyCheck: false,
    redisOptions: {
      tls,
      username: USER,
      password: PASSWORD,
      commandTimeout: REQUEST_MS,
      socketTimeout: REQUEST_MS,
      enableReadyCheck: false,
    },
  },
);
client.on("error", () => undefined);

let acked = 0;
let running = true;
/** @type {string[]} */
let errors = [];

/** @param {() => Promise<unknown>} request */
async function untilDone(request) {
  for (;;) {
    try {
      return await request();
    } catch (error) {
      errors.push(String(error));
      await new Promise((resolve) => setTimeout(resolve, 50));
    }
  }
}

/** @param {number} writer */
async function write(writer) {
  let count = 0;
  for (; running; count++) {
    const value = String(count);
    await untilDone(() => client.set(`shop:${writer}:${value}`, value));
    acked++;
  }
  return count;
}

/** @param {unknown} value */
const say = (value) => process.stdout.write(`${JSON.stringify(value)}\n`);

const writers = Array.from({ length: SIDE_BY_SIDE }, (_, writer) => write(writer));
const ticker = setInterval(() => say({ acked }), 200);
for await (const line of createInterface({ input: process.stdin })) {
  if (line === "stop") break;
  say({ errors });
  errors = [];
}
running = false;
clearInterval(ticker);
const counts = await Promise.all(writers);
let lost = 0;
for (const [writer, count] of counts.entries()) {
  for (let each = 0; each < count; each++) {
    const found = await untilDone(() => client.get(`shop:${writer}:${each}`));
    if (found !== String(each)) lost++;
  }
}
say({ errors, acked, lost });
client.disconnect();
// Close stdin, which would otherwise keep the process alive.
process.stdin.destroy();
