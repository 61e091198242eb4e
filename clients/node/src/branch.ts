// SPDX-License-Identifier: Apache-2.0
// A connection that a transaction has taken from a pool.
import { randomUUID } from "node:crypto";
import type { EventEmitter } from "node:events";

import type { Cluster } from "./cluster.ts";
import { RefusedError } from "./errors.ts";
import type { JoiningPool, Loan } from "./pool.ts";
import { noteCodes, type Reply, textOf } from "./protocol.ts";
import { Share } from "./share.ts";
import { Snapshot } from "./snapshots.ts";
import type { Dialect } from "./tokens.ts";
import type { Transaction } from "./transaction.ts";
import type { Turn } from "./turn.ts";

const KIND_TIME = 30_000; // After that, txgate must check the session again.
export const HAS_LEFT =
  "the program has ended its transaction on the driver's own connection, so its work in this " +
  "database may be committed";

// These are the standard's codes for a connection that cannot be made, and for one that is lost.
export const NO_CONNECTION = { sqlstate: "08001" };
const LOST_CONNECTION = { sqlstate: "08006" };

const RELEASED = new Error("txcoord has returned the connection to its pool");

interface Session {
  name: string;
  checked?: { cluster: Cluster; kind: string; until: number };
}

const sessions = new WeakMap<object, Session>();

export class Branch {
  readonly pool: JoiningPool;
  readonly snapshot = new Snapshot();
  hasRunStep = false;
  hasBegun = false;
  /** The program has ended the branch in a way that this package could not prevent. */
  hasLeft = false;
  /** The session must not return to its pool. */
  isSpoiled = false;

  readonly #transaction: Transaction;
  readonly #connection: EventEmitter;
  readonly #session: Session;
  #share: Share | undefined; // of the latest turn that has used the branch
  #loan: Loan | undefined; // until the connection is released or discarded
  #loss: Error | undefined;
  #interrupt: ((error: Error) => void) | undefined;
  #mustWarn = false;
  #preparedName: string | undefined;

  constructor(transaction: Transaction, pool: JoiningPool, loan: Loan) {
    this.pool = pool;
    this.#transaction = transaction;
    this.#loan = loan;
    this.#connection = (loan.connection as EventEmitter).on("error", this.#onError);
    this.#session = sessions.getOrInsertComputed(loan.connection, () => ({ name: randomUUID() }));
  }

  get dialect(): Dialect {
    return this.pool.driver.dialect;
  }

  get isGone(): boolean {
    return this.#loan === undefined;
  }

  /** Hands the connection over to this turn, unless it has it. */
  shareOf(turn: Turn): Share {
    if (this.#share?.turn === turn) return this.#share;
    this.isSpoiled ||= this.#share?.leavesTraces ?? false;
    return (this.#share = new Share(this, turn, this.#share));
  }

  newHandle(): object {
    return this.pool.driver.handle(this.#connection, this.#share!.lend());
  }

  /** Returns the body of the request that makes the connection a branch. */
  description(): object {
    const { driver } = this.pool;
    return {
      dialect: driver.dialect,
      session: this.#session.name,
      pid: driver.pidOf(this.#connection),
      unjoined: true,
    };
  }

  kindIn(cluster: Cluster): string | undefined {
    const { checked } = this.#session;
    return checked?.cluster === cluster && performance.now() < checked.until ? checked.kind : undefined;
  }

  setKind(cluster: Cluster, kind: string): void {
    this.#session.checked = { cluster, kind, until: performance.now() + KIND_TIME };
  }

  // --- statements of txcoord

  /** Only one statement runs at a time. */
  run(sql: string, onWarning?: () => void): Promise<unknown[][]> {
    return new Promise((resolve, reject) => {
      if (this.#loss) return reject(this.#loss);
      this.#interrupt = reject;
      this.pool.driver.run(this.#connection, sql, onWarning).then(resolve, (error) => reject(this.note(error)));
    });
  }

  async runStep(statements: string[], mustNotJoin = false): Promise<Reply> {
    this.hasRunStep = true;
    if (this.#mustWarn) {
      this.#mustWarn = false;
      return { error: `txcoord: ${HAS_LEFT}`, sqlstate: "TXC03" };
    }

    const reply: Reply = {};
    const joins = this.pool.driver.dialect === "postgresql" && !mustNotJoin;
    try {
      for (const sql of joins ? [statements.join("; ")] : statements) {
        this.#preparedName = /(?:XA PREPARE|PREPARE TRANSACTION) ([^;]+)/.exec(sql)?.[1] ?? this.#preparedName;
        reply.values = (await this.run(sql, () => (reply.warned = true)))[0] ?? reply.values;
      }
      return reply;
    } catch (error) {
      // txgate takes an error without a code for a lost connection.
      return { error: textOf(error), ...this.pool.driver.codesOf(error) };
    }
  }

  /** Returns true if the database no longer has the prepared branch.  It needs another connection of the pool. */
  async hasEnded(): Promise<boolean> {
    const name = this.#preparedName;
    if (!name) return true;

    const { driver } = this.pool;
    const loan = await this.pool.borrow();
    try {
      // XA RECOVER needs a privilege in MySQL.  XA START needs none, and fails while a branch has the same name.
      const isPostgres = driver.dialect === "postgresql";
      const sql = isPostgres ? `SELECT 1 FROM pg_catalog.pg_prepared_xacts WHERE gid = ${name}` : `XA START ${name}`;
      return (await driver.run(loan.connection, sql)).length === 0;
    } finally {
      this.pool.discard(loan);
    }
  }

  // --- failures

  /** Lets txgate judge this error of the driver if the program's work ends with it. */
  note<Failure>(error: Failure): Failure {
    const codes = this.pool.driver.codesOf(error);
    if (codes) noteCodes(error, codes);
    if ((error as { fatal?: boolean }).fatal) this.#onError(error as Error);
    else if (this.#loss && error !== this.#loss) noteCodes(error, codes ?? LOST_CONNECTION);
    return error;
  }

  checkStay(): void {
    // MariaDB and MySQL refuse each statement that would end a branch.
    if (this.hasLeft || !this.#loan || this.dialect === "mariadb") return;
    if (this.pool.driver.isInTransaction(this.#connection)) return;
    this.hasLeft = this.#mustWarn = true;
    this.#transaction.fail(new RefusedError(HAS_LEFT));
  }

  readonly #onError = (error: Error): void => {
    if (!this.#loan) return;
    noteCodes(error, LOST_CONNECTION);
    if (this.hasBegun && this.#transaction.isWorking) this.#transaction.fail(error);
    this.discard(error);
  };

  // --- the end

  release(): void {
    const loan = this.#loan;
    if (!loan || this.isSpoiled || this.#share?.leavesTraces) return this.discard();
    this.#loan = undefined;
    this.#loss = RELEASED;
    this.#connection.off("error", this.#onError);
    this.pool.release(loan);
  }

  isDiscardedFor(reason: Error | undefined): boolean {
    return reason !== undefined && this.#loss === reason;
  }

  /** Ends the session.  A running statement fails with `reason`. */
  discard(reason = new Error("txcoord has closed the connection")): void {
    const loan = this.#loan;
    if (!loan) return;
    this.#loan = undefined;
    this.#loss = reason;
    this.#interrupt?.(reason);
    // The other calls of a batch will need its locks at once, and a busy server does not look at its socket.
    if (this.#share?.turn.seat && this.#share.isBusy) this.pool.stop(loan.connection);
    this.#share?.interrupt(reason);
    this.pool.discard(loan);
  }
}
