// Serves PUT /orders/NUMBER.
import express from "express";
import { MixedError, UnknownError } from "txcoord";

import { CannotPay, type Order, OrderExists, place } from "./shop.ts";

async function answer(order: Order): Promise<[status: number, text: string]> {
  const numbers = [order.id, order.customer, order.price];
  if (!numbers.every(Number.isSafeInteger) || order.price <= 0 || typeof order.item !== "string") {
    return [422, "give a number, a customer, an item and a price above 0"];
  }

  try {
    await place(order);
    return [201, "placed"];
  } catch (error) {
    if (error instanceof CannotPay) return [402, error.message];
    if (error instanceof OrderExists) return [409, error.message];

    console.error(`order ${order.id}:`, error);
    if (error instanceof MixedError) return [500, "placed in part: call the shop"];
    if (error instanceof UnknownError) return [202, "perhaps placed: send it again"];
    return [503, "not placed: send it again"];
  }
}

express()
  .put("/orders/:id", express.json(), async (request, response) => {
    const [status, text] = await answer({ ...request.body, id: Number(request.params.id) });
    response.status(status).type("text").send(`${text}\n`);
  })
  .listen(Number(process.env.PORT ?? 8080), "127.0.0.1");
