// SPDX-License-Identifier: Apache-2.0
// Sequelize and Knex have pools of their own, which hold single connections of a driver.
import { leaseOf } from "./handle.ts";
import { mysql } from "./mysql.ts";
import { pg } from "./pg.ts";
import { type Driver, JoiningPool } from "./pool.ts";
import { currentScope, unscoped } from "./scope.ts";

interface InsertOptions {
  exception?: boolean;
  transaction?: object | undefined;
}

/** The module pg or mysql2. */
interface DriverModule {
  Client?: { prototype: object };
  Connection: { prototype: object };
  Pool?: { prototype: object };
}

export interface Sequelize {
  getDialect(): string;
  options: { native?: boolean };
  getQueryInterface(): { insert(instance: unknown, table: unknown, values: unknown, options?: InsertOptions): unknown };
  transaction(options: InsertOptions, work: (transaction: object) => unknown): unknown;
  connectionManager: {
    lib: DriverModule;
    config: { pool: { max: number } };
    getConnection(options?: object): Promise<object>;
    releaseConnection(connection: object): void;
    destroyConnection(connection: object): Promise<void>;
  };
}

export interface KnexClient {
  driverName: string;
  driver: DriverModule;
  pool?: { max?: number };
  acquireConnection(): Promise<object>;
  releaseConnection(connection: object): Promise<void>;
}

function driverFor(name: string, drivers: Record<string, Driver>): Driver {
  if (Object.hasOwn(drivers, name)) return drivers[name]!;
  throw new TypeError(
    `txcoord: the dialect ${JSON.stringify(name)} cannot join: use ${Object.keys(drivers).join(" or ")}`,
  );
}

function guardModule(driver: Driver, { Client, Connection, Pool }: DriverModule): void {
  driver.guard({ connection: (Client ?? Connection).prototype, pool: Pool?.prototype });
}

/**
 * To survive a duplicate key, findOrCreate inserts through a temporary function, after which PostgreSQL cannot prepare.
 * A savepoint has the same effect.
 */
function avoidTemporaryFunctions(sequelize: Sequelize): void {
  const queries = sequelize.getQueryInterface();
  const insert = queries.insert.bind(queries);
  queries.insert = (instance, table, values, options) => {
    if (!options?.exception || !currentScope().turn) return insert(instance, table, values, options);
    return sequelize.transaction({ transaction: options.transaction }, (transaction) =>
      insert(instance, table, values, { ...options, transaction, exception: false }),
    );
  };
}

export function joinSequelize(rm: string, sequelize: Sequelize): void {
  const driver = driverFor(sequelize.options.native ? "pg-native" : sequelize.getDialect(), { postgres: pg, mysql });
  if (driver === pg) avoidTemporaryFunctions(sequelize);

  const manager = sequelize.connectionManager;
  guardModule(driver, manager.lib);
  const get = manager.getConnection.bind(manager);
  const release = manager.releaseConnection.bind(manager);
  const destroy = manager.destroyConnection.bind(manager);
  const joining = new JoiningPool(rm, driver, {
    size: () => manager.config.pool.max,
    async borrow() {
      const connection = await get({ useMaster: true });
      return {
        connection,
        release: () => release(connection),
        discard: () => void destroy(connection).catch(() => {}),
      };
    },
  });

  manager.getConnection = (options) =>
    joining.lease() ?? unscoped(() => get(options)).then((own) => joining.lendOutside(own));
  manager.releaseConnection = (connection) => {
    const lease = leaseOf(connection);
    return lease ? lease.release() : unscoped(() => release(connection));
  };
  manager.destroyConnection = async (connection) => {
    const lease = leaseOf(connection);
    return lease ? lease.release(true) : unscoped(() => destroy(connection));
  };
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
