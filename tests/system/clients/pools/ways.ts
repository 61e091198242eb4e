// SPDX-License-Identifier: Apache-2.0
// Gives the driver mariadb, Prisma and MikroORM the interface that adapter.ts uses.
import { MikroORM as MikroMariadb } from "@mikro-orm/mariadb";
import { type EntityManager, type IsolationLevel, MikroORM as MikroPostgres } from "@mikro-orm/postgresql";
import { PrismaMariaDb } from "@prisma/adapter-mariadb";
import { PrismaPg } from "@prisma/adapter-pg";
import { PrismaClient as PrismaOfMy } from "bank_my/client.ts";
import { type Prisma, PrismaClient } from "bank_pg/client.ts";
import mariadb, { type Pool as MariadbPool, type UpsertResult } from "mariadb";
import { joining } from "txcoord";

import { account, type Connection, type Db, drivers, modesOf, type Pool, type Runner } from "./drivers.ts";

/** An ORM runs `work` in a transaction, and rolls back if it throws. */
interface Orm extends Runner {
  transaction(modes: string, work: (inner: Runner) => Promise<void>): Promise<unknown>;
}

const portOf = (db: Db) => Number(db === "pg" ? process.env.PG_PORT : process.env.MY_PORT);
const isQuery = (text: string) => text.startsWith("SELECT");
const rollback = new Error("the program rolls back");

function withMariadb(db: Db, joins: boolean): Pool {
  if (db === "pg") return drivers(db, joins);
  const pool = mariadb.createPool({ ...account, port: portOf(db), connectionLimit: 4 });
  if (joins) joining("bank_my", pool);
  const sqlOn = (runner: Pick<MariadbPool, "query">) => async (sql: string) => {
    const result: unknown[][] | UpsertResult = await runner.query({ sql, rowsAsArray: true });
    return Array.isArray(result) ? result : result.affectedRows;
  };
  return {
    sql: sqlOn(pool),
    async take() {
      const connection = await pool.getConnection();
      return {
        sql: sqlOn(connection),
        async begin(modes) {
          if (modes) await connection.query(`SET TRANSACTION ${modesOf(modes)}`);
          await connection.beginTransaction();
        },
        stream: (sql) => connection.queryStream({ sql, rowsAsArray: true }),
        release: () => void connection.release(),
        discard: () => connection.destroy(),
      };
    },
  };
}

/** A handle is the ORM's transaction from its begin to its end, and otherwise the ORM itself. */
function handleOf(orm: Orm): Connection {
  let open: { inner: Runner; end: PromiseWithResolvers<void>; ended: Promise<unknown> } | undefined;
  return {
    async begin(modes) {
      const [begun, end] = [Promise.withResolvers<Runner>(), Promise.withResolvers<void>()];
      const ended = orm.transaction(modes, (inner) => (begun.resolve(inner), end.promise));
      ended.catch(begun.reject);
      open = { inner: await begun.promise, end, ended };
    },
    async sql(text) {
      const verb = text.trim();
      if (verb !== "commit" && verb !== "rollback") return (open?.inner ?? orm).sql(text);
      if (!open) return 0;

      const { end, ended } = open;
      open = undefined;
      if (verb === "commit") end.resolve();
      else end.reject(rollback);
      await ended.catch((error: unknown) => error === rollback || Promise.reject(error));
      return 0;
    },
    stream() {
      throw new Error("this ORM has no streams");
    },
    release() {},
    discard() {},
  };
}

function poolOf(orm: Orm): Pool {
  return { sql: orm.sql, take: async () => handleOf(orm) };
}

function withPrisma(db: Db, joins: boolean): Pool {
  const settings = { ...account, port: portOf(db) };
  const adapter =
    db === "pg" ? new PrismaPg({ ...settings, max: 4 }) : new PrismaMariaDb({ ...settings, connectionLimit: 4 });
  const client = new ((db === "pg" ? PrismaClient : PrismaOfMy) as typeof PrismaClient)({ adapter });
  if (joins) joining(`bank_${db}`, client);

  const runnerOf = (on: Prisma.TransactionClient): Runner => ({
    sql: async (text) =>
      isQuery(text) ? (await on.$queryRawUnsafe<object[]>(text)).map(Object.values) : on.$executeRawUnsafe(text),
  });
  const levels = { "read committed": "ReadCommitted", "repeatable read": "RepeatableRead" } as const;
  return poolOf({
    ...runnerOf(client),
    transaction: (modes, work) =>
      client.$transaction((inner) => work(runnerOf(inner)), {
        ...(modes in levels && { isolationLevel: levels[modes as keyof typeof levels] }),
        maxWait: 60_000,
        timeout: 60_000,
      }),
  });
}

function withMikroOrm(db: Db, joins: boolean): Pool {
  const { host, user, database: dbName } = account;
  const settings = { host, user, dbName, port: portOf(db), pool: { max: 4 }, contextName: db };
  const kind = (db === "pg" ? MikroPostgres : MikroMariadb) as typeof MikroPostgres;
  const orm = new kind({ ...settings, entities: [], discovery: { warnWhenNoEntities: false } });
  if (joins) joining(`bank_${db}`, orm);

  const sqlOn = (managerOf: () => EntityManager) => async (text: string) =>
    isQuery(text)
      ? (await managerOf().execute<object[]>(text)).map(Object.values)
      : (await managerOf().execute<{ affectedRows: number }>(text, [], "run")).affectedRows;
  return poolOf({
    sql: sqlOn(() => orm.em.fork()),
    transaction(modes, work) {
      const options = modes === "read only" ? { readOnly: true } : { isolationLevel: modes as IsolationLevel };
      return orm.em.fork().transactional((inner) => work({ sql: sqlOn(() => inner) }), options);
    },
  });
}

export const WAYS: Record<string, (db: Db, joins: boolean) => Pool> = {
  mariadb: withMariadb,
  prisma: withPrisma,
  mikroorm: withMikroOrm,
};
