// SPDX-License-Identifier: Apache-2.0
// Replays the traces of tests/lib/batch_policy.py on the package's queue.
//
// usage: node policy.ts TRACES
import assert from "node:assert/strict";
import { readFileSync } from "node:fs";

import { Call, type Event, Queue, type Verb } from "./node_modules/txcoord/clients/node/dist/queue.js";

type Order = [verb: Verb, call: number, first: number];

interface Trace {
  name: string;
  steps: { at: number; event: Event | "tick"; call: number; orders: Order[]; wake: number | null }[];
  counts: object;
}

const orders: Order[] = [];

class Recorder {
  readonly id: number;

  constructor(id: number) {
    this.id = id;
  }

  obey(verb: Verb, first?: this): void {
    orders.push([verb, this.id, first?.id ?? 0]);
  }
}

for (const trace of JSON.parse(readFileSync(process.argv[2]!, "utf8")) as Trace[]) {
  const counts = { batches: 0, calls: 0, largest: 0, repeated: 0 };
  const queue = new Queue(counts, trace.steps[0]!.at);
  const calls = new Map<number, Call>();
  const callOf = (id: number) => calls.getOrInsertComputed(id, () => new Call(new Recorder(id)));

  for (const [index, step] of trace.steps.entries()) {
    if (step.event === "tick") queue.step(step.at);
    else queue.step(step.at, callOf(step.call), step.event);
    const found = { ...step, orders: orders.splice(0), wake: queue.wakeTime === Infinity ? null : queue.wakeTime };
    assert.deepEqual({ trace: trace.name, index, ...found }, { trace: trace.name, index, ...step });
  }
  assert.deepEqual(counts, trace.counts, trace.name);
}
