// SPDX-License-Identifier: Apache-2.0
// What the drivers and ORMs of Node.js add to the table of cases in ../pools.
import assert from "node:assert/strict";
import { once } from "node:events";
import { pipeline } from "node:stream/promises";
import { test } from "node:test";

import mysql from "mysql2";
import pg from "pg";
import copy from "pg-copy-streams";
import { joining, run } from "txcoord";

import {
  admin,
  closedAtTheEnd,
  endSession,
  ignore,
  isRefusal,
  Job,
  mySettings,
  newPools,
  pgSettings,
  planned,
  type Session,
  until,
} from "./bank.ts";
import { ORMS } from "./orms.ts";

const { both, pgPool, myPool } = newPools();

// This test comes first, because the first connection of any pool also puts the guard into its class.
test("a single connection of mysql2 cannot write beside a transaction", async () => {
  for (const database of [mySettings.database, ""]) {
    const single = closedAtTheEnd(mysql.createConnection({ ...mySettings, database }).promise());
    const write = () => single.query("UPDATE `bank`.acct SET bal = bal + 1 WHERE id = 21");
    await assert.rejects(run(write), isRefusal(/not through its joining pool/));
  }
});

test("a helper's nested transaction does not take the savepoint of its caller", async () => {
  const orm = closedAtTheEnd(await ORMS.drizzle!("my"));
  const job = new Job();
  await run(() =>
    orm.transaction(async (outer) => {
      await outer.insert({ job: job.id, step: 1 });
      await outer
        .transaction(async (inner) => {
          await inner.insert({ job: job.id, step: 2 });
          await orm.transaction((helper) => helper.transaction((nested) => nested.raw("SELECT 1")));
          throw planned;
        })
        .catch(ignore);
    }),
  );
  await job.has([], [1]);
});

test("a pool that makes its sessions read-only keeps them so", async () => {
  const onConnect = (client: pg.ClientBase) => client.query("SET default_transaction_read_only = on");
  const pool = closedAtTheEnd(joining("bank_pg", new pg.Pool({ ...pgSettings, max: 1, onConnect })));
  const job = new Job();
  for (let round = 0; round < 3; round++) {
    await run(() => pool.query(job.select));
    await assert.rejects(pool.query(job.insert(1)), { code: "25006" });
    await assert.rejects(run(() => pool.query(job.insert(2))));
  }
  await job.has([]);
});

test("a named statement fails only once after its table has changed", async () => {
  const { pgPool: pool } = newPools(1);
  const table = `changing_${process.pid}`;
  await admin.pg.query(`CREATE TABLE ${table} (a int); GRANT ALL ON ${table} TO app`);
  const read = () => run(() => pool.query({ name: "all", text: `SELECT * FROM ${table}` }));
  await read();
  await admin.pg.query(`ALTER TABLE ${table} ADD COLUMN b int`);
  await read().catch(ignore);
  assert.equal((await read()).fields.length, 2);
});

test("a client tells its listeners that its session is lost", async () => {
  let tries = 0;
  await run(async () => {
    const client = await pgPool.connect();
    if (++tries === 1) await Promise.all([once(client, "error"), endSession(both[0])]);
    client.release();
  });
  assert.equal(tries, 2);
});

for (const first of ["TO", "FROM"]) {
  test(`COPY TO flows into COPY FROM on one pool, if COPY ${first} starts first`, async () => {
    const job = new Job();
    await run(async () => {
      const [reader, writer] = [await pgPool.connect(), await pgPool.connect()];
      const to = () => reader.query(copy.to(`COPY (SELECT '${job.id}', generate_series(1, 30000)) TO STDOUT`));
      const from = () => writer.query(copy.from("COPY work (job, step) FROM STDIN"));
      const target = first === "FROM" ? from() : undefined;
      await pipeline(to(), target ?? from());
      reader.release();
      writer.release();
    });
    assert.equal((await job.steps())[0]!.length, 30000);
    await admin.pg.query(`DELETE FROM work WHERE job = '${job.id}'`);
  });
}

test("COPY FROM is refused if its further data needs its own connection", async () => {
  const job = new Job();
  async function* pages() {
    for (const step of [1, 2]) yield `${job.id}\t${(await both[0].values(`SELECT ${step}`))[0]}\n`;
  }
  await assert.rejects(
    run(async () => pipeline(pages(), (await pgPool.connect()).query(copy.from("COPY work (job, step) FROM STDIN")))),
    isRefusal(/read the data first/),
  );
  await job.has([]);
});

test("a tenant that set_config names by a parameter ends with the local transaction", async () => {
  const tenant = "SELECT current_setting('app.tenant', true)";
  await run(async () => {
    const client = await pgPool.connect();
    await client.query("BEGIN");
    await client.query("SELECT set_config($1, $2, $3)", ["app.tenant", "o'neil\\", true]);
    assert.deepEqual(await both[0].values(tenant), [""]);
    assert.deepEqual((await client.query({ text: tenant, rowMode: "array" })).rows, [["o'neil\\"]]);
    await client.query("COMMIT");
    client.release();
    assert.deepEqual(await both[0].values(tenant), [""]);
  });
});

test("a setting without a known name keeps other work from the session", async () => {
  await assert.rejects(
    run(async () => {
      const client = await pgPool.connect();
      await client.query("SELECT set_config('app.' || 'tenant', 'a', true)");
      await pgPool.query("SELECT 1");
    }),
    isRefusal(/cannot be restored/),
  );
});

test("concurrent helpers get their own last ids and variables", async () => {
  const job = new Job();
  const helper = async (step: number) => {
    const connection = await myPool.getConnection();
    const valueOf = async (sql: string) =>
      ((await connection.query({ sql, rowsAsArray: true }))[0] as number[][])[0]![0];
    await connection.query(job.insert(step));
    const found = await valueOf("SELECT step FROM work WHERE id = LAST_INSERT_ID()");
    await connection.query(`SET @step = ${found}`);
    return valueOf("SELECT @step").finally(() => connection.release());
  };
  assert.deepEqual(await run(() => Promise.all([1, 2, 3].map(helper))), [1, 2, 3]);
});

for (const db of both) {
  test(`${db.name}: a change that should have waited for a locked row is refused`, async () => {
    await assert.rejects(
      run(async () => {
        const session = await db.connect();
        await session.query("BEGIN");
        await session.query("SELECT bal FROM acct WHERE id = 20 FOR UPDATE");
        await new Job().write([db]);
        await db.query("UPDATE acct SET bal = bal - 1 WHERE id = 20");
      }),
      isRefusal(/locked rows of acct/),
    );
  });
}

test("savepoints work among other statements, unless they would undo other work", async () => {
  const job = new Job();
  await run(async () => {
    await pgPool.query(`SAVEPOINT a; ${job.insert(1)}; SELECT 1 / 0`).catch(ignore);
    await pgPool.query(`ROLLBACK TO a; RELEASE a; ${job.insert(2)}`);
  });
  await assert.rejects(
    run(async () => {
      const session = await both[0].connect();
      await session.query("SAVEPOINT a");
      await job.write([both[0]], 3);
      await session.query("ROLLBACK TO a; RELEASE a");
    }),
    isRefusal(/send it by itself/),
  );
  await job.has([2], []);
});

test("the end of a pool treats earlier queries as that of a plain pool does", async () => {
  async function outcomes(pool: mysql.Pool) {
    const promised = pool.promise();
    await Promise.all([promised.query("DO 1"), promised.query("DO 1")]);
    const calls = [1, 2, 3].map(() => promised.query("DO SLEEP(0.01)"));
    return (await Promise.allSettled([...calls, promised.end()])).map((one) => one.status);
  }
  const options = { ...mySettings, connectionLimit: 2 };
  assert.deepEqual(
    await outcomes(joining("bank_my", mysql.createPool(options))),
    await outcomes(mysql.createPool(options)),
  );
});

const SESSION_LOCKS = {
  pg: [
    "SELECT pg_advisory_lock(72)",
    "SELECT pg_advisory_unlock(72)",
    "SELECT count(*) FROM pg_locks WHERE objid = 72",
  ],
  my: ["SELECT GET_LOCK('l', 60)", "SELECT RELEASE_LOCK('l')", "SELECT COUNT(IS_USED_LOCK('l'))"],
} as const;

for (const db of both) {
  const [lock, unlock, holders] = SESSION_LOCKS[db.name];
  const isFree = async () => (await admin[db.name].values(holders))[0] === "0";
  const underTheLock = (work: (session: Session) => Promise<unknown>) =>
    run(async () => {
      const session = await db.connect();
      await session.query(lock);
      await work(session).finally(() => session.query(unlock).finally(() => session.release()));
    });

  test(`${db.name}: a session lock is not freed before its writes commit, and does not stay in the pool`, async () => {
    await underTheLock((session) => session.query("SELECT bal FROM acct WHERE id = 22"));
    const job = new Job();
    await assert.rejects(
      underTheLock(() => job.write([both[1]])),
      isRefusal(/session lock would be freed/),
    );
    await job.has([], []);
    await until("the lock is free", isFree);

    await underTheLock((session) => session.query("SELECT no_such_column")).catch(ignore);
    await until("the lock is free", isFree);
  });
}

test("an upsert or an advisory lock does not pass the lock of another transaction of the work", async () => {
  const beside = (held: string, wanted: string) =>
    run(async () => {
      const session = await both[0].connect();
      await session.query("BEGIN");
      await session.query(held);
      await pgPool.query(wanted, [23]);
      await session.query("COMMIT");
      session.release();
    });
  const upsert = "INSERT INTO acct VALUES ($1, 0) ON CONFLICT (id) DO UPDATE SET bal = 0";
  await Promise.all([
    assert.rejects(beside("SELECT 1 FROM acct WHERE id = 23 FOR UPDATE", upsert), isRefusal(/rows of acct/)),
    assert.rejects(
      beside("SELECT pg_advisory_xact_lock(23)", "SELECT pg_advisory_xact_lock($1)"),
      isRefusal(/advisory key 23/),
    ),
    beside("SELECT pg_advisory_xact_lock(24)", "SELECT pg_advisory_xact_lock($1)"),
  ]);
});

test("a pool that resets its sessions passes no setting on inside of a transaction", async () => {
  const pool = closedAtTheEnd(joining("bank_my", mysql.createPool({ ...mySettings, resetOnRelease: true })).promise());
  await run(async () => {
    await pool.query("SET time_zone = '+05:00'");
    assert.deepEqual((await pool.query("SELECT @@time_zone AS zone"))[0], [{ zone: "SYSTEM" }]);
  });
});
