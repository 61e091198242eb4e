// SPDX-License-Identifier: Apache-2.0
// Work that has lost its transaction must not commit, and work that never had one must go on.
import assert from "node:assert/strict";
import { EventEmitter, once } from "node:events";
import http from "node:http";
import { after, test } from "node:test";

import express from "express";
import mysql from "mysql2/promise";
import pg from "pg";
import { alone, bind, fetchFor, join, run } from "txcoord";

import {
  admin,
  closedAtTheEnd,
  ignore,
  isPlanned,
  isRefusal,
  Job,
  listen,
  mySettings,
  newPools,
  pgSettings,
  planned,
} from "./bank.ts";

await admin.pg.query("CREATE OR REPLACE PROCEDURE note (text) BEGIN ATOMIC INSERT INTO work (job) VALUES ($1); END");
const { both, pgPool } = newPools();
const [inPg, inMy] = both;

/** Calls each function from one old timer, as a session store does from its socket. */
const waiting: (() => unknown)[] = [];
const timer = setInterval(() => waiting.splice(0).forEach((callback) => callback()), 5);
const store = (callback: () => unknown) => void waiting.push(callback);
const withoutContext = <Value>(work: () => Promise<Value>) => new Promise<Value>((done) => store(() => done(work())));
after(() => clearInterval(timer));

const rolledBack = (work: () => Promise<unknown>) =>
  assert.rejects(
    run(() => work().then(() => Promise.reject(planned))),
    isPlanned,
  );

// --- a process that serves no calls

test("a listener runs in the run that has added it", async (t) => {
  const job = new Job();
  const url = await listen(t, async (request, response) => {
    await rolledBack(() => new Promise((done) => request.resume().on("end", () => done(job.write(both)))));
    response.end();
  });
  assert.ok((await fetch(url, { method: "POST", body: "x".repeat(1 << 20) })).ok);

  const bus = new EventEmitter();
  for (const add of ["on", "once", "prependOnceListener"] as const) {
    await rolledBack(async () => {
      store(() => bus.emit(add));
      await new Promise((done) => bus[add](add, () => done(job.write(both))));
    });
  }
  assert.deepEqual(bus.eventNames(), ["on"]);
  await job.has([]);
});

test("a lasting listener serves other work after the run that has added it, and can be removed", async () => {
  const [job, bus] = [new Job(), new EventEmitter()];
  const listener = (done: (written: unknown) => void) => done(job.write(both));
  await run(() => void bus.on("order", listener).once("never", listener));
  await new Promise((done) => bus.emit("order", done));
  await job.has([1]);
  assert.deepEqual(bus.off("order", listener).off("never", listener).eventNames(), []);
});

test("bind() takes a run through a queue, and other work in that queue commits", async () => {
  const job = new Job();
  await rolledBack(async () => {
    await withoutContext(bind(() => job.write(both, 1)));
    await withoutContext(() => job.write(both, 2));
  });
  await job.has([2]);
});

test("a second pool of the same database cannot write in a run", async (t) => {
  const pgOther = closedAtTheEnd(new pg.Pool({ ...pgSettings, host: "localhost" }));
  const myOther = closedAtTheEnd(mysql.createPool(mySettings));
  const [pgSingle, mySingle] = [await new pg.Client(pgSettings).connect(), await mysql.createConnection(mySettings)];
  t.after(() => Promise.all([pgSingle.end(), mySingle.end()]));

  const job = new Job();
  const inTransaction = async (on: { query(sql: string): Promise<unknown> }, sql: string) => {
    await on.query("BEGIN");
    await on.query(sql).finally(() => on.query("COMMIT"));
  };
  for (const write of [
    () => pgOther.query(job.insert(1)),
    () => pgOther.query("CALL note($1)", [job.id]),
    () => inTransaction(pgSingle, `CALL note('${job.id}')`),
    () => myOther.query(job.insert(1)),
    () => myOther.execute(job.insert(1)),
    () => inTransaction(mySingle, job.insert(1)),
  ]) {
    await assert.rejects(
      run(() => write().then(ignore, ignore)),
      isRefusal(/not through its joining pool/),
    );
  }
  await job.has([]);

  await rolledBack(async () => {
    await Promise.all([pgOther.query("SELECT md5('a')"), myOther.query("SELECT md5('a')")]);
    await Promise.all([inTransaction(pgSingle, job.select), inTransaction(mySingle, job.select)]);
    await alone(() => Promise.all([pgOther.query(job.insert(2)), inTransaction(mySingle, job.insert(2))]));
  });
  await job.has([2]);
});

test("a pool of another database writes in a run, and its callbacks keep the run", async () => {
  const other = closedAtTheEnd(new pg.Pool({ ...pgSettings, user: "postgres", database: "postgres" }));
  await other.query("CREATE TABLE IF NOT EXISTS audit (job text)");
  const job = new Job();
  await rolledBack(
    () => new Promise((done) => other.query("INSERT INTO audit VALUES ($1)", [job.id], () => done(job.write(both)))),
  );
  assert.equal((await other.query("SELECT FROM audit WHERE job = $1", [job.id])).rowCount, 1);
  await job.has([]);
});

// --- a process that serves calls

const losing: express.Handler = (_request, _response, next) => store(next);
const post = (url: string) => fetchFor([new URL(url).origin])(url, { method: "POST" });

function writing(work: () => Promise<unknown>): express.Handler {
  return (_, response) =>
    work().then(
      () => response.end(),
      (error: Error) => response.status(500).end(error.message),
    );
}

test("a write after a middleware that loses the context fails its call", async (t) => {
  const job = new Job();
  const app = express().use(join(), losing);
  await job.write([inPg], 9); // The program starts.

  app.post(
    "/0",
    writing(() => job.write([inMy])),
  );
  app.post(
    "/1",
    writing(() => pgPool.query("CALL note($1)", [job.id])),
  );
  app.post(
    "/2",
    writing(() => run(() => job.write([inMy]))),
  );
  const url = await listen(t, app);
  for (const path of [0, 1, 2]) {
    let text = "";
    await assert.rejects(run(async () => void (text = await (await post(`${url}/${path}`)).text())));
    assert.match(text, /belongs to no request/);
  }
  await job.has([9], []);
});

test("reads, jobs and requests without a ticket go on", async (t) => {
  const job = new Job();
  assert.deepEqual(await withoutContext(() => inPg.values("SELECT md5('a') IS NULL")), ["false"]);
  await assert.rejects(job.write(both), isRefusal(/start it in alone/));
  await alone(() => job.write(both, 1));

  const handler = (step: number) => writing(() => job.write(both, step));
  const url = await listen(t, express().post("/kept", express.text(), handler(2)).post("/lost", losing, handler(3)));
  for (const path of ["/kept", "/lost"]) assert.ok((await fetch(url + path, { method: "POST", body: "x" })).ok);
  await job.has([1, 2, 3]);

  await assert.rejects(run(() => post(`${url}/kept`))); // This route does not join.
  await job.has([1, 2, 3]);
});

test("a WebSocket is a request without a ticket", async (t) => {
  const job = new Job();
  const server = http.createServer().on("upgrade", (_, socket) => {
    socket.write("HTTP/1.1 101 Switching Protocols\r\nConnection: Upgrade\r\nUpgrade: test\r\n\r\n");
    socket.once("data", () => job.write(both).finally(() => socket.end()));
  });
  const url = await listen(t, server);
  const [, socket] = await once(http.get(url, { headers: { connection: "upgrade", upgrade: "test" } }), "upgrade");
  await once(socket.resume().on("error", ignore).end("a message"), "close");
  await job.has([1]);
});

test("a lost request and a lost call are told apart", async (t) => {
  const job = new Job();
  const [arrived, asked] = [Promise.withResolvers<void>(), Promise.withResolvers<void>()];
  const app = express()
    .post("/healthy", join(), (_, response) => {
      arrived.resolve();
      void asked.promise.then(() => response.end());
    })
    .post(
      "/lost",
      join(),
      losing,
      writing(() => job.write([inMy], 1)),
    )
    .post(
      "/plain",
      losing,
      writing(() => Promise.all([job.write([inMy], 2), setImmediate(asked.resolve)])),
    )
    .post("/open", (_, response) => void response.write("wait"));
  const url = await listen(t, app);

  const call = run(() => post(`${url}/healthy`));
  await arrived.promise;
  assert.ok((await fetch(`${url}/plain`, { method: "POST" })).ok);
  await call;

  const open = await fetch(`${url}/open`, { method: "POST" });
  await assert.rejects(run(() => post(`${url}/lost`)));
  await open.body!.cancel();
  await job.has([], [2]);
});
