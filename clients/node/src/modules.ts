// SPDX-License-Identifier: Apache-2.0
// The modules of the drivers, as an ORM with a pool of its own has them.
import { createRequire } from "node:module";

import type { Driver } from "./pool.ts";

/** The module pg or mysql2. */
export interface DriverModule {
  Client?: { prototype: object };
  Connection: { prototype: object };
  Pool?: { prototype: object };
}

export function driverFor(name: string, drivers: Record<string, Driver>): Driver {
  if (Object.hasOwn(drivers, name)) return drivers[name]!;
  throw new TypeError(
    `txcoord: the dialect ${JSON.stringify(name)} cannot join: use ${Object.keys(drivers).join(" or ")}`,
  );
}

export function guardModule(driver: Driver, { Client, Connection, Pool }: DriverModule): void {
  driver.guard({ connection: (Client ?? Connection).prototype, pool: Pool?.prototype });
}

/** Returns the exports of the loaded files that match, except those that a bundler or a test runner has loaded. */
export function loadedModules(pattern: RegExp): unknown[] {
  const entries = Object.entries(createRequire(process.execPath).cache);
  return entries.filter(([path]) => pattern.test(path)).map(([, module]) => module!.exports as unknown);
}
