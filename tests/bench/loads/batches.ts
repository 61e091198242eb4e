// SPDX-License-Identifier: Apache-2.0
// The load of batches.py in Node.js.
//
// usage: node batches.ts drivers|sequelize
import assert from "node:assert";
import { createInterface } from "node:readline";
import { setTimeout as sleep } from "node:timers/promises";

import mysql from "mysql2/promise";
import pg from "pg";
import { batchCounts, joining, run } from "txcoord";

const CONNECTIONS = 32;
const SLOW_TIME = 300;

/** Adds an amount to an account of one database. */
type Add = (id: number, amount: number) => Promise<unknown>;

const socketPath = process.env.BENCH_MY!;
const rejection = new Error("the transfer is rejected");

async function drivers(): Promise<[Add, Add]> {
  const pgPool = joining("bank_pg", new pg.Pool({ max: CONNECTIONS }));
  const mySettings = { socketPath, user: "app", database: "bank", connectionLimit: CONNECTIONS };
  const myPool = joining("bank_my", mysql.createPool(mySettings));
  return [
    (id, amount) => pgPool.query("UPDATE acct SET bal = bal + $1 WHERE id = $2", [amount, id]),
    (id, amount) => myPool.query("UPDATE acct SET bal = bal + ? WHERE id = ?", [amount, id]),
  ];
}

async function sequelize(): Promise<[Add, Add]> {
  const { DataTypes, Sequelize } = await import("sequelize");
  const adderOf = (rm: string, settings: object): Add => {
    const shared = { username: "app", database: "bank", logging: false, pool: { max: CONNECTIONS } } as const;
    const orm = joining(rm, new Sequelize({ ...shared, ...settings }));
    const account = orm.define("acct", { bal: DataTypes.BIGINT }, { tableName: "acct", timestamps: false });
    return (id, by) => account.increment("bal", { by, where: { id } });
  };
  return [
    adderOf("bank_pg", { dialect: "postgres", host: process.env.PGHOST, port: Number(process.env.PGPORT ?? 5432) }),
    adderOf("bank_my", { dialect: "mysql", dialectOptions: { socketPath } }),
  ];
}

const way = { drivers, sequelize }[process.argv[2]!];
assert(way, "usage: node batches.ts drivers|sequelize");
const [addInPg, addInMy] = await way();

async function transfer(id: number, isRejected: boolean, isSlow: boolean): Promise<void> {
  await addInPg(id, -1);
  if (isRejected) throw rejection;
  if (isSlow) await sleep(SLOW_TIME);
  await addInMy(id, 1);
}

console.log("ready");
for await (const line of createInterface(process.stdin)) {
  const [callers = 0, milliseconds = 0, batch, rejected = 0, slow = 0] = line.split(" ").map(Number);
  const [before, began] = [batchCounts(), performance.now()];
  let answers = 0;

  async function callAgainAndAgain(id: number): Promise<void> {
    while (performance.now() < began + milliseconds) {
      const lot = Math.random() * 1000;
      try {
        await run(() => transfer(id, lot < rejected, lot >= 1000 - slow), { batch: batch === 1 });
      } catch (error) {
        if (error !== rejection) throw error;
      }
      answers++;
    }
  }
  await Promise.all(Array.from({ length: callers }, (_, at) => callAgainAndAgain(at + 1)));

  const after = batchCounts();
  const growth = (["batches", "calls", "repeated"] as const).map((name) => after[name] - before[name]);
  console.log([answers, Math.round((performance.now() - began) * 1e6), ...growth].join(" "));
}
process.exit();
