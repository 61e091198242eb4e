// SPDX-License-Identifier: Apache-2.0
// Prepares a transfer on the row 50, says so, and then hangs before it can ask for the commit.
import { subscribe } from "node:diagnostics_channel";
import { writeSync } from "node:fs";
import type { ClientRequest } from "node:http";

import { run } from "txcoord";

import { ORMS } from "./orms.ts";

const stores = [await ORMS.kysely!("pg"), await ORMS.kysely!("my")];
const transfer = () => Promise.all(stores.map((store) => store.raw("UPDATE acct SET bal = bal + 1 WHERE id = 50")));
for (let round = 0; round < 3; round++) await run(transfer); // The later transactions prepare by their plans.

await run(async ({ id }) => {
  await transfer();
  subscribe("http.client.request.created", (message) => {
    if (!(message as { request: ClientRequest }).request.path.endsWith(`${id}/commit`)) return;
    writeSync(1, "prepared\n");
    Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 120_000);
  });
});
