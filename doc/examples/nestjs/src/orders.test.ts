// SHOP_URL and BILLING_URL must name two test databases, with the accounts of their administrators.
import assert from "node:assert/strict";
import { after, test, type TestContext } from "node:test";

import { NestFactory } from "@nestjs/core";
import { startTxcoord } from "txcoord/testing";

import { Billing, Shop } from "./databases.js";
import { Mailer, OrdersModule } from "./orders.js";

const txcoord = await startTxcoord({ shop: process.env.SHOP_URL!, billing: process.env.BILLING_URL! });
const app = await NestFactory.create(OrdersModule, { logger: ["error"] });
await app.listen(0, "127.0.0.1");
after(async () => {
  await app.close();
  await txcoord.stop();
});

const [shop, billing] = [app.get(Shop), app.get(Billing)];
let lastId = Date.now();

async function order(id: number, customer: number, price: number): Promise<number> {
  const body = JSON.stringify({ customer, item: "tea", price });
  const headers = { "content-type": "application/json" };
  return (await fetch(`${await app.getUrl()}/orders/${id}`, { method: "PUT", headers, body })).status;
}

async function balanceOf(id: number): Promise<number> {
  return (await billing.wallet.findUniqueOrThrow({ where: { id } })).balance;
}

function catchMails(t: TestContext): number[] {
  const mails: number[] = [];
  t.mock.method(app.get(Mailer), "confirm", (id: number) => void mails.push(id));
  return mails;
}

test("only an order that is paid is stored and confirmed", async (t) => {
  const [mails, before, paid, unpaid] = [catchMails(t), await balanceOf(1), ++lastId, ++lastId];
  assert.equal(await order(paid, 1, 5), 201);
  assert.equal(await order(paid, 1, 5), 409);
  assert.equal(await order(unpaid, 1, before), 402);
  assert.equal(await order(unpaid, 1, -5), 422);

  assert.equal(await shop.order.count({ where: { id: { in: [paid, unpaid] } } }), 1);
  assert.equal(await balanceOf(1), before - 5);
  assert.deepEqual(mails, [paid]);
});

test("concurrent orders take no more than the wallet has", async (t) => {
  await billing.wallet.update({ where: { id: 2 }, data: { balance: 100 } });
  const [mails, ids] = [catchMails(t), Array.from({ length: 30 }, () => ++lastId)];
  const statuses = await Promise.all(ids.map((id) => order(id, 2, 10)));

  const placed = ids.filter((_, at) => statuses[at] === 201);
  assert.deepEqual([placed.length, await balanceOf(2)], [10, 0]);
  assert.equal(await shop.order.count({ where: { id: { in: ids } } }), 10);
  assert.deepEqual(mails.sort(), placed);
});

test("the method runs again after a conflict, and sends one mail", async (t) => {
  const [mails, before, id] = [catchMails(t), await balanceOf(3), ++lastId];
  const conflict = () => shop.$executeRaw`DO $$ BEGIN RAISE serialization_failure; END $$`;
  const original = billing.wallet.updateMany;
  billing.wallet.updateMany = (() => ((billing.wallet.updateMany = original), conflict())) as never;

  assert.equal(await order(id, 3, 5), 201);
  assert.equal(billing.wallet.updateMany, original);
  assert.deepEqual([mails, await balanceOf(3)], [[id], before - 5]);
});
