// SPDX-License-Identifier: Apache-2.0
// Books numbered orders in both databases through an ORM, until its standard input ends.
//
// usage: node load.ts ORM JOB LOG [batch]
//
// LOG gets a line for each order: its number, and how run() has ended.  Some orders are rejected after their writes.
// LOG.hooks gets a line for each hook that runs.
import { appendFileSync } from "node:fs";

import { afterCommit, afterRollback, batchCounts, MixedError, type Options, run, UnknownError } from "txcoord";

import { ORMS } from "./orms.ts";

const [name, job, log, mode] = process.argv.slice(2) as [string, string, string, string?];
const batch = mode === "batch";
const options: Options = batch ? { batch, isolation: "read committed" } : {};

/** Two neighbouring orders lock the same rows in opposite orders, and sometimes deadlock. */
const TOUCH = "UPDATE acct SET bal = bal WHERE id =";

/** On a busy machine, calls that run alone can keep batches from forming.  The end of each wave clears that. */
const ORDERS_IN_A_WAVE = batch ? 3 : Infinity;

class Rejection extends Error {
  step = 0;
}

const stores = [await ORMS[name]!("pg"), await ORMS[name]!("my")];
let isStopped = false;
let orders = 0;
process.stdin.on("end", () => (isStopped = true)).resume();

function endOf(step: number, error: unknown): string {
  if (error instanceof Rejection) return error.step === step ? "rejected" : "confused";
  console.error(String(error));
  return error instanceof UnknownError ? "unknown" : error instanceof MixedError ? "mixed" : "rolled_back";
}

async function book(step: number): Promise<void> {
  afterCommit(() => appendFileSync(`${log}.hooks`, `${step} committed\n`));
  afterRollback(() => appendFileSync(`${log}.hooks`, `${step} rolled_back\n`));
  const [first, second] = step % 2 ? stores : stores.toReversed();
  await first!.insert({ job, step });
  await second!.transaction((inner) => inner.insert({ job, step }));
  if (step % 50 < 2) for (const id of step % 2 ? [21, 22] : [22, 21]) await stores[1]!.raw(`${TOUCH} ${id}`);
  if (step % 11 === 0) throw Object.assign(new Rejection(), { step });
}

async function client(): Promise<void> {
  for (let count = 0; count < ORDERS_IN_A_WAVE && !isStopped; count++) {
    const step = ++orders;
    const end = await run(() => book(step).then(() => step), options).then(
      (value) => (value === step ? "committed" : "confused"),
      (error: unknown) => endOf(step, error),
    );
    appendFileSync(log, `${step} ${end}\n`);
  }
}

while (!isStopped) await Promise.all(Array.from({ length: batch ? 48 : 8 }, client));
await Promise.all(stores.map((store) => store.end()));
console.log(JSON.stringify(batchCounts()));
