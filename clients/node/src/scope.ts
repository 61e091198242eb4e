// SPDX-License-Identifier: Apache-2.0
// What the asynchronous context knows of global transactions.
import { AsyncLocalStorage } from "node:async_hooks";

import { RefusedError } from "./errors.ts";
import type { Transaction } from "./transaction.ts";

interface Scope {
  /** Statements on joining pools, and calls of other services, belong to this transaction. */
  transaction?: Transaction;
  /** This transaction may wait for those that begin in the scope. */
  parent?: Transaction | undefined;
}

const storage = new AsyncLocalStorage<Scope>({ defaultValue: {} });

export function currentScope(): Scope {
  return storage.getStore() ?? {};
}

export function within<T>(transaction: Transaction, work: () => T): T {
  return storage.run({ transaction, parent: transaction }, work);
}

/** Calls work without a scope.  A socket or a timer would otherwise keep the scope in which it was made. */
export function unscoped<T>(work: () => T): T {
  return storage.run({}, work);
}

/** Starts a lazy query of Knex or Drizzle at once.  It would otherwise run in the scope of the code that awaits it. */
export function started<T>(result: T): T | Promise<unknown> {
  const isLazy = typeof (result as PromiseLike<unknown> | undefined)?.then === "function";
  return isLazy ? Promise.resolve(result) : result;
}

/**
 * Calls `work` outside of the present transaction.  Its statements commit by themselves, and stay if the transaction
 * rolls back, as an audit row must.  They do not see the transaction's changes, and must not need its rows.
 */
export function alone<T>(work: () => T): T extends PromiseLike<infer Value> ? Promise<Value> : T {
  return storage.run({ parent: currentScope().parent }, () => started(work())) as never;
}

export function endedError(): RefusedError {
  return new RefusedError(
    "the transaction of this work has ended: await the work before the transaction ends, or " +
      "start it in alone() if it shall commit by itself",
  );
}

/** Lets all listeners of an emitter run in the present context, and not in that of the socket behind it. */
export function bindEvents(emitter: { emit(...event: never[]): boolean }): void {
  emitter.emit = AsyncLocalStorage.bind(emitter.emit.bind(emitter));
}
