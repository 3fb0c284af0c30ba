// A small shop, written as for one Redis server (see docs/guides/shop.md). Run one copy in each region:
//
//     node shop.mjs REDIS-URL PORT
import { promisify } from "node:util";
import { RedisStore as SessionStore } from "connect-redis";
import express from "express";
import { rateLimit } from "express-rate-limit";
import session from "express-session";
import { Redis } from "ioredis";
import { RedisStore as LimitStore } from "rate-limit-redis";
import { createClient } from "redis";
import { Mutex } from "redis-semaphore";

const [url, port] = process.argv.slice(2);
const redis = await createClient({ url }).on("error", console.error).connect();
const ioredis = new Redis(url).on("error", console.error); // redis-semaphore needs this client
const app = express();

/** Stands in for the calls to a payment provider and a warehouse. */
const log = (text) => console.log(new Date().toISOString(), text);

app.post("/stock/:item/:count", async ({ params }, response) => {
  response.json(await redis.incrBy(`stock:${params.item}`, params.count));
});

// A scheduler calls this job in every region. The warehouse can handle only one run at a time.
app.post("/shipments", async (_, response) => {
  const lock = new Mutex(ioredis, "shipping", { lockTimeout: 30_000, acquireAttemptsLimit: 1 });
  if (!(await lock.tryAcquire())) return response.status(409).json("the job is running elsewhere");
  try {
    log("shipping begins");
    for (let number; (number = await redis.lPop("unshipped")) !== null;) log(`shipped order ${number}`);
    log("shipping ends");
  } finally {
    await lock.release();
  }
  response.json("done");
});

const store = new SessionStore({ client: redis });
app.use(session({ store, secret: "only an example", resave: false, saveUninitialized: false }));

app.post("/login/:user", async ({ session, params }, response) => {
  session.user = params.user;
  await promisify(session.save).call(session);
  response.json("welcome");
});

app.use(({ session }, response, next) => (session.user ? next() : response.status(401).json("log in first")));

app.post("/cart/:item", async ({ session, params }, response) => {
  response.json(await redis.hIncrBy(`cart:${session.user}`, params.item, 1));
});

app.get("/cart", async ({ session }, response) => response.json(await redis.hGetAll(`cart:${session.user}`)));

const fivePerHour = rateLimit({
  limit: 5,
  windowMs: 3_600_000,
  keyGenerator: ({ session }) => session.user,
  message: { error: "too many orders" },
  store: new LimitStore({ sendCommand: (...words) => redis.sendCommand(words) }),
});

// The client chooses `key`, and sends the same one if it repeats the request.
app.post(
  "/orders/:item/:key",
  fivePerHour,
  async ({ session: { user }, params: { item, key } }, response) => {
    const once = { condition: "NX", expiration: { type: "EX", value: 86_400 } };
    if (!(await redis.set(`request:${user}:${key}`, item, once)))
      return response.status(409).json("repeated");
    if ((await redis.decr(`stock:${item}`)) < 0) {
      await redis.incr(`stock:${item}`);
      return response.status(410).json("sold out");
    }
    const number = await redis.incr("last-order");
    await redis.hSet(`order:${number}`, { user, item });
    log(`charged ${user} for ${item} with key ${key} as order ${number}`);
    await redis.rPush("unshipped", String(number));
    response.json(number);
  },
);

app.get("/orders/:number", async ({ session, params }, response) => {
  const order = await redis.hGetAll(`order:${params.number}`);
  if (order.user === session.user) response.json(order);
  else response.status(404).json("no such order");
});

app.use((error, _, response, next) =>
  response.headersSent ? next() : response.status(503).json(error.message),
);

const server = app.listen(port, "127.0.0.1", () => log(`listening on port ${server.address().port}`));
