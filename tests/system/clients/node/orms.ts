// SPDX-License-Identifier: Apache-2.0
// Each ORM with its default settings, set up as doc/guide/node.md says.
import { EntitySchema as MikroSchema } from "@mikro-orm/core";
import { MikroORM as MikroMariadb } from "@mikro-orm/mariadb";
import { MikroORM as MikroMysql } from "@mikro-orm/mysql";
import { type EntityManager, MikroORM as MikroPostgres } from "@mikro-orm/postgresql";
import { PrismaMariaDb } from "@prisma/adapter-mariadb";
import { PrismaPg } from "@prisma/adapter-pg";
import { PrismaClient as PrismaOfMy } from "bank_my/client.ts";
import { type Prisma, PrismaClient as PrismaOfPg } from "bank_pg/client.ts";
import { sql as drizzleSql } from "drizzle-orm";
import * as myCore from "drizzle-orm/mysql-core";
import { drizzle as drizzleMy } from "drizzle-orm/mysql2";
import { drizzle as drizzlePg } from "drizzle-orm/node-postgres";
import * as pgCore from "drizzle-orm/pg-core";
import knex from "knex";
import { Kysely, MysqlDialect, PostgresDialect, sql as kyselySql } from "kysely";
import mysql from "mysql2";
import pg from "pg";
import { DataTypes, Sequelize } from "sequelize";
import { joining } from "txcoord";
import { DataSource, EntitySchema } from "typeorm";

export interface Row {
  job: string;
  step: number;
}

export interface Writer {
  insert(row: Row): Promise<unknown>;
  raw(sql: string): Promise<unknown>;
  /** Runs work in a transaction of the ORM, which is nested if this writer belongs to one. */
  transaction(work: (writer: Writer) => Promise<unknown>): Promise<unknown>;
}

export interface Store extends Writer {
  end(): Promise<void>;
}

type Db = "pg" | "my";

const portOf = (db: Db) => Number(db === "pg" ? process.env.PG_PORT : process.env.MY_PORT);
const settingsOf = (db: Db) => ({ host: "127.0.0.1", port: portOf(db), user: "app", database: "bank" });
const urlOf = (db: Db) => `${db === "pg" ? "postgres" : "mysql"}://app@127.0.0.1:${portOf(db)}/bank`;
const newPgPool = () => joining("bank_pg", new pg.Pool(settingsOf("pg")));
const newMyPool = () => joining("bank_my", mysql.createPool(settingsOf("my")));

async function typeorm(db: Db): Promise<Store> {
  const entity = new EntitySchema<Row & { id: number }>({
    name: "work",
    columns: { id: { type: "int", primary: true, generated: true }, job: { type: "varchar" }, step: { type: "int" } },
  });
  const shared = { url: urlOf(db), entities: [entity] };
  const source = joining(`bank_${db}`, new DataSource({ ...shared, type: db === "pg" ? "postgres" : "mysql" }));
  await source.initialize();
  const writerOf = (manager: DataSource["manager"]): Writer => ({
    insert: (row) => manager.save(entity, { ...row }),
    raw: (sql) => manager.query(sql),
    transaction: (work) => manager.transaction((inner) => work(writerOf(inner))),
  });
  return { ...writerOf(source.manager), end: () => source.destroy() };
}

async function sequelize(db: Db): Promise<Store> {
  const orm = joining(`bank_${db}`, new Sequelize(urlOf(db), { logging: false }));
  const model = orm.define(
    "work",
    { job: DataTypes.STRING, step: DataTypes.INTEGER },
    { tableName: "work", timestamps: false },
  );
  const writerOf = (options: object): Writer => ({
    insert: (row) => model.create({ ...row }, options),
    raw: (sql) => orm.query(sql, options),
    transaction: (work) => orm.transaction(options, (transaction) => work(writerOf({ transaction }))),
  });
  return { ...writerOf({}), end: () => orm.close() };
}

function knexStore(orm: knex.Knex, end: () => Promise<void>): Store {
  const writerOf = (on: knex.Knex): Writer => ({
    insert: (row) => on("work").insert(row),
    raw: (sql) => on.raw(sql),
    transaction: (work) => on.transaction((inner) => work(writerOf(inner))),
  });
  return { ...writerOf(orm), end };
}

async function knexItself(db: Db): Promise<Store> {
  const orm = joining(`bank_${db}`, knex({ client: db === "pg" ? "pg" : "mysql2", connection: settingsOf(db) }));
  return knexStore(orm, () => orm.destroy());
}

async function knexOnPool(db: Db): Promise<Store> {
  const pool = db === "pg" ? newPgPool() : newMyPool().promise();
  return knexStore(knex({ client: db === "pg" ? "pg" : "mysql2", connectionPool: pool }), () => pool.end());
}

async function kysely(db: Db): Promise<Store> {
  const dialect = db === "pg" ? new PostgresDialect({ pool: newPgPool() }) : new MysqlDialect({ pool: newMyPool() });
  const orm = new Kysely<{ work: Row }>({ dialect });
  const writerOf = (on: Kysely<{ work: Row }>): Writer => ({
    insert: (row) => on.insertInto("work").values(row).execute(),
    raw: (sql) => kyselySql.raw(sql).execute(on),
    transaction: (work) => on.transaction().execute((inner) => work(writerOf(inner))),
  });
  return { ...writerOf(orm), end: () => orm.destroy() };
}

interface Drizzle {
  insert(table: never): { values(row: Row): Promise<unknown> };
  execute(query: ReturnType<typeof drizzleSql.raw>): Promise<unknown>;
  transaction(work: (inner: Drizzle) => Promise<unknown>): Promise<unknown>;
}

async function drizzle(db: Db): Promise<Store> {
  const table =
    db === "pg"
      ? pgCore.pgTable("work", { job: pgCore.text(), step: pgCore.integer() })
      : myCore.mysqlTable("work", { job: myCore.text(), step: myCore.int() });
  const pool = db === "pg" ? newPgPool() : newMyPool().promise();
  const writerOf = (on: Drizzle): Writer => ({
    insert: (row) => on.insert(table as never).values(row),
    raw: (sql) => on.execute(drizzleSql.raw(sql)),
    transaction: (work) => on.transaction((inner) => work(writerOf(inner))),
  });
  return {
    ...writerOf((pool instanceof pg.Pool ? drizzlePg(pool) : drizzleMy(pool)) as Drizzle),
    end: () => pool.end(),
  };
}

/** Both clients have the same models, so one type serves for both. */
export function newPrisma(db: Db): PrismaOfPg {
  if (db === "pg") return new PrismaOfPg({ adapter: new PrismaPg(urlOf(db)) });
  const adapter = new PrismaMariaDb(settingsOf(db));
  return new PrismaOfMy({ adapter }) as unknown as PrismaOfPg;
}

async function prisma(db: Db): Promise<Store> {
  const client = joining(`bank_${db}`, newPrisma(db));
  const writerOf = (on: Prisma.TransactionClient): Writer => ({
    insert: (data) => on.work.create({ data }),
    raw: (sql) => on.$executeRawUnsafe(sql),
    transaction: (work) => on.$transaction((inner) => work(writerOf(inner))),
  });
  return { ...writerOf(client), end: () => client.$disconnect() };
}

export class Work implements Row {
  id!: number;
  job = "";
  step = 0;
}

const workSchema = new MikroSchema({
  class: Work,
  properties: { id: { type: "number", primary: true }, job: { type: "string" }, step: { type: "number" } },
});

export function newMikroOrm(db: Db, options: object = {}): Promise<MikroPostgres> {
  const kind = db === "pg" ? MikroPostgres : process.env.MY_SERVER === "mysql" ? MikroMysql : MikroMariadb;
  const settings = { clientUrl: urlOf(db), entities: [workSchema], contextName: db, ...options };
  return (kind as typeof MikroPostgres).init(settings);
}

async function mikroOrm(db: Db): Promise<Store> {
  const orm = joining(`bank_${db}`, await newMikroOrm(db));
  const writerOf = (managerOf: () => EntityManager): Writer => ({
    insert: (row) => managerOf().persist(Object.assign(new Work(), row)).flush(),
    raw: (sql) => managerOf().execute(sql),
    transaction: (work) => managerOf().transactional((inner) => work(writerOf(() => inner))),
  });
  return { ...writerOf(() => orm.em.fork()), end: () => orm.close() };
}

export const ORMS: Record<string, (db: Db) => Promise<Store>> = {
  typeorm,
  sequelize,
  knex: knexItself,
  knexOnPool,
  kysely,
  drizzle,
  prisma,
  mikroOrm,
};
