// SPDX-License-Identifier: Apache-2.0
// Runs the programs of contract.py on pools of pg and mysql2.
import { createInterface } from "node:readline";
import type { Readable } from "node:stream";

import mysql from "mysql2";
import pg from "pg";
import QueryStream from "pg-query-stream";
import { alone, joining, RefusedError, RolledBackError, run, TimeoutError, type Isolation } from "txcoord";

type Db = "pg" | "my";
type Step = [handle: string, operation: string, argument: string] | ["", "together", Step[][]];

interface Request {
  lane: number;
  db: Db;
  scope: "plain" | "global" | "alone";
  isolation: Isolation | "";
  throws: boolean;
  steps: Step[];
}

interface Runner {
  /** Returns the rows, or the number of changed rows. */
  sql(text: string): Promise<unknown[][] | number>;
}

interface Connection extends Runner {
  begin(modes: string): Promise<unknown>;
  stream(text: string): Readable;
  release(): void;
  discard(): void;
}

interface Pool extends Runner {
  take(): Promise<Connection>;
}

const account = { host: "127.0.0.1", user: "app", database: "bank" };
const modesOf = (modes: string) => (modes === "read only" ? modes : modes && `ISOLATION LEVEL ${modes}`);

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

const pools = new Map<string, Pool>();

function poolOf(lane: number, db: Db, joins: boolean): Pool {
  return pools.getOrInsertComputed(`${lane} ${db} ${joins}`, () => (db === "pg" ? pgPool : myPool)(joins));
}

function describe(error: unknown): string {
  const { message, severity, code, errno, sqlState } = error as Record<string, unknown>;
  if (error instanceof TimeoutError) return `failed: ${message}`;
  if (error instanceof RefusedError || error instanceof RolledBackError) return `refused: ${message}`;
  return severity ? `error ${code}` : sqlState ? `error ${errno}` : `failed: ${message}`;
}

const textOf = (rows: unknown[][]) => `rows ${rows.join(";")}`;

const SAVEPOINTS: Record<string, string> = {
  savepoint: "SAVEPOINT",
  rollback_to: "ROLLBACK TO SAVEPOINT",
  release_savepoint: "RELEASE SAVEPOINT",
};

async function interpret({ lane, db, scope, steps }: Request): Promise<string[]> {
  const pool = poolOf(lane, db, scope !== "plain");
  const runners: Record<string, Runner> = {
    pool,
    other: poolOf(lane, db === "pg" ? "my" : "pg", scope !== "plain"),
    outside: { sql: (text) => alone(() => poolOf(lane, db, false).sql(text)) },
  };
  const streams: Record<string, AsyncIterableIterator<unknown[]>> = {};

  async function perform(name: string, operation: string, argument: string): Promise<string | void> {
    const handle = runners[name] as Connection;
    switch (operation) {
      case "take":
        runners[name] = await pool.take();
        return;
      case "release":
      case "discard":
        delete runners[name];
        return handle[operation]();
      case "begin":
        return void (await handle.begin(argument));
      case "sql": {
        const result = await handle.sql(argument);
        return typeof result === "number" ? `count ${result}` : textOf(result);
      }
      case "open": {
        const stream = handle.stream(argument)[Symbol.asyncIterator]();
        delete streams[name];
        const { value } = await stream.next();
        streams[name] = stream;
        return textOf([value]);
      }
      case "drain":
        return textOf(await Array.fromAsync(streams[name] ?? []));
      default:
        await handle.sql(`${SAVEPOINTS[operation] ?? operation} ${argument}`);
    }
  }

  async function performAll(list: Step[]): Promise<string[]> {
    const results = [];
    for (const [name, operation, argument] of list) {
      if (typeof argument !== "string") results.push(...(await Promise.all(argument.map(performAll))).flat());
      else results.push((await perform(name, operation, argument).catch(describe)) ?? "ok");
    }
    return results;
  }
  return performAll(steps);
}

async function serve(request: Request): Promise<void> {
  const planned = new Error("planned failure");
  let results: string[] = [];
  const work = async () => {
    results = await interpret(request);
    if (request.throws) throw planned;
  };

  const options = { isolation: request.isolation || undefined, timeout: 30_000 };
  const outcome = await (request.scope === "global" ? run(work, options) : work()).then(
    () => "committed",
    (error: unknown) => (error === planned ? "thrown" : describe(error)),
  );
  console.log(JSON.stringify({ lane: request.lane, results, outcome }));
}

console.log("ready");
for await (const line of createInterface({ input: process.stdin })) void serve(JSON.parse(line) as Request);
