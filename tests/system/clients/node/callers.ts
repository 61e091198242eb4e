// SPDX-License-Identifier: Apache-2.0
// The load of tests/system/clients/gateways in Node.js.  gateway_site.py describes its protocol.
import { setTimeout as sleep } from "node:timers/promises";

import mysql from "mysql2/promise";
import pg from "pg";
import { joining, run } from "txcoord";

const pgPool = joining("bank_pg", new pg.Pool({ connectionString: process.env.PG_URL }));
const myPool = joining("bank_my", mysql.createPool(process.env.MYSQL_URL!));
const sides = [
  (account: number) => myPool.query("UPDATE acct SET bal = bal + 1 WHERE id = ?", [account]),
  (account: number) => pgPool.query("UPDATE acct SET bal = bal - 1 WHERE id = $1", [account]),
];
let isStopped = false;
process.stdin.on("end", () => (isStopped = true)).resume();

async function transfer(account: number): Promise<void> {
  const began = performance.now();
  let tries = 0;
  const text = await run(async () => {
    tries++;
    for (const side of account % 2 ? sides.toReversed() : sides) await side(account);
  }).then(
    () => "ok",
    (error) => JSON.stringify(String(error)),
  );
  console.log(`${tries} ${Math.round(performance.now() - began)} ${text}`);
}

async function call(account: string): Promise<void> {
  for (; !isStopped; await sleep(Number(process.env.PAUSE_MS))) await transfer(Number(account));
}

await Promise.all(process.argv.slice(2).map(call));
await Promise.all([pgPool.end(), myPool.end()]);
