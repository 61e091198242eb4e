// Serves PUT /orders/NUMBER.
import { Body, Controller, HttpCode, HttpException, Injectable, Logger, Module, Param, Put } from "@nestjs/common";
import { afterCommit } from "txcoord";

import { Atomic } from "./atomic.js";
import { Billing, Shop } from "./databases.js";

interface Purchase {
  customer: number;
  item: string;
  price: number;
}

@Injectable()
export class Mailer {
  confirm(order: number): void {
    Logger.log(`order ${order} is placed`, "Mailer");
  }
}

@Controller("orders")
export class OrdersController {
  constructor(
    private readonly shop: Shop,
    private readonly billing: Billing,
    private readonly mailer: Mailer,
  ) {}

  /** Stores the order and takes its price, or does neither. */
  @Put(":id")
  @HttpCode(201)
  @Atomic({ name: "order" })
  async place(@Param("id") number: string, @Body() purchase?: Purchase): Promise<string> {
    const [id, { customer = NaN, item, price = NaN } = {}] = [Number(number), purchase];
    if (![id, customer, price].every(Number.isSafeInteger) || price <= 0 || typeof item !== "string") {
      throw new HttpException("give a number, a customer, an item and a price above 0", 422);
    }

    const stored = await this.shop.order.createMany({ data: { id, customer, item, price }, skipDuplicates: true });
    if (stored.count !== 1) throw new HttpException("an order with this number exists", 409);
    afterCommit(() => this.mailer.confirm(id));

    const paid = await this.billing.wallet.updateMany({
      where: { id: customer, balance: { gte: price } },
      data: { balance: { decrement: price } },
    });
    if (paid.count !== 1) throw new HttpException("the customer cannot pay", 402);
    return "placed";
  }
}

@Module({ controllers: [OrdersController], providers: [Shop, Billing, Mailer] })
export class OrdersModule {}
