// SPDX-License-Identifier: Apache-2.0
// Makes batches of a known shape.
import assert from "node:assert/strict";
import { isDeepStrictEqual } from "node:util";

import { type Attempt, batchCounts, type Options, run } from "txcoord";

import { ignore, Job } from "./bank.ts";

const MAX_TRIES = 30;

/** `runs` counts the runs of this function, from 1. */
export type Work = (runs: number, attempt: Attempt) => unknown;

/** The counts that the calls must add.  By default, all run once, in one batch. */
export interface Shape {
  batches?: number;
  calls?: number;
  repeated?: number;
}

export interface Ends {
  job: Job;
  /** The value or the error of each call. */
  answers: unknown[];
  runs: number[];
}

let names = 0;

/**
 * Starts the calls while another one has the only lane of a new kind, so that they become its next batch.  A stall of
 * the machine changes the shape, and then all is done again with another job.
 */
export async function together(
  plan: (job: Job) => (Work | [Work, Options])[],
  shape: Shape = {},
  shared: Options = {},
): Promise<Ends> {
  for (let tries = 1; ; tries++) {
    const [job, options] = [new Job(), { ...shared, batch: true, name: `together ${++names}` }];
    const calls = plan(job).map((call) => (Array.isArray(call) ? call : ([call, {}] as const)));
    const runs = calls.map(() => 0);
    const before = batchCounts();

    const opener = run(ignore, options).catch(ignore);
    const answers = await Promise.all(
      calls.map(([work, own], at) =>
        run((...[attempt]) => work(++runs[at]!, attempt), { ...options, ...own }).catch((error: unknown) => error),
      ),
    );
    await opener;

    const after = batchCounts();
    const found = {
      batches: after.batches - before.batches - 1,
      calls: after.calls - before.calls - 1,
      repeated: after.repeated - before.repeated,
    };
    const wanted = { batches: 1, calls: calls.length, repeated: 0, ...shape };
    if (isDeepStrictEqual(found, wanted)) return { job, answers, runs };
    if (tries === MAX_TRIES) assert.deepEqual(found, wanted, "the batch never gets its shape");
  }
}
