// A shop with its orders in PostgreSQL, through pg, and its wallets in MariaDB, through Kysely.
import { Kysely, MysqlDialect } from "kysely";
import mysql from "mysql2";
import pg from "pg";
import { joining, run } from "txcoord";

export interface Order {
  id: number;
  customer: number;
  item: string;
  price: number;
}

export class CannotPay extends Error {}
export class OrderExists extends Error {}

export const orders = joining("shop", new pg.Pool({ connectionString: process.env.SHOP_URL }));
export const billing = new Kysely<{ wallets: { id: number; balance: number } }>({
  dialect: new MysqlDialect({ pool: joining("billing", mysql.createPool(process.env.BILLING_URL!)) }),
});

/** Stores the order and takes its price, or does neither. */
export function place({ id, customer, item, price }: Order): Promise<void> {
  return run(async () => {
    const insert = "INSERT INTO orders VALUES ($1, $2, $3, $4) ON CONFLICT DO NOTHING";
    const stored = await orders.query(insert, [id, customer, item, price]);
    if (stored.rowCount !== 1) throw new OrderExists("an order with this number exists");

    const paid = await billing
      .updateTable("wallets")
      .set((wallet) => ({ balance: wallet("balance", "-", price) }))
      .where("id", "=", customer)
      .where("balance", ">=", price)
      .executeTakeFirstOrThrow();
    if (paid.numUpdatedRows !== 1n) throw new CannotPay("the customer cannot pay");
  });
}
