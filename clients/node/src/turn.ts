// SPDX-License-Identifier: Apache-2.0
// One run of the program's function in a transaction.  Only the transaction of a batch has more than one turn.
import { setTimeout as sleep } from "node:timers/promises";

import { RefusedError } from "./errors.ts";
import type { Limit } from "./gateway.ts";
import { leaseOf } from "./handle.ts";
import { Hooks } from "./hooks.ts";
import type { Lease } from "./lease.ts";
import { SessionLocks } from "./locks.ts";
import type { JoiningPool } from "./pool.ts";
import { endedError, started, within } from "./scope.ts";
import type { Share } from "./share.ts";
import type { Transaction } from "./transaction.ts";

const GRACE = 100; // for a running statement of failed work, before its connection is closed

/** Tells how the program's work has ended.  After an interruption, the work may still be running. */
export type Result<Value> = { value: Value } | { error: unknown; isInterruption?: boolean };

/** The place of a turn in a batch. */
export interface Seat {
  /** The turn sets a savepoint before its first statement in each database. */
  readonly isGuarded: boolean;
  /** Asks for the whole transaction.  After true, the transaction is an ordinary one. */
  claim(): boolean;
}

/** Stands for a turn in what outlives it, such as an entity, without keeping its transaction in memory. */
export interface Stamp {
  /** The turns of one run have the same object here. */
  readonly run: object;
  hasRolledBack?: true;
}

/** An ORM that has work to do, or to check, when a function has returned. */
export interface Finisher {
  finish(turn: Turn): Promise<void>;
}

export class Turn {
  static readonly finishers = new Set<WeakRef<Finisher>>();

  readonly transaction: Transaction;
  readonly limit: Limit;
  readonly sessionLocks = new SessionLocks();
  readonly hooks = new Hooks();
  readonly stamp: Stamp;
  /** These take back the turn's changes in memory, before its function runs again. */
  readonly resets: (() => void)[] = [];

  /** Is undefined in an ordinary transaction. */
  seat: Seat | undefined;
  isWorking = true;
  /** The function has run before, in a try that has rolled back. */
  isRepetition = false;
  /** After this error, the work of this turn can only roll back. */
  failure: Error | undefined;
  /** The latest error of a statement, which may explain the status of a called service. */
  lastError: unknown;
  /** A statement has failed for a reason that another try, or a transaction without other calls, might not have. */
  hasMetTrouble = false;
  hasDeadlocked = false;
  /** A statement may have locked or written something.  Only a turn in a batch keeps track of this. */
  mayHaveLocked = false;
  /** Counts how often the program has started something while it was waiting for something else. */
  overlaps = 0;

  readonly #shares = new Set<Share>();
  #waiting = 0; // requests for a connection, and calls
  #isSealed = false; // No statement of the program runs any more, so nothing can change the result.
  #controller: AbortController | undefined;

  /** Takes the transaction over from its former turn, which must have ended. */
  constructor(transaction: Transaction, limit: Limit, seat?: Seat) {
    this.transaction = transaction;
    this.limit = limit;
    this.seat = seat;
    this.stamp = { run: limit };
    this.failure = transaction.doom;
    transaction.turn = this;
  }

  /** Is aborted when the work can only roll back. */
  get signal(): AbortSignal {
    this.#controller ??= new AbortController();
    if (this.failure) this.#controller.abort(this.failure);
    return this.#controller.signal;
  }

  /** Returns the error, and leaves the work only a rollback. */
  fail<Failure extends Error>(error: Failure): Failure {
    if (this.failure || this.#isSealed) return error;
    this.failure = error;
    this.#controller?.abort(error);
    for (const share of this.#shares) share.next();
    return error;
  }

  checkOpen(): void {
    if (!this.isWorking) throw endedError();
    if (this.failure) throw this.failure;
  }

  /** Must precede whatever needs a transaction without other calls.  Throws if the function must run again for that. */
  claim(): void {
    if (!this.seat) return;
    if (!this.isWorking) throw endedError();
    if (this.seat.claim()) return void (this.seat = undefined);
    throw this.withdraw();
  }

  /** Returns the error that ends a function which must run again without its batch. */
  withdraw(): Error {
    this.hasMetTrouble = true;
    return this.fail(new RefusedError("this call cannot stay in its batch, so run() calls its function again"));
  }

  /** Makes the work fail if it ends before this promise. */
  async expect<Value>(pending: Promise<Value>): Promise<Value> {
    this.#waiting++;
    try {
      return await pending;
    } finally {
      this.#waiting--;
    }
  }

  /** Notes that the program sends a statement on this lease, or asks for a new one. */
  noteStart(lease?: Lease): void {
    if (this.#waiting > 0 || this.#shares.values().some((share) => share.hasWorkBeside(lease))) this.overlaps++;
  }

  /** Returns a stand-in for the transaction's connection to the pool's database. */
  async connect(pool: JoiningPool): Promise<object> {
    this.checkOpen();
    const { overlaps } = this;
    this.noteStart();
    const branch = await this.expect(this.transaction.branchIn(pool));
    if (!this.isWorking) throw endedError();
    this.#shares.add(branch.shareOf(this));
    const handle = branch.newHandle();
    leaseOf(handle)!.overlapsBefore = overlaps;
    return handle;
  }

  // --- the work

  /** Calls work in the transaction, and takes the connections back.  Only a result with a value may commit. */
  async perform<Value>(work: () => Value | PromiseLike<Value>): Promise<Result<Value>> {
    let result = await this.#race(work);

    // Work that nobody awaits may be some promises away from its statement.  It must be seen, and not just left out.
    if ("value" in result) await new Promise((done) => process.nextTick(done));
    const objection = this.#close() ?? this.hooks.objection;
    if ("value" in result && (this.failure ?? objection)) result = { error: this.failure ?? objection };
    if ("error" in result) await this.#stopStatements(result.error);
    else result = (await this.#finishStreams()) ?? result;
    this.#isSealed = true;
    return result;
  }

  /** Waits for the work until the deadline or the signal. */
  async #race<Value>(work: () => Value | PromiseLike<Value>): Promise<Result<Value>> {
    const { signal, until } = this.limit;
    const aborted = () => ({ error: signal?.reason as unknown, isInterruption: true });
    const late = () => ({ error: this.transaction.timeoutError(), isInterruption: true });
    if (signal?.aborted) return aborted();
    if (performance.now() >= until) return late();
    if (this.failure) return { error: this.failure };

    const { promise, resolve } = Promise.withResolvers<Result<Value>>();
    const abort = () => resolve(aborted());
    const timer = setTimeout(() => resolve(late()), until - performance.now());
    signal?.addEventListener("abort", abort);
    within(this, () => this.#call(work)).then(
      (value) => resolve({ value }),
      (error: unknown) => resolve({ error }),
    );

    const result = await promise;
    clearTimeout(timer);
    signal?.removeEventListener("abort", abort);
    return performance.now() >= until ? late() : result;
  }

  async #call<Value>(work: () => Value | PromiseLike<Value>): Promise<Value> {
    const value = await started(work());
    for (const reference of Turn.finishers) {
      const finisher = reference.deref();
      if (!finisher) Turn.finishers.delete(reference);
      else if (this.isWorking && !this.failure) await finisher.finish(this);
    }
    return value as Value;
  }

  /** Returns an error if some work is unfinished. */
  #close(): Error | undefined {
    this.isWorking = false;
    if (!this.seat) this.transaction.close();
    let unfinished: Error | undefined;
    if (this.#waiting > 0) {
      unfinished = new RefusedError("a statement or a call was still waiting: await it, or start it in alone()");
    }
    for (const share of this.#shares) unfinished = share.close() ?? unfinished;
    return unfinished;
  }

  async #stopStatements(error: unknown): Promise<void> {
    const reason = (this.failure ??= Error.isError(error) ? error : new Error("the work has failed", { cause: error }));
    this.#controller?.abort(reason);
    for (const share of this.#shares) {
      const idle = share.whenIdle();
      if (idle && (await Promise.race([idle, sleep(GRACE, true)]))) share.branch.discard(reason);
    }
  }

  /** Reads open streams to their ends, and lets the checks after the last statement finish. */
  async #finishStreams(): Promise<Result<never> | undefined> {
    const { transaction } = this;
    for (const share of this.#shares) {
      share.readAhead();
      const idle = share.whenIdle();
      if (!idle) continue;
      const timer = setTimeout(
        () => transaction.discardAll(transaction.timeoutError()),
        this.limit.until - performance.now(),
      );
      await idle;
      clearTimeout(timer);
    }
    for (const share of this.#shares) this.failure ??= share.checkEnd();
    return this.failure && { error: this.failure };
  }

  /** Takes the failed work out of its batch.  Returns false if the whole transaction must roll back instead. */
  async undo(): Promise<boolean> {
    if (this.hasDeadlocked || !this.transaction.isIntact) return false;
    const undone = await Promise.all(this.#shares.values().map((share) => share.undo()));
    return !undone.includes(false) && this.transaction.isIntact;
  }
}
