// SPDX-License-Identifier: Apache-2.0
// A connection that the program has taken from a pool in a transaction.  All leases of a branch share its session.
import type { Mark } from "./hooks.ts";
import type { Use } from "./leftovers.ts";
import type { View } from "./settings.ts";
import type { Share } from "./share.ts";
import type { Turn } from "./turn.ts";

/** Gives the program the result of a statement that has ended, or this error in its place. */
export type Deliver = (replacement?: Error) => void;

/** A statement of the program, in the form of its driver. */
export interface Statement {
  readonly text: string;
  readonly parameters?: readonly unknown[] | undefined;
  /** Gives the statement to the driver.  A result that cannot wait, such as that of a stream, has no `deliver`. */
  send(done: (error?: unknown, deliver?: Deliver) => void): void;
  /** Gives the program an error, unless the statement has ended. */
  fail(error: Error): void;
  /** Gives the program an empty result, in place of the database.  `command` is PostgreSQL's tag. */
  succeed(command: string): void;
  /** Only a stream of rows has this method.  It reads the rest into memory, and so frees the connection. */
  readAhead?(): void;
  /** Only a statement that takes a stream of data has this member. */
  input?: Input;
}

export interface Input {
  hasStarted: boolean;
  readonly started: Promise<void>;
  /** Returns the milliseconds for which the stream has had no data. */
  idleTime(): number;
}

export interface Job {
  readonly lease: Lease;
  readonly statement: Statement;
  readonly use: Use;
  readonly rank: number;
  isSent?: boolean;
  /** The program no longer waits for it, but the connection may still be needed. */
  isAnswered: boolean;
  /** The statement has ended, and its result waits. */
  deliver?: Deliver | undefined;
}

/** A transaction of the program, from its BEGIN to its COMMIT or ROLLBACK. */
export interface LocalTransaction {
  /** The other leases no longer wait for its end. */
  isPassed: boolean;
  readonly isReadOnly: boolean;
  /** It has locked rows of these tables by reading them. */
  readonly locks: Set<string>;
}

export class Lease {
  /** These statements wait for their turn. */
  readonly jobs: Job[] = [];
  isReleased = false;
  isDiscarded = false;
  transaction: LocalTransaction | undefined;
  /** After a transaction of its own, a further COMMIT or ROLLBACK is a habit, and does not mean the global one. */
  hasBegun = false;
  /** The access modes that the program has set for the next transaction, and for all its work. */
  readonly isReadOnly: { next?: boolean | undefined; session?: boolean | undefined } = {};
  view: View;
  /** The call of an ORM that has sent its latest statement. */
  block: object | undefined;
  /** The overlaps that its turn had counted before the program asked for this connection. */
  overlapsBefore = 0;
  /** The values that its statements have left in the session. */
  readonly leftovers = new Set<string>();

  readonly #share: Share;
  readonly #cleanUps: (() => void)[] = [];

  constructor(share: Share, view: View) {
    this.#share = share;
    this.view = view;
  }

  get turn(): Turn {
    return this.#share.turn;
  }

  get rm(): string {
    return this.#share.branch.pool.rm;
  }

  /** True while a statement of this lease has the connection. */
  get isRunning(): boolean {
    return this.#share.isRunning(this);
  }

  submit(statement: Statement): void {
    this.#share.submit(this, statement);
  }

  undoHooks(mark: Mark): void {
    this.turn.hooks.undoSince(mark, this.rm, this.turn.overlaps > this.overlapsBefore);
  }

  /** Returns an error for something that a connection must not do in a transaction, which then rolls back. */
  refuse(what: string): Error {
    return this.#share.refuse(`${what} is not possible in a global transaction`);
  }

  /** With `discards`, the lease's open transaction is rolled back, and the session ends with the branch. */
  release(discards = false): void {
    this.cleanUp();
    this.#share.release(this, discards);
  }

  onEnd(cleanUp: () => void): void {
    this.#cleanUps.push(cleanUp);
  }

  cleanUp(): void {
    for (const cleanUp of this.#cleanUps.splice(0)) cleanUp();
  }
}
