// SPDX-License-Identifier: Apache-2.0
// A pool whose statements run in the transaction of their context, apart from the interfaces of the drivers.
import type { EventEmitter } from "node:events";

import { noteConnection, notePool } from "./identity.ts";
import type { Lease } from "./lease.ts";
import { followListeners } from "./listeners.ts";
import type { Codes } from "./protocol.ts";
import { Quota } from "./quota.ts";
import { currentScope, unscoped } from "./scope.ts";
import type { Dialect } from "./tokens.ts";

/** What this package needs of a driver.  `Connection` is the driver's own type. */
export interface Driver<Connection extends object = object> {
  readonly dialect: Dialect;
  /** Runs SQL of txcoord, and returns the rows of the last result that has any. */
  run(connection: Connection, sql: string, onWarning?: () => void): Promise<unknown[][]>;
  /** Returns undefined if the error does not come from the server. */
  codesOf(error: unknown): Codes | undefined;
  /** Returns true if the driver has stopped waiting for a statement, which the server may still carry out. */
  isTimeout(error: unknown): boolean;
  pidOf(connection: Connection): number | undefined;
  /** Tells what the server's last answer has shown. */
  isInTransaction(connection: Connection): boolean;
  /** Closes the socket, even if a statement is running. */
  cut(connection: Connection): void;
  /** Makes the server stop the connection's statement.  The connection is then closed. */
  stop(connection: Connection, pool: JoiningPool): Promise<void>;
  /** Returns a stand-in for the connection, whose statements go to the lease. */
  handle(connection: Connection, lease: Lease): Connection;
  /** Puts the guard into the classes of these objects or prototypes, and lets their callbacks keep their context. */
  guard(classes: { connection?: object | undefined; pool?: object | undefined }): void;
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
  /** The pool resets each session that it gets back. */
  resetsSessions?: boolean;
}

const uses = new WeakMap<object, "branch" | "outside">();

function ignore(): void {}

/** Tells for what a joining pool has last given out this connection. */
export function useOf(connection: object): "branch" | "outside" | undefined {
  return uses.get(connection);
}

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
    notePool(this);
    followListeners();
  }

  get resetsSessions(): boolean {
    return this.#source.resetsSessions ?? false;
  }

  /** Returns a stand-in for the connection of the present transaction, or undefined if the context has none. */
  lease(): Promise<object> | undefined {
    return currentScope().turn?.connect(this);
  }

  /** Prepares a connection for a user outside of any transaction, who must not take it into one. */
  lendOutside<Connection extends object>(connection: Connection): Connection {
    uses.set(connection, "outside");
    return connection;
  }

  /** Takes a connection for a branch. */
  async borrow(): Promise<Loan> {
    for (;;) {
      const loan = await unscoped(() => this.#source.borrow());
      const { connection } = loan;
      (connection as EventEmitter).on("error", ignore); // The next statement tells of the loss.
      uses.set(connection, "branch");
      if (!this.#generations.has(connection)) {
        this.#generations.set(connection, this.#generation);
        await noteConnection(this, connection);
      }
      if (this.#generations.get(connection) === this.#generation) return loan;
      this.discard(loan);
    }
  }

  release(loan: Loan): void {
    (loan.connection as EventEmitter).off("error", ignore);
    unscoped(() => loan.release());
  }

  /** Ends the session.  In its pool, the next user would work inside of the branch, and that work would vanish. */
  discard(loan: Loan): void {
    unscoped(() => loan.discard());
    this.driver.cut(loan.connection);
  }

  /** After a failure, the statement keeps its locks until it ends by itself. */
  stop(connection: object): void {
    unscoped(() => this.driver.stop(connection, this)).catch(ignore);
  }

  /** Keeps later branches from the connections of earlier ones, which may lead to a former primary. */
  renew(): void {
    this.#generation++;
  }
}
