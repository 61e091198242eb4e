// The shop has its orders in PostgreSQL, and its wallets in MariaDB or MySQL.  Each client joins in its constructor.
import { Injectable, type OnModuleDestroy } from "@nestjs/common";
import { PrismaMariaDb } from "@prisma/adapter-mariadb";
import { PrismaPg } from "@prisma/adapter-pg";
import { joining } from "txcoord";

import { PrismaClient as BillingClient } from "./generated/billing/client.js";
import { PrismaClient as ShopClient } from "./generated/shop/client.js";

@Injectable()
export class Shop extends ShopClient implements OnModuleDestroy {
  constructor() {
    super({ adapter: new PrismaPg(process.env.SHOP_URL!) });
    joining("shop", this);
  }

  onModuleDestroy(): Promise<void> {
    return this.$disconnect();
  }
}

@Injectable()
export class Billing extends BillingClient implements OnModuleDestroy {
  constructor() {
    super({ adapter: new PrismaMariaDb(process.env.BILLING_URL!) });
    joining("billing", this);
  }

  onModuleDestroy(): Promise<void> {
    return this.$disconnect();
  }
}
