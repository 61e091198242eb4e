// SPDX-License-Identifier: Apache-2.0
// Lets code that was written for a pool use the one connection of a branch.
//
// Each connection that the program takes is a lease.  The statements of all leases take turns.  A transaction of a
// lease is a savepoint, and the other leases wait while it is open, so that its rollback undoes only its own work.
// If the savepoint's owner stays idle, it probably waits for one of them.  They then go ahead, and if they write, the
// savepoint can no longer roll back.
import type { Branch } from "./branch.ts";
import { RefusedError } from "./errors.ts";
import { strengthOf } from "./options.ts";
import { currentScope, endedError } from "./scope.ts";
import { changesRows, type Meaning, meaningOf, type Modes } from "./sql.ts";
import type { Transaction } from "./transaction.ts";

const SAVEPOINT_PATIENCE = 1000;

// The error numbers of MariaDB and MySQL.
const CHANGED_ROW = 1020;
const LOCK_TIME_OUT = 1205;
const DEADLOCK = 1213;

const COUNT_WRITES = {
  postgresql:
    "SELECT sum(n_tup_ins + n_tup_upd + n_tup_del) FROM pg_catalog.pg_stat_xact_all_tables " +
    "WHERE pg_catalog.current_setting('track_counts')::bool",
  mariadb: "SHOW SESSION STATUS WHERE Variable_name = ",
};
const SHOW_LEVEL = {
  postgresql: "SHOW transaction_isolation",
  mariadb: "SHOW SESSION VARIABLES WHERE Variable_name IN ('tx_isolation', 'transaction_isolation')",
};

/** A statement of the program, in the form of its driver. */
export interface Statement {
  readonly text: string;
  /** Gives the statement to the driver.  `done` is called before the program gets the result. */
  send(done: (error?: unknown) => void): void;
  /** Gives the program an error, unless it already has a result. */
  fail(error: Error): void;
  /** Gives the program an empty result, in place of the database.  `command` is PostgreSQL's tag. */
  succeed(command: string): void;
  /** Only a stream has this method.  It reads the remaining rows into memory, and so frees the connection. */
  readAhead?(): void;
}

interface Savepoint {
  lease: Lease;
  name: string;
  /** The other leases no longer wait for this savepoint. */
  isPassed: boolean;
  /** Another lease has written since it was set. */
  isMixed: boolean;
}

interface Job {
  lease: Lease;
  statement: Statement;
  /** The program has its result, but the connection may still be needed. */
  isAnswered: boolean;
}

export class Lease {
  savepoint: Savepoint | undefined;
  /** After a transaction of its own, a further COMMIT or ROLLBACK is a habit, and does not mean the global one. */
  hasBegun = false;
  isReadOnly = false;
  isReleased = false;

  readonly #share: Share;
  readonly #cleanUps: (() => void)[] = [];

  constructor(share: Share) {
    this.#share = share;
  }

  /** True while a statement of this lease has the connection. */
  get isRunning(): boolean {
    return this.#share.isRunning(this);
  }

  submit(statement: Statement): void {
    this.#share.submit(this, statement);
  }

  /** Returns an error for something that a connection must not do in a transaction, which then rolls back. */
  refuse(what: string): Error {
    return this.#share.refuse(`${what} is not possible in a global transaction`);
  }

  release(): void {
    this.isReleased = true;
    this.cleanUp();
    this.#share.checkRelease(this);
  }

  onEnd(cleanUp: () => void): void {
    this.#cleanUps.push(cleanUp);
    this.#share.listeners.add(this);
  }

  cleanUp(): void {
    for (const cleanUp of this.#cleanUps.splice(0)) cleanUp();
  }
}

export class Share {
  /** These leases listen to events of the connection. */
  readonly listeners = new Set<Lease>();

  readonly #branch: Branch;
  readonly #transaction: Transaction;
  readonly #queue: Job[] = [];
  readonly #open: Savepoint[] = [];
  #running: Job | undefined;
  #idle: Promise<void> | undefined; // ends with the running job
  #patience: NodeJS.Timeout | undefined;
  #begun = 0;

  constructor(branch: Branch, transaction: Transaction) {
    this.#branch = branch;
    this.#transaction = transaction;
  }

  refuse(reason: string): Error {
    return this.#transaction.fail(new RefusedError(reason));
  }

  submit(lease: Lease, statement: Statement): void {
    const { transaction } = currentScope();
    if (transaction && transaction !== this.#transaction) {
      const error = transaction.fail(
        new RefusedError(
          "this connection belongs to another transaction, or to an " +
            "earlier try: take it inside of the function that run() calls",
        ),
      );
      return queueMicrotask(() => statement.fail(error));
    }
    const job = { lease, statement, isAnswered: false };
    if (!this.#transaction.isWorking) return queueMicrotask(() => this.#turnDown(job, endedError()));

    this.#queue.push(job);
    this.#running?.statement.readAhead?.();
    this.next();
  }

  isRunning(lease: Lease): boolean {
    return this.#running?.lease === lease && !this.#running.isAnswered;
  }

  checkRelease(lease: Lease): void {
    if (!lease.isReleased || !lease.savepoint || this.#running?.lease === lease) return;
    if (this.#queue.some((job) => job.lease === lease)) return;
    this.refuse(
      "a connection was released with an open transaction: send BEGIN and COMMIT on one connection, " +
        "and not on the pool",
    );
  }

  /** Ends the program's use.  Returns an error if some of its work is unfinished. */
  close(): Error | undefined {
    const running = this.#running;
    const isBusy = this.#queue.length > 0 || (running && !running.isAnswered && !running.statement.readAhead);
    clearTimeout(this.#patience);
    for (const job of this.#queue.splice(0)) this.#turnDown(job, endedError());
    for (const lease of this.listeners) lease.cleanUp();

    if (isBusy) return new RefusedError("a statement was still running: await it, or start it in alone()");
    if (this.#open.length > 0) return new RefusedError("a transaction of the program is still open");
    return undefined;
  }

  /** Returns undefined if the connection is free. */
  whenIdle(): Promise<void> | undefined {
    return this.#running && this.#idle;
  }

  readAhead(): void {
    this.#running?.statement.readAhead?.();
  }

  /** Fails the running statement, because its connection is gone. */
  interrupt(error: Error): void {
    this.#running?.statement.fail(error);
  }

  // --- taking turns

  next(): void {
    if (this.#running || this.#queue.length === 0) return;

    const top = this.#open.at(-1);
    const isExclusive = top && !top.isPassed && !this.#transaction.failure;
    const at = isExclusive ? this.#queue.findIndex((job) => job.lease === top.lease) : 0;
    if (top && at < 0) {
      this.#patience ??= setTimeout(() => {
        top.isPassed = true;
        this.next();
      }, SAVEPOINT_PATIENCE);
      return;
    }

    clearTimeout(this.#patience);
    this.#patience = undefined;
    const job = (this.#running = this.#queue.splice(at, 1)[0]!);
    this.#idle = this.#perform(job);
  }

  async #perform(job: Job): Promise<void> {
    try {
      const { failure } = this.#transaction;
      if (failure) await Promise.resolve().then(() => this.#turnDown(job, failure));
      else await this.#dispatch(job, meaningOf(job.statement.text, this.#dialect));
    } catch (error) {
      job.isAnswered = true;
      job.statement.fail(error as Error);
    }

    this.#running = undefined;
    this.checkRelease(job.lease);
    this.next();
  }

  /** A ROLLBACK succeeds in a transaction that rolls back.  Otherwise its error would hide the first one. */
  #turnDown({ statement }: Job, error: Error): void {
    const isRollback = meaningOf(statement.text, this.#dialect).kind === "rollback";
    if (isRollback && this.#transaction.failure) statement.succeed("ROLLBACK");
    else statement.fail(error);
  }

  get #dialect() {
    return this.#branch.pool.driver.dialect;
  }

  async #dispatch(job: Job, meaning: Meaning): Promise<void> {
    switch (meaning.kind) {
      case "plain":
        return this.#sendWork(job);
      case "savepoint":
        return this.#sendSavepoint(job, meaning.rollsBack);
      case "refused":
        throw this.refuse(`the program's own ${meaning.name} is refused: let run() end the transaction`);
      case "modes":
        await this.#setModes(job.lease, meaning.modes);
        break;
      case "begin":
        await this.#begin(job.lease, meaning.modes);
        break;
      case "commit":
      case "rollback":
        await this.#end(job.lease, meaning.kind);
    }
    job.isAnswered = true;
    job.statement.succeed(meaning.kind === "modes" ? "SET" : meaning.kind.toUpperCase());
  }

  // --- the program's statements

  /** Returns true if the statement has succeeded. */
  async #send(job: Job): Promise<boolean> {
    const error = await new Promise((resolve) => {
      job.statement.send((result) => {
        job.isAnswered = true;
        if (result) this.#transaction.lastError = this.#branch.note(result);
        resolve(result);
      });
      if (this.#queue.length > 0 || !this.#transaction.isWorking) job.statement.readAhead?.();
    });

    if (!error) this.#branch.checkStay();
    else if (this.#branch.pool.driver.isTimeout(error)) this.#branch.discard(this.#transaction.fail(error as Error));
    else if (await this.#hasEndedBranch(error)) this.#transaction.fail(error as Error);
    return !error;
  }

  /** After some errors, InnoDB has rolled the whole transaction back, and has dropped its savepoints. */
  async #hasEndedBranch(error: unknown): Promise<boolean> {
    const number = this.#branch.pool.driver.codesOf(error)?.number;
    if (number !== LOCK_TIME_OUT) return number === DEADLOCK || number === CHANGED_ROW;
    return (await this.#ask("SELECT @@innodb_rollback_on_timeout + 0")) !== "0";
  }

  async #sendWork(job: Job): Promise<void> {
    if (job.lease.isReadOnly && changesRows(job.statement.text, this.#dialect)) {
      throw this.refuse("a read-only transaction must not change rows");
    }
    const others = this.#open.filter((savepoint) => savepoint.lease !== job.lease && !savepoint.isMixed);
    const before = others.length > 0 ? await this.#countWrites() : NaN;
    await this.#send(job);
    if (others.length === 0 || before === (await this.#countWrites())) return;
    for (const savepoint of others) savepoint.isMixed = true;
  }

  /** Returns the number of rows that the session has written, or NaN. */
  async #countWrites(): Promise<number> {
    if (this.#dialect === "postgresql") return Number(await this.#ask(COUNT_WRITES.postgresql));
    let sum = 0;
    for (const name of ["write", "update", "delete"]) {
      sum += Number(await this.#ask(`${COUNT_WRITES.mariadb}'Handler_${name}'`));
    }
    return sum;
  }

  /** Returns the last column of a query's first row, or undefined. */
  async #ask(sql: string): Promise<string | undefined> {
    const row = await this.#branch.run(sql).catch(() => undefined);
    return (row?.at(-1) as string | number | null | undefined)?.toString();
  }

  /** txgate refuses a rollback that would keep the work of a call.  It must learn only of savepoints that exist. */
  async #sendSavepoint(job: Job, rollsBack: boolean): Promise<void> {
    const { rm } = this.#branch.pool;
    if (rollsBack) {
      this.#checkRollback(job.lease);
      await this.#transaction.calls.noteSavepoints(rm, job.statement.text, true);
      await this.#send(job);
    } else if (await this.#send(job)) {
      await this.#transaction.calls.noteSavepoints(rm, job.statement.text, false);
    }
  }

  // --- the program's transactions

  async #setModes(lease: Lease, { isolation, isReadOnly }: Modes): Promise<void> {
    lease.hasBegun = true;
    lease.isReadOnly ||= isReadOnly;
    const promised = this.#transaction.isolation;
    if (strengthOf(isolation) <= strengthOf(promised)) return;
    if (!promised && strengthOf(isolation) <= strengthOf(await this.#ask(SHOW_LEVEL[this.#dialect]))) return;
    throw this.refuse(
      `the global transaction has already begun: give run() the option { isolation: ` +
        `"${isolation?.toLowerCase()}" }`,
    );
  }

  async #begin(lease: Lease, modes: Modes): Promise<void> {
    await this.#setModes(lease, modes);
    if (lease.savepoint && this.#dialect === "postgresql") return; // The server would only warn.
    if (lease.savepoint) await this.#end(lease, "commit"); // MariaDB and MySQL commit before they begin again.

    const name = `txcoord_${++this.#begun}`;
    await this.#runOwn(`SAVEPOINT ${name}`);
    lease.savepoint = { lease, name, isPassed: false, isMixed: false };
    this.#open.push(lease.savepoint);
  }

  async #end(lease: Lease, kind: "commit" | "rollback"): Promise<void> {
    const { savepoint } = lease;
    lease.isReadOnly = false;
    if (!savepoint && lease.hasBegun) return;
    if (!savepoint) {
      throw this.refuse(
        `the program's own ${kind.toUpperCase()} has no BEGIN on its connection: remove that ` +
          "statement, and let run() end the transaction",
      );
    }

    try {
      if (kind === "rollback") await this.#rollBack(savepoint);
      else if (savepoint === this.#open.at(-1)) await this.#commit(savepoint); // A release removes later ones, too.
    } finally {
      lease.savepoint = undefined;
      this.#open.splice(this.#open.indexOf(savepoint), 1);
    }
  }

  /** A commit that fails rolls back, as that of a failed transaction does in PostgreSQL. */
  async #commit(savepoint: Savepoint): Promise<void> {
    try {
      await this.#runOwn(`RELEASE SAVEPOINT ${savepoint.name}`);
    } catch (error) {
      await this.#rollBack(savepoint);
      throw error;
    }
  }

  async #rollBack({ lease, name }: Savepoint): Promise<void> {
    try {
      this.#checkRollback(lease);
      await this.#transaction.calls.noteSavepoints(this.#branch.pool.rm, `ROLLBACK TO SAVEPOINT ${name}`, true);
      await this.#branch.run(`ROLLBACK TO SAVEPOINT ${name}`);
      await this.#runOwn(`RELEASE SAVEPOINT ${name}`);
    } catch (error) {
      // The work that the program has given up must not commit.
      throw this.#transaction.fail(error as Error);
    }
  }

  #checkRollback(lease: Lease): void {
    if (lease.savepoint?.isMixed || this.#open.at(-1) !== lease.savepoint) {
      throw this.refuse(
        "a rollback would also undo what other code has done on this pool since the BEGIN: do that " +
          "work inside of the transaction, or after its end",
      );
    }
  }

  async #runOwn(sql: string): Promise<void> {
    await this.#branch.run(sql);
    await this.#transaction.calls.noteSavepoints(this.#branch.pool.rm, sql, false);
  }
}
