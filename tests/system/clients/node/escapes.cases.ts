// SPDX-License-Identifier: Apache-2.0
// The ways in which a statement could leave its transaction.  Each must stay inside, or be refused.
import assert from "node:assert/strict";
import { EventEmitter, once } from "node:events";
import { createRequire } from "node:module";
import { test } from "node:test";

import mysql from "mysql2";
import pg from "pg";
import Cursor from "pg-cursor";
import QueryStream from "pg-query-stream";
import { alone, joining, MixedError, run } from "txcoord";

import {
  closedAtTheEnd,
  ignore,
  isPlanned,
  isRefusal,
  Job,
  mySettings,
  newPools,
  pgSettings,
  planned,
} from "./bank.ts";

const { both, pgPool, myPool } = newPools();
const callbacks = myPool.pool as unknown as mysql.Pool;

type Way = (sql: string, done: (error?: unknown) => void) => unknown;

/** Each way runs a statement, and then calls `done` from the driver's callback or event. */
const WAYS: Record<string, Way> = {
  "pg: the pool's callback": (sql, done) => pgPool.query(sql, done),
  "pg: a client's callback": (sql, done) =>
    pgPool.connect((_, client, release) =>
      client!.query(sql, (error) => {
        release();
        done(error);
      }),
    ),
  "pg: a Query's event": async (sql, done) => (await pgPool.connect()).query(new pg.Query(sql)).on("end", () => done()),
  "pg: a cursor's callback": async (sql, done) => (await pgPool.connect()).query(new Cursor(sql)).read(5, done),
  "pg: a stream's event": async (sql, done) =>
    (await pgPool.connect()).query(new QueryStream(sql)).on("end", done).resume(),
  "my: the pool's query": (sql, done) => callbacks.query(sql, done),
  "my: the pool's execute": (sql, done) => callbacks.execute(sql, done),
  "my: a query's event": (sql, done) => callbacks.query(sql).on("end", done),
  "my: a stream's event": (sql, done) => callbacks.query(sql).stream().on("end", done).resume(),
  "my: a connection's callback": (sql, done) =>
    callbacks.getConnection((_, connection) =>
      connection.query(sql, (error) => {
        callbacks.releaseConnection(connection);
        done(error);
      }),
    ),
  "my: a prepared statement": (sql, done) =>
    callbacks.getConnection((_, connection) =>
      connection.prepare(sql, (_error, statement) =>
        statement.execute([], (error) => {
          statement.close();
          done(error);
        }),
      ),
    ),
};

for (const [name, way] of Object.entries(WAYS)) {
  test(`${name} keeps the transaction`, async () => {
    const db = both[name.startsWith("pg") ? 0 : 1];
    for (const commits of [false, true]) {
      const job = new Job();
      const ended = run(async () => {
        await new Promise((resolve, reject) => {
          way(job.insert(1), (error) => (error ? reject(error) : resolve(job.write([db], 2))));
        });
        if (!commits) throw planned;
      });
      await (commits ? ended : assert.rejects(ended, isPlanned));
      await job.hasIn(db, commits ? [1, 2] : []);
    }
  });
}

test("a callback outside of a run does not inherit the run that has opened its socket", async () => {
  const pools = newPools();
  const job = new Job();
  await run(() => job.write(pools.both));
  await new Promise((resolve) => pools.pgPool.query("SELECT 1", () => resolve(job.write(pools.both, 2))));
  await new Promise((resolve) => pools.myPool.pool.query("SELECT 1", () => resolve(job.write(pools.both, 3))));
  await job.has([1, 2, 3]);
});

test("a request that waits in mysql2's pool does not join the run that destroys a connection", async () => {
  const pool = newPools(1).myPool;
  const job = new Job();
  const held = await pool.getConnection();
  const waiting = pool.query(job.insert(1));
  await assert.rejects(
    run(async () => {
      held.destroy();
      await waiting;
      throw planned;
    }),
    isPlanned,
  );
  await job.has([], [1]);
});

test("the pools of a joining module join", async () => {
  const pool = closedAtTheEnd(new (joining("bank_pg", pg).Pool)(pgSettings));
  const other = closedAtTheEnd(joining("bank_my", await import("mysql2/promise")).createPool(mySettings));
  const job = new Job();
  await assert.rejects(
    run(async () => {
      await Promise.all([pool.query(job.insert(1)), other.execute(job.insert(1))]);
      throw planned;
    }),
    isPlanned,
  );
  await job.has([]);
});

for (const db of both) {
  test(`${db.name}: statements of Promise.all take turns`, async () => {
    const job = new Job();
    await run(() => Promise.all([1, 2, 3].flatMap((step) => both.map((one) => job.write([one], step)))));
    await job.has([1, 2, 3]);
    await assert.rejects(
      run(() => Promise.all([db.query("SELECT * FROM absent"), job.write(both, 4), job.write(both, 5)])),
      /absent/,
    );
    await job.has([1, 2, 3]);
  });

  for (const hasBranch of [false, true]) {
    test(`${db.name}: an unawaited statement rolls back, ${hasBranch ? "with" : "without"} a branch`, async () => {
      const job = new Job();
      let unawaited: Promise<unknown> | undefined;
      await assert.rejects(
        run(async () => {
          await job.write(hasBranch ? both : both.filter((one) => one !== db));
          unawaited = job.write([db], 2).catch(ignore);
        }),
        isRefusal(/await it/),
      );
      await unawaited;
      await job.has([]);
    });
  }

  test(`${db.name}: late work is refused, on the pool and on a kept connection`, async () => {
    const job = new Job();
    const wakeUp = Promise.withResolvers<void>();
    const [late, lateRun, kept] = await run(
      async () =>
        [
          wakeUp.promise.then(() => job.write([db])),
          wakeUp.promise.then(() => run(() => job.write([db]))),
          await db.connect(),
        ] as const,
    );
    wakeUp.resolve();
    await Promise.all(
      [late, lateRun, kept.query(job.insert(1))].map((work) => assert.rejects(work, isRefusal(/has ended/))),
    );
    await assert.rejects(
      run(() => kept.query(job.insert(1))),
      isRefusal(/another transaction/),
    );
    await job.has([]);
  });

  test(`${db.name}: a connection keeps its transaction where the context is lost`, async () => {
    const job = new Job();
    const bus = new EventEmitter();
    const elsewhere = once(bus, "ready").then(() => bus.emit("go"));
    await assert.rejects(
      run(async () => {
        const session = await db.connect();
        await new Promise((resolve) => bus.on("go", () => resolve(session.query(job.insert(1)))).emit("ready"));
        assert.deepEqual(await db.values(job.select), ["1"]);
        throw planned;
      }),
      isPlanned,
    );
    await elsewhere;
    await job.has([]);
  });

  test(`${db.name}: a connection from before the run is refused`, async () => {
    const job = new Job();
    const session = await db.connect();
    await assert.rejects(
      run(async () => {
        await job.write(both);
        await alone(() => session.query(job.insert(2)));
        await session.query(job.insert(3)).catch(ignore);
      }),
      isRefusal(/taken outside/),
    );
    session.release();
    await job.hasIn(db, [2]);
  });

  const strays = [
    "COMMIT",
    " /* ; */ rollback work ;",
    "COMMIT AND CHAIN",
    "BEGIN",
    ...(db.name === "pg"
      ? ["END", "ABORT", "SELECT 'a''', $x$'$x$, E'\\''; COMMIT", "PREPARE TRANSACTION 'x'", "BEGIN; SELECT 1; COMMIT"]
      : ["XA END 'x'", "/*!40000 COMMIT */", "# '\nCOMMIT"]),
  ];
  test(`${db.name}: a stray end rolls everything back, even if its error is ignored`, async () => {
    for (const stray of strays) {
      const job = new Job();
      await assert.rejects(
        run(async () => {
          await job.write(both);
          await db.query(stray).catch(ignore);
          await job.write([db], 2).catch(ignore);
        }),
        isRefusal(/./),
        stray,
      );
      await job.has([]);
    }
  });

  test(`${db.name}: a COMMIT in a string or a comment is no end`, async () => {
    assert.deepEqual(await run(() => db.values("/* x */ SELECT '; COMMIT' -- ; COMMIT")), ["; COMMIT"]);
  });
}

test("pg: an end that the text does not show is reported as mixed", async () => {
  const pools = newPools();
  const job = new Job();
  await assert.rejects(
    run(async () => {
      await job.write(pools.both);
      await pools.pgPool.query("SET standard_conforming_strings = off");
      await pools.pgPool.query("SELECT '\\''; ROLLBACK; --'");
      await job.write(pools.both, 2);
    }),
    MixedError,
  );
  await job.has([]);
});

test("my: a change of the session is refused", async () => {
  await assert.rejects(
    run(async () => (await myPool.getConnection()).changeUser({})),
    isRefusal(/changeUser/),
  );
});

const STREAMS = {
  pg: async () => (await pgPool.connect()).query(new QueryStream("SELECT generate_series(1, 5000) AS seq")),
  my: async () => callbacks.query("SELECT seq, repeat('x', 200) FROM seq_1_to_5000").stream(),
};

for (const db of both) {
  test(`${db.name}: a statement can run while a stream is open`, async () => {
    const job = new Job();
    let count = 0;
    await run(async () => {
      for await (const { seq } of await STREAMS[db.name]()) {
        assert.equal(seq, ++count);
        if (seq % 2000 === 1) await job.write([db], seq);
      }
    });
    assert.equal(count, 5000);
    await job.hasIn(db, [1, 2001, 4001]);
  });

  test(`${db.name}: a stream that is left open delays neither a commit nor a rollback`, async () => {
    const job = new Job();
    const work = async (step: number) => {
      await job.write(both, step);
      await once((await STREAMS[db.name]()).on("error", ignore), "readable");
    };
    await run(() => work(1));
    await assert.rejects(
      run(() => work(2).then(() => Promise.reject(planned))),
      isPlanned,
    );
    await job.has([1]);
  });
}

test("a statement that its driver has given up does not commit, even if its error is ignored", async () => {
  const slowPg = (job: Job) => ({ text: `SELECT pg_sleep(0.3); ${job.insert(2)}`, query_timeout: 20 });
  const slowMy = (job: Job) => ({ sql: job.insert(2).replace("2)", "2 + sleep(0.3))"), timeout: 20 });
  for (const send of [(job: Job) => pgPool.query(slowPg(job)), (job: Job) => myPool.query(slowMy(job))]) {
    const job = new Job();
    let tries = 0;
    await assert.rejects(
      run(async () => {
        tries++;
        await job.write(both);
        await send(job).catch(ignore);
      }),
      /timeout/,
    );
    assert.equal(tries, 1);
    await job.has([]);
  }
});

test("a second copy of the package shares the pools and the transactions of the first one", async () => {
  const require = createRequire(import.meta.url);
  for (const file of Object.keys(require.cache)) if (file.includes("/txcoord/")) delete require.cache[file];
  const copy = require("txcoord") as { run: typeof run };

  const job = new Job();
  await assert.rejects(
    copy.run(() => job.write(both).then(() => Promise.reject(planned))),
    isPlanned,
  );
  await job.has([]);
});
