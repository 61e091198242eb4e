// Starts the shop.
import { NestFactory } from "@nestjs/core";

import { OrdersModule } from "./orders.js";

const app = await NestFactory.create(OrdersModule);
await app.enableShutdownHooks().listen(Number(process.env.PORT ?? 8080), "127.0.0.1");
