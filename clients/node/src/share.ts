// SPDX-License-Identifier: Apache-2.0
// Lets the leases of a branch take turns on its one connection.
//
// While a lease has a transaction of its own, the others wait, so that its rollback undoes only its own work.  If that
// lease stays idle, it probably waits for one of the others, and they go ahead.
import type { Branch } from "./branch.ts";
import { RefusedError } from "./errors.ts";
import { Interpreter } from "./interpreter.ts";
import { type Job, Lease, type Statement } from "./lease.ts";
import { useOf } from "./leftovers.ts";
import { Line } from "./line.ts";
import { currentScope, endedError } from "./scope.ts";
import { meaningOf } from "./sql.ts";
import type { Turn } from "./turn.ts";

const PATIENCE = 1000;
const DATA_PATIENCE = 5000; // with a stream that has the connection, and gives it no data

/** Rolls back the transaction of a lease that the program has discarded.  Nobody waits for the result. */
const LAST_ROLLBACK: Statement = { text: "ROLLBACK", send() {}, fail() {}, succeed() {} };

export class Share {
  readonly branch: Branch;
  readonly turn: Turn;

  readonly #interpreter: Interpreter;
  readonly #leases = new Set<Lease>(); // that have not left
  readonly #line = new Line<Lease>(); // The first job of each wants the connection.
  #jobs = 0;
  #running: Job | undefined;
  #idle: Promise<void> | undefined; // ends with the running job
  #favourite: Lease | undefined; // It may ask for the values that its last statement has left.
  #patience: NodeJS.Timeout | undefined;

  /** `former` is the share of an earlier turn of the same batch. */
  constructor(branch: Branch, turn: Turn, former?: Share) {
    this.branch = branch;
    this.turn = turn;
    this.#interpreter = new Interpreter(branch, turn, former && former.#interpreter);
  }

  /** True if a failure may have kept the program from resetting the session. */
  get leavesTraces(): boolean {
    const isUnfinished = (this.turn.failure ?? this.checkEnd()) !== undefined || this.#leases.size > 0;
    return isUnfinished && this.#interpreter.settings.hasChangedSession;
  }

  /** True while the server may be working on a statement of the program. */
  get isBusy(): boolean {
    return this.#running?.isSent ?? false;
  }

  refuse(reason: string): Error {
    return this.turn.fail(new RefusedError(reason));
  }

  // --- leases

  lend(): Lease {
    const lease = new Lease(this, this.#interpreter.settings.newView());
    this.#leases.add(lease);
    return lease;
  }

  submit(lease: Lease, statement: Statement): void {
    const { turn, blocks } = currentScope();
    if (turn && turn !== this.turn) {
      const error = turn.fail(
        new RefusedError(
          "this connection belongs to another transaction, or to an " +
            "earlier try: take it inside of the function that run() calls",
        ),
      );
      return queueMicrotask(() => statement.fail(error));
    }
    if (!this.turn.isWorking) return queueMicrotask(() => this.#turnDown(statement, endedError()));

    lease.block = blocks?.at(-1);
    this.turn.noteStart(lease);
    this.#leases.add(lease); // The drivers let a program go on with a connection that it has released.
    this.#add(lease, statement);
    void statement.input?.started.then(() => this.#lineUp(lease));
  }

  #add(lease: Lease, statement: Statement): void {
    const use = useOf(statement.text, this.branch.dialect);
    lease.jobs.push({ lease, statement, use, rank: ++this.#jobs, isAnswered: statement === LAST_ROLLBACK });
    this.#lineUp(lease);
  }

  /** True if the program waits for a statement of another lease. */
  hasWorkBeside(lease?: Lease): boolean {
    if (!this.#running && this.#line.size === 0) return false;
    return this.#leases.values().some((other) => other !== lease && (other.jobs.length > 0 || this.isRunning(other)));
  }

  isRunning(lease: Lease): boolean {
    return this.#running?.lease === lease && !this.#running.isAnswered;
  }

  release(lease: Lease, discards: boolean): void {
    lease.isReleased = true;
    lease.isDiscarded ||= discards;
    this.branch.isSpoiled ||= discards;
    if (discards && this.#running?.lease === lease) this.readAhead();
    this.#settle(lease);
  }

  /** Lets a lease leave that the program has given back, once its statements have ended. */
  #settle(lease: Lease): void {
    if (!lease.isReleased || lease.jobs.length > 0 || this.#running?.lease === lease) return;

    if (!lease.transaction || this.turn.failure) {
      if (this.#leases.delete(lease)) this.#interpreter.dismiss(lease);
    } else if (!lease.isDiscarded) {
      this.refuse(
        "a connection was released with an open transaction: send BEGIN and COMMIT on one connection, " +
          "and not on the pool",
      );
    } else if (this.turn.isWorking || this.#idle) {
      this.#add(lease, LAST_ROLLBACK);
    }
  }

  // --- the end

  /** Ends the program's use.  Returns an error if some of its work is unfinished. */
  close(): Error | undefined {
    const running = this.#running;
    let isBusy = running !== undefined && !running.isAnswered && !running.statement.readAhead;
    let hasOpen = false;
    for (const lease of this.#leases) {
      lease.cleanUp();
      hasOpen ||= lease.transaction !== undefined && !lease.isDiscarded;
      if (lease.jobs[0]?.statement === LAST_ROLLBACK) continue;
      isBusy ||= lease.jobs.length > 0;
      this.#line.delete(lease);
      for (const { statement } of lease.jobs.splice(0)) this.#turnDown(statement, endedError());
    }
    this.#stopPatience();
    this.next();

    if (isBusy) return new RefusedError("a statement was still running: await it, or start it in alone()");
    return hasOpen ? new RefusedError("a transaction of the program is still open") : undefined;
  }

  /** Returns an error if the branch cannot commit, although the connection is free. */
  checkEnd(): Error | undefined {
    return this.#interpreter.checkEnd();
  }

  /** Takes the turn's statements back.  The connection must be free.  Returns false if it cannot. */
  undo(): Promise<boolean> {
    return this.#interpreter.undo();
  }

  /** Returns undefined if the connection is free. */
  whenIdle(): Promise<void> | undefined {
    return this.#idle?.then(() => this.whenIdle());
  }

  readAhead(): void {
    if (this.#running?.isSent) this.#running.statement.readAhead?.();
  }

  /** Fails the running statement, because its connection is gone. */
  interrupt(error: Error): void {
    if (this.#running?.isSent) this.#running.statement.fail(error);
  }

  // --- taking turns

  /** A statement that takes a stream waits for its first data, which may have to come over this very connection. */
  #readyJobOf(lease: Lease | undefined): Job | undefined {
    const job = lease?.jobs[0];
    return job?.statement.input?.hasStarted === false ? undefined : job;
  }

  #lineUp(lease: Lease): void {
    const job = this.#readyJobOf(lease);
    if (job) this.#line.set(lease, job.rank);
    this.next();
  }

  /** Starts the next statement, if it can. */
  next(): void {
    if (this.#line.size === 0) return;
    if (this.#running) return this.#hurry(this.#running);

    const holder = this.turn.isWorking && !this.turn.failure ? this.#interpreter.holder : undefined;
    const isFollowedUp = this.#readyJobOf(this.#favourite)?.use.reads.length;
    const job = this.#readyJobOf(holder ?? (isFollowedUp ? this.#favourite : this.#line.first));
    if (!job) return this.#afterPatience(() => (holder!.transaction!.isPassed = true));

    this.#stopPatience();
    this.#line.delete(job.lease);
    this.#running = job.lease.jobs.shift()!;
    this.#idle = this.#perform(job);
    this.#lineUp(job.lease);
  }

  /** A stream can hold the connection for as long as the program likes, and the program may wait for a statement. */
  #hurry({ statement: { input }, isSent }: Job): void {
    this.readAhead();
    if (!input || !isSent) return;
    this.#afterPatience(() => {
      if (input.idleTime() < DATA_PATIENCE) return;
      const reason = "COPY FROM waits for data, while another statement waits for its connection: read the data first";
      this.branch.discard(this.refuse(reason));
    });
  }

  #afterPatience(act: () => void): void {
    this.#patience ??= setTimeout(() => {
      this.#patience = undefined;
      act();
      this.next();
    }, PATIENCE);
  }

  #stopPatience(): void {
    clearTimeout(this.#patience);
    this.#patience = undefined;
  }

  async #perform(job: Job): Promise<void> {
    const { lease, statement } = job;
    let answer: () => void;
    try {
      const { failure } = this.turn;
      if (failure) answer = await Promise.resolve(() => this.#turnDown(statement, failure));
      else answer = await this.#interpreter.perform(job);
    } catch (error) {
      answer = () => (job.deliver ? job.deliver(error as Error) : statement.fail(error as Error));
    }

    queueMicrotask(answer); // An exception of the program's callback must stay an uncaught exception.
    this.#stopPatience();
    this.#running = undefined;
    this.#settle(lease);
    if (this.#running) return;
    this.#idle = undefined;

    // The lease gets a moment to ask for the values that its statement has left.
    this.#favourite = job.use.reads.length === 0 && !lease.isReleased ? lease : undefined;
    const hasRival = this.#line.size > 0 && lease.jobs.length === 0 && this.turn.isWorking;
    if (this.#favourite && hasRival) setImmediate(() => this.next());
    else this.next();
  }

  /** A ROLLBACK succeeds in a transaction that rolls back.  Otherwise its error would hide the first one. */
  #turnDown(statement: Statement, error: Error): void {
    const isRollback = meaningOf(statement.text, this.branch.dialect).kind === "ROLLBACK";
    if (isRollback && this.turn.failure) statement.succeed("ROLLBACK");
    else statement.fail(error);
  }
}
