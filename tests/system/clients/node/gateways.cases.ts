// SPDX-License-Identifier: Apache-2.0
// Faults between the program and its gateways.  Each gateway is real, and stands behind a relay that can fail.
import assert from "node:assert/strict";
import { once } from "node:events";
import http from "node:http";
import type { AddressInfo } from "node:net";
import { test, type TestContext } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";

import { fetchFor, MixedError, resolve, RolledBackError, run, UnknownError } from "txcoord";

import { admin, ignore, Job, newPools, until } from "./bank.ts";
import { onceAt, Relay, site } from "./relay.ts";

const nothingIsPrepared = () =>
  until(
    "nothing is prepared",
    async () =>
      (await admin.pg.values("TABLE pg_prepared_xacts")).length + (await admin.my.values("XA RECOVER")).length === 0,
  );

test("the usual transaction waits for two requests", async (t) => {
  const { first, options, both } = await site(t);
  const job = new Job();
  await run(async () => {
    first.requests.length = 0;
    await job.write(both);
  }, options);
  assert.deepEqual(first.requests, ["commit"]);
  await job.has([1]);
  await until("the last replies are sent", () => first.requests.length === 2);
});

const FAULTS = (["drop", "die", "hang"] as const).flatMap((end) =>
  [false, true].map((delivers) => ({ delivers, end })),
);

test("each run commits once", { concurrency: true }, async (t) => {
  const moments = { begin: /transactions \{/, connection: /connections/, commit: /commit (?!.*"done")/ };
  await Promise.all(
    Object.entries(moments).map(([moment, pattern]) =>
      t.test(`at the ${moment}`, async (outer) => {
        await Promise.all(
          FAULTS.map((fault) =>
            outer.test(JSON.stringify(fault), async (inner) => {
              const { first, options, both } = await site(inner);
              const job = new Job();
              const pools = moment === "connection" ? newPools().both : both; // A new connection has no plan.
              first.faultOf = onceAt(pattern, fault);
              await run(() => job.write(pools), options);
              assert.equal(
                first.faultOf("/v1/transactions {/connections/commit ", ""),
                undefined,
                "the fault has happened",
              );
              await job.has([1]);
            }),
          ),
        );
      }),
    ),
  );
  await nothingIsPrepared();
});

for (const index of [0, 1]) {
  test(`a commit in one phase happens once in database ${index}`, async (t) => {
    for (const delivers of [false, true]) {
      const { first, options, both } = await site(t);
      const job = new Job();
      first.faultOf = onceAt(/commit (?!.*"done")/, { delivers, end: "die" });
      await run(() => job.write([both[index]!]), options);
      await job.hasIn(both[index]!, [1]);
    }
  });
}

test("a rollback without any gateway is told as certain", async (t) => {
  const { first, second, options, both } = await site(t);
  const job = new Job();
  await assert.rejects(
    run(
      async ({ signal }) => {
        await job.write(both);
        first.die();
        second.die();
        await once(signal, "abort");
      },
      { ...options, timeout: 2000 },
    ),
    (error) => error instanceof RolledBackError && !/not known/.test(error.message),
  );
  await job.has([]);
});

test("a commit without any answer is unknown, and resolve() tells its outcome", async (t) => {
  for (const delivers of [true, false]) {
    const { first, second, options, both } = await site(t);
    const job = new Job();
    first.faultOf = onceAt(/commit (?!.*"done")/, { delivers, end: "die" });
    second.die();
    const error: unknown = await run(() => job.write(both), { ...options, timeout: 1500, recorded: true }).catch(
      (failure) => failure,
    );
    assert.ok(error instanceof UnknownError && !error.retryable, String(error));
    assert.equal(await resolve(error.id), delivers);
    await nothingIsPrepared();
    await job.has(delivers ? [1] : []);
  }
});

/** Calls a service that sends no receipt, and may thus have committed by itself.  `fault` happens meanwhile. */
async function callStranger(t: TestContext, method: string, fault: (first: Relay, second: Relay) => void) {
  const { first, second, options } = await site(t);
  let calls = 0;
  const service = http.createServer((_, response) => {
    if (++calls === 1) fault(first, second);
    response.end();
  });
  await once(service.listen(0, "127.0.0.1"), "listening");
  t.after(() => service.close());

  const url = `http://127.0.0.1:${(service.address() as AddressInfo).port}`;
  try {
    await run(() => fetchFor([url])(url, { method }).catch(ignore), options);
  } finally {
    assert.equal(calls, 1);
  }
}

test("the loss of the gateway brings no other try if a service may have committed by itself", async (t) => {
  await assert.rejects(
    callStranger(t, "GET", (first) => first.die()),
    /may have committed by itself/,
  );
});

test("a success without a receipt is mixed, also if the gateway is lost or has restarted", async (t) => {
  const restart = (first: Relay, second: Relay) => (first.target = second.target);
  for (const fault of [ignore, (first: Relay) => first.die(), restart]) {
    await assert.rejects(callStranger(t, "POST", fault), MixedError);
  }
});

test("the error of an older gateway says to upgrade it", async (t) => {
  const relay = await new Relay(process.env.TXGATE!).start(t);
  relay.edit = (body) => body.replace('"program"', '"unknown"');
  await assert.rejects(run(ignore, { url: relay.url }), /upgrade txgate/);
  await run(() => new Job().write(newPools().both), { url: `${relay.url},${process.env.OTHER_TXGATE}` });
});

test("a proxy that closes the waiting request fails only one try", async (t) => {
  const relay = await new Relay(process.env.TXGATE!).start(t);
  const [job, { both }] = [new Job(), newPools()];
  let tries = 0;
  relay.patience = 400;
  await run(
    async () => {
      assert.ok(++tries <= 2, "each try is rolled back");
      await job.write(both);
      await sleep(2000); // The request would be repeated and closed in this time.
    },
    { url: relay.url },
  );
  await job.has([1]);
});

test("the key does not cross the network in plain text", async () => {
  // A connection to 0.0.0.0 stays on this machine, but the address is not one of the loopback interface.
  await assert.rejects(run(ignore, { url: process.env.TXGATE!.replace("127.0.0.1", "0.0.0.0") }), /plain text/);
});

test("each gateway learns of a rollback that another one has asked for first", async (t) => {
  const { first, second, options, both } = await site(t);
  second.die();
  const job = new Job();
  first.faultOf = (path) => (path.endsWith("/commit") ? { delivers: false, end: "drop" } : undefined);
  // The gateway rounds this time-out up to 3 s, so the other one asks before that.
  const error: unknown = await run(() => job.write(both), { ...options, timeout: 2100 }).catch((e: unknown) => e);
  assert.ok(error instanceof UnknownError);

  assert.equal(await resolve(error.id, { url: second.target, timeout: 20_000 }), false);
  await nothingIsPrepared();
  await job.has([]);
});
