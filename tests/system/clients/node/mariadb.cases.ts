// SPDX-License-Identifier: Apache-2.0
// The driver mariadb.  The table of cases in ../pools has what all pools must do.
import assert from "node:assert/strict";
import { test } from "node:test";

import mariadb from "mariadb";
import withCallbacks from "mariadb/callback";
import { joining, run } from "txcoord";

import { admin, closedAtTheEnd, ignore, isPlanned, isRefusal, Job, mySettings, newPools, planned } from "./bank.ts";
import { together } from "./together.ts";

const settings = { ...mySettings, connectionLimit: 4 };
const pool = closedAtTheEnd(joining("bank_my", mariadb.createPool(settings)));
const [inPg] = newPools().both;
const INSERT = "INSERT INTO work (job, step) VALUES (?, ?)";

async function writeInEachWay({ id }: Job): Promise<void> {
  await pool.query(INSERT, [id, 1]);
  await pool.execute(INSERT, [id, 2]);
  await pool.batch(INSERT, [
    [id, 3],
    [id, 4],
  ]);
  await using connection = await pool.getConnection();
  const prepared = await connection.prepare(INSERT);
  await prepared.execute([id, 5]);
  prepared.close();
  for (const end of ["commit", "rollback"] as const) {
    await connection.beginTransaction();
    await connection.query(INSERT, [id, end === "commit" ? 6 : 7]);
    await connection[end]();
  }
}

test("each way to write follows the run, and works outside of one", async () => {
  const [rolledBack, committed, plain] = [new Job(), new Job(), new Job()];
  await assert.rejects(
    run(() => writeInEachWay(rolledBack).then(() => Promise.reject(planned))),
    isPlanned,
  );
  await run(() => committed.write([inPg]).then(() => writeInEachWay(committed)));
  await writeInEachWay(plain);
  await rolledBack.has([]);
  await committed.has([1], [1, 2, 3, 4, 5, 6]);
  await plain.has([], [1, 2, 3, 4, 5, 6]);
});

test("results have the driver's own types", async () => {
  const sql = "SELECT JSON_OBJECT('a', 1) j, CAST(2 AS SIGNED) n, POINT(1, 2) p, CAST('2020-01-02' AS DATE) d";
  assert.deepEqual(await run(() => pool.query(sql)), await pool.query(sql));
});

test("a stream that the program leaves open or closes does not keep the connection", async () => {
  const job = new Job();
  await run(async () => {
    await using connection = await pool.getConnection();
    for await (const row of connection.queryStream("SELECT a.id FROM acct a, acct b")) if (row) break;
    const rows = connection.queryStream("SELECT a.id FROM acct a, acct b");
    await pool.query(job.insert(1));
    assert.equal((await rows.toArray()).length, 10_000);
    await assert.rejects(connection.queryStream("SELECT * FROM absent").toArray(), { errno: 1146 });
  });
  await job.has([], [1]);
});

test("a connection from outside, and another pool of the database, cannot write in a run", async () => {
  const job = new Job();
  await using older = await pool.getConnection();
  const prepared = await older.prepare(job.insert(1));
  for (const write of [() => older.query(job.insert(1)), () => prepared.execute([])]) {
    await assert.rejects(run(write), isRefusal(/taken outside/));
  }

  const stranger = closedAtTheEnd(mariadb.createPool(settings));
  await assert.rejects(
    run(() => stranger.execute(INSERT, [job.id, 1])),
    isRefusal(/not through its joining pool/),
  );
  await run(() => stranger.execute("SELECT hex(1)"));
  await job.has([]);
});

test("a lost connection gets another try", async () => {
  const job = new Job();
  let tries = 0;
  await run(async () => {
    await job.write([inPg]);
    const [{ id }] = await pool.query("SELECT connection_id() id");
    if (++tries === 1) await admin.my.query(`KILL ${id}`);
    await pool.query(job.insert(1));
  });
  await job.has([1]);
});

test("a slow statement loses the locks of its batch", async () => {
  const { job } = await together(
    (job) => [
      () => pool.query("UPDATE acct SET bal = bal WHERE id = 11").then(() => pool.query(job.insert(1))),
      (runs) => pool.query(runs === 1 ? "SELECT BENCHMARK(5e8, md5('a'))" : job.insert(2)),
    ],
    { repeated: 2 },
    { timeout: 15_000 },
  );
  await job.has([], [1, 2]);
});

test("what would end the session's transaction, and a pool with callbacks, are refused", async () => {
  await assert.rejects(
    run(() => pool.getConnection().then((connection) => connection.reset().catch(ignore))),
    isRefusal(/reset\(\) is not possible/),
  );
  const other = withCallbacks.createPool({ ...settings, minimumIdle: 0 });
  assert.throws(() => joining("bank_my", other), /import "mariadb" instead/);
  await new Promise((ended) => other.end(ended));
});
