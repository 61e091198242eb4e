// SPDX-License-Identifier: Apache-2.0
// Runs that wait for a connection.
import assert from "node:assert/strict";
import { subscribe } from "node:diagnostics_channel";
import type { ClientRequest } from "node:http";
import { test } from "node:test";

import { type Attempt, run, TimeoutError } from "txcoord";

import { Job, newPools, until } from "./bank.ts";

const paths: string[] = [];
subscribe("http.client.request.created", (message) => paths.push((message as { request: ClientRequest }).request.path));

/** Returns a pool whose only connection for transactions is taken, and a function that frees it. */
async function fullPool() {
  const db = newPools(2).both[0];
  const [taken, freed] = [Promise.withResolvers<void>(), Promise.withResolvers<void>()];
  const holder = run(() => db.query("SELECT 1").then(() => (taken.resolve(), freed.promise)));
  await taken.promise;
  return { db, free: () => (freed.resolve(), holder) };
}

test("waiting runs send no requests of their own, and go on in their order", async () => {
  const { db, free } = await fullPool();
  const order: number[] = [];
  paths.length = 0;
  const waiters = Array.from({ length: 200 }, (_, n) => run(() => db.query("SELECT 1").then(() => order.push(n))));

  await until("the process has shown that it lives", () => paths.includes("/v1/keepalive"));
  const own = paths.filter((path) => path.startsWith("/v1/transactions"));
  assert.ok(own.length <= 17, String(own)); // The first ones have begun before there was a crowd.
  await Promise.all([free(), ...waiters]);
  assert.deepEqual(order, [...Array(200).keys()]);
});

test("a run in a crowd gets its id, however it asks", async () => {
  const { db, free } = await fullPool();
  const job = new Job();
  const work = async ({ id }: Attempt, step: number) => (await job.write([db], step), id);
  const runs = Array.from({ length: 60 }, (_, step) =>
    step % 2 ? run((attempt) => work(attempt, step)) : run((...attempts) => work(attempts[0], step)),
  );
  await free();
  const ids = new Set(await Promise.all(runs));
  assert.ok(ids.size === 60 && ids.values().every((id) => id.startsWith("txc-")));
  await job.has([...Array(60).keys()], []);
});

test("a run that gets no connection in time says so, and an aborted one leaves the line", async () => {
  const { db, free } = await fullPool();
  const controller = new AbortController();
  const wait = (options: object) => run(() => db.query("SELECT 1"), options);
  const aborted = Promise.allSettled(Array.from({ length: 50 }, () => wait({ signal: controller.signal })));
  await assert.rejects(
    wait({ timeout: 300 }),
    (error) => error instanceof TimeoutError && /waiting for a connection/.test(error.message),
  );
  controller.abort();
  assert.ok((await aborted).every(({ status }) => status === "rejected"));
  await Promise.all([free(), wait({})]);
});

test("a crowd at one pool does not hold up a run on another", async () => {
  const { db, free } = await fullPool();
  const waiters = Array.from({ length: 100 }, () => run(({ id }) => db.query(`SELECT '${id}'`)));
  const job = new Job();
  await run(() => job.write([newPools().both[1]]));
  await job.has([], [1]);
  await Promise.all([free(), ...waiters]);
});
