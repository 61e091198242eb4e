// SPDX-License-Identifier: Apache-2.0
// Gives the calls of each kind a queue, and each queue its ticks.
import type { Cluster } from "./cluster.ts";
import { timeoutOf } from "./options.ts";
import { type BatchCounts, type Call, type Event, Queue } from "./queue.ts";
import { unscoped } from "./scope.ts";
import type { Setting } from "./transaction.ts";

const IDLE_TIME = 10_000; // An empty queue keeps what it has measured for so long.

const counts: BatchCounts = { batches: 0, calls: 0, largest: 0, repeated: 0 };
const kindsOfClusters = new Map<Cluster, Map<string, Kind>>();
let nextSweep = 0;

/** Returns the counts of all runs of this process that have had the option `batch`. */
export function batchCounts(): BatchCounts {
  return { ...counts };
}

function now(): number {
  return Math.floor(performance.now());
}

export class Kind {
  readonly #queue = new Queue(counts, now());
  #timer: NodeJS.Timeout | undefined;
  #timerTime = Infinity;

  /** Calls are of one kind if they agree in all that affects their transaction. */
  static of({ cluster, options }: Setting): Kind {
    const { isolation, readOnly, independentCalls, name } = options;
    const key = `${isolation} ${!readOnly} ${!independentCalls} ${timeoutOf(options)} ${name ?? ""}`;
    const kinds = kindsOfClusters.getOrInsertComputed(cluster, () => new Map());
    const known = kinds.get(key);
    if (known && !known.#isIdle()) return known;

    if (now() >= nextSweep) Kind.#sweep();
    const kind = new Kind();
    kinds.set(key, kind);
    return kind;
  }

  static #sweep(): void {
    nextSweep = now() + IDLE_TIME;
    for (const kinds of kindsOfClusters.values()) {
      for (const [key, kind] of kinds) if (kind.#isIdle()) kinds.delete(key);
    }
  }

  #isIdle(): boolean {
    return this.#queue.present === 0 && now() >= this.#queue.now + IDLE_TIME;
  }

  /** An early tick is harmless, so a running timer stays while any call is present. */
  step(call?: Call, event?: Event): void {
    this.#queue.step(now(), call, event);
    const time = this.#queue.wakeTime;
    if (time >= this.#timerTime && this.#queue.present > 0) return;

    clearTimeout(this.#timer);
    this.#timerTime = time;
    this.#timer = time === Infinity ? undefined : unscoped(() => setTimeout(this.#tick, Math.max(1, time - now())));
  }

  readonly #tick = (): void => {
    this.#timerTime = Infinity;
    this.step();
  };
}
