// SPDX-License-Identifier: Apache-2.0
// The ORMs and query builders, without faults of the servers.
import assert from "node:assert/strict";
import { EventEmitter } from "node:events";
import { describe, test } from "node:test";

import knex from "knex";
import { DataTypes, Sequelize } from "sequelize";
import { afterCommit, afterRollback, alone, joining, run } from "txcoord";

import {
  admin,
  closedAtTheEnd,
  ignore,
  isPlanned,
  isRefusal,
  Job,
  newPools,
  pgSettings,
  planned,
  until,
} from "./bank.ts";
import { ORMS, type Writer } from "./orms.ts";
import { together } from "./together.ts";

for (const [name, open] of Object.entries(ORMS)) {
  describe(name, async () => {
    const stores = [closedAtTheEnd(await open("pg")), closedAtTheEnd(await open("my"))];
    const inBoth = (work: (store: Writer) => Promise<unknown>) => Promise.all(stores.map(work));

    test("commits and rolls back with the run, from its first statement on", async () => {
      const rows = new Job();
      const job = rows.id;
      const work = (step: number) =>
        inBoth(async (store) => {
          await store.insert({ job, step });
          await store.transaction((inner) => inner.insert({ job, step: step + 1 }));
        });
      await assert.rejects(
        run(() => work(1).then(() => Promise.reject(planned))),
        isPlanned,
      );
      await run(() => work(3));
      await work(5);
      await rows.has([3, 4, 5, 6]);
    });

    test("keeps concurrent and nested transactions apart", async () => {
      const job = new Job();
      await run(() =>
        inBoth((store) =>
          Promise.allSettled(
            [1, 2, 3, 4].map((step) =>
              store.transaction(async (inner) => {
                await inner.insert({ job: job.id, step });
                if (name !== "kysely") {
                  // Kysely has no nested transactions.
                  await inner
                    .transaction((nested) =>
                      nested.insert({ job: job.id, step: 9 }).then(() => Promise.reject(planned)),
                    )
                    .catch(ignore);
                }
                if (step % 2) throw planned;
              }),
            ),
          ),
        ),
      );
      await job.has([2, 4]);
    });

    test("a rollback beside other work takes only its own hooks along, or the run is refused", async () => {
      const [job, events] = [new Job(), [] as string[]];
      const watch = (what: string) => {
        afterCommit(() => events.push(`commit ${what}`));
        afterRollback(() => events.push(`rollback ${what}`));
      };
      const work = () => {
        const [begun, watched] = [Promise.withResolvers<void>(), Promise.withResolvers<void>()];
        const fails = async (inner: Writer) => {
          await inner.insert({ job: job.id, step: 1 });
          watch("pg");
          begun.resolve();
          await watched.promise;
          throw planned;
        };
        const succeeds = async (inner: Writer) => {
          await begun.promise;
          await inner.insert({ job: job.id, step: 2 });
          watch("my");
          watched.resolve();
        };
        return Promise.allSettled([stores[0]!.transaction(fails), stores[1]!.transaction(succeeds)]);
      };
      if (["prisma", "mikroOrm", "sequelize", "typeorm"].includes(name)) {
        await run(work);
        assert.deepEqual(events, ["rollback pg", "commit my"]);
        await job.has([], [2]);
      } else {
        await assert.rejects(run(work), isRefusal(/one after the other/));
        assert.deepEqual(events, ["rollback pg", "rollback my"]);
        await job.has([]);
      }
    });

    test("a rollback takes the hooks of its function along, also from a listener and another database", async () => {
      const [job, events, emitter] = [new Job(), [] as string[], new EventEmitter()];
      await run(async () => {
        emitter.on("saved", (what: string) => {
          afterCommit(() => events.push(`commit ${what}`));
          afterRollback(() => events.push(`rollback ${what}`));
        });
        await inBoth((store) => store.insert({ job: job.id, step: 1 }));
        const fails = async () => {
          await stores[1]!.transaction(async () => emitter.emit("saved", "inside"));
          throw planned;
        };
        await stores[0]!.transaction(fails).catch(ignore);
        emitter.emit("saved", "outside");
      });
      assert.deepEqual(events, ["rollback inside", "commit outside"]);
    });

    test("shares a batch, in which a rejected call and a rolled-back transaction leave nothing", async () => {
      const plan = ({ id: job }: Job) =>
        [1, 2, 3].map((step) => async () => {
          await inBoth(async (store) => {
            await store.transaction((inner) => inner.insert({ job, step }));
            const fails = (inner: Writer) => inner.insert({ job, step: 9 }).then(() => Promise.reject(planned));
            await store.transaction(fails).catch(ignore);
          });
          if (step === 2) throw planned;
        });
      const { job, answers } = await together(plan, {}, { isolation: "read committed" });
      assert.deepEqual(answers, [undefined, planned, undefined]);
      await job.has([1, 3]);
    });

    test("runs a query that is only returned in the right scope", async () => {
      const job = new Job();
      await assert.rejects(
        run(async () => {
          await alone(() => stores[0]!.insert({ job: job.id, step: 1 }));
          throw planned;
        }),
        isPlanned,
      );
      await assert.rejects(run(() => stores[0]!.insert({ job: job.id, step: 2 }), { readOnly: true }));
      await job.has([1], []);
    });

    test("serves more runs than connections on one busy row", async () => {
      const job = new Job();
      await Promise.all(
        Array.from({ length: 24 }, (_, step) =>
          run(async () => {
            for (const store of stores) await store.raw("UPDATE acct SET bal = bal + 1 WHERE id = 6");
            await inBoth((store) => store.insert({ job: job.id, step }));
          }),
        ),
      );
      await job.has([...Array(24).keys()]);
    });

    test("tries again after a deadlock in its own transaction", async () => {
      const job = new Job();
      const locked = [Promise.withResolvers<void>(), Promise.withResolvers<void>()];
      await Promise.all(
        [0, 1].map((me) =>
          run(() =>
            stores[1]!.transaction(async (inner) => {
              await inner.insert({ job: job.id, step: me });
              await inner.raw(`UPDATE acct SET bal = bal + 1 WHERE id = ${7 + me}`);
              locked[me]!.resolve();
              await locked[1 - me]!.promise;
              await inner.raw(`UPDATE acct SET bal = bal - 1 WHERE id = ${8 - me}`);
            }),
          ),
        ),
      );
      await job.has([], [0, 1]);
    });
  });
}

test("Knex's executionPromise, which would report a commit too early, is refused in a run", async (t) => {
  const itself = joining("bank_pg", knex({ client: "pg", connection: pgSettings }));
  t.after(() => itself.destroy());
  for (const orm of [itself, knex({ client: "pg", connectionPool: newPools().pgPool })]) {
    let mails = 0;
    const work = () => orm.transaction(async (inner) => void inner.executionPromise.then(() => mails++, ignore));
    await assert.rejects(run(work), isRefusal(/afterCommit/));
    await work();
    assert.equal(mails, 1);
  }
});

test("Sequelize's findOrCreate works in PostgreSQL, also if another transaction creates the row first", async (t) => {
  const settings = { ...pgSettings, username: "app", dialect: "postgres", logging: false } as const;
  const orm = joining("bank_pg", new Sequelize(settings));
  t.after(() => orm.close());
  const columns = { job: DataTypes.STRING, step: DataTypes.INTEGER };
  const model = orm.define("work", columns, { tableName: "work", timestamps: false });
  const inMy = newPools().both[1];
  const job = new Job();
  const findOrCreate = async (id: number) => {
    await job.write([inMy], -id);
    return (await model.findOrCreate({ where: { id }, defaults: { job: job.id, step: -id } }))[1];
  };
  assert.equal(await run(() => findOrCreate(-1)), true);

  let second: Promise<boolean> | undefined;
  await run(async () => {
    await findOrCreate(-2);
    second = alone(() => run(() => findOrCreate(-2)));
    await until("it waits", async () => (await admin.pg.values("SELECT 1 FROM pg_locks WHERE NOT granted")).length > 0);
  });
  assert.equal(await second, false);
  await job.has([1, 2], [1, 2, 2]);
});
