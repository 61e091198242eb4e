// SPDX-License-Identifier: Apache-2.0
// What the asynchronous context knows of global transactions.
import { AsyncLocalStorage } from "node:async_hooks";

import { RefusedError } from "./errors.ts";
import type { Turn } from "./turn.ts";

export interface Scope {
  /** Statements on joining pools, and calls of other services, belong to this turn. */
  turn?: Turn;
  /** The work is inside of these calls of an ORM, each of which may have a transaction.  The innermost is the last. */
  blocks?: readonly object[];
  /** This turn may wait for the transactions that begin in the scope. */
  parent?: Turn | undefined;
  /** The program has said that this work commits by itself. */
  isAlone?: true;
  /** The work serves a request of HTTP that has not joined a transaction. */
  request?: { hasTicket: boolean; isOpen: boolean };
}

interface Emitter {
  emit(...event: never[]): boolean;
}

const storage = new AsyncLocalStorage<Scope>({ defaultValue: {} });
const scopesOfEmitters = new WeakMap<Emitter, Scope>();

export function currentScope(): Scope {
  return storage.getStore() ?? {};
}

export function inScope<T>(scope: Scope, work: () => T): T {
  return storage.run(scope, work);
}

/** Gives the rest of the present callback this scope. */
export function enter(scope: Scope): void {
  storage.enterWith(scope);
}

export function within<T>(turn: Turn, work: () => T): T {
  return storage.run({ turn, parent: turn }, work);
}

/** Calls work that begins and ends a transaction of an ORM.  Its rollback then concerns only the hooks of this work. */
export function inBlock<T>(work: () => T): T {
  const scope = currentScope();
  return scope.turn ? storage.run({ ...scope, blocks: [...(scope.blocks ?? []), {}] }, work) : work();
}

/** Calls work without a scope.  A socket or a timer would otherwise keep the scope in which it was made. */
export function unscoped<T>(work: () => T): T {
  return storage.run({}, work);
}

/** Starts a lazy query of Knex or Drizzle at once.  It would otherwise run in the scope of the code that awaits it. */
export function started<T>(result: T): Started<T> {
  const isLazy = typeof (result as PromiseLike<unknown> | undefined)?.then === "function";
  return (isLazy ? Promise.resolve(result) : result) as Started<T>;
}

type Started<T> = T extends PromiseLike<infer Value> ? Promise<Value> : T;

/**
 * Calls `work` outside of the present transaction.  Its statements commit by themselves, and stay if the transaction
 * rolls back, as an audit row must.  They do not see the transaction's changes, and must not need its rows.
 */
export function alone<T>(work: () => T): Started<T> {
  const { turn, parent } = currentScope();
  if (turn?.isWorking) turn.claim(); // The work could wait for the locks of a batch, and would be repeated with it.
  return storage.run({ parent, isAlone: true }, () => started(work()));
}

/**
 * Returns a function that calls `work` in the present transaction, or outside of any if there is none.  Hand it to a
 * queue or to a library with callbacks, which would otherwise call `work` in the context of other code.
 */
export function bind<This, Parameters extends unknown[], T>(
  work: (this: This, ...parameters: Parameters) => T,
): (this: This, ...parameters: Parameters) => Started<T> {
  const scope = currentScope();
  return function (...parameters) {
    return storage.run(scope, () => started(work.apply(this, parameters)));
  };
}

export function endedError(): RefusedError {
  return new RefusedError(
    "the transaction of this work has ended: await the work before the transaction ends, or " +
      "start it in alone() if it shall commit by itself",
  );
}

/** Lets all listeners of an emitter run in the present context, and not in that of the socket behind it. */
export function bindEvents(emitter: Emitter): void {
  emitter.emit = AsyncLocalStorage.bind(emitter.emit.bind(emitter));
}

/** Is like `bindEvents` for a request or a response.  It carries only the scope, which a later call replaces. */
export function carryScope(emitter: Emitter, scope = currentScope()): void {
  if (!scopesOfEmitters.has(emitter)) {
    const emit = emitter.emit.bind(emitter);
    emitter.emit = (...event) => storage.run(scopesOfEmitters.get(emitter)!, emit, ...event);
  }
  scopesOfEmitters.set(emitter, scope);
}
