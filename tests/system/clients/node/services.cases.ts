// SPDX-License-Identifier: Apache-2.0
// What is special about calls in Node.js.  tests/system/clients/propagation has the cases for all languages.
import assert from "node:assert/strict";
import type http from "node:http";
import { Readable } from "node:stream";
import { test } from "node:test";

import express from "express";
import { fetchFor, join, mayJoin, MixedError, run } from "txcoord";

import { ignore, isPlanned, isRefusal, Job, listen, newPools, planned } from "./bank.ts";

const [inPg, inMy] = newPools().both;

function joined(handler: http.RequestListener, middleware = join()): http.RequestListener {
  return (request, response) => middleware(request, response, () => handler(request, response));
}

test("the listeners of a request keep its transaction", async (t) => {
  const job = new Job();
  const url = await listen(
    t,
    joined((request, response) => {
      request.resume().on("end", () => void job.write([inMy]).then(() => response.end()));
    }),
  );
  await assert.rejects(
    run(async () => {
      assert.ok((await fetchFor([url])(url, { method: "POST", body: "x".repeat(1 << 20) })).ok);
      throw planned;
    }),
    isPlanned,
  );
  await job.has([]);
});

test("a held response arrives as the handler has written it", async (t) => {
  const job = new Job();
  const app = express()
    .use(mayJoin())
    .post("/", join(), express.json(), async (request, response) => {
      await job.write([inMy], request.body.step);
      response.writeHead(201, "Made", { "set-cookie": ["a=1", "b=2"] });
      Readable.from(["one ", Buffer.from("two")]).pipe(response);
    });
  const url = await listen(t, app);
  const request = { method: "POST", headers: { "content-type": "application/json" }, body: '{"step": 7}' };
  const response = await run(() => fetchFor([url])(url, request));

  assert.deepEqual([response.status, response.statusText, await response.text()], [201, "Made", "one two"]);
  assert.deepEqual(response.headers.getSetCookie(), ["a=1", "b=2"]);
  await job.has([], [7]);
  assert.equal((await fetch(url, request)).status, 400);
});

test("a held response counts as sent, so no later code changes its head", async (t) => {
  const sent: boolean[] = [];
  const app = express().post("/", join(), (_, response) => {
    sent.push(response.headersSent);
    response.status(201).json("the first answer");
    sent.push(response.headersSent);
    response.status(500).json(2);
  });
  const url = await listen(t, app);
  const response = await run(() => fetchFor([url])(url, { method: "POST" }));
  assert.deepEqual([response.status, await response.text(), sent], [201, '"the first answer"', [false, true]]);
});

test("a handler that throws fails the call", async (t) => {
  const job = new Job();
  const url = await listen(
    t,
    joined(() => job.write([inMy]).then(() => Promise.reject(planned))),
  );
  await assert.rejects(
    run(async () => {
      await job.write([inPg]);
      assert.equal((await fetchFor([url])(url, { method: "POST" })).status, 500);
    }),
    /a called service has failed: it has answered with the status 500$/,
  );
  await job.has([]);
});

test("an error after the start of a response rolls back, with and without a handler for errors", async (t) => {
  const job = new Job();
  const handler: express.Handler = async (_, response) => {
    await job.write([inMy]);
    response.write("half");
    throw planned;
  };
  const onError: express.ErrorRequestHandler = (_error, _request, response, _next) => response.status(500).end();
  const app = express().set("env", "test").use(join()).post("/a", handler, onError).post("/b", handler);
  const url = await listen(t, app);
  for (const path of ["/a", "/b"]) await assert.rejects(run(() => fetchFor([url])(url + path, { method: "POST" })));
  await job.has([]);
});

test("the caller learns that its service has called another one that may have committed by itself", async (t) => {
  const stranger = await listen(t, (_, response) => response.end());
  const url = await listen(
    t,
    joined(() => fetchFor([stranger])(stranger, { method: "POST" })),
  );
  await assert.rejects(
    run(() => fetchFor([url])(url, { method: "POST" })),
    MixedError,
  );
});

test("each hop of a redirect has its own ticket, and a stranger gets none", async (t) => {
  const job = new Job();
  const stranger = await listen(t, (request, response) => response.end(String(request.headers["txcoord-ticket"])));
  const url = await listen(
    t,
    joined(async (request, response) => {
      if (request.url === "/last") await job.write([inMy]);
      response.writeHead(307, { location: request.url === "/last" ? stranger : "/last" }).end();
    }),
  );
  const call = fetchFor([url]);
  assert.equal(await run(async () => (await call(url, { method: "POST", body: "x" })).text()), "undefined");
  await job.has([], [1]);
  await assert.rejects(call(stranger, { headers: { "txcoord-ticket": "x" } }), isRefusal(/do not pass/));
});

test("a call that nobody awaits does not commit", async (t) => {
  const job = new Job();
  const url = await listen(
    t,
    joined((_, response) => job.write([inMy]).then(() => response.end())),
  );
  let unawaited: Promise<unknown> | undefined;
  await assert.rejects(
    run(async () => {
      await job.write([inPg]);
      unawaited = fetchFor([url])(url, { method: "POST", body: "x" }).catch(ignore);
    }),
  );
  await unawaited;
  await job.has([]);
});
