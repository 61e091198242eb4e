// SPDX-License-Identifier: Apache-2.0
// Sequelize has a pool of its own, hooks after its commits, and instances that remember what they have saved.
import { RefusedError } from "./errors.ts";
import { patchBlocks, patchClass } from "./guard.ts";
import { leaseOf } from "./handle.ts";
import { driverFor, type DriverModule, guardModule } from "./modules.ts";
import { mysql } from "./mysql.ts";
import { pg } from "./pg.ts";
import { JoiningPool } from "./pool.ts";
import { currentScope, unscoped } from "./scope.ts";
import type { Stamp } from "./turn.ts";

interface InsertOptions {
  exception?: boolean;
  transaction?: object | undefined;
}

interface LocalTransaction {
  connection?: object;
  _afterCommitHooks: ((transaction: LocalTransaction) => unknown)[];
}

interface Instance {
  dataValues: Record<string, unknown>;
  _previousDataValues: Record<string, unknown>;
  _changed: Set<string>;
  isNewRecord: boolean;
}

type Method<This> = (this: This, ...parameters: unknown[]) => unknown;

export interface Sequelize {
  Sequelize: { Transaction: { prototype: object }; Model: { prototype: object } };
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

/** The turn that has made an instance, or has last changed it. */
interface Use {
  readonly stamp: Stamp;
  /** The values that an older instance had before this turn. */
  readonly before?: Record<string, unknown>;
  isChangedInPlace?: boolean;
}

const uses = new WeakMap<Instance, Use>();

function deferHooks(prototype: object): void {
  patchClass<Method<LocalTransaction>>(prototype, "commit", (commit) => {
    return function (...parameters) {
      const lease = this.connection && leaseOf(this.connection);
      if (lease?.turn.isWorking) {
        const hooks = this._afterCommitHooks.splice(0);
        for (const hook of hooks) lease.turn.hooks.add("commit", () => hook.call(this, this), lease.rm);
      } else if (lease) {
        this._afterCommitHooks.length = 0; // The commit will be refused, and Sequelize would run them nevertheless.
      }
      return commit.apply(this, parameters);
    };
  });
}

/** Gives an instance from before this try its present state back if the function runs again. */
function rememberState(instance: Instance): void {
  const { turn } = currentScope();
  if (!turn?.isWorking || uses.get(instance)?.stamp === turn.stamp) return;

  const { isNewRecord } = instance;
  const [dataValues, previous] = [{ ...instance.dataValues }, { ...instance._previousDataValues }];
  const changed = new Set(instance._changed);
  const use: Use = { stamp: turn.stamp, before: dataValues };
  uses.set(instance, use);
  turn.resets.push(() => {
    if (use.isChangedInPlace) {
      throw new RefusedError(
        "run() cannot call its function again, which has changed an object inside of an older instance of " +
          "Sequelize: load the instance inside of the function",
      );
    }
    Object.assign(instance, { dataValues, _previousDataValues: previous, _changed: changed, isNewRecord });
  });
}

function restoreInstances(prototype: object): void {
  patchClass<Method<Instance>>(prototype, "_initValues", (initialize) => {
    return function (...parameters) {
      const { turn } = currentScope();
      if (turn) uses.set(this, { stamp: turn.stamp });
      return initialize.apply(this, parameters);
    };
  });
  for (const name of ["set", "setDataValue", "save", "increment"]) {
    patchClass<Method<Instance>>(prototype, name, (change) => {
      return function (...parameters) {
        rememberState(this);
        return change.apply(this, parameters);
      };
    });
  }

  // A program must report a change inside of a value with this method.  The value is then still the previous object.
  patchClass<Method<Instance>>(prototype, "changed", (changed) => {
    return function (...parameters) {
      const [key, isChanged] = parameters as [string, boolean?];
      if (isChanged && currentScope().turn) {
        rememberState(this);
        const [use, value] = [uses.get(this), this.dataValues[key]];
        if (use?.before && Object(value) === value && value === use.before[key]) use.isChangedInPlace = true;
      }
      return changed.apply(this, parameters);
    };
  });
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
  deferHooks(sequelize.Sequelize.Transaction.prototype);
  patchBlocks(sequelize, "transaction");
  restoreInstances(sequelize.Sequelize.Model.prototype);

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
