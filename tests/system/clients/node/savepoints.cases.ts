// SPDX-License-Identifier: Apache-2.0
// The program's own transactions inside of a global one.
import assert from "node:assert/strict";
import { test } from "node:test";

import { run } from "txcoord";

import { type Database, ignore, isPlanned, isRefusal, Job, newPools, planned, type Session } from "./bank.ts";

const { both } = newPools();

async function local(db: Database, work: (session: Session) => Promise<unknown>, ...begin: string[]): Promise<void> {
  const session = await db.connect();
  try {
    for (const sql of begin.length > 0 ? begin : ["BEGIN"]) await session.query(sql);
    await work(session);
    await session.query("COMMIT");
  } catch (error) {
    await session.query("ROLLBACK");
    throw error;
  } finally {
    session.release();
  }
}

for (const db of both) {
  test(`${db.name}: a local commit is not final`, async () => {
    const job = new Job();
    await assert.rejects(
      run(async () => {
        await local(db, (session) => session.query(job.insert(1)));
        throw planned;
      }),
      isPlanned,
    );
    await job.has([]);
  });

  test(`${db.name}: a local rollback undoes only its own work, also among others`, async () => {
    const job = new Job();
    await run(() =>
      Promise.allSettled(
        [1, 2, 3, 4].flatMap((step) => [
          local(db, async (session) => {
            await session.query(job.insert(step));
            await session.query(step % 2 ? job.insert(10 + step) : "SELECT * FROM absent");
          }),
          job.write([db], 20 + step),
        ]),
      ),
    );
    await job.hasIn(db, [1, 3, 11, 13, 21, 22, 23, 24]);
  });

  test(`${db.name}: a local transaction may wait for work on the pool`, { concurrency: true }, async (t) => {
    const waitsFor = (job: Job, sql: string, fails: boolean) =>
      run(() =>
        local(db, async (session) => {
          await session.query(job.insert(1));
          await db.query(sql);
          if (fails) throw planned;
        }).catch(ignore),
      );

    await Promise.all([
      t.test("and commit", async () => {
        const job = new Job();
        await waitsFor(job, job.insert(2), false);
        await job.hasIn(db, [1, 2]);
      }),
      t.test("and roll back after a read", async () => {
        const job = new Job();
        await waitsFor(job, job.select, true);
        await job.has([]);
      }),
      t.test("but its rollback must not undo a write", async () => {
        const job = new Job();
        await assert.rejects(waitsFor(job, job.insert(2), true), isRefusal(/other code/));
        await job.has([]);
      }),
    ]);
  });

  test(`${db.name}: a local transaction that stays open rolls everything back`, async () => {
    const job = new Job();
    await assert.rejects(
      run(async () => {
        await job.write(both);
        await (await db.connect()).query("BEGIN");
      }),
      isRefusal(/still open/),
    );
    await job.has([]);
  });

  test(`${db.name}: a level is refused unless the branch has its guarantees`, async () => {
    const at = (level: string) =>
      local(
        db,
        (session) => session.query("SELECT 1"),
        `SET TRANSACTION ISOLATION LEVEL ${level}`,
        "START TRANSACTION",
      );
    await run(() => at("READ UNCOMMITTED").then(() => at("READ COMMITTED")), { isolation: "read committed" });
    await assert.rejects(
      run(() => at("READ COMMITTED"), { isolation: "repeatable read" }),
      isRefusal(/isolation: "read committed"/),
    );
    await run(() => at("REPEATABLE READ").then(() => at("SERIALIZABLE")), { isolation: "serializable" });
    await assert.rejects(
      run(() => at("SERIALIZABLE")),
      isRefusal(/isolation: "serializable"/),
    );

    const forSession = db.name === "pg" ? "SET SESSION CHARACTERISTICS AS TRANSACTION" : "SET SESSION TRANSACTION";
    await assert.rejects(
      run(() => local(db, async () => {}, `${forSession} ISOLATION LEVEL SERIALIZABLE`, "START TRANSACTION")),
      isRefusal(/isolation: "serializable"/),
    );

    const repeatable = run(() => at("REPEATABLE READ")); // This is MariaDB's default.
    await (db.name === "my" ? repeatable : assert.rejects(repeatable, isRefusal(/repeatable read/)));
  });

  test(`${db.name}: a read-only local transaction refuses a write, and later work may write`, async () => {
    const job = new Job();
    const reading = (sql: string) => local(db, (session) => session.query(sql), "START TRANSACTION READ ONLY");
    await assert.rejects(
      run(() => reading(job.insert(1))),
      isRefusal(/read-only/),
    );
    await run(() => reading(job.select).then(() => job.write([db], 2)));
    await job.hasIn(db, [2]);
  });
}
