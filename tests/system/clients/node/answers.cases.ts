// SPDX-License-Identifier: Apache-2.0
// No answer of run() contradicts the databases, whatever a program does.
//
// Each random program has several tasks that run at the same time, on the pools or on connections of their own.  They
// insert rows, use transactions and savepoints, run statements that fail, lose sessions, and ignore every error.
import assert from "node:assert/strict";
import { test } from "node:test";

import { alone, MixedError, run, TxcoordError, UnknownError } from "txcoord";

import { type Database, endSession, ignore, Job, newPools, planned, type Session } from "./bank.ts";

const WEIGHTS = { write: 24, local: 8, fail: 2, lose: 1, stray: 1, reset: 1 };
const STRAYS = ["COMMIT", "ROLLBACK", "COMMIT AND CHAIN", "ROLLBACK AND CHAIN", "BEGIN", "SELECT 1; COMMIT"];

type Step =
  | { action: "write"; row: number }
  | { action: "fail" | "lose" }
  | { action: "stray" | "reset"; sql: string }
  | { action: "local"; steps: Step[]; commits: boolean };

class Dice {
  #state = Number(BigInt(process.env.SEED ?? 1) % 2147483646n) + 1;
  #rows = 0;

  below(limit: number): number {
    this.#state = (this.#state * 48271) % 2147483647;
    return this.#state % limit;
  }

  steps(depth = 0): Step[] {
    const actions = Object.entries(WEIGHTS).flatMap(([name, weight]) => Array<string>(weight).fill(name));
    return Array.from({ length: 1 + this.below(3) }, (): Step => {
      const action = actions[this.below(actions.length)];
      if (action === "local" && depth < 2)
        return { action, steps: this.steps(depth + 1), commits: this.below(2) === 0 };
      if (action === "stray" && depth === 0) return { action, sql: STRAYS[this.below(STRAYS.length)]! };
      if (action === "reset") return { action, sql: "CLOSE ALL" };
      return action === "fail" || (action === "lose" && depth === 0)
        ? { action }
        : { action: "write", row: ++this.#rows };
    });
  }
}

/** Returns the rows that the program takes for its work. */
async function play(job: Job, db: Database, steps: Step[], session?: Session): Promise<number[]> {
  const succeeds = (sql: string, on: Pick<Session, "query"> = session ?? db) =>
    on.query(sql).then(
      (result) => sql !== "COMMIT" || (result as { command?: string }).command !== "ROLLBACK",
      () => false,
    );
  const rows = [];
  for (const step of steps) {
    if (step.action === "write") {
      if (await succeeds(job.insert(step.row))) rows.push(step.row);
    } else if (step.action === "local") {
      const own = session ?? (await db.connect().catch(ignore));
      if (!own || !(await succeeds(session ? "SAVEPOINT s" : "BEGIN", own))) continue;
      const inner = await play(job, db, step.steps, own);
      const [commit, rollback] = session ? ["RELEASE SAVEPOINT s", "ROLLBACK TO SAVEPOINT s"] : ["COMMIT", "ROLLBACK"];
      if (step.commits && (await succeeds(commit, own))) rows.push(...inner);
      else await succeeds(rollback, own);
      if (!session) own.release();
    } else if (step.action === "lose") {
      await endSession(db).catch(ignore);
    } else {
      await succeeds("sql" in step ? step.sql : "SELECT * FROM absent");
    }
  }
  return rows;
}

async function search(databases: readonly Database[], rounds: number): Promise<void> {
  const dice = new Dice();
  const ends = new Set<string>();
  for (let round = 0; round < rounds; round++) {
    const job = new Job();
    const tasks = Array.from({ length: 1 + dice.below(4) }, () => ({ db: dice.below(2), steps: dice.steps() }));
    const commits = dice.below(4) > 0;
    let work: number[] | undefined;

    const error: unknown = await run(async () => {
      if (work) throw planned; // After a retryable error, nothing of the first try may stay.
      work = (await Promise.all(tasks.map(({ db, steps }) => play(job, databases[db]!, steps)))).flat();
      if (!commits) throw planned;
    }).catch((failure) => failure);

    const program = JSON.stringify({ tasks, commits, error: String(error) });
    const stayed = new Set((await job.steps()).flat());
    assert.ok(!(error instanceof UnknownError || error instanceof MixedError), `an operator is needed: ${program}`);
    assert.deepEqual(stayed, new Set(error ? [] : work), `the answer is false: ${program}`);
    if (commits && !/fail|lose|stray/.test(JSON.stringify(tasks)))
      assert.ok(!error, `healthy work has failed: ${program}`);
    ends.add(error instanceof TxcoordError ? "refused" : error ? "rolled back" : "committed");
  }
  assert.equal(ends.size, 3);
}

test("no answer contradicts the databases", () => search(newPools().both, Number(process.env.ROUNDS || 120)));

test("control: the search finds a pool that commits by itself", async () => {
  const [inPg, inMy] = newPools().both;
  const leaking = {
    ...inMy,
    query: (sql: string) => (sql.startsWith("INSERT") ? alone(() => inMy.query(sql)) : inMy.query(sql)),
  };
  await assert.rejects(search([inPg, leaking], 120), /the answer is false/);
});
