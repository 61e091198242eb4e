// SPDX-License-Identifier: Apache-2.0
// Runs the programs of contract.py on pools of pg and mysql2, or on those of another module.
//
// usage: node adapter.ts [WAY]       WAY is a key of `WAYS` in ways.ts.
import { createInterface } from "node:readline";

import { alone, RefusedError, RolledBackError, run, TimeoutError, type Isolation } from "txcoord";

import { type Connection, type Db, drivers, type Pool, type Runner } from "./drivers.ts";

type Step = [handle: string, operation: string, argument: string] | ["", "together", Step[][]];

interface Request {
  lane: number;
  db: Db;
  scope: "plain" | "global" | "alone";
  isolation: Isolation | "";
  throws: boolean;
  steps: Step[];
}

const way = process.argv[2];
const open = way ? (await import("./ways.ts")).WAYS[way]! : drivers;
const pools = new Map<string, Pool>();

function poolOf(lane: number, db: Db, joins: boolean): Pool {
  return pools.getOrInsertComputed(`${lane} ${db} ${joins}`, () => open(db, joins));
}

function describe(error: unknown): string {
  const { message, severity, code, errno, sqlState, meta } = error as Record<string, unknown>;
  const ofPrisma = (meta as { driverAdapterError?: { cause: { originalCode?: string } } })?.driverAdapterError;
  if (ofPrisma) return `error ${ofPrisma.cause.originalCode}`;
  if (error instanceof TimeoutError) return `failed: ${message}`;
  if (error instanceof RefusedError || error instanceof RolledBackError) return `refused: ${message}`;
  if (String(message).includes("txcoord: ")) return `refused: ${message}`; // An ORM has copied the error.
  if (message === "Transaction was aborted") return "error 25P02"; // MikroORM notices a COMMIT that rolls back.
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
