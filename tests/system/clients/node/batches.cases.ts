// SPDX-License-Identifier: Apache-2.0
// Runs that share a transaction.
import assert from "node:assert/strict";
import { AsyncLocalStorage } from "node:async_hooks";
import { once } from "node:events";
import { describe, test } from "node:test";
import { setImmediate as nextRound } from "node:timers/promises";

import {
  alone,
  batchCounts,
  bind,
  fetchFor,
  join,
  type Options,
  RefusedError,
  resolve,
  run,
  TimeoutError,
  UnknownError,
} from "txcoord";

import { admin, endSession, ignore, isRefusal, Job, listen, newPools, planned, type Session, until } from "./bank.ts";
import { site } from "./relay.ts";
import { together, type Work } from "./together.ts";

const { both } = newPools();
const [inPg, inMy] = both;

const writes = (job: Job, step: number) => () => job.write(both, step).then(() => step);
const rejects = (job: Job, step: number) => () => job.write(both, step).then(() => Promise.reject(planned));
const transactionId = async () => (await inPg.values("SELECT txid_current()"))[0];

/** Runs statements outside of any run, and without the claim that alone() makes. */
const outside = bind(async (session: Pick<Session, "query">, ...statements: string[]) => {
  for (const sql of statements) await session.query(sql);
});

test("calls share one transaction, and each runs in its caller's context and gets its own value", async () => {
  const caller = new AsyncLocalStorage<number>();
  const steps = [...Array(40).keys()];
  await until("calls share a transaction", async () => {
    const job = new Job();
    const work = async () => {
      await job.write(both, caller.getStore());
      return { step: caller.getStore(), id: await transactionId() };
    };
    const options = { batch: true, name: job.id };
    const answers = await Promise.all(steps.map((step) => caller.run(step, () => run(work, options))));
    assert.deepEqual(
      answers.map(({ step }) => step),
      steps,
    );
    await job.has(steps);
    return new Set(answers.map(({ id }) => id)).size < steps.length;
  });
  assert.ok(batchCounts().largest > 1 && batchCounts().largest <= 32);
});

test("calls with other names or options do not share a transaction", async () => {
  const kinds: Options[] = [{}, { name: "other" }, { isolation: "serializable" }, { timeout: 50_000 }];
  const calls = kinds.flatMap((kind) => [kind, kind, kind]);
  const ids = await Promise.all(calls.map((kind) => run(transactionId, { ...kind, batch: true })));
  for (const [at, id] of ids.entries()) assert.equal(calls[ids.indexOf(id)], calls[at]);
  await assert.rejects(run(ignore, { batch: "tenant" as never }), /separate batches by the option name/);
});

test("a call sees what its caller has committed while a batch was open", async () => {
  const [job, options] = [new Job(), { batch: true, name: "snapshot" }];
  const [hasSnapshot, hasCalled] = [Promise.withResolvers<void>(), Promise.withResolvers<void>()];
  const open = run(async () => {
    await inMy.values(job.select);
    hasSnapshot.resolve();
    await hasCalled.promise;
  }, options);

  await hasSnapshot.promise;
  await job.write([inMy]);
  const late = run(() => inMy.values(job.select), options);
  hasCalled.resolve();
  assert.deepEqual(await Promise.all([open, late]), [undefined, ["1"]]);
});

for (const db of both) {
  test(`a call that reads after a lock does not get the snapshot of an earlier call in ${db.name}`, async () => {
    const other = db === inPg ? inMy : inPg;
    const plan = (job: Job): Work[] => [
      () => db.values(job.select),
      () => db.values(job.select).then(() => other.query("UPDATE acct SET bal = bal WHERE id = 13").then(ignore)),
      async (runs) => {
        if (runs === 1) await outside(admin[db.name], job.insert(1));
        await other.query("SELECT bal FROM acct WHERE id = 14 FOR UPDATE");
        return db.values(job.select);
      },
    ];
    const stable = await together(plan, { repeated: 1 }, db === inPg ? { isolation: "repeatable read" } : {});
    assert.deepEqual(stable.answers, [[], undefined, ["1"]]);
    const fresh = await together(plan, {}, { isolation: "read committed" });
    assert.deepEqual(fresh.answers, [[], undefined, ["1"]]);
  });
}

test("a read does not see half of a transaction through the write of an earlier call", async () => {
  const total = "SELECT sum(bal) FROM acct WHERE id IN (15, 16, 17)";
  const move = (from: number) => `UPDATE acct SET bal = bal + IF(id = 15, 1, -1) WHERE id IN (15, ${from})`;
  const before = await inMy.values(total);
  const plan = (): Work[] => [
    async (runs) => {
      await inMy.values(total);
      if (runs === 1) await outside(admin[inMy.name], move(16));
      await inMy.query(move(17));
    },
    () => inMy.values(total),
  ];
  assert.deepEqual((await together(plan, { repeated: 1 })).answers, [undefined, before]);
});

describe("a call that fails", () => {
  test("leaves nothing, and the others commit", async () => {
    const { job, answers } = await together((job) => [
      writes(job, 1),
      rejects(job, 2),
      writes(job, 3),
      rejects(job, 4),
    ]);
    assert.deepEqual(answers, [1, planned, 3, planned]);
    await job.has([1, 3]);
  });

  test("leaves nothing in a database that it has used first", async () => {
    const { job } = await together((job) => [() => job.write([inPg]), rejects(job, 2), writes(job, 3)]);
    await job.has([1, 3], [3]);
  });

  test("gets the error of its own statement", async () => {
    const duplicate = "INSERT INTO acct (id, bal) VALUES (1, 0)";
    const { job, answers } = await together((job) => [
      writes(job, 1),
      () => writes(job, 2)().then(() => inPg.query(duplicate)),
      () => writes(job, 3)().then(() => inMy.query(duplicate)),
      writes(job, 4),
    ]);
    assert.deepEqual(
      answers.map((answer) => (answer as { code?: string }).code),
      [undefined, "23505", "ER_DUP_ENTRY", undefined],
    );
    await job.has([1, 4]);
  });

  test("as the first one ends only its own transaction", async () => {
    const { job, answers } = await together((job) => [rejects(job, 1), writes(job, 2), writes(job, 3)], { batches: 2 });
    assert.deepEqual(answers, [planned, 2, 3]);
    await job.has([2, 3]);
  });

  test("without a savepoint makes the earlier calls run again", async () => {
    for (let repeated = 0, tries = 0; repeated === 0; tries++) {
      assert.ok(tries < 20, "no failure has spoiled a batch");
      const [job, options] = [new Job(), { batch: true, name: `unguarded ${tries}` }];
      for (let calls = 0; calls < 256; calls += 32) {
        await Promise.all(Array.from({ length: 32 }, () => run(ignore, options)));
      }
      const before = batchCounts().repeated;
      const works = [writes(job, 1), writes(job, 2), writes(job, 3), rejects(job, 4), writes(job, 5)];
      const answers = await Promise.all(works.map((work) => run(work, options).catch((error: unknown) => error)));
      assert.deepEqual(answers, [1, 2, 3, planned, 5]);
      await job.has([1, 2, 3, 5]);
      repeated = batchCounts().repeated - before;
    }
  });

  test("does not hear an error that rests on rows which then roll back", async () => {
    const { job, answers } = await together(
      (job) => [
        (runs) => (runs === 1 ? job.write(both, 1) : "gone"),
        async () => {
          if ((await inPg.values(job.select)).length > 0) throw planned;
          return writes(job, 2)();
        },
        (runs) => (runs === 1 ? endSession(inMy).then(writes(job, 3)) : writes(job, 3)()),
      ],
      { repeated: 3 },
    );
    assert.deepEqual(answers, ["gone", 2, 3]);
    await job.has([2, 3]);
  });

  test("at the commit fails no other one", async () => {
    await admin.pg.query("CREATE TABLE IF NOT EXISTS late (job text UNIQUE INITIALLY DEFERRED)");
    await admin.pg.query("GRANT ALL ON late TO app");
    const { job, answers } = await together(
      (job) => [writes(job, 1), () => inPg.query(`INSERT INTO late VALUES ('${job.id}'), ('${job.id}')`)],
      { repeated: 2 },
    );
    assert.equal(answers[0], 1);
    assert.equal((answers[1] as { sqlstate: string }).sqlstate, "23505");
    await job.has([1]);
  });

  test("only because of an earlier call's cursor runs again", async () => {
    const declares = () => inPg.query("DECLARE mine CURSOR FOR SELECT 1").then(() => "declared");
    const { answers } = await together(() => [declares, declares], { repeated: 1 });
    assert.deepEqual(answers, ["declared", "declared"]);
  });

  test("with a temporary error gets its further tries", async () => {
    const conflict = "DO $$ BEGIN RAISE serialization_failure; END $$";
    const { job, answers } = await together(
      (job) => [writes(job, 1), (runs) => (runs < 3 ? inPg.query(conflict) : writes(job, 2)())],
      { repeated: 2 },
    );
    assert.deepEqual(answers, [1, 2]);
    await job.has([1, 2]);
  });
});

describe("what a call leaves behind", () => {
  for (const db of both) {
    test(`cannot write into the open batch in ${db.name}`, async () => {
      let errors: unknown[] = [];
      const { job, answers } = await together((job) => {
        let kept: Session, later: () => Promise<unknown>;
        return [
          async () => {
            kept = await db.connect();
            await kept.query(job.insert(1));
            later = bind(() => Promise.allSettled([db.query(job.insert(8)), kept.query(job.insert(9))]));
          },
          async () => {
            await job.write([db], 2);
            errors = ((await later()) as PromiseRejectedResult[]).map(({ reason }) => reason as unknown);
          },
        ];
      });
      assert.deepEqual(answers, [undefined, undefined]);
      assert.deepEqual(errors.map(isRefusal(/has ended/)), [true, true]);
      await job.hasIn(db, [1, 2]);
    });
  }

  test("fails that call if it is still at work", async () => {
    const { job, answers } = await together(
      (job) => [writes(job, 1), () => void job.write(both, 2).catch(ignore), writes(job, 3)],
      { repeated: 1 },
    );
    assert.ok(answers[1] instanceof RefusedError);
    await job.has([1, 3]);
  });

  test("in the settings does not reach the next call", async () => {
    const tenant = async () => (await inPg.values("SELECT coalesce(current_setting('app.tenant', true), '')"))[0];
    const sets = (name: string) => inPg.query(`SELECT set_config('app.tenant', '${name}', true)`).then(tenant);
    const { answers } = await together(() => [
      () => sets("a"),
      () => sets("b").then(() => Promise.reject(planned)),
      tenant,
    ]);
    assert.deepEqual(answers, ["a", planned, ""]);
  });

  test("as a savepoint is no savepoint of the next call", async () => {
    const { job, answers } = await together(
      (job) => [
        () => inPg.query("SAVEPOINT mine").then(writes(job, 1)),
        () => inPg.query("ROLLBACK TO SAVEPOINT mine"),
      ],
      { repeated: 1 },
    );
    assert.ok(isRefusal(/no savepoint mine/)(answers[1]));
    await job.has([1]);
  });
});

test("after an unknown outcome, each successful call gets it, and only the rejected one runs again", async (t) => {
  const { first, second, options, both: pools } = await site(t);
  second.die();
  const { job, answers, runs } = await together(
    (job) => {
      first.faultOf = () => undefined;
      const loseAnswers = () => {
        first.faultOf = (path) => (path.endsWith("/commit") ? { delivers: true, end: "drop" } : undefined);
      };
      return [
        () => job.write(pools, 1),
        () => job.write(pools, 2).then(() => Promise.reject(planned)),
        () => job.write(pools, 3).then(loseAnswers),
      ];
    },
    { repeated: 1 },
    { ...options, timeout: 5000 }, // The commit must arrive within this time, also on a busy machine.
  );
  const [one, rejected, other] = answers as [UnknownError, unknown, UnknownError];
  assert.ok(one instanceof UnknownError && other instanceof UnknownError && one !== other && one.id === other.id);
  assert.ok(rejected instanceof TimeoutError, "the rejected call has had no time for its run alone");
  assert.deepEqual(runs, [1, 1, 1]);
  assert.equal(await resolve(one.id), true);
  await Promise.all(both.map((db) => db.query(`${job.select} FOR UPDATE`)));
  await job.has([1, 3]);
});

describe("a slow call", () => {
  const locks = "UPDATE acct SET bal = bal WHERE id = 11";

  test("that waits for an earlier caller frees it, and none of its statements commits by itself", async () => {
    let refusal: unknown;
    const { job, answers } = await together(
      (job) => {
        const firstIsBack = Promise.withResolvers<void>();
        return [
          async (runs) => {
            for (const db of both) await db.query(locks);
            await job.write(both, 1);
            if (runs === 2) firstIsBack.resolve();
          },
          async (runs) => {
            await job.write(both, 2);
            await firstIsBack.promise;
            await job.write(both, 3).catch((error: unknown) => (refusal = error));
            return runs;
          },
          writes(job, 4),
        ];
      },
      { batches: 2, repeated: 2 },
      { timeout: 10_000 },
    );
    assert.deepEqual(answers, [undefined, 2, 4]);
    assert.match(String(refusal), /held up its batch/);
    await job.has([1, 2, 3, 4]);
  });

  for (const db of both) {
    test(`inside of a statement in ${db.name} loses the locks of the batch`, async () => {
      const endless = db.name === "pg" ? "SELECT pg_sleep(100)" : "SELECT BENCHMARK(5e8, md5('a'))";
      const { job, answers } = await together(
        (job) => [
          () => db.query(locks).then(() => job.write([db], 1)),
          (runs) => (runs === 1 ? db.query(endless) : job.write([db], 2)),
        ],
        { repeated: 2 },
        { timeout: 15_000 },
      );
      assert.deepEqual(answers, [undefined, undefined]);
      await job.hasIn(db, [1, 2]);
    });
  }
});

describe("a signal", () => {
  /** The call with this index has a signal, which the function of call `by` aborts. */
  const cancelling = (index: number, by: number) => (job: Job) => {
    const controller = new AbortController();
    return [0, 1, 2].map((at): [Work, Options] => [
      async () => {
        await job.write(both, at);
        if (at === by) controller.abort(planned);
        await nextRound();
        return at;
      },
      at === index ? { signal: controller.signal } : {},
    ]);
  };

  test("takes a call out before its turn", async () => {
    const { job, answers, runs } = await together(cancelling(1, 0), { calls: 2 });
    assert.deepEqual([answers, runs[1]], [[0, planned, 2], 0]);
    await job.has([0, 2]);
  });

  test("fails a running call, and no other one", async () => {
    const { job, answers } = await together(cancelling(1, 1));
    assert.deepEqual(answers, [0, planned, 2]);
    await job.has([0, 2]);
  });

  test("does nothing after the call's turn, also if that call has begun the batch", async () => {
    const { job, answers } = await together(cancelling(0, 1));
    assert.deepEqual(answers, [0, 1, 2]);
    await job.has([0, 1, 2]);
  });
});

test("a call whose time passes while it waits does not run", async () => {
  const options = { batch: true, name: "deadline", timeout: 20 };
  let hasRun = false;
  const holder = run(({ signal }) => once(signal, "abort"), options).catch(ignore);
  const late = run(() => (hasRun = true), options);
  for (const end = performance.now() + options.timeout; performance.now() <= end; );
  await assert.rejects(late, TimeoutError);
  await holder;
  assert.equal(hasRun, false);
});

describe("a call runs alone", () => {
  test("if it reads the id, also if it hides the refusal", async () => {
    const readsId: (job: Job) => Work = (job) => async (_, attempt) => {
      await job.write(both, 2);
      return Promise.try(() => attempt.id).catch(() => "hidden");
    };
    const { job, answers } = await together((job) => [writes(job, 1), readsId(job), writes(job, 3)], { repeated: 1 });
    assert.equal(await resolve(answers[1] as string), true);
    await job.has([1, 2, 3]);
  });

  test("without a second run if it is the first one", async () => {
    const { answers, runs } = await together((job) => [(_, { id }) => writes(job, 1)().then(() => id), ignore], {
      batches: 2,
    });
    assert.deepEqual([await resolve(answers[0] as string), runs], [true, [1, 1]]);
  });

  test("before its work in alone() begins", async () => {
    const { job, answers } = await together(
      (job) => [writes(job, 1), () => alone(writes(job, 2)).then(rejects(job, 3))],
      { repeated: 1 },
    );
    assert.deepEqual(answers, [1, planned]);
    await job.has([1, 2]);
  });

  test("before its call of a service leaves, and the service's run is no batch", async (t) => {
    const [middleware, served] = [join(), [] as string[]];
    const url = await listen(t, (request, response) =>
      middleware(request, response, async () => {
        served.push(request.url!);
        await run(() => inMy.query(`INSERT INTO work (job, step) VALUES ('${request.url!.slice(1)}', 2)`), {
          batch: true,
        });
        response.end();
      }),
    );
    const call = fetchFor([url]);
    const { job } = await together(
      (job) => [() => job.write([inPg]), () => call(`${url}/${job.id}`, { method: "POST" })],
      { repeated: 1 },
    );
    assert.equal(served.filter((path) => path === `/${job.id}`).length, 1);
    await job.has([1], [2]);
  });

  test("with the option recorded, and while another transaction waits for it", async () => {
    const [job, before] = [new Job(), batchCounts()];
    await alone(() => run(writes(job, 1), { batch: true, recorded: true }));
    await alone(() => run(() => alone(() => run(writes(job, 2), { batch: true }))));
    assert.deepEqual(batchCounts(), before);
    await job.has([1, 2]);
  });
});
