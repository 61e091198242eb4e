// SPDX-License-Identifier: Apache-2.0
// The load of interfaces.py in Node.js, with pg and mysql2.
import assert from "node:assert";
import { once } from "node:events";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { createInterface } from "node:readline";

import mysql from "mysql2/promise";
import pg from "pg";
import { fetchFor, join, joining, run } from "txcoord";

const PG = 0;
const UPDATES = ["UPDATE acct SET bal = bal + $1 WHERE id = $2", "UPDATE acct SET bal = bal + ? WHERE id = ?"];
const SELECTS = [
  "SELECT id, price, name FROM item WHERE id >= $1 AND id < $2",
  "SELECT id, price, name FROM item WHERE id >= ? AND id < ?",
];

type Step = { action: string; database: number; number: number };
type Query = (sql: string, values?: number[]) => Promise<{ changed: number | null; rows: { price: number }[] }>;
type Open = (database: number) => Promise<Query>;

const isGlobal = process.argv[3] === "global";
const [firstAccount, accounts] = process.argv.slice(4).map(Number) as [number, number];
const pgPool = new pg.Pool();
const myPool = mysql.createPool({ socketPath: process.env.BENCH_MY!, user: "app", database: "bank" });

let turn = 0;
const nextAccount = () => firstAccount + (++turn % accounts);

function onPg(target: pg.Pool | pg.PoolClient): Query {
  return async (sql, values) => {
    const { rowCount, rows } = await target.query(sql, values);
    return { changed: rowCount, rows };
  };
}

function onMy(target: mysql.Connection): Query {
  return async (sql, values) => {
    const [result] = await target.query(sql, values);
    return { changed: (result as mysql.ResultSetHeader).affectedRows, rows: result as { price: number }[] };
  };
}

async function update(query: Query, database: number, amount: number): Promise<void> {
  assert.equal((await query(UPDATES[database]!, [amount, nextAccount()])).changed, 1);
}

async function select(query: Query, database: number, count: number): Promise<void> {
  const first = nextAccount();
  const { rows } = await query(SELECTS[database]!, [first, first + count]);
  const sum = rows.reduce((total, row) => total + row.price, 0);
  assert.equal(sum, ((2 * first + count - 1) * count) / 2);
}

/** Opens each branch when a step first needs it. */
async function work(steps: Step[], open: Open): Promise<void> {
  const branches: Query[] = [];
  for (const { action, database, number } of steps) {
    if (action === "call") {
      const response = await call(`${serviceUrl}/${number}`, { method: "POST" });
      assert.equal(response.status, 200, await response.text());
      continue;
    }

    const query = (branches[database] ??= await open(database));
    if (action === "update") await update(query, database, number);
    else if (action === "select") await select(query, database, number);
    else {
      assert.equal(action, "undo");
      await query("SAVEPOINT trial");
      await update(query, database, number);
      await query("ROLLBACK TO SAVEPOINT trial");
    }
  }
}

async function transactPlainly(kind: string, steps: Step[]): Promise<void> {
  const opened: [Query, { release(): void }][] = [];
  await work(steps, async (database) => {
    const connection = database === PG ? await pgPool.connect() : await myPool.getConnection();
    const query = database === PG ? onPg(connection as pg.PoolClient) : onMy(connection as mysql.Connection);
    opened.push([query, connection]);
    if (kind === "serializable" && database !== PG) await query("SET TRANSACTION ISOLATION LEVEL SERIALIZABLE");
    await query(kind === "serializable" && database === PG ? "BEGIN ISOLATION LEVEL SERIALIZABLE" : "BEGIN");
    return query;
  });
  for (const [query, connection] of opened) {
    await query("COMMIT");
    connection.release();
  }
}

const openJoining: Open = async (database) => (database === PG ? onPg(pgPool) : onMy(myPool));

function transactGlobally(kind: string, steps: Step[]): Promise<void> {
  return run(() => work(steps, openJoining), kind === "serializable" ? { isolation: kind } : {});
}

const middleware = isGlobal ? join() : undefined;
const service = createServer((request, response) => {
  const length = Number(request.url!.slice(1));
  const steps = Array.from({ length }, () => ({ action: "update", database: PG, number: -1 }));
  const respond = () => response.end();
  if (middleware) middleware(request, response, () => work(steps, openJoining).then(respond));
  else void transactPlainly("default", steps).then(respond);
});
await once(service.listen(0, "127.0.0.1"), "listening");
const serviceUrl = `http://127.0.0.1:${(service.address() as AddressInfo).port}`;
const call = isGlobal ? fetchFor([serviceUrl]) : fetch;

if (isGlobal) {
  joining("bank_pg", pgPool);
  joining("bank_my", myPool);
}
const transact = isGlobal ? transactGlobally : transactPlainly;
for await (const line of createInterface(process.stdin)) {
  const [seconds, kind, length, ...words] = line.split(" ");
  const steps = Array.from({ length: Number(length) }, (_, i) => ({
    action: words[3 * i]!,
    database: Number(words[3 * i + 1]),
    number: Number(words[3 * i + 2]),
  }));

  const began = performance.now();
  let [count, taken] = [0, 0];
  do {
    await transact(kind!, steps);
    count++;
  } while ((taken = (performance.now() - began) / 1000) < Number(seconds));
  console.log(`${count} ${taken}`);
}
process.exit();
