// SPDX-License-Identifier: Apache-2.0
// The hooks of Sequelize and TypeORM, and their entities in a function that runs again.
import assert from "node:assert/strict";
import { describe, test } from "node:test";

import pg from "pg";
import { DataTypes, type Model, Sequelize } from "sequelize";
import { joining, run } from "txcoord";
import { DataSource, type EntitySubscriberInterface, EntitySchema } from "typeorm";

import { closedAtTheEnd, ignore, isPlanned, isRefusal, Job, mySettings, pgSettings, planned, twice } from "./bank.ts";

describe("TypeORM", async () => {
  const Work = new EntitySchema<{ id: number; job: string; step: number }>({
    name: "work",
    columns: { id: { type: "int", primary: true, generated: true }, job: { type: "varchar" }, step: { type: "int" } },
  });
  const [inPg, inMy] = [pgSettings, mySettings].map((one) => ({ ...one, username: "app", entities: [Work] }));
  const sources = {
    "a joining module": () => new DataSource({ ...inPg, type: "postgres", driver: joining("bank_pg", pg) }),
    PostgreSQL: () => joining("bank_pg", new DataSource({ ...inPg, type: "postgres" })),
    MariaDB: () => joining("bank_my", new DataSource({ ...inMy, type: "mariadb" })),
  };

  for (const [name, newSource] of Object.entries(sources)) {
    test(`tells its subscribers the real outcome, with ${name}`, async (t) => {
      const source = await newSource().initialize();
      t.after(() => source.destroy());
      const [job, events] = [new Job(), [] as string[]];
      const subscriber: EntitySubscriberInterface = {
        async afterTransactionCommit({ manager }) {
          events.push(`commit ${await manager.countBy(Work, { job: job.id })}`);
        },
        afterTransactionRollback: () => void events.push("rollback"),
      };
      source.subscribers.push(subscriber);

      const saves = async () => {
        await source.manager.save(Work, { job: job.id, step: 1 });
        events.push("saved");
      };
      await assert.rejects(
        run(() => saves().then(() => Promise.reject(planned))),
        isPlanned,
      );
      await run(saves);
      await saves();
      assert.deepEqual(events, ["saved", "rollback", "saved", "commit 1", "commit 2", "saved"]);
    });
  }

  test("refuses an older entity in a second try", async (t) => {
    const source = await sources.PostgreSQL().initialize();
    t.after(() => source.destroy());
    const [job, works] = [new Job(), source.getRepository(Work)];
    const query = (sql: string) => source.query(sql);
    const fresh = { job: job.id, step: 100 };
    await twice(query, () => works.save(fresh));

    const debit = (row: { step: number }) => works.save(Object.assign(row, { step: row.step - 5 }));
    const older = await works.findOneByOrFail({ job: job.id });
    await assert.rejects(
      twice(query, () => debit(older)),
      isRefusal(/load the entity inside/),
    );
    await twice(query, async () => debit(await works.findOneByOrFail({ job: job.id })));
    await job.has([95], []);
    assert.throws(() => joining("other", source), TypeError);
  });
});

describe("Sequelize", () => {
  const settings = { ...pgSettings, username: "app", dialect: "postgres", logging: false } as const;
  const orm = joining("bank_pg", new Sequelize(settings));
  closedAtTheEnd({ end: () => orm.close() });
  const columns = { job: DataTypes.STRING, step: DataTypes.INTEGER, notes: DataTypes.VIRTUAL };
  type Row = Model & { step: number; notes: string[] };
  const Work = orm.define<Row>("work", columns, { tableName: "work", timestamps: false });
  const query = (sql: string) => orm.query(sql);

  test("runs afterCommit only after the real commit", async () => {
    const [job, mails] = [new Job(), [] as unknown[]];
    const order = (step: number, parent = {}) =>
      orm.transaction(parent, async (transaction) => {
        await Work.create({ job: job.id, step }, { transaction });
        transaction.afterCommit(async () => void mails.push([step, (await job.steps())[0]]));
      });

    await assert.rejects(
      run(() => order(1).then(() => Promise.reject(planned))),
      isPlanned,
    );
    await twice(query, async () => {
      await order(2);
      const fails = (transaction: object) => order(3, { transaction }).then(() => Promise.reject(planned));
      await orm.transaction(fails).catch(ignore);
    });
    await order(4);
    assert.deepEqual(mails, [
      [2, [2]],
      [4, [2, 4]],
    ]);
  });

  test("gives each try an older instance as the first one has found it", async () => {
    const job = new Job();
    const row = Work.build({ job: job.id, step: 100 });
    await twice(query, () => row.save());
    await job.has([100], []);
    await twice(query, () => ((row.step -= 5), row.save()));
    await job.has([95], []);
    await twice(query, () => row.update({ step: 7 }));
    await job.has([7], []);
  });

  test("refuses a second try after a change inside of an older instance's value", async () => {
    const row = await Work.create({ job: new Job().id, step: 1, notes: [] });
    const notes = async () => (row.notes.push("note"), row.changed("notes", true));
    await assert.rejects(twice(query, notes), isRefusal(/load the instance inside/));
  });
});
