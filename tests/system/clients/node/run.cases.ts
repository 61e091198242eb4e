// SPDX-License-Identifier: Apache-2.0
// What run() commits, repeats and reports.
import assert from "node:assert/strict";
import { test } from "node:test";

import pg from "pg";
import { alone, joining, RolledBackError, run, TimeoutError } from "txcoord";

import { admin, endSession, ignore, isPlanned, isRefusal, Job, newPools, planned, until } from "./bank.ts";

const { both, pgPool } = newPools();

test("a run commits in both databases, and returns the value", async () => {
  for (let round = 0; round < 3; round++) {
    const job = new Job();
    assert.equal(
      await run(async () => {
        await job.write(both);
        await job.has([]);
        return round;
      }),
      round,
    );
    await job.has([1]);
  }
});

test("an error rolls back, keeps the sessions, and comes back as it is", async () => {
  const job = new Job();
  const sessions = () =>
    Promise.all([both[0].values("SELECT pg_backend_pid()"), both[1].values("SELECT connection_id()")]);
  const before = await run(sessions);
  await assert.rejects(
    run(async () => {
      await job.write(both);
      throw planned;
    }),
    isPlanned,
  );
  await job.has([]);
  assert.deepEqual(await run(sessions), before);
});

test("an own error with the code of a deadlock gets no other try", async () => {
  let tries = 0;
  await assert.rejects(
    run(() => Promise.reject(Object.assign(new Error(`try ${++tries}`), { code: "40P01" }))),
    /try 1/,
  );
});

test("an own error gets no other try if a statement is still running", async () => {
  for (const db of both) {
    let tries = 0;
    const work = async () => {
      tries++;
      const session = await db.connect();
      await Promise.all([session.query(`SELECT ${db.name === "pg" ? "pg_" : ""}sleep(1)`), Promise.reject(planned)]);
    };
    await assert.rejects(run(work), isPlanned);
    assert.equal(tries, 1);
  }
});

test("a failed statement that is ignored follows the rule of its database", async () => {
  const [inPg, inMy] = [new Job(), new Job()];
  const work = (job: Job, db: (typeof both)[number]) =>
    run(async () => {
      await job.write(both);
      await db.query("SELECT * FROM absent").catch(ignore);
    });
  await assert.rejects(work(inPg, both[0]), RolledBackError);
  await inPg.has([]);
  await work(inMy, both[1]);
  await inMy.has([1]);
});

for (const db of both) {
  test(`${db.name}: a single database commits`, async () => {
    for (const recorded of [false, true]) {
      const job = new Job();
      await run(() => job.write([db]), { recorded });
      await job.hasIn(db, [1]);
    }
  });

  test(`${db.name}: a deadlock gets another try, also through a wrapping error`, async () => {
    const job = new Job();
    const locked = [Promise.withResolvers<void>(), Promise.withResolvers<void>()];
    let tries = 0;
    await Promise.all(
      [0, 1].map((me) =>
        run(async () => {
          tries++;
          await job.write(both, me);
          await db.query(`UPDATE acct SET bal = bal + 1 WHERE id = ${1 + me}`);
          locked[me]!.resolve();
          await locked[1 - me]!.promise;
          await db.query(`UPDATE acct SET bal = bal - 1 WHERE id = ${2 - me}`).catch((cause: unknown) => {
            throw new Error("wrapped", { cause });
          });
        }),
      ),
    );
    assert.ok(tries > 2);
    await job.has([0, 1]);
  });

  for (const goesOn of [false, true]) {
    test(`${db.name}: a lost session gets another try, ${goesOn ? "despite a catch" : "at the commit"}`, async () => {
      const job = new Job();
      let tries = 0;
      await run(async () => {
        await job.write(both, ++tries);
        if (tries === 1) await endSession(db);
        if (tries === 1 && goesOn) await job.write([db], 9).catch(ignore);
      });
      await job.has([2]);
    });
  }

  for (const limit of ["signal", "timeout"]) {
    test(`${db.name}: the ${limit} ends a wait for a lock, and frees the own locks`, async () => {
      const holder = await admin[db.name].connect();
      await holder.query("BEGIN");
      await holder.query("SELECT * FROM acct WHERE id = 3 FOR UPDATE");
      const controller = new AbortController();
      const ended = run(
        async () => {
          await db.query("UPDATE acct SET bal = bal + 1 WHERE id = 4");
          const waiting = db.query("UPDATE acct SET bal = bal - 1 WHERE id = 3");
          if (limit === "signal") setImmediate(() => controller.abort(planned));
          await waiting;
        },
        limit === "signal" ? { signal: controller.signal } : { timeout: 1000 },
      );

      await assert.rejects(ended, limit === "signal" ? isPlanned : TimeoutError);
      const isFree = () =>
        admin[db.name].query("SELECT * FROM acct WHERE id = 4 FOR UPDATE NOWAIT").then(Boolean, () => false);
      await until("the row is free", isFree);
      await holder.query("ROLLBACK");
      holder.release();
    });
  }

  test(`${db.name}: a read-only run refuses a write`, async () => {
    const job = new Job();
    await run(() => Promise.all(both.map((one) => one.values(job.select))), { readOnly: true });
    await assert.rejects(
      run(() => job.write([db]), { readOnly: true }),
      /read.only/i,
    );
  });
}

test("run returns at its timeout although the work hangs, and the work can write nothing afterwards", async () => {
  const job = new Job();
  const [wakeUp, late] = [Promise.withResolvers<void>(), Promise.withResolvers<void>()];
  let signal: AbortSignal | undefined;
  await assert.rejects(
    run(
      async (attempt) => {
        signal = attempt.signal;
        await job.write(both);
        await wakeUp.promise;
        late.resolve(job.write(both, 2));
      },
      { timeout: 1000 },
    ),
    TimeoutError,
  );
  assert.ok(signal?.aborted);
  wakeUp.resolve();
  await assert.rejects(late.promise, isRefusal(/has ended/));
  await job.has([]);
});

test("a signal that is already aborted calls no work", async () => {
  await assert.rejects(
    run(() => assert.fail(), { signal: AbortSignal.abort(planned) }),
    isPlanned,
  );
});

test("a run in a run is refused, even if the refusal is ignored", async () => {
  const job = new Job();
  await assert.rejects(
    run(async () => {
      await job.write(both);
      await run(() => job.write(both, 2)).catch(ignore);
    }),
    isRefusal(/another one is at work/),
  );
  await job.has([]);
});

test("work in alone() stays after a rollback", async () => {
  const job = new Job();
  await assert.rejects(
    run(async () => {
      await job.write(both, 1);
      await alone(() => job.write(both, 2));
      await alone(() => run(() => job.write(both, 3)));
      throw planned;
    }),
    isPlanned,
  );
  await job.has([2, 3]);
});

test("a second pool for one database is refused", async () => {
  const other = newPools().pgPool;
  await assert.rejects(
    run(() => Promise.all([pgPool.query("SELECT 1"), other.query("SELECT 1")])),
    isRefusal(/another pool/),
  );
});

test("small pools serve many runs that take them in any order, on one busy row", async () => {
  const small = newPools(3).both;
  const job = new Job();
  await Promise.all(
    Array.from({ length: 30 }, (_, n) =>
      run(async () => {
        for (const db of n % 2 ? small : small.toReversed()) await db.values(job.select);
        for (const db of small) await db.query("UPDATE acct SET bal = bal + 1 WHERE id = 5");
        await alone(() => small[0].query("SELECT 1"));
        await job.write(small, n);
      }),
    ),
  );
  await job.has([...Array(30).keys()]);
});

test("a pool of one connection serves runs one after the other", async () => {
  const single = newPools(1).both;
  const job = new Job();
  await Promise.all([0, 1, 2].map((n) => run(() => job.write(single, n))));
  await job.has([0, 1, 2]);
});

test("bad input gets a clear error", async () => {
  const cases: [object, RegExp][] = [
    [{ timeOut: 5 }, /no option "timeOut"/],
    [{ timeout: 0 }, /timeout must be/],
    [{ timeout: Infinity }, /timeout must be/],
    [{ isolation: "strict" }, /isolation must be/],
    [{ url: "" }, /set TXGATE/],
    [{ url: "localhost:7480" }, /must begin with/],
    [{ key: "a\nb" }, /last line/],
    [{ key: "0".repeat(40) }, /no client or operator with this key/],
  ];
  for (const [options, pattern] of cases)
    await assert.rejects(
      run(() => assert.fail(), options),
      pattern,
    );

  assert.throws(() => joining("bank_pg", new pg.Client()), /needs a pool/);
  assert.throws(() => new (joining("bank_pg", pg).Client)(), /only pools can join/);
  assert.throws(() => joining("other", pgPool), /already joined as "bank_pg"/);
});
