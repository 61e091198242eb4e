// SPDX-License-Identifier: Apache-2.0
// What is special about MikroORM.  orms.cases.ts has what all ORMs must do.
import assert from "node:assert/strict";
import { describe, test } from "node:test";

import { type Collection, EntitySchema, RequestContext } from "@mikro-orm/core";
import { joining, run } from "txcoord";

import { closedAtTheEnd, ignore, isPlanned, isRefusal, Job, newPools, planned, twice } from "./bank.ts";
import { newMikroOrm, Work } from "./orms.ts";
import { together } from "./together.ts";

const { query } = newPools().both[0];

interface Tree {
  id: number;
  job: string;
  parent?: Tree;
  children: Collection<Tree>;
}

const tree: EntitySchema<Tree> = new EntitySchema<Tree>({
  name: "Tree",
  tableName: "work",
  properties: {
    id: { type: "number", primary: true },
    job: { type: "string" },
    parent: { kind: "m:1", entity: () => tree, fieldName: "step", nullable: true },
    children: { kind: "1:m", entity: () => tree, mappedBy: "parent", orphanRemoval: true },
  },
});

for (const db of ["pg", "my"] as const) {
  describe(db, async () => {
    const events: string[] = [];
    const subscriber = {
      afterTransactionCommit: () => void events.push("commit"),
      afterTransactionRollback: () => void events.push("rollback"),
    };
    const orm = joining(`bank_${db}`, await newMikroOrm(db, { subscribers: [subscriber] }));
    closedAtTheEnd({ end: () => orm.close() });
    const { em } = orm;
    const has = (job: Job, steps: number[]) => (db === "pg" ? job.has(steps, []) : job.has([], steps));
    const newAccount = (job: Job, step = 100) => em.fork().insert(Work, { job: job.id, step });
    const inRequest = <T>(work: () => Promise<T>) => RequestContext.create(em, work);

    /** In PostgreSQL, the conflict comes through MikroORM, whose errors have no cause. */
    const repeated = (work: () => Promise<unknown>) => twice(db === "pg" ? (sql) => em.execute(sql) : query, work);

    test("each try has a fresh unit of work, also in a request", async () => {
      const job = new Job();
      const id = await newAccount(job);
      const debit = async () => {
        (await em.findOneOrFail(Work, id)).step -= 5;
        await em.flush();
      };
      await repeated(debit);
      await inRequest(() => repeated(debit));
      await has(job, [90]);
    });

    test("a transfer that meets a deadlock takes its amount once", async () => {
      const job = new Job();
      const ids = [await newAccount(job), await newAccount(job)];
      const locked = [Promise.withResolvers<void>(), Promise.withResolvers<void>()];
      const add = async (at: number, amount: number) => {
        (await em.findOneOrFail(Work, ids[at]!)).step += amount;
        await em.flush();
      };
      const transfer = async (me: number) => {
        await add(me, me ? -1 : -5);
        locked[me]!.resolve();
        await locked[1 - me]!.promise;
        await add(1 - me, me ? 1 : 5);
      };
      const options = { isolation: db === "pg" ? "repeatable read" : "serializable" } as const;
      await Promise.all([0, 1].map((me) => inRequest(() => run(() => transfer(me), options))));
      await has(job, [96, 104]);
    });

    test("run flushes the changes of its own manager, and in a batch those of each successful call", async () => {
      const { job, answers } = await together(
        ({ id }) =>
          [1, 2, 3].map((step) => () => {
            em.create(Work, { job: id, step });
            if (step === 2) throw planned;
          }),
      );
      assert.deepEqual(answers, [undefined, planned, undefined]);
      await has(job, [1, 3]);
    });

    test("the request's manager goes on with what a run has committed", async () => {
      const job = new Job();
      const [changed, removed] = [await newAccount(job), await newAccount(job)];
      await inRequest(async () => {
        const [older] = await em.find(Work, [changed, removed], { orderBy: { id: "asc" } });
        const debit = async () => void ((await em.findOneOrFail(Work, changed)).step -= 5);
        await assert.rejects(
          run(() => debit().then(() => Promise.reject(planned))),
          isPlanned,
        );
        const created = await run(async () => {
          await debit();
          em.remove(await em.findOneOrFail(Work, removed));
          return em.create(Work, { job: job.id, step: 1 });
        });
        assert.equal(await em.findOne(Work, changed), older);
        assert.equal(await em.findOne(Work, removed), null);
        older!.step -= 10;
        created.step++;
        await em.flush();
      });
      await has(job, [2, 85]);
    });

    test("the request's manager finds nothing to flush after runs that load and change its relations", async (t) => {
      const trees = joining(`bank_${db}`, await newMikroOrm(db, { entities: [tree], contextName: `tree ${db}` }));
      t.after(() => trees.close());
      const [job, { em }] = [new Job(), trees];
      await RequestContext.create(em, async () => {
        const root = await run(() => em.create(tree, { job: job.id, children: [{ job: "" }, { job: "" }] }));
        await run(async () => {
          const parent = await em.findOneOrFail(tree, root.id, { populate: ["children"] });
          parent.children[0]!.job = "moved";
          em.remove(parent.children[1]!);
          em.create(tree, { job: job.id, parent });
        });
        await run(() => em.find(tree, { job: job.id }));
        await em.flush();
        assert.equal(root.children[0]!.job, "moved");
        assert.equal(await em.count(tree, { parent: root }), 2);

        const changes = [
          () => root.children.add(em.create(tree, { job: job.id }, { persist: false })),
          () => root.children.remove(root.children[0]!),
        ];
        for (const change of changes) {
          change();
          await assert.rejects(run(ignore), isRefusal(/not flushed/));
          await em.flush();
          await run(ignore);
        }
      });
    });

    test("an older manager or entity cannot write", async () => {
      const job = new Job();
      const id = await newAccount(job);
      const withOlder = async (work: (older: typeof em, account: Work) => unknown, reason: RegExp) => {
        const older = em.fork();
        const account = await older.findOneOrFail(Work, id);
        await assert.rejects(
          run(() => ((account.step -= 5), work(older, account))),
          isRefusal(reason),
        );
      };
      await withOlder((older) => older.flush(), /older than this try/);
      await withOlder((older) => older.transactional(ignore), /older than this try/);
      await withOlder((_, account) => em.persist(account).flush(), /older than this try/);
      await withOlder((older, account) => older.persist(account), /not flushed/);

      const fresh = Object.assign(new Work(), { job: job.id });
      await assert.rejects(
        repeated(() => em.persist(fresh).flush()),
        isRefusal(/older than this try/),
      );
      await has(job, [100]);
    });

    test("a change that would be flushed after the run is refused", async () => {
      const job = new Job();
      const id = await newAccount(job);
      await inRequest(async () => {
        const account = await em.findOneOrFail(Work, id);
        await run(() => em.persist(account).flush());
        await assert.rejects(
          run(() => (account.step -= 5)),
          isRefusal(/not flushed/),
        );
      });
      await assert.rejects(
        run(async () => ((await em.fork().findOneOrFail(Work, id)).step -= 5)),
        isRefusal(/not flushed/),
      );
      await has(job, [100]);
    });

    test("run does not flush the changes of a transaction that has rolled back", async () => {
      const job = new Job();
      const id = await newAccount(job);
      const work = async (clears: boolean) => {
        const account = await em.findOneOrFail(Work, id);
        await em.transactional(() => ((account.step -= 5), Promise.reject(planned))).catch(ignore);
        if (clears) em.clear();
      };
      await assert.rejects(
        run(() => work(false)),
        isRefusal(/not flushed/),
      );
      await run(() => work(true));
      await has(job, [100]);
    });

    test("subscribers learn the real outcome", async () => {
      const job = new Job();
      const saves = async () => {
        await em.transactional((inner) => void inner.create(Work, { job: job.id, step: 1 }));
        events.push("saved");
      };
      events.length = 0;
      await assert.rejects(
        run(() => saves().then(() => Promise.reject(planned))),
        isPlanned,
      );
      await repeated(saves);
      assert.deepEqual(events, ["saved", "rollback", "saved", "saved", "commit"]);
    });

    test("an instance joins also if it is connected, and after a reconnection", async (t) => {
      const [job, late] = [new Job(), await newMikroOrm(db)];
      t.after(() => late.close());
      await late.em.fork().count(Work);
      joining(`bank_${db}`, late);
      const work = () => late.em.insert(Work, { job: job.id, step: 1 }).then(() => Promise.reject(planned));
      await assert.rejects(run(work), isPlanned);
      await late.reconnect();
      await assert.rejects(run(work), isPlanned);
      await has(job, []);
    });
  });
}

test("replicas and a foreign dialect are refused at the start", async () => {
  const withReplica = await newMikroOrm("pg", { replicas: [{ name: "standby" }] });
  assert.throws(() => joining("bank_pg", withReplica), /replicas/);
  const withDialect = await newMikroOrm("pg", { driverOptions: () => ({}) });
  assert.throws(() => joining("bank_pg", withDialect), /its own pool/);
});
