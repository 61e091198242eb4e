// SPDX-License-Identifier: Apache-2.0
// Books numbered orders in both databases through an ORM, until its standard input ends.
//
// usage: node load.ts ORM JOB LOG       LOG gets a line for each order: its number, and how run() has ended.
import { appendFileSync } from "node:fs";

import { MixedError, run, UnknownError } from "txcoord";

import { ORMS } from "./orms.ts";

const CLIENTS = 8;

const [name, job, log] = process.argv.slice(2) as [string, string, string];
const stores = [await ORMS[name]!("pg"), await ORMS[name]!("my")];
let isStopped = false;
let orders = 0;
process.stdin.on("end", () => (isStopped = true)).resume();

function endOf(error: unknown): string {
  console.error(String(error));
  return error instanceof UnknownError ? "unknown" : error instanceof MixedError ? "mixed" : "rolled_back";
}

async function book(step: number): Promise<void> {
  const [first, second] = step % 2 ? stores : stores.toReversed();
  await first!.insert({ job, step });
  await second!.transaction((inner) => inner.insert({ job, step }));
}

await Promise.all(
  Array.from({ length: CLIENTS }, async () => {
    while (!isStopped) {
      const step = ++orders;
      appendFileSync(log, `${step} ${await run(() => book(step)).then(() => "committed", endOf)}\n`);
    }
  }),
);
await Promise.all(stores.map((store) => store.end()));
