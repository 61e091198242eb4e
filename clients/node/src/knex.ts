// SPDX-License-Identifier: Apache-2.0
// Knex has a pool of its own, which holds single connections of a driver.
import { RefusedError } from "./errors.ts";
import { patchClass } from "./guard.ts";
import { leaseOf } from "./handle.ts";
import { driverFor, type DriverModule, guardModule, loadedModules } from "./modules.ts";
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
  transaction(...parameters: unknown[]): object;
}

type OnAcquire = (this: object, work: (handle: object) => unknown, connection: object) => unknown;

/** Programs use `executionPromise` as a hook after the commit, but also await it, so it cannot be deferred. */
function refuseExecutionPromise(transaction: object): void {
  patchClass<OnAcquire>(transaction, "_onAcquire", (onAcquire) => {
    return function (work, connection) {
      const turn = leaseOf(connection)?.turn;
      if (!turn) return onAcquire.call(this, work, connection);
      const get = () => {
        const reason = "Knex's executionPromise would report a commit before run() has committed: use afterCommit()";
        throw turn.fail(new RefusedError(reason));
      };
      const guarded = (handle: object) =>
        work(Object.defineProperty(handle, "executionPromise", { get, enumerable: false }));
      return onAcquire.call(this, guarded, connection);
    };
  });
}

/** A pool does not show that Knex uses it. */
export function patchLoadedKnex(): void {
  for (const module of loadedModules(/knex.lib.execution.transaction\.js$/)) {
    refuseExecutionPromise((module as { prototype: object }).prototype);
  }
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

  const begin = client.transaction;
  client.transaction = function (...parameters) {
    const transaction = begin.apply(this, parameters);
    refuseExecutionPromise(transaction); // Knex acquires the connection later.
    return transaction;
  };
  client.acquireConnection = () => joining.lease() ?? unscoped(acquire).then((own) => joining.lendOutside(own));
  client.releaseConnection = async (connection) => {
    const lease = leaseOf(connection);
    const isDisposed = Boolean((connection as { __knex__disposed?: unknown }).__knex__disposed);
    return lease ? lease.release(isDisposed) : unscoped(() => release(connection));
  };
}
