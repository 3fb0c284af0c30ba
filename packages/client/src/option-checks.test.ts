import { expect, test, vi } from "vitest";
import { text } from "./codecs.ts";
import { Members } from "./members.ts";
import { Requests } from "./requests.ts";
import { Store, connect } from "./store.ts";

type Call = (store: Store<string>, options: never) => Promise<unknown>;

/** Each method, and the options that it has besides `timeoutMs` and `signal`. */
const METHODS: Record<Exclude<keyof Store<string>, "as" | "close" | "feed">, readonly [Call, string]> = {
  get: [(store, options) => store.get("k", options), "r repair serial resolve"],
  getCounter: [(store, options) => store.getCounter("k", options), "r repair serial"],
  getHash: [(store, options) => store.getHash("k", options), "r repair serial"],
  put: [(store, options) => store.put("k", "v", options), "w durability fallbacks context ttlMs expiresMs"],
  delete: [(store, options) => store.delete("k", options), "w durability fallbacks context"],
  putIf: [(store, options) => store.putIf("k", "v", "absent", options), "ttlMs expiresMs w"],
  deleteIf: [(store, options) => store.deleteIf("k", "present", options), "w"],
  update: [(store, options) => store.update("k", () => "v", options), "ttlMs resolve w"],
  updateMerging: [
    (store, options) => store.updateMerging("k", () => "v", options),
    "ttlMs resolve r repair w durability fallbacks",
  ],
  increment: [(store, options) => store.increment("k", options), "by field ttlMs w"],
  changeHash: [
    (store, options: object) =>
      store.changeHash(
        "k",
        typeof options === "object" && options !== null ? { delete: ["f"], ...options } : options,
      ),
    "set delete ttlMs w",
  ],
  batch: [(store, options) => store.batch([{ op: "delete", key: "k" }], options), ""],
  scan: [(store, options) => store.scan(options).next(), "match type count"],
  createFeed: [(store, options) => store.createFeed("f", options), "match slots snapshot"],
  dropFeed: [(store, options) => store.dropFeed("f", options), ""],
};

/** For each option, a valid value, and then invalid ones besides `null` and `NaN`. */
const VALUES: Readonly<Record<string, readonly unknown[]>> = {
  timeoutMs: [0.5, "5000", 0],
  signal: [new AbortController().signal, new AbortController()],
  r: [2, "two", 1.5],
  w: ["all", true, 0],
  repair: ["none", false],
  serial: [true, "true", 1],
  resolve: [() => "v", "newest"],
  durability: ["os", "none"],
  fallbacks: ["deny", false],
  context: ["token", {}],
  ttlMs: [5_000, "5000", 0, -1, 0.5, Infinity, 5_000n],
  expiresMs: [1, new Date()],
  by: [-1n, "1", 2 ** 53],
  field: [Buffer.from("f"), 1],
  set: [new Map([["f", "v"]]), "f", ["fv"]],
  delete: [["f"], "f", [1]],
  match: ["a*", /a/],
  type: ["hash", "stream"],
  count: [10, "10"],
  slots: [[0, 9], [0], "0-9"],
  snapshot: [true, "true"],
};

/** Returns `sent` if the call has sent a request, and otherwise the code and the outcome of its error. */
async function outcomeOf(call: (store: Store<string>) => Promise<unknown>): Promise<string> {
  const requests = new Requests(new Members({ seeds: ["a:1"], timeoutMs: 5_000 }));
  const run = vi.spyOn(requests, "run").mockRejectedValue(new Error("sent"));
  const error = await call(new Store(requests, text)).catch((thrown: unknown) => thrown);
  if (run.mock.calls.length > 0) return "sent";
  const { code, outcome } = error as Record<string, string>;
  return `${code} ${outcome}`;
}

const REFUSED = "ERR not-written";

test.each(Object.entries(METHODS))(
  "%s accepts only its own options, with valid values",
  async (_name, [call, own]) => {
    const expectOutcome = async (options: unknown, outcome: string): Promise<void> =>
      expect([options, await outcomeOf((store) => call(store, options as never))]).toEqual([
        options,
        outcome,
      ]);
    for (const options of [5_000, "EX", null, { ttl: 5_000 }]) await expectOutcome(options, REFUSED);
    for (const [name, [valid, ...invalid]] of Object.entries(VALUES)) {
      const isOwn = ["timeoutMs", "signal", ...own.split(" ")].includes(name);
      await expectOutcome({ [name]: valid }, isOwn ? "sent" : REFUSED);
      for (const value of [null, NaN, ...invalid]) await expectOutcome({ [name]: value }, REFUSED);
    }
  },
);

test.each([
  { op: "put", key: "b", value: "v", ttlMs: "5000" },
  { op: "put", key: "b", value: "v", ttl: 5_000 },
  { op: "delete", key: "b", value: "v" },
  { op: "get", key: "b", timeoutMs: 1 },
  { op: "update", key: "b" },
  null,
])("a batch with the operation %j sends nothing", async (operation) => {
  const outcome = await outcomeOf((store) => store.batch([{ op: "delete", key: "a" }, operation as never]));
  expect(outcome).toBe(REFUSED);
});

test.each([undefined, "nx", {}, { context: undefined, value: "v" }, { context: 1 }])(
  "the condition %j is rejected",
  async (condition) => {
    expect(await outcomeOf((store) => store.putIf("k", "v", condition as never))).toBe(REFUSED);
    expect(await outcomeOf((store) => store.deleteIf("k", condition as never))).toBe(REFUSED);
  },
);

test("options in a third argument of changeHash are rejected", async () => {
  const options = { ttlMs: 5_000 } as never;
  expect(await outcomeOf((store) => store.changeHash("k", { set: { a: "b" } }, options))).toBe(REFUSED);
});

test.each([{ count: "10" }, { timeoutMs: 1 }, { onRetry: true }])(
  "a feed with %j is rejected",
  async (options) => {
    expect(await outcomeOf((store) => store.feed("f", options as never).next())).toBe(REFUSED);
  },
);

test.each([
  { namspace: "carts" },
  { namespace: 1 },
  { tls: "true" },
  { discover: "false" },
  { timeoutMs: "5000" },
])("connect with %j is rejected", async (options) => {
  await expect(connect({ seeds: ["a:1"], ...options } as never)).rejects.toMatchObject({ code: "ERR" });
});
