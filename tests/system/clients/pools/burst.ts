// SPDX-License-Identifier: Apache-2.0
// The burst of burst.py.  With the variable READS_ID, each transfer also reads its id.
import mysql from "mysql2/promise";
import pg from "pg";
import { type Attempt, joining, run } from "txcoord";

const [count, callers, seconds] = process.argv.slice(2).map(Number) as [number, number, number];
const account = { host: "127.0.0.1", user: "app", database: "bank" };
const pgPool = joining("bank_pg", new pg.Pool({ ...account, port: Number(process.env.PG_PORT), max: 10 }));
const myPool = joining("bank_my", mysql.createPool({ ...account, port: Number(process.env.MY_PORT) }));

const report = { committed: 0, seconds: 0, errors: {} as Record<string, number> };
let next = 0;

async function transfer(id: number): Promise<void> {
  await pgPool.query("UPDATE acct SET bal = bal - 1 WHERE id = $1", [id]);
  await myPool.query("UPDATE acct SET bal = bal + 1 WHERE id = ?", [id]);
}

async function caller(): Promise<void> {
  while (next < count) {
    const id = next++ % 1000;
    const work = process.env.READS_ID ? (attempt: Attempt) => attempt.id && transfer(id) : () => transfer(id);
    await run<unknown>(work, { timeout: seconds * 1000 }).then(
      () => report.committed++,
      ({ message }: Error) => (report.errors[message] = (report.errors[message] ?? 0) + 1),
    );
  }
}

const start = performance.now();
await Promise.all(Array.from({ length: callers }, caller));
console.log(JSON.stringify({ ...report, seconds: (performance.now() - start) / 1000 }));
await Promise.all([pgPool.end(), myPool.end()]);
