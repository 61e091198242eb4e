// SPDX-License-Identifier: Apache-2.0
// Gives the pools of pg and mysql2 the interface that adapter.ts uses.
import type { Readable } from "node:stream";

import mysql from "mysql2";
import pg from "pg";
import QueryStream from "pg-query-stream";
import { joining } from "txcoord";

export type Db = "pg" | "my";

export interface Runner {
  /** Returns the rows, or the number of changed rows. */
  sql(text: string): Promise<unknown[][] | number>;
}

export interface Connection extends Runner {
  begin(modes: string): Promise<unknown>;
  stream(text: string): Readable;
  release(): void;
  discard(): void;
}

export interface Pool extends Runner {
  take(): Promise<Connection>;
}

export const account = { host: "127.0.0.1", user: "app", database: "bank" };
export const modesOf = (modes: string) => (modes === "read only" ? modes : modes && `ISOLATION LEVEL ${modes}`);

function pgPool(joins: boolean): Pool {
  const pool = new pg.Pool({ ...account, port: Number(process.env.PG_PORT), max: 4, idleTimeoutMillis: 0 });
  if (joins) joining("bank_pg", pool);
  const sqlOn = (runner: pg.Pool | pg.PoolClient) => async (text: string) => {
    const result = await runner.query({ text, rowMode: "array" });
    return result.fields.length > 0 ? result.rows : (result.rowCount ?? 0);
  };
  return {
    sql: sqlOn(pool),
    async take() {
      const client = await pool.connect();
      return {
        sql: sqlOn(client),
        begin: (modes) => client.query(`BEGIN ${modesOf(modes)}`),
        stream: (text) => client.query(new QueryStream(text, [], { rowMode: "array", highWaterMark: 1 })),
        release: () => client.release(),
        discard: () => client.release(true),
      };
    },
  };
}

function myPool(joins: boolean): Pool {
  const pool = mysql.createPool({ ...account, port: Number(process.env.MY_PORT), connectionLimit: 4 });
  if (joins) joining("bank_my", pool);
  const sqlOn = (runner: mysql.Pool | mysql.PoolConnection) => (sql: string) =>
    new Promise<unknown[][] | number>((resolve, reject) =>
      runner.query({ sql, rowsAsArray: true }, (error, result) => {
        if (error) reject(error);
        else resolve(Array.isArray(result) ? (result as unknown[][]) : result.affectedRows);
      }),
    );
  return {
    sql: sqlOn(pool),
    async take() {
      const connection = await new Promise<mysql.PoolConnection>((resolve, reject) =>
        pool.getConnection((error, taken) => (error ? reject(error) : resolve(taken))),
      );
      const sql = sqlOn(connection);
      return {
        sql,
        async begin(modes) {
          if (modes) await sql(`SET TRANSACTION ${modesOf(modes)}`);
          await sql("START TRANSACTION");
        },
        stream: (text) => connection.query({ sql: text, rowsAsArray: true }).stream({ highWaterMark: 1 }),
        release: () => connection.release(),
        discard: () => connection.destroy(),
      };
    },
  };
}

export function drivers(db: Db, joins: boolean): Pool {
  return (db === "pg" ? pgPool : myPool)(joins);
}
