// SPDX-License-Identifier: Apache-2.0
// A pool whose statements run in the transaction of their context, apart from the interfaces of the drivers.
import { RefusedError } from "./errors.ts";
import type { Codes } from "./protocol.ts";
import { Quota } from "./quota.ts";
import { currentScope, endedError, unscoped } from "./scope.ts";
import type { Lease } from "./share.ts";
import type { Dialect } from "./sql.ts";

/** What this package needs of a driver.  `Connection` is the driver's own type. */
export interface Driver<Connection extends object = object> {
  readonly dialect: Dialect;
  /** Runs SQL of txcoord, and returns the first row of the last result that has one. */
  run(connection: Connection, sql: string, onWarning: () => void): Promise<unknown[] | undefined>;
  /** Returns undefined if the error does not come from the server. */
  codesOf(error: unknown): Codes | undefined;
  /** Returns true if the driver has stopped waiting for a statement, which the server may still carry out. */
  isTimeout(error: unknown): boolean;
  pidOf(connection: Connection): number | undefined;
  /** Returns true if the driver has seen the end of the session's transaction. */
  hasLeft(connection: Connection): boolean;
  /** Closes the socket, even if a statement is running. */
  cut(connection: Connection): void;
  /** Returns a stand-in for the connection, whose statements go to the lease. */
  handle(connection: Connection, lease: Lease): Connection;
  /** Makes the connection ask `refusal` before each statement, and keep the context of its callbacks. */
  guard(connection: Connection, refusal: () => Error | undefined): void;
}

export interface Loan {
  connection: object;
  release(): void;
  /** Removes the connection from its pool. */
  discard(): void;
}

/** The pool of a driver or of an ORM, as it was before it has joined. */
export interface Source {
  borrow(): Promise<Loan>;
  /** Returns the most connections that the pool opens, or 0 if it has no limit. */
  size(): number;
}

const guarded = new WeakSet<object>();
const lentOutside = new WeakSet<object>();

export class JoiningPool {
  readonly rm: string;
  readonly driver: Driver;
  readonly quota: Quota;

  readonly #source: Source;
  readonly #generations = new WeakMap<object, number>();
  #generation = 0;

  constructor(rm: string, driver: Driver, source: Source) {
    this.rm = rm;
    this.driver = driver;
    this.quota = new Quota(() => source.size());
    this.#source = source;
  }

  /** Returns a stand-in for the connection of the present transaction, or undefined if the context has none. */
  lease(): Promise<object> | undefined {
    return currentScope()
      .transaction?.branchIn(this)
      .then((branch) => branch.newHandle());
  }

  /** Prepares a connection for a user outside of any transaction, who must not take it into one. */
  lendOutside<Connection extends object>(connection: Connection): Connection {
    lentOutside.add(connection);
    if (guarded.has(connection)) return connection;

    guarded.add(connection);
    this.driver.guard(connection, () => {
      const { transaction } = currentScope();
      if (!transaction || !lentOutside.has(connection)) return undefined;
      if (!transaction.isWorking) return endedError();
      return transaction.fail(
        new RefusedError(
          `this connection to ${this.rm} was taken outside of the transaction, ` +
            "and would commit by itself: take it inside, or use it in alone()",
        ),
      );
    });
    return connection;
  }

  /** Takes a connection for a branch. */
  async borrow(): Promise<Loan> {
    for (;;) {
      const loan = await unscoped(() => this.#source.borrow());
      lentOutside.delete(loan.connection);
      if (this.#generations.getOrInsert(loan.connection, this.#generation) === this.#generation) return loan;
      this.discard(loan);
    }
  }

  release(loan: Loan): void {
    unscoped(() => loan.release());
  }

  /** Ends the session.  In its pool, the next user would work inside of the branch, and that work would vanish. */
  discard(loan: Loan): void {
    unscoped(() => loan.discard());
    this.driver.cut(loan.connection);
  }

  /** Keeps later branches from the connections of earlier ones, which may lead to a former primary. */
  renew(): void {
    this.#generation++;
  }
}
