/** Runs docs/examples/shop.mjs in each region, plays its customers, and finds its mistakes. */
import { type ChildProcess, spawn } from "node:child_process";
import { copyFileSync } from "node:fs";
import { join } from "node:path";
import { createInterface } from "node:readline";
import { isDeepStrictEqual } from "node:util";
import { until } from "@kvorum/testkit";
import { onTestFinished } from "vitest";
import { root } from "../../conventions/sources.ts";
import { installed, installLibraries } from "./libraries.fixture.ts";

/** The example's limit of orders for each user. */
const LIMIT = 5;
/** Half the time for which the example's lock is valid. A run that stalls for longer may lose the lock. */
const LOCKED_MS = 15_000;
const SCARCE_STOCK = 3;

export interface Reply {
  /** 503 if the shop has got an error from kvorum, or is gone. */
  readonly status: number;
  readonly body: unknown;
}

export interface Customer {
  readonly name: string;
  readonly cookie: string;
}

export interface Order {
  readonly shop: Shop;
  readonly customer: Customer;
  readonly item: string;
  readonly key: string;
  readonly reply: Reply;
}

export class Shop {
  /** The lines of its output, which stand for its calls to the payment provider and the warehouse. */
  readonly events: { readonly ms: number; readonly text: string }[] = [];
  readonly #process: ChildProcess;
  #errors = "";
  #port = "";

  static async open(url: string): Promise<Shop> {
    await installLibraries(["Node.js"]);
    // From there, the example finds the pinned libraries.
    copyFileSync(join(root, "docs/examples/shop.mjs"), installed(".shop.mjs"));
    const shop = new Shop(url);
    onTestFinished(() => shop.kill());
    await until("the shop listens", () => {
      shop.#assertRunning();
      shop.#port = /^listening on port (\d+)/.exec(shop.events[0]?.text ?? "")?.[1] ?? "";
      return shop.#port !== "";
    });
    return shop;
  }

  private constructor(url: string) {
    const child = spawn(process.execPath, [installed(".shop.mjs"), url, "0"]);
    createInterface(child.stdout).on("line", (line) => {
      const [time = "", ...words] = line.split(" ");
      this.events.push({ ms: Date.parse(time), text: words.join(" ") });
    });
    child.stderr.on("data", (chunk) => (this.#errors += String(chunk)));
    this.#process = child;
  }

  kill(): void {
    this.#process.kill("SIGKILL");
  }

  /** Sends a request such as `GET /cart`. */
  async send(request: string, cookie = ""): Promise<Reply & { readonly cookie: string }> {
    const [method = "", path = ""] = request.split(" ");
    try {
      const response = await fetch(`http://127.0.0.1:${this.#port}${path}`, { method, headers: { cookie } });
      const [given = ""] = response.headers.get("set-cookie")?.split(";") ?? [];
      return { status: response.status, body: await response.json(), cookie: given };
    } catch (error) {
      this.#assertRunning();
      return { status: 503, body: String(error), cookie: "" };
    }
  }

  #assertRunning(): void {
    if (this.#process.exitCode !== null) throw new Error(`the shop has crashed:\n${this.#errors}`);
  }
}

/** Something that the shop has confirmed, and that every region must show sooner or later. */
interface Fact {
  readonly request: string;
  readonly customer: Customer;
  /** A part of the reply. */
  readonly fields: Readonly<Record<string, string>>;
}

export class Customers {
  readonly orders: Order[] = [];
  /** The errors that requests have failed with. */
  readonly failures: unknown[] = [];
  readonly #shops: readonly Shop[];
  readonly #facts: Fact[] = [];
  /** How many of the facts each shop has shown. */
  readonly #shown = new Map<Shop, number>();
  readonly #stock = new Map<string, number>();
  readonly #wrongRefusals: string[] = [];
  #names = 0;

  constructor(shops: readonly Shop[]) {
    this.#shops = shops;
  }

  /** Logs a new customer in, whose session must work at `home` at once, and soon at `others`. */
  async logIn(home: Shop, others: readonly Shop[]): Promise<Customer> {
    const name = this.#name("user");
    let cookie = "";
    await until(`${name} is logged in`, async () => {
      const reply = await home.send(`POST /login/${name}`);
      cookie = reply.cookie;
      return reply.status === 200;
    });
    if ((await home.send("GET /cart", cookie)).status === 401)
      this.#wrongRefusals.push(`lost session: ${name}`);
    const fact = { request: "GET /cart", customer: { name, cookie }, fields: {} };
    this.#facts.push(fact);
    await Promise.all(others.map((shop) => untilShown(shop, fact)));
    return fact.customer;
  }

  async order(shop: Shop, customer: Customer, item: string, key = this.#name("key")): Promise<Order> {
    const reply = await this.#send(shop, `POST /orders/${item}/${key}`, customer.cookie);
    const order = { shop, customer, item, key, reply };
    this.orders.push(order);
    if (reply.status === 200)
      this.#facts.push({ request: `GET /orders/${Number(reply.body)}`, customer, fields: { item } });
    return order;
  }

  /**
   * Lets customers compete for everything in all of `shops` at once, while `fault` strikes. Returns the
   * orders, or null if a request has failed.
   */
  async rush(shops: readonly Shop[], fault?: () => Promise<unknown>): Promise<Order[] | null> {
    const failures = this.failures.length;
    const everywhere = <T>(times: number, act: (shop: Shop) => Promise<T>): Promise<T[]> =>
      Promise.all(Array.from({ length: times }, () => shops.map(act)).flat());
    const [first, last] = [shops[0], shops.at(-1)];
    if (first === undefined || last === undefined) throw new Error("a rush needs shops");
    const [scarce, plenty] = await Promise.all([
      this.#deliver(first, SCARCE_STOCK),
      this.#deliver(last, 100),
    ]);
    const [impatient, greedy, locals] = await Promise.all([
      this.logIn(first, shops),
      this.logIn(last, shops),
      everywhere(1, async (shop) => ({ shop, customer: await this.logIn(shop, shops) })),
    ]);
    const key = this.#name("key");
    const buying = locals.map(({ shop, customer }) => this.order(shop, customer, plenty));
    const [repeated, limited, contested, own] = await Promise.all([
      everywhere(1, (shop) => this.order(shop, impatient, plenty, key)),
      everywhere(3, (shop) => this.order(shop, greedy, plenty)),
      Promise.all([...locals, ...locals].map(({ shop, customer }) => this.order(shop, customer, scarce))),
      Promise.all(buying),
      everywhere(2, (shop) => this.#addToCart(shop, impatient)),
      everywhere(1, (shop) => this.#send(shop, "POST /shipments")),
      // When the first order is complete, most others are halfway through.
      Promise.race(buying).then(fault),
    ]);
    if (this.failures.length > failures) return null;
    for (const [what, orders, due] of [
      ["a repeated request", repeated, 1],
      ["a limited customer", limited, LIMIT],
      ["a scarce item", contested, SCARCE_STOCK],
      ["an item in stock", own, shops.length],
    ] as const) {
      const sold = orders.filter(({ reply }) => reply.status === 200).length;
      if (sold < due) this.#wrongRefusals.push(`refused order: ${sold} of ${due} sales for ${what}`);
    }
    return own;
  }

  /** Runs the job in all of `shops` at once, until a run has emptied the list. */
  async shipAll(shops: readonly Shop[]): Promise<void> {
    const ended = (): number => this.#lines(/^shipping ends/).length;
    await until("the job runs", async () => {
      const before = ended();
      const replies = await Promise.all(shops.map((shop) => this.#send(shop, "POST /shipments")));
      const runs = replies.filter(({ status }) => status === 200).length;
      await until("the job's output has arrived", () => ended() >= before + runs);
      return runs > 0;
    });
  }

  /** Waits until `shop` shows every session, cart item and order, or those that it has not yet shown. */
  async expectNothingLost(shop: Shop, which: "all" | "new"): Promise<void> {
    const facts = this.#facts.slice(which === "all" ? 0 : (this.#shown.get(shop) ?? 0)).values();
    const check = async (): Promise<void> => {
      for (const fact of facts) await untilShown(shop, fact);
    };
    await Promise.all([check(), check(), check(), check()]);
    this.#shown.set(shop, this.#facts.length);
  }

  /** What has gone wrong so far, as `KIND: DETAILS`. The list of unshipped orders must be empty. */
  mistakes(): string[] {
    const charges = this.#lines(/^charged (\S+) for (\S+) with key (\S+) as order (\d+)/);
    const column = (at: number): string[] => charges.map((words) => words[at] ?? "");
    const shipped = this.#lines(/^shipped order (\d+)/).map(([, number = ""]) => number);
    const admitted = this.orders.filter(({ reply }) => [200, 409, 410].includes(reply.status));
    const admittedNames = admitted.map(({ customer }) => customer.name);
    const runs = this.#runs();
    const missing = admitted.filter(
      ({ reply }) => reply.status === 200 && !shipped.includes(String(reply.body)),
    );
    // As with Redis, an LPOP whose reply is lost takes its entry with it. That ends the run.
    const isExplained = missing.length <= runs.filter(({ hasEnded }) => !hasEnded).length;
    return [
      ...excess("double charge", column(3), () => 1),
      ...excess("oversold", column(2), (item) => this.#stock.get(item) ?? 0),
      ...excess("repeated order number", column(4), () => 1),
      ...excess("shipped twice", shipped, () => 1),
      ...excess("limit exceeded", admittedNames, () => LIMIT),
      ...(isExplained ? [] : missing.map(({ reply }) => `lost list entry: ${Number(reply.body)}`)),
      ...runs
        .filter(({ fromMs }, at) => runs.slice(0, at).some(({ toMs }) => toMs > fromMs))
        .map(({ fromMs }) => `two lock holders: at ${new Date(fromMs).toISOString()}`),
      ...this.#wrongRefusals,
    ];
  }

  /** The runs of the job, in order, with the times in which they surely held the lock. */
  #runs(): { fromMs: number; toMs: number; hasEnded: boolean }[] {
    const runs = this.#shops.flatMap(({ events }) => {
      const marks = events.filter(({ text }) => text.startsWith("shipping"));
      return marks.flatMap(({ ms, text }, at) => {
        if (text !== "shipping begins") return [];
        const end = marks[at + 1]?.text === "shipping ends" ? marks[at + 1] : undefined;
        return { fromMs: ms, toMs: Math.min(end?.ms ?? ms, ms + LOCKED_MS), hasEnded: end !== undefined };
      });
    });
    return runs.toSorted((a, b) => a.fromMs - b.fromMs);
  }

  #lines(pattern: RegExp): string[][] {
    const found = this.#shops.flatMap(({ events }) => events.map(({ text }) => pattern.exec(text)));
    return found.filter((match) => match !== null);
  }

  async #deliver(shop: Shop, count: number): Promise<string> {
    const item = this.#name("item");
    this.#stock.set(item, count);
    await this.#send(shop, `POST /stock/${item}/${count}`);
    return item;
  }

  async #addToCart(shop: Shop, customer: Customer): Promise<void> {
    const item = this.#name("item");
    const { status } = await this.#send(shop, `POST /cart/${item}`, customer.cookie);
    if (status === 200) this.#facts.push({ request: "GET /cart", customer, fields: { [item]: "1" } });
  }

  async #send(shop: Shop, request: string, cookie = ""): Promise<Reply> {
    const { status, body } = await shop.send(request, cookie);
    if (status === 503) this.failures.push(body);
    if (status === 401) this.#wrongRefusals.push(`lost session: ${request}`);
    return { status, body };
  }

  #name(kind: string): string {
    return `${kind}-${++this.#names}`;
  }
}

async function untilShown(shop: Shop, { request, customer, fields }: Fact): Promise<void> {
  let reply: Reply | undefined;
  await until(
    () => `${request} shows ${customer.name} ${JSON.stringify(fields)}, and not ${JSON.stringify(reply)}`,
    async () => {
      reply = await shop.send(request, customer.cookie);
      const { status, body } = reply;
      return status === 200 && typeof body === "object" && isDeepStrictEqual(body, { ...body, ...fields });
    },
  );
}

/** Reports the values that occur more often than `allowed`. */
function excess(kind: string, values: readonly string[], allowed: (value: string) => number): string[] {
  return [...new Set(values)].flatMap((value) => {
    const count = values.filter((each) => each === value).length;
    return count > allowed(value) ? `${kind}: ${value}, ${count} times` : [];
  });
}
