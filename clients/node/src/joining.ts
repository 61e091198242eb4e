// SPDX-License-Identifier: Apache-2.0
// Recognises what the program wants to join.
import { joinKnex, type KnexClient, patchLoadedKnex } from "./knex.ts";
import { joinMariadbPool, type MariadbPool } from "./mariadb.ts";
import { joinMikroOrm, type MikroOrm } from "./mikroorm.ts";
import { joinMysqlPool, type MysqlPool } from "./mysql.ts";
import { joinPgPool, type PgPool } from "./pg.ts";
import type { JoiningPool } from "./pool.ts";
import { engineOf, joinPrisma, type PrismaClient } from "./prisma.ts";
import { joinSequelize, type Sequelize } from "./sequelize.ts";
import { type DataSource, joinTypeorm, patchLoadedTypeorm } from "./typeorm.ts";

interface PgModule {
  Pool: new (...parameters: unknown[]) => object;
}

interface MysqlModule {
  createPool(...parameters: unknown[]): object;
}

const joins = new WeakMap<object, { rm: string; result: unknown }>();

function has<Kind>(value: unknown, ...members: (keyof Kind & string)[]): value is Kind {
  return Object(value) === value && members.every((member) => member in (value as object));
}

/** A single connection stays with its owner for longer than a transaction, so it cannot be lent to one. */
function refuseSingleConnection(): never {
  throw new TypeError(
    "txcoord: only pools can join: create a pool, or pass the instance of Sequelize or Knex to " +
      "joining() in place of the driver",
  );
}

function withMembers(module: object, members: object): object {
  const descriptors = Object.entries(members).map(([name, value]: [string, unknown]) => [
    name,
    { value, enumerable: true },
  ]);
  return Object.create(module, Object.fromEntries(descriptors) as PropertyDescriptorMap) as object;
}

function joinPgModule(rm: string, module: PgModule): object {
  class Pool extends module.Pool {
    constructor(...parameters: unknown[]) {
      super(...parameters);
      joining(rm, this);
      patchLoadedTypeorm();
    }
  }
  return withMembers(module, { Pool, Client: refuseSingleConnection, native: null, default: undefined });
}

function joinMysqlModule(rm: string, module: MysqlModule): object {
  const refused = [
    "createConnection",
    "connect",
    "createConnectionPromise",
    "createPoolCluster",
    "createPoolClusterPromise",
    "createPoolPromise",
  ].map((name) => [name, refuseSingleConnection]);
  const createPool = (...parameters: unknown[]) => {
    patchLoadedTypeorm();
    return joining(rm, module.createPool(...parameters));
  };
  return withMembers(module, { ...Object.fromEntries(refused), createPool, default: undefined });
}

/** Returns what `join` has returned the first time. */
function joinOnce<Value extends object, Result>(rm: string, value: Value, join: (rm: string, value: Value) => Result) {
  const earlier = joins.getOrInsertComputed(value, () => ({ rm, result: join(rm, value) }));
  if (earlier.rm !== rm) throw new TypeError(`txcoord: this pool has already joined as ${JSON.stringify(earlier.rm)}`);
  return earlier.result as Result;
}

function joinPool(rm: string, pool: unknown): JoiningPool {
  if (has<PgPool>(pool, "connect", "totalCount")) return joinOnce(rm, pool, joinPgPool);
  if (has<MariadbPool>(pool, "getConnection", "taskQueueSize")) return joinOnce(rm, pool, joinMariadbPool);
  if (has<MysqlPool>(pool, "getConnection", "releaseConnection")) {
    return joinOnce(rm, has<{ pool: MysqlPool }>(pool, "pool") ? pool.pool : pool, joinMysqlPool);
  }
  throw new TypeError(
    "txcoord: joining() needs a pool of pg, mysql2 or mariadb, one of these modules, or an instance of Prisma, " +
      "MikroORM, TypeORM, Sequelize or Knex",
  );
}

/**
 * Makes the statements of `pool` run in the transaction of their asynchronous context, and returns `pool`.  Outside of
 * a transaction, it works as before.  `rm` is txcoord's name for the database.
 *
 * `pool` is a pool of pg, mysql2 or mariadb, a PrismaClient, a DataSource of TypeORM, or an instance of MikroORM,
 * Sequelize or Knex.  It can also be the module of a driver.  The result is then a copy of it whose pools join.
 *
 * In a transaction, other work on the database waits while a transaction of the program or its ORM is open, until that
 * has been idle for a second.  If a statement must run while a stream, a cursor or COPY TO is open, the remaining rows
 * are first read into memory.  After a driver's own time-out, the statement may still succeed, so `run` rolls back.  A
 * pool of the same database that has not joined can only read in `run`.
 *
 * This function wraps the methods of the drivers that send a statement, and those of EventEmitter that add a listener.
 * A listener that is added in `run` then runs in that transaction, so add one that also serves other work in `alone`.
 * It also listens to the event `error` of a pool of pg, so that the restart of a database does not end the process.
 *
 * With MikroORM, `run` flushes `orm.em` when its function returns, unless one of its transactions has rolled back.
 * After the commit, the manager of the RequestContext takes over the entities.  If it already has one, it keeps its own
 * copy, and reloads that if the function has flushed a change to it.
 */
export function joining<Pool extends object>(rm: string, pool: Pool): Pool {
  if (typeof rm !== "string" || !rm) throw new TypeError("txcoord: joining() needs the name of a database first");
  const value: unknown = pool;
  const joinItsPool = (inner: object) => joinPool(rm, inner);

  if (has<MysqlModule>(value, "createPool")) return joinMysqlModule(rm, value) as Pool;
  if (has<PgModule>(value, "Pool")) return joinPgModule(rm, value) as Pool;

  if (has<PrismaClient>(value, "$transaction")) {
    joinOnce(rm, engineOf(value), () => joinPrisma(value, joinItsPool));
  } else if (has<MikroOrm>(value, "em", "config", "driver")) {
    joinOnce(rm, value, () => joinMikroOrm(rm, value, joinItsPool));
  } else if (has<DataSource>(value, "createQueryRunner", "isInitialized")) {
    joinOnce(rm, value, () => joinTypeorm(value, (module) => joining(rm, module)));
  } else if (has<Sequelize>(value, "connectionManager", "getDialect")) {
    joinOnce(rm, value, joinSequelize);
  } else if (has<{ client: unknown }>(value, "client") && has<KnexClient>(value.client, "acquireConnection")) {
    joinOnce(rm, value.client, joinKnex);
  } else {
    joinPool(rm, value);
    patchLoadedKnex();
  }
  return pool;
}
