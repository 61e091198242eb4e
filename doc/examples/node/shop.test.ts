// SHOP_URL and BILLING_URL must name two test databases, with the accounts of their administrators.
import assert from "node:assert/strict";
import { after, test } from "node:test";

import { startTxcoord } from "txcoord/testing";

import { billing, CannotPay, orders, place } from "./shop.ts";

const txcoord = await startTxcoord({ shop: process.env.SHOP_URL!, billing: process.env.BILLING_URL! });
after(async () => {
  await Promise.all([orders.end(), billing.destroy()]);
  await txcoord.stop();
});

test("only an order that is paid is stored", async () => {
  const id = Date.now();
  await place({ id, customer: 1, item: "tea", price: 5 });
  await assert.rejects(place({ id: id + 1, customer: 1, item: "gold", price: 2_000_000 }), CannotPay);

  const { rows } = await orders.query("SELECT item FROM orders WHERE id >= $1", [id]);
  assert.deepEqual(rows, [{ item: "tea" }]);
});
