// SPDX-License-Identifier: Apache-2.0
// What is special about Prisma.  orms.cases.ts has what all ORMs must do.
import assert from "node:assert/strict";
import { describe, test } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";

import { PrismaMariaDb } from "@prisma/adapter-mariadb";
import { PrismaPg } from "@prisma/adapter-pg";
import { PrismaClient as PrismaOfMy } from "bank_my/client.ts";
import { PrismaClient } from "bank_pg/client.ts";
import mariadb from "mariadb";
import pg from "pg";
import { afterRollback, bind, joining, run } from "txcoord";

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
  twice,
} from "./bank.ts";
import { newPrisma } from "./orms.ts";

const { query } = newPools().both[0];
const outside = bind(<T>(work: () => PromiseLike<T>) => work());

for (const db of ["pg", "my"] as const) {
  describe(db, () => {
    const prisma = joining(`bank_${db}`, newPrisma(db));
    closedAtTheEnd({ end: () => prisma.$disconnect() });
    const has = (job: Job, steps: number[]) => (db === "pg" ? job.has(steps, []) : job.has([], steps));
    const newRow = (job: Job, step = 0) => prisma.work.create({ data: { job: job.id, step } });

    test("a list of writes stays in its run, although a read outside of it starts in the same tick", async () => {
      const job = new Job();
      const { id } = await newRow(job, 100);
      const debit = async () => {
        const read = outside(() => prisma.work.findUnique({ where: { id } }));
        await prisma.$transaction([prisma.work.update({ where: { id }, data: { step: { decrement: 5 } } })]);
        assert.equal((await read)!.step, 100);
        throw planned;
      };
      await assert.rejects(run(debit), isPlanned);
      await has(job, [100]);
    });

    test("each of two runs reads its own write in the same tick", async () => {
      const [job, bothHaveWritten] = [new Job(), Promise.withResolvers<void>()];
      let writers = 0;
      const work = async (step: number) => {
        const { id } = await newRow(job, step);
        if (++writers === 2) bothHaveWritten.resolve();
        await bothHaveWritten.promise;
        return (await prisma.work.findUnique({ where: { id } }))?.step;
      };
      assert.deepEqual(await Promise.all([1, 2].map((step) => run(() => work(step)))), [1, 2]);
    });

    test("a deadlock gets another try, and a duplicate key keeps its code", async () => {
      const job = new Job();
      const rows = [await newRow(job), await newRow(job)];
      const locked = [Promise.withResolvers<void>(), Promise.withResolvers<void>()];
      const add = (at: number) => prisma.work.update({ where: { id: rows[at]!.id }, data: { step: { increment: 1 } } });
      const work = async (me: number) => {
        await add(me);
        locked[me]!.resolve();
        await locked[1 - me]!.promise;
        await add(1 - me);
      };
      await Promise.all([0, 1].map((me) => run(() => work(me))));
      await has(job, [2, 2]);
      await assert.rejects(
        run(() => prisma.work.create({ data: rows[0]! })),
        { code: "P2002" },
      );
    });

    test("each try sends a lazy call again that was made before the run", async () => {
      const job = new Job();
      const extended = prisma.$extends({ query: { $allOperations: ({ args, query }) => query(args) } });
      const calls = [
        newRow(job, 1),
        prisma.$executeRawUnsafe(job.insert(2)),
        extended.work.create({ data: { job: job.id, step: 3 } }),
      ];
      const inPg = db === "pg" ? (sql: string) => prisma.$executeRawUnsafe(sql) : query;
      await run(() => Promise.all(calls).then(() => Promise.reject(planned))).catch(ignore);
      await twice(inPg, () => Promise.all([...calls, ...calls]));
      await run(() => Promise.all(calls));
      await Promise.all(calls);
      await has(job, [1, 2, 3]);
    });

    test("a failed call, which has a transaction of its own, keeps the hook of other work", async () => {
      const [job, events] = [new Job(), [] as string[]];
      const data = await newRow(job);
      await run(async () => {
        let isOver = false;
        const failed = prisma.$transaction([newRow(job, 1), prisma.work.create({ data })]).catch(() => (isOver = true));
        for (; !isOver; await sleep(1)) afterRollback(() => events.push("rollback"));
        await failed;
      });
      assert.deepEqual(events, []);
    });

    test("an extended client takes part, also after a reconnection", async () => {
      const job = new Job();
      const extended = prisma.$extends({ query: { $allOperations: ({ args, query }) => query(args) } });
      assert.equal(joining(`bank_${db}`, extended), extended);
      await prisma.$disconnect();
      const work = () => extended.work.create({ data: { job: job.id, step: 1 } }).then(() => Promise.reject(planned));
      await assert.rejects(run(work), isPlanned);
      await has(job, []);
    });

    test("a call that nobody awaits, and a transaction from outside, are refused", async () => {
      const job = new Job();
      await assert.rejects(
        run(() => void newRow(job).catch(ignore)),
        isRefusal(/await it/),
      );
      await assert.rejects(
        prisma.$transaction((older) => run(() => older.work.create({ data: { job: job.id, step: 1 } }))),
        /taken outside of the transaction/,
      );
      await has(job, []);
    });

    test("a client that has connected before it joins, and one that has not joined, cannot write", async (t) => {
      const [job, late, stranger] = [new Job(), newPrisma(db), newPrisma(db)];
      t.after(() => Promise.all([late.$disconnect(), stranger.$disconnect()]));
      await late.$connect();
      joining(`bank_${db}`, late);
      const write = (client: PrismaClient) => run(() => client.work.create({ data: { job: job.id, step: 1 } }));
      await assert.rejects(write(late), /had connected before it joined/);
      await assert.rejects(write(stranger), /not through its joining pool/);
      await has(job, []);
    });
  });
}

test("a client on a joining pool is refused until it joins itself", async () => {
  const pgPool = closedAtTheEnd(joining("bank_pg", new pg.Pool(pgSettings)));
  const myPool = closedAtTheEnd(joining("bank_my", mariadb.createPool(mySettings)));
  const newClients = () =>
    [
      new PrismaClient({ adapter: new PrismaPg(pgPool) }),
      new PrismaOfMy({ adapter: new PrismaMariaDb(myPool as never) }) as unknown as PrismaClient,
    ] as const;
  for (const bare of newClients()) await assert.rejects(bare.work.count(), /pass the client to joining/);

  const [job, [inPg, inMy]] = [new Job(), newClients()];
  const clients = [joining("bank_pg", inPg), joining("bank_my", inMy)];
  await run(async () => {
    for (const client of clients) await client.work.create({ data: { job: job.id, step: 1 } });
    await pgPool.query(job.insert(2));
    await myPool.query(job.insert(2));
  });
  await job.has([1, 2]);
});

test("a pool that a client already uses, and another adapter, cannot join", async () => {
  const pool = closedAtTheEnd(new pg.Pool(pgSettings));
  await new PrismaClient({ adapter: new PrismaPg(pool) }).$connect();
  assert.throws(() => joining("bank_pg", pool), /pass the client to joining/);

  const adapter = Object.assign(new PrismaPg(pool), { adapterName: "@prisma/adapter-neon" });
  assert.throws(() => joining("bank_pg", new PrismaClient({ adapter })), /can join only with/);
});
