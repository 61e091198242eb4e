// SPDX-License-Identifier: Apache-2.0
// Limits the transactions that begin at txgate before they have a connection, so that a burst stays in its process.
import { Line } from "./line.ts";
import { endedError } from "./scope.ts";

const MAX_BEGINNING = 16;
const MAX_WAITING = 5000; // that have begun, and wait for a connection

export class Entrance {
  readonly #line = new Line<PromiseWithResolvers<void>>();
  #beginning = 0;
  #waiting = 0;

  get isFull(): boolean {
    return this.#beginning >= MAX_BEGINNING || this.#waiting >= MAX_WAITING;
  }

  /** Calls `begin` when its turn has come.  Fails if `ended` is fulfilled before that. */
  async pass<Value>(rank: number, ended: Promise<unknown>, begin: () => Promise<Value>): Promise<Value> {
    if (this.isFull) await this.#wait(rank, ended);
    else this.#beginning++;
    try {
      return await begin();
    } finally {
      this.#beginning--;
      this.#admit();
    }
  }

  /** Counts a transaction that has begun, while it waits for a connection. */
  async during(wait: Promise<void>): Promise<void> {
    this.#waiting++;
    try {
      await wait;
    } finally {
      this.#waiting--;
      this.#admit();
    }
  }

  #wait(rank: number, ended: Promise<unknown>): Promise<void> {
    const turn = Promise.withResolvers<void>();
    this.#line.set(turn, rank);
    void ended.then(() => this.#line.delete(turn) && turn.reject(endedError()));
    return turn.promise;
  }

  #admit(): void {
    for (let turn; !this.isFull && (turn = this.#line.first);) {
      this.#line.delete(turn);
      this.#beginning++;
      turn.resolve();
    }
  }
}
