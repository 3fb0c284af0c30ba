/**
 * Sends reads and writes continuously through chosen members, so that a test can wait until every kind of request has
 * the expected outcome. Each connection has one request in flight at a time.
 */
import { type LocalCluster, pause, until } from "@kvorum/testkit";
import type { Redis } from "ioredis";
import { Ledger, valueOf } from "./ledger.fixture.ts";
import { ask, bulkOf, field, versionsOf } from "./requests.fixture.ts";

const KEYS = 90;
const VALUE_CHARS = 100;
const BREATH_MS = 5;

let probers = 0;

export class Prober {
  readonly ledger: Ledger;
  /** A message for each stale read: one that returned a value older than a write acknowledged before it started. */
  readonly stale: string[] = [];
  readonly #cluster: LocalCluster;
  /** The first replica of each key, as `KV.EXPLAIN` reports it. */
  readonly #firstReplicas = new Map<string, number>();
  /** The outcomes, as named by `nameOf`, of the requests that started after the last call of `reaches`. */
  #seen = new Set<string>();
  /** Number of `reaches` calls so far. Used to ignore requests that started before the latest call. */
  #turn = 0;
  #running = false;
  #loops: Promise<void>[] = [];

  private constructor(cluster: LocalCluster) {
    this.#cluster = cluster;
    const prefix = `probe-${++probers}`;
    this.ledger = new Ledger(Array.from({ length: KEYS }, (_, index) => `${prefix}-${index}`));
  }

  /** Writes every key once and looks up its first replica. Checks that each member is the first replica of enough keys. */
  static async make(cluster: LocalCluster): Promise<Prober> {
    const prober = new Prober(cluster);
    for (const member of cluster.members) await prober.#prepare(member);
    for (const member of cluster.members) {
      const own = [...prober.#firstReplicas.values()].filter((first) => first === member).length;
      if (own < KEYS / 10) throw new Error(`member ${member} is the first replica of ${own} of ${KEYS} keys`);
    }
    return prober;
  }

  /** Starts a write loop and a read loop through each of the members in `through`. */
  async run(through: readonly number[]): Promise<void> {
    const clients = await Promise.all(
      through.map((member) => Promise.all([this.#client(member), this.#client(member)])),
    );
    this.#running = true;
    this.#loops = through.flatMap((member, index) => {
      const [writer, reader] = clients[index] ?? [];
      if (writer === undefined || reader === undefined) return [];
      const own = this.ledger.keys.filter((_, at) => at % through.length === index);
      return [this.#write(writer, member, own), this.#read(reader, member)];
    });
  }

  async rest(): Promise<void> {
    this.#running = false;
    await Promise.all(this.#loops.splice(0));
  }

  /**
   * Waits until new requests have ended with `code` for every combination of: member in `through`, read or write, and
   * first replica of the key.
   */
  async reaches(code: "OK" | "QUORUM", through: readonly number[]): Promise<void> {
    this.#turn++;
    this.#seen = new Set();
    const wanted = through.flatMap((member) =>
      this.#cluster.members.flatMap((first) =>
        ["read", "write"].map((kind) => nameOf(member, kind, first, code)),
      ),
    );
    const missing = (): string[] => wanted.filter((name) => !this.#seen.has(name));
    await until(
      () => `these requests end so: ${missing().join("; ")}`,
      () => missing().length === 0,
    );
  }

  /** Reads every key once through each member in `through`, with R = 2. */
  async readAll(through: readonly number[]): Promise<void> {
    const clients = await Promise.all(through.map((member) => this.#client(member)));
    for (const key of this.ledger.keys) {
      await Promise.all(clients.map((client, index) => this.#readOne(client, through[index] ?? 0, key)));
    }
  }

  /** Reads every key from all replicas, and returns a message for each that disagrees with the ledger. */
  async complaints(): Promise<string[]> {
    const client = await this.#client(1);
    const complaints: string[] = [];
    for (const key of this.ledger.keys) {
      let values: readonly string[] = [];
      await until(`all replicas of ${key} answer`, async () => {
        const { outcome, reply } = await ask(client, "KV.GET", key, "R", "all");
        if (outcome !== "acked") return false;
        values = versionsOf(reply).values;
        return true;
      });
      const complaint = this.ledger.complaint(key, values);
      if (complaint !== null) complaints.push(complaint);
    }
    return complaints;
  }

  async #prepare(member: number): Promise<void> {
    const client = await this.#client(member);
    const own = this.ledger.keys.filter((_, index) => index % this.#cluster.members.length === member - 1);
    for (const key of own) {
      await this.#writeOne(client, member, key);
      const { reply } = await ask(client, "KV.EXPLAIN", key);
      const replicas = field(reply, "replicas");
      this.#firstReplicas.set(key, Array.isArray(replicas) ? Number(replicas[0]) : 0);
    }
  }

  /** Creates a client, and waits until the member answers its PING. */
  async #client(member: number): Promise<Redis> {
    const client = this.#cluster.client(member);
    await until(`member ${member} answers`, async () => (await ask(client, "PING")).outcome === "acked");
    return client;
  }

  async #write(client: Redis, member: number, keys: readonly string[]): Promise<void> {
    let turn = 0;
    while (this.#running) {
      const key = keys[turn++ % keys.length] ?? "";
      if (this.ledger.rests(key)) await pause(1);
      else await this.#writeOne(client, member, key);
    }
  }

  async #writeOne(client: Redis, member: number, key: string): Promise<void> {
    const { ledger } = this;
    const number = ledger.begin(key);
    const value = valueOf(key, number, VALUE_CHARS);
    const { outcome } = await this.#ask(client, member, "write", key, ["SET", key, value]);
    if (outcome === "acked") ledger.onAcked(key, number, value);
    else if (outcome === "unknown") ledger.onUnknown(key, number, value);
    else ledger.onRefused();
  }

  async #read(client: Redis, member: number): Promise<void> {
    const { keys } = this.ledger;
    let turn = 0;
    while (this.#running) await this.#readOne(client, member, keys[turn++ % keys.length] ?? "");
  }

  async #readOne(client: Redis, member: number, key: string): Promise<void> {
    const since = this.ledger.ackedNumber(key);
    const { outcome, reply } = await this.#ask(client, member, "read", key, ["GET", key]);
    if (outcome !== "acked") return;
    const complaint = this.ledger.readComplaint(key, since, bulkOf(reply));
    if (complaint !== null) this.stale.push(`through member ${member}: ${complaint}`);
  }

  async #ask(
    client: Redis,
    through: number,
    kind: "read" | "write",
    key: string,
    words: [string, ...string[]],
  ): ReturnType<typeof ask> {
    const turn = this.#turn;
    const answer = await ask(client, ...words);
    if (turn === this.#turn)
      this.#seen.add(nameOf(through, kind, this.#firstReplicas.get(key) ?? 0, answer.code));
    // Back off after an error: a disconnected client fails at once, and a tight loop would starve the event loop.
    if (answer.outcome !== "acked") await pause(BREATH_MS);
    return answer;
  }
}

function nameOf(through: number, kind: string, firstReplica: number, code: string): string {
  return `${kind} of a key of member ${firstReplica} through ${through}: ${code}`;
}
