// SPDX-License-Identifier: Apache-2.0
// What the tests of this directory share.  test_node.py sets the environment.
import assert from "node:assert/strict";
import { once } from "node:events";
import http from "node:http";
import type { AddressInfo } from "node:net";
import { after, type TestContext } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";

import mysql from "mysql2/promise";
import pg from "pg";
import { joining, RefusedError, run } from "txcoord";

const account = { host: "127.0.0.1", user: "app", database: "bank" };
export const pgSettings = { ...account, port: Number(process.env.PG_PORT) };
export const mySettings = { ...account, port: Number(process.env.MY_PORT) };

const pools: { end(): Promise<void> }[] = [];
after(() => Promise.all(pools.map((pool) => pool.end())));

export function closedAtTheEnd<Pool extends { end(): Promise<void> }>(pool: Pool): Pool {
  pools.push(pool);
  return pool;
}

export interface Session {
  query(sql: string): Promise<unknown>;
  release(): void;
}

/** Gives both drivers one interface. */
export interface Database {
  readonly name: "pg" | "my";
  query(sql: string): Promise<unknown>;
  connect(): Promise<Session>;
  /** Returns the first column, as texts. */
  values(sql: string): Promise<string[]>;
}

function ofPg(pool: pg.Pool): Database {
  const values = async (text: string) =>
    (await pool.query({ text, rowMode: "array" })).rows.map((row) => String(row[0]));
  return { name: "pg", query: (sql) => pool.query(sql), connect: () => pool.connect(), values };
}

function ofMy(pool: mysql.Pool): Database {
  const values = async (sql: string) =>
    ((await pool.query({ sql, rowsAsArray: true }))[0] as unknown[][]).map((row) => String(row[0]));
  return { name: "my", query: (sql) => pool.query(sql), connect: () => pool.getConnection(), values };
}

export function newPools(size = 10) {
  const pgPool = closedAtTheEnd(joining("bank_pg", new pg.Pool({ ...pgSettings, max: size })));
  const myPool = closedAtTheEnd(joining("bank_my", mysql.createPool({ ...mySettings, connectionLimit: size })));
  return { pgPool, myPool, both: [ofPg(pgPool), ofMy(myPool)] as const };
}

export const admin = {
  pg: ofPg(closedAtTheEnd(new pg.Pool({ ...pgSettings, user: "postgres" }))),
  my: ofMy(closedAtTheEnd(mysql.createPool({ ...mySettings, user: "root" }))),
};

export async function until(what: string, holds: () => Promise<boolean> | boolean): Promise<void> {
  for (const deadline = Date.now() + 60_000; !(await holds()); await sleep(10)) {
    assert.ok(Date.now() < deadline, `it does not happen that ${what}`);
  }
}

/** Serves requests until the end of the test, and returns the URL. */
export async function listen(t: TestContext, served: http.RequestListener | http.Server): Promise<string> {
  const server = served instanceof http.Server ? served : http.createServer(served);
  await once(server.listen(0, "127.0.0.1"), "listening");
  t.after(() => server.close().closeAllConnections());
  return `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
}

export async function endSession(db: Database): Promise<void> {
  const [id] = await db.values(db.name === "pg" ? "SELECT pg_backend_pid()" : "SELECT connection_id()");
  await admin[db.name].query(db.name === "pg" ? `SELECT pg_terminate_backend(${id}, 20000)` : `KILL ${id}`);
}

export function isRefusal(pattern: RegExp): (error: unknown) => boolean {
  return (error) => error instanceof RefusedError && pattern.test(error.message);
}

export const planned = new Error("planned failure");
export const isPlanned = (error: unknown) => error === planned;
export const ignore = () => {};

export const CONFLICT = "DO $$ BEGIN RAISE serialization_failure; END $$";

/** Runs work twice, because the first try ends with a conflict.  `query` goes to PostgreSQL. */
export function twice(query: (sql: string) => PromiseLike<unknown>, work: () => Promise<unknown>): Promise<void> {
  let tries = 0;
  return run(async () => {
    await work();
    if (++tries === 1) await query(CONFLICT);
  });
}

let jobs = 0;

/** The rows of one test in the table `work`. */
export class Job {
  readonly id = `${process.pid}-${++jobs}`;

  insert(step: number): string {
    return `INSERT INTO work (job, step) VALUES ('${this.id}', ${step})`;
  }

  get select(): string {
    return `SELECT step FROM work WHERE job = '${this.id}' ORDER BY step`;
  }

  async write(databases: readonly Database[], step = 1): Promise<void> {
    for (const db of databases) await db.query(this.insert(step));
  }

  /** Returns the steps that PostgreSQL and MariaDB show at this moment. */
  async steps(): Promise<number[][]> {
    return Promise.all([admin.pg, admin.my].map(async (db) => (await db.values(this.select)).map(Number)));
  }

  async has(inPg: number[], inMy = inPg): Promise<void> {
    assert.deepEqual(await this.steps(), [inPg, inMy]);
  }

  /** Checks the steps of one database, while the other one has none. */
  hasIn(db: Database, steps: number[]): Promise<void> {
    return db.name === "pg" ? this.has(steps, []) : this.has([], steps);
  }
}
