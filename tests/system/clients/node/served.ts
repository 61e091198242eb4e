// SPDX-License-Identifier: Apache-2.0
// Books orders through a service of the same process, until its standard input ends.
//
// usage: node served.ts ORM JOB LOG
//
// Each call that the service gets has a number of its own, also in a further try.  The service writes a row with this
// number, and LOG.hooks gets a line for each of its hooks that runs.  LOG is like that of load.ts.
import { once } from "node:events";
import { appendFileSync } from "node:fs";
import http from "node:http";
import type { AddressInfo } from "node:net";
import { setTimeout as sleep } from "node:timers/promises";

import { afterCommit, afterRollback, alone, fetchFor, join, run } from "txcoord";

import { ORMS } from "./orms.ts";

const [name, job, log] = process.argv.slice(2) as [string, string, string];
const [inPg, inMy] = [await ORMS[name]!("pg"), await ORMS[name]!("my")];
const rejection = new Error("rejected");
const waiting = new Set<number>(); // the calls whose hooks have not run
let [calls, orders, isStopped] = [0, 0, false];
process.stdin.on("end", () => (isStopped = true)).resume();

async function handle(response: http.ServerResponse): Promise<void> {
  const step = ++calls;
  const note = (end: string) => {
    appendFileSync(`${log}.hooks`, `${step} ${end}\n`);
    waiting.delete(step);
  };
  afterCommit(() => note("committed"));
  afterRollback(() => note("rolled_back"));
  waiting.add(step);
  await inMy.insert({ job, step });
  response.end(String(step));
}

const middleware = join();
const server = http.createServer((request, response) => middleware(request, response, () => handle(response)));
await once(server.listen(0, "127.0.0.1"), "listening");
const url = `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
const call = fetchFor([url]);

async function book(order: number): Promise<void> {
  const response = await call(url, { method: "POST" });
  const text = await response.text();
  if (!response.ok) throw new Error(text);
  await inPg.insert({ job, step: Number(text) });
  if (order % 5 === 0) throw rejection;
}

async function client(): Promise<void> {
  while (!isStopped) {
    const order = ++orders;
    const end = await alone(() => run(() => book(order))).then(
      () => "committed",
      (error: Error) => (error === rejection ? "rejected" : error.name),
    );
    appendFileSync(log, `${order} ${end}\n`);
  }
}

await Promise.all(Array.from({ length: 6 }, client));
for (const deadline = Date.now() + 90_000; waiting.size > 0 && Date.now() < deadline;) await sleep(100);
server.close().closeAllConnections();
await Promise.all([inPg.end(), inMy.end()]);
console.log(calls);
