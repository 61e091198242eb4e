// SPDX-License-Identifier: Apache-2.0
// Code that runs after the commit or the rollback.
import assert from "node:assert/strict";
import { AsyncLocalStorage } from "node:async_hooks";
import { once } from "node:events";
import { describe, test, type TestContext } from "node:test";

import { afterCommit, afterRollback, bind, fetchFor, join, run, TimeoutError, UnknownError } from "txcoord";

import { CONFLICT, ignore, isPlanned, isRefusal, Job, listen, newPools, planned, until } from "./bank.ts";
import { onceAt, site } from "./relay.ts";
import { together } from "./together.ts";

const { both } = newPools();
const [inPg, inMy] = both;

/** Adds both hooks, which write into the list. */
function watch(events: string[], name: unknown): void {
  afterCommit(() => events.push(`commit ${name}`));
  afterRollback(() => events.push(`rollback ${name}`));
}

test("hooks run in their order before run returns, see the rows, and work outside of the transaction", async () => {
  const [job, caller, seen] = [new Job(), new AsyncLocalStorage<string>(), [] as unknown[]];
  await caller.run("caller", () =>
    run(async () => {
      afterCommit(async () => seen.push(await job.steps(), caller.getStore()));
      afterCommit(() => job.write([inPg], 2));
      afterCommit(() => run(() => job.write(both, 3)));
      afterRollback(() => seen.push("rollback"));
      await job.write(both);
    }),
  );
  assert.deepEqual(seen, [[[1], [1]], "caller"]);
  await job.has([1, 2, 3], [1, 3]);
});

test("only the last try runs its hooks", async () => {
  for (const commits of [true, false]) {
    const events: string[] = [];
    let tries = 0;
    await run(async () => {
      watch(events, ++tries);
      if (tries < 3) await inPg.query(CONFLICT);
      if (!commits) throw planned;
    }).catch(ignore);
    assert.deepEqual(events, [commits ? "commit 3" : "rollback 3"]);
  }
});

test("a time-out runs the hooks after the rollback", async () => {
  const events: string[] = [];
  const waits = ({ signal }: { signal: AbortSignal }) => (watch(events, 1), once(signal, "abort"));
  await until("the function has run", async () => {
    await assert.rejects(run(waits, { timeout: 100 }), TimeoutError);
    return events.length > 0;
  });
  assert.deepEqual(events, ["rollback 1"]);
});

test("the error of a hook is a warning, and changes nothing", async () => {
  const [events, warning] = [[] as string[], once(process, "warning")];
  const value = await run(() => {
    afterCommit(() => Promise.reject(planned));
    watch(events, 1);
    return "value";
  });
  assert.deepEqual([value, events], ["value", ["commit 1"]]);
  assert.equal(((await warning)[0] as Error).cause, planned);
});

test("a hook needs a transaction that is at work", async () => {
  assert.throws(() => afterCommit(ignore), isRefusal(/needs a transaction/));
  assert.throws(await run(() => bind(() => afterCommit(ignore))), isRefusal(/has ended/));
  await assert.rejects(
    run(() => afterRollback("text" as never)),
    TypeError,
  );
});

for (const db of both) {
  test(`a hook shares the fate of the program's transaction or savepoint in ${db.name}`, async () => {
    const events: string[] = [];
    await run(async () => {
      const session = await db.connect();
      for (const sql of ["BEGIN", "SAVEPOINT one", "ROLLBACK TO SAVEPOINT one", "COMMIT", "BEGIN", "ROLLBACK"]) {
        await session.query(sql);
        watch(events, sql);
      }
      session.release();
    });
    assert.deepEqual(events, [
      "commit BEGIN",
      "rollback SAVEPOINT one",
      "commit ROLLBACK TO SAVEPOINT one",
      "commit COMMIT",
      "rollback BEGIN",
      "commit ROLLBACK",
    ]);
  });
}

test("no hook runs after an unknown outcome", async (t) => {
  const { first, second, options, both: pools } = await site(t);
  const events: string[] = [];
  first.faultOf = onceAt(/commit (?!.*"done")/, { delivers: true, end: "die" });
  second.die();
  const work = () => (watch(events, 1), new Job().write(pools));
  await assert.rejects(run(work, { ...options, timeout: 1500 }), UnknownError);
  assert.deepEqual(events, []);
});

test("in a batch, each call runs its own hooks once", async () => {
  for (const isSpoiled of [false, true]) {
    let events: string[] = [];
    await together(
      (job) => {
        events = [];
        return [1, 2, 3].map((step) => async (runs: number) => {
          watch(events, step);
          await job.write(both, step);
          if (step === 2) throw planned;
          if (step === 3 && runs === 1 && isSpoiled) await inPg.query(CONFLICT);
        });
      },
      { repeated: isSpoiled ? 3 : 0 },
    );
    assert.deepEqual(events.sort(), ["commit 1", "commit 3", "rollback 2"]);
  }
});

describe("in a called service", () => {
  /** The service writes, and answers with the status in the path.  Each event has the rows that it has seen. */
  async function serve(t: TestContext, job: Job, events: string[]): Promise<string> {
    const middleware = join();
    return listen(t, (request, response) =>
      middleware(request, response, async () => {
        const [status, step] = request.url!.slice(1).split("/").map(Number);
        afterCommit(async () => events.push(`commit ${step} ${JSON.stringify(await job.steps())}`));
        afterRollback(() => events.push(`rollback ${step}`));
        await job.write([inMy], step);
        response.writeHead(status!).end();
      }),
    );
  }

  for (const commits of [true, false]) {
    test(`hooks wait for the caller's ${commits ? "commit" : "rollback"}`, async (t) => {
      const [job, events] = [new Job(), [] as string[]];
      const url = await serve(t, job, events);
      const ended = run(async () => {
        await fetchFor([url])(`${url}/200/1`, { method: "POST" });
        await job.write([inPg]);
        assert.deepEqual(events, []);
        if (!commits) throw planned;
      });
      await (commits ? ended : assert.rejects(ended, isPlanned));
      await until("a hook has run", () => events.length > 0);
      assert.deepEqual(events, [commits ? "commit 1 [[1],[1]]" : "rollback 1"]);
    });
  }

  test("a failed call, and one whose receipt is lost, roll back although the caller commits", async (t) => {
    const [job, events] = [new Job(), [] as string[]];
    const url = await serve(t, job, events);
    const optional = { method: "POST", headers: { "Txcoord-Optional": "true" } };
    const losing: typeof fetch = (...parameters) => fetch(...parameters).then(() => Promise.reject(planned));
    await run(async () => {
      await fetchFor([url])(`${url}/500/1`, optional);
      await fetchFor([url], losing)(`${url}/200/2`, optional).catch(ignore);
      await job.write([inPg]);
    });
    await until("both hooks have run", () => events.length === 2);
    assert.deepEqual(events, ["rollback 1", "rollback 2"]);
    await job.has([1], []);
  });
});
