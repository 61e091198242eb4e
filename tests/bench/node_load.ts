// SPDX-License-Identifier: Apache-2.0
// The transfers of transfers.c in Node.js, with pg and mysql2.
//
// usage: node node_load.ts CLIENTS SECONDS KIND ROWS
//
// KIND is "global" for run(), or "plain" for a local transaction in each database, which is not atomic.  The variables
// and the output are those of transfers.c.
import mysql from "mysql2/promise";
import pg from "pg";
import { joining, run } from "txcoord";

const WARM_UP_SECONDS = 3; // for the compiler of V8

const kind = process.argv[4];
const [clients, seconds, , rows] = process.argv.slice(2).map(Number) as [number, number, number, number];
const { BENCH_PG, BENCH_MY, BENCH_MY_USER } = process.env;
const conninfo = Object.fromEntries(BENCH_PG!.split(" ").map((pair) => pair.split("="))) as Record<string, string>;
const pgPool = new pg.Pool({ host: conninfo.host, user: conninfo.user, database: "bench", max: clients + 1 });
const myPool = mysql.createPool({
  socketPath: BENCH_MY!,
  user: BENCH_MY_USER!,
  database: "bench",
  connectionLimit: clients + 1,
});

const below = (limit: number) => Math.floor(Math.random() * limit);
const change = (amount: number) => `UPDATE acct SET bal=bal+${amount} WHERE id=${below(rows)}`;

function transferGlobally(amount: number): Promise<void> {
  return run(async () => {
    await pgPool.query(change(-amount));
    await myPool.query(change(amount));
  });
}

/** Commits in one database and then in the other, as naive_2pc.c does. */
async function transferPlainly(amount: number): Promise<void> {
  const [client, connection] = [await pgPool.connect(), await myPool.getConnection()];
  await client.query("BEGIN");
  await client.query(change(-amount));
  await connection.query("BEGIN");
  await connection.query(change(amount));
  await client.query("COMMIT");
  await connection.query("COMMIT");
  client.release();
  connection.release();
}

/** Returns the sorted times of the transfers in milliseconds. */
async function runFor(duration: number): Promise<number[]> {
  const transfer = kind === "global" ? transferGlobally : transferPlainly;
  const end = performance.now() + duration * 1000;
  const times: number[] = [];
  const client = async () => {
    for (let began = performance.now(); began < end; began = performance.now()) {
      await transfer(1 + below(100));
      times.push(performance.now() - began);
    }
  };
  await Promise.all(Array.from({ length: clients }, client));
  return times.sort((a, b) => a - b);
}

if (kind === "global") {
  joining("bank_pg", pgPool);
  joining("bank_my", myPool);
}
await runFor(WARM_UP_SECONDS);
const began = performance.now();
const times = await runFor(seconds);
const taken = (performance.now() - began) / 1000;
const percentiles = [0.5, 0.99, 1].map((share) => times[Math.floor(share * (times.length - 1))]);
console.log([kind, clients, taken, times.length, 0, times.length / taken, ...percentiles].join());
await Promise.all([pgPool.end(), myPool.end()]);
