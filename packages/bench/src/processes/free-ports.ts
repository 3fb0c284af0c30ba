/** Finds ports that are free at the moment. */
import { createServer } from "node:net";
import { BenchFailure } from "./failure.ts";

/** The port range lies below the ephemeral ports of the operating system, and apart from the ports that tests use. */
const PORT_FIRST = 20_000;
const PORT_LAST = 22_699;
/** Redis Cluster's bus listens on the client port plus this offset, so that port must be free too. */
const BUS_APART = 10_000;

/** Allocates free ports in ascending order, so that a run does not get the same port twice. */
export class FreePorts {
  #next: number;

  constructor() {
    // Start at an offset derived from the pid, so that concurrent runs do not probe the same ports.
    this.#next = PORT_FIRST + (process.pid % (PORT_LAST - PORT_FIRST));
  }

  async take(count: number): Promise<number[]> {
    const found: number[] = [];
    for (let looked = 0; looked <= PORT_LAST - PORT_FIRST && found.length < count; looked++) {
      const port = this.#next;
      this.#next = port >= PORT_LAST ? PORT_FIRST : port + 1;
      if ((await isFree(port)) && (await isFree(port + BUS_APART))) found.push(port);
    }
    if (found.length < count)
      throw new BenchFailure("START", `no ports are free from ${PORT_FIRST} to ${PORT_LAST}`);
    return found;
  }

  /** Finds a free `--port-base` for `kvorum dev`, whose member n listens on base + n, base + 100 + n and base + 200 + n. */
  async base(members: number): Promise<number> {
    const used = [0, 100, 200].flatMap((kind) => Array.from({ length: members }, (_, i) => kind + i + 1));
    for (let base = PORT_FIRST; base + 300 <= PORT_LAST; base += 300) {
      const free = await Promise.all(used.map((offset) => isFree(base + offset)));
      if (free.every(Boolean)) return base;
    }
    throw new BenchFailure(
      "START",
      `no ports for ${members} members are free from ${PORT_FIRST} to ${PORT_LAST}`,
    );
  }

  async one(): Promise<number> {
    const [port = 0] = await this.take(1);
    return port;
  }
}

function isFree(port: number): Promise<boolean> {
  return new Promise((resolve) => {
    const probe = createServer();
    probe.once("error", () => resolve(false));
    probe.listen({ port, host: "127.0.0.1", exclusive: true }, () => probe.close(() => resolve(true)));
  });
}
