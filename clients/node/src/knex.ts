// SPDX-License-Identifier: Apache-2.0
// Knex has a pool of its own, which holds single connections of a driver.
import { leaseOf } from "./handle.ts";
import { driverFor, type DriverModule, guardModule } from "./modules.ts";
import { mysql } from "./mysql.ts";
import { pg } from "./pg.ts";
import { JoiningPool } from "./pool.ts";
import { unscoped } from "./scope.ts";

export interface KnexClient {
  driverName: string;
  driver: DriverModule;
  pool?: { max?: number };
  acquireConnection(): Promise<object>;
  releaseConnection(connection: object): Promise<void>;
}

export function joinKnex(rm: string, client: KnexClient): void {
  const driver = driverFor(client.driverName, { pg, mysql2: mysql });
  guardModule(driver, client.driver);
  const acquire = client.acquireConnection.bind(client);
  const release = client.releaseConnection.bind(client);
  const joining = new JoiningPool(rm, driver, {
    size: () => client.pool?.max ?? 0,
    async borrow() {
      const connection = await acquire();
      const discard = () => void release(Object.assign(connection, { __knex__disposed: "txcoord has closed it" }));
      return { connection, release: () => void release(connection), discard };
    },
  });

  client.acquireConnection = () => joining.lease() ?? unscoped(acquire).then((own) => joining.lendOutside(own));
  client.releaseConnection = async (connection) => {
    const lease = leaseOf(connection);
    const isDisposed = Boolean((connection as { __knex__disposed?: unknown }).__knex__disposed);
    return lease ? lease.release(isDisposed) : unscoped(() => release(connection));
  };
}
