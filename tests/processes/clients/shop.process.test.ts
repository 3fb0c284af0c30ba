/**
 * Runs the shop of docs/guides/shop.md in three regions with default settings. In the gate, each region has
 * one member, and only the first is isolated.
 */
import { rmSync } from "node:fs";
import { eventually, IS_NIGHTLY, type LocalCluster, until } from "@kvorum/testkit";
import { expect, test } from "vitest";
import { startClusterWith } from "../../fixtures/local-cluster.fixture.ts";
import { Customers, type Order, Shop } from "./shop.fixture.ts";

interface Region {
  readonly name: string;
  readonly members: readonly number[];
  readonly shop: Shop;
}

async function openShops(
  size: number,
  ...options: string[]
): Promise<{ cluster: LocalCluster; regions: Region[] }> {
  const cluster = await startClusterWith({ regions: 3, members: size, options });
  const regions: Region[] = [];
  for (const at of [0, 1, 2]) {
    const members = cluster.members.slice(at * size, (at + 1) * size);
    const shop = await Shop.open(`redis://127.0.0.1:${cluster.port(members[0] ?? 0)}`);
    regions.push({ name: `region-${at + 1}`, members, shop });
  }
  return { cluster, regions };
}

/** Repeats the rush until no request fails in it, and then ships. Each of `shops` must have sold. */
async function sell(customers: Customers, shops: readonly Shop[]): Promise<Order[]> {
  let sales: Order[] = [];
  await until(
    () => `no request fails (the last error was ${String(customers.failures.at(-1))})`,
    async () => (sales = (await customers.rush(shops)) ?? []).length > 0,
  );
  await customers.shipAll(shops);
  expect(customers.mistakes()).toEqual([]);
  expect(sales.map(({ reply }) => reply.status)).toEqual(shops.map(() => 200));
  return sales;
}

test("the shop makes no mistake while regions are connected, isolated and destroyed", async () => {
  const { cluster, regions } = await openShops(IS_NIGHTLY ? 3 : 1);
  const shops = regions.map(({ shop }) => shop);
  const customers = new Customers(shops);

  /** Lets `fault` strike during a rush. The other regions must go on, and know what `failed` has sold. */
  async function survive(failed: Shop, fault: () => Promise<unknown>): Promise<Order> {
    const sale = (await sell(customers, shops)).find(({ shop }) => shop === failed) ?? expect.unreachable();
    await customers.rush(shops, fault);
    const others = shops.filter((shop) => shop !== failed);
    await sell(customers, others);
    for (const shop of others) {
      const { reply } = await customers.order(shop, sale.customer, sale.item, sale.key);
      expect([409, 503]).toContain(reply.status);
    }
    return sale;
  }

  for (const { name, shop } of regions.slice(0, IS_NIGHTLY ? 3 : 1)) {
    const { customer, item } = await survive(shop, async () =>
      expect(await cluster.ask({ verb: "partition", link: name, oneWay: false })).toMatchObject({ ok: true }),
    );
    // The isolated region still has its sessions and takes new ones, but refuses to sell.
    const newcomer = await customers.logIn(shop, [shop]);
    await until(
      `${name} shows a cart`,
      async () => (await shop.send("GET /cart", customer.cookie)).status === 200,
    );
    await until(`${name} names the reason for refusing an order`, async () => {
      const { reply } = await customers.order(shop, newcomer, item);
      expect(reply.status).toBe(503);
      return String(reply.body).includes("need 2 of the regions");
    });
    expect((await shop.send("POST /shipments")).status).toBe(503);
    await cluster.clearFaults();
    for (const each of shops) await customers.expectNothingLost(each, "new");
  }

  const [lost = expect.unreachable(), ...left] = regions;
  await survive(lost.shop, async () => {
    await cluster.do("kill", ...lost.members);
    lost.shop.kill();
    for (const member of lost.members) rmSync(cluster.dataOf(member), { recursive: true });
  });
  const survivor = await cluster.connected(left[0]?.members[0] ?? 0);
  await until(`the others miss all members of ${lost.name}`, async () => {
    const status = String(await survivor.call("KV.ADMIN", "STATUS"));
    const { peers } = JSON.parse(status) as { peers: { id: number; state: string }[] };
    return lost.members.every((member) => peers.find(({ id }) => id === member)?.state === "down");
  });
  for (const { shop } of left) await customers.expectNothingLost(shop, "all");
  expect(customers.mistakes()).toEqual([]);
  expect(cluster.died()).toEqual([]);
});

if (IS_NIGHTLY)
  test("under merge, the same check finds mistakes even while all regions are connected", async () => {
    const { regions } = await openShops(1, "--namespace", "default:merge");
    const shops = regions.map(({ shop }) => shop);
    const customers = new Customers(shops);
    await eventually(async () => {
      await customers.rush(shops);
      await customers.shipAll(shops);
      expect(customers.mistakes().map((mistake) => mistake.split(":")[0])).toEqual(
        expect.arrayContaining([
          "double charge",
          "repeated order number",
          "limit exceeded",
          "two lock holders",
        ]),
      );
    });
  });
