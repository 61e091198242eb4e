// SPDX-License-Identifier: Apache-2.0
// Carries out the statement of a lease as if the lease had a session of its own, or refuses it.
import { assignmentsOf } from "./assignments.ts";
import type { Branch } from "./branch.ts";
import { COUNT_WRITES, effectOf, lockedTablesOf } from "./effects.ts";
import { RefusedError, RolledBackError } from "./errors.ts";
import type { Job, Lease, Statement } from "./lease.ts";
import { Leftovers } from "./leftovers.ts";
import { leavesState, lockedKeysOf } from "./locks.ts";
import { includesLevel, strengthOf } from "./options.ts";
import { textOf } from "./protocol.ts";
import { type Entry, Savepoints, type SavepointSession } from "./savepoints.ts";
import { Settings, withoutLocals } from "./settings.ts";
import { type Meaning, meaningOf, type Modes, type SavepointCommand } from "./sql.ts";
import type { Turn } from "./turn.ts";

// The error numbers of MariaDB and MySQL.
const CHANGED_ROW = 1020;
const LOCK_TIME_OUT = 1205;
const DEADLOCK = 1213;
const FAILED_CHECK = 3819;

const SERIALIZATION_FAILURE = "40001";
const DEADLOCK_STATE = "40P01";

/** Each guarded turn of a batch sets this savepoint, which hides that of the turn before. */
const TURN = "txcoord_turn";

const SHOW_LEVEL = {
  postgresql: "SHOW transaction_isolation",
  mariadb: "SHOW SESSION VARIABLES WHERE Variable_name IN ('tx_isolation', 'transaction_isolation')",
};

/** After a failed statement, PostgreSQL takes only a rollback.  Without a lease, the global transaction has failed. */
interface Failure {
  lease: Lease | undefined;
  error: unknown;
}

/** True if the server has rejected the data of a statement.  txgate never takes such an error for a temporary one. */
function isRejection(error: unknown): boolean {
  const { sqlState, code, errno } = error as { sqlState?: string; code?: string; errno?: number };
  return /^(?:21|22|23|44|45|P0)/.test(sqlState ?? code!) || errno === FAILED_CHECK;
}

export class Interpreter {
  readonly settings: Settings;

  readonly #branch: Branch;
  readonly #turn: Turn;
  readonly #session: SavepointSession;
  readonly #savepoints: Savepoints;
  readonly #leftovers = new Leftovers();
  #failure: Failure | undefined;
  #level: string | undefined;
  #work: "none" | "guarded" | "unguarded" = "none"; // what the turn has sent

  /** `former` is the interpreter of an earlier turn of the same batch. */
  constructor(branch: Branch, turn: Turn, former?: Interpreter) {
    const { transaction } = turn;
    this.#branch = branch;
    this.#turn = turn;
    this.#level = (former && former.#level) ?? transaction.isolation;
    this.#session = {
      dialect: branch.dialect,
      run: (sql) => (this.#leftovers.noteOwnStatement(), branch.run(sql)),
      announce: (sql, rollsBack) => transaction.calls.noteSavepoints(branch.pool.rm, sql, rollsBack),
      refuse: (reason) => turn.fail(new RefusedError(reason)),
    };
    this.#savepoints = new Savepoints(this.#session);
    this.settings = new Settings(this.#session, former?.settings);
  }

  /** Returns the lease for whose transaction the others wait. */
  get holder(): Lease | undefined {
    const lease = this.#failure?.lease?.transaction ? this.#failure.lease : this.#savepoints.innermost;
    return lease?.transaction?.isPassed ? undefined : lease;
  }

  /** Passes what a lease leaves in the session on to the global transaction. */
  dismiss(lease: Lease): void {
    this.#savepoints.adopt(lease);
    if (this.#failure?.lease === lease) this.#failure.lease = undefined;
    if (!lease.isDiscarded && !this.#branch.pool.resetsSessions) this.settings.inherit(lease.view);
  }

  checkEnd(): Error | undefined {
    return this.#failure && this.#failureError(this.#failure);
  }

  #failureError({ error }: Failure): RolledBackError {
    return new RolledBackError(
      `a statement has failed in ${this.#branch.pool.rm}, and PostgreSQL goes on only after a rollback to a ` +
        `savepoint: run such a statement in a transaction of its own.  Its error was: ${textOf(error)}`,
      { cause: error, sqlstate: "25P02" },
    );
  }

  /** Returns a function that gives the program the result.  Throws the error that the program shall get instead. */
  async perform(job: Job): Promise<() => void> {
    const meaning = meaningOf(job.statement.text, this.#branch.dialect);
    let tag;
    try {
      if (this.#work === "none") this.#work = this.#turn.seat?.isGuarded ? await this.#guard() : "unguarded";
      tag = await (this.#failure ? this.#afterFailure(job, meaning, this.#failure) : this.#dispatch(job, meaning));
    } catch (error) {
      await this.#noteError(job.lease, error); // A statement of this package has failed, or the program's is refused.
      throw error;
    }
    return tag === undefined ? () => job.deliver?.() : () => job.statement.succeed(tag);
  }

  async #guard(): Promise<"guarded"> {
    try {
      await this.#session.run(`SAVEPOINT ${TURN}`);
    } catch (error) {
      throw this.#turn.transaction.fail(error as Error);
    }
    if (this.#turn.failure) throw this.#turn.failure;
    return "guarded";
  }

  /** Returns true if the branch has nothing of this turn any more. */
  async undo(): Promise<boolean> {
    if (this.#work !== "guarded") return this.#work === "none";
    this.settings.forget();
    return this.#session.run(`ROLLBACK TO SAVEPOINT ${TURN}`).then(
      () => true,
      () => false,
    );
  }

  /** Returns the tag of a statement that it has imitated, or undefined if the server has run the statement. */
  async #dispatch(job: Job, meaning: Meaning): Promise<string | undefined> {
    const { lease } = job;
    switch (meaning.kind) {
      case "work":
        return void (await this.#sendWork(job, meaning.savepoints));
      case "refused":
        throw this.#session.refuse(`the program's own ${meaning.name} is refused: let run() end the transaction`);
      case "SET SESSION":
        return void (await this.#setSessionModes(job, meaning.modes));
      case "SET TRANSACTION":
        await this.#setModes(lease, meaning.modes);
        return "SET";
      case "BEGIN":
        await this.#begin(lease, meaning.modes);
        return "BEGIN";
      case "COMMIT":
      case "ROLLBACK":
        await this.#end(lease, meaning.kind);
        return meaning.kind;
      default:
        return this.#useSavepoint(job, meaning);
    }
  }

  async #afterFailure(job: Job, meaning: Meaning, failure: Failure): Promise<string | undefined> {
    const { lease } = job;
    const isOwn = failure.lease ? failure.lease === lease : !lease.transaction;
    const rollsBack = (meaning.kind === "work" ? meaning.savepoints[0] : meaning)?.kind === "ROLLBACK TO";

    if (isOwn && (rollsBack || meaning.kind === "refused")) return this.#dispatch(job, meaning);
    if (failure.lease !== lease) throw this.#turn.fail(this.#failureError(failure));
    if (meaning.kind === "COMMIT" || meaning.kind === "ROLLBACK") return this.#dispatch(job, { kind: "ROLLBACK" });
    return void (await this.#send(job)); // The server refuses it.
  }

  // --- work

  /** Returns true if the statement has succeeded. */
  async #send(job: Job): Promise<boolean> {
    const error = await new Promise((resolve) => {
      job.statement.send((result, deliver) => {
        [job.deliver, job.isAnswered] = [deliver, !deliver];
        if (result) this.#turn.lastError = this.#branch.note(result);
        resolve(result);
      });
      job.isSent = true;
      if (!this.#turn.isWorking || job.lease.isDiscarded) job.statement.readAhead?.();
      else this.#branch.shareOf(this.#turn).next();
    });

    this.#leftovers.note(job.lease.leftovers, job.use);
    if (error) await this.#noteError(job.lease, error);
    else this.#branch.checkStay();
    return !error;
  }

  async #noteError(lease: Lease, error: unknown): Promise<void> {
    const { driver } = this.#branch.pool;
    if (driver.isTimeout(error)) return this.#branch.discard(this.#turn.fail(error as Error));

    const { sqlstate, number } = driver.codesOf(error) ?? {};
    if (sqlstate ?? number) this.#turn.hasMetTrouble ||= !isRejection(error);
    // In a batch, the circle may go through the locks of earlier turns.
    if (sqlstate === DEADLOCK_STATE && this.#turn.seat) this.#turn.hasDeadlocked = true;
    if (sqlstate && !this.#failure) {
      this.#failure = { lease: this.#savepoints.hasEntryOf(lease) ? lease : undefined, error };
      if (lease.transaction) lease.transaction.isPassed = false; // Its rollback will probably follow at once.
    }

    // InnoDB has rolled everything back after these errors.  In PostgreSQL, a local retry would keep the old snapshot.
    const hasEnded = number === DEADLOCK || number === CHANGED_ROW || sqlstate === SERIALIZATION_FAILURE;
    if (
      hasEnded ||
      (number === LOCK_TIME_OUT && (await this.#ask("SELECT @@innodb_rollback_on_timeout + 0")) !== "0")
    ) {
      this.#turn.transaction.fail(error as Error);
    }
  }

  /** Returns the last column of a query's rows, or undefined. */
  async #ask(sql: string): Promise<string | undefined> {
    const rows = await this.#session.run(sql).catch(() => []);
    return rows.map((row) => row.at(-1)).join() || undefined;
  }

  async #sendWork(job: Job, savepoints: readonly SavepointCommand[]): Promise<void> {
    const { lease, statement } = job;
    const lost = this.#leftovers.findLost(lease.leftovers, job.use);
    if (lost) {
      throw this.#session.refuse(
        `other work on this pool has replaced ${lost} in the session: ask for it in the statement that follows at ` +
          "once, or use a transaction",
      );
    }
    if (!this.#turn.sessionLocks.admit(statement.text, this.#branch.dialect)) {
      throw this.#session.refuse(
        "a session lock would be freed before the writes under it commit: use pg_advisory_xact_lock or a row lock, " +
          "or hold the lock around run()",
      );
    }
    if (this.#turn.seat && this.#branch.snapshot.isTooOldFor(this.#turn, statement.text, this.#branch.dialect)) {
      await this.#checkLevel(undefined);
      if (!this.#level || strengthOf(this.#level) === strengthOf("repeatable read")) throw this.#turn.withdraw();
    }
    this.settings.hasChangedSession ||= leavesState(statement.text, this.#branch.dialect);
    if (!this.#savepoints.isEmpty) this.#checkLocks(lease, statement);
    if (this.settings.areTracked && !this.#failure) await this.settings.show(lease.view);
    if (savepoints.length > 0) return this.#sendWithSavepoints(job, savepoints);

    const assignments = assignmentsOf(statement.text, this.#branch.dialect, statement.parameters);
    if (assignments.length === 0) return void (await this.#sendWatched(job));

    await this.settings.beforeChange(assignments);
    if (this.#branch.dialect === "postgresql") this.#savepoints.noteWrite(lease); // A rollback undoes settings there.
    await this.#sendWatched(job);
    if (this.#failure) return;
    lease.view = await this.settings.afterChange(lease.view, assignments, lease.transaction !== undefined);
  }

  /** Sends a statement, and finds out whether it writes if that matters. */
  async #sendWatched(job: Job): Promise<unknown> {
    const { lease, statement } = job;
    const isReadOnly = lease.transaction?.isReadOnly ?? lease.isReadOnly.session;
    if (!isReadOnly && (this.#savepoints.isEmpty || this.#savepoints.hasWritten(lease))) return this.#send(job);

    const { dialect } = this.#branch;
    const { rows, holds } = effectOf(statement.text, dialect);
    const refusal = () => this.#session.refuse("a read-only transaction must not change or lock rows");
    if (isReadOnly && (rows === "changed" || lockedTablesOf(statement.text, dialect, false).length > 0))
      throw refusal();

    // Even a plain query can write, through a view.  The counters cost two round trips, which only rare cases pay.
    const isExposed = !holds && this.#savepoints.hasEntryBeside(lease) && job.use.reads.length === 0;
    if (!isExposed && !(isReadOnly && rows === "maybe")) {
      if (holds || rows !== "kept") this.#savepoints.noteWrite(lease);
      return this.#send(job);
    }

    const before = await this.#ask(COUNT_WRITES[dialect]);
    if (!(await this.#send(job))) return undefined;
    const hasWritten = before !== (await this.#ask(COUNT_WRITES[dialect]));
    if (holds || hasWritten || (before === undefined && rows !== "kept")) this.#savepoints.noteWrite(lease);
    if (isReadOnly && hasWritten) throw refusal();
    return undefined;
  }

  /** On its own session, the statement might wait for a row that another lease has locked in order to change it. */
  #checkLocks(lease: Lease, { text, parameters }: Statement): void {
    const { dialect } = this.#branch;
    const locksOf = (andChanges: boolean) => [
      ...lockedTablesOf(text, dialect, andChanges).map((table) => `rows of ${table}`),
      ...lockedKeysOf(text, dialect, parameters).map((key) => `the advisory key ${key}`),
    ];

    const locked = this.#savepoints.othersThan(lease).flatMap((other) => [...other.transaction!.locks]);
    const wanted = locked.length > 0 && locksOf(true).find((lock) => locked.includes(lock));
    if (wanted) {
      throw this.#session.refuse(
        `another transaction of this work has locked ${wanted}, and one session cannot wait for itself: do this ` +
          "work inside of that transaction, or after its end",
      );
    }
    if (lease.transaction) for (const lock of locksOf(false)) lease.transaction.locks.add(lock);
  }

  // --- savepoints

  async #useSavepoint(job: Job, command: SavepointCommand): Promise<string> {
    const { lease } = job;
    if (command.kind === "SAVEPOINT") {
      await this.#savepoints.set(lease, command);
      return "SAVEPOINT";
    }

    const entry = this.#savepoints.find(lease, command.name);
    if (command.kind === "RELEASE") {
      // Without such a savepoint, the program gets the server's own error.
      await (entry ? this.#savepoints.release(entry) : this.#session.run("RELEASE SAVEPOINT txcoord_unknown"));
      return "RELEASE";
    }
    if (!entry) throw this.#session.refuse(`a rollback has failed, because there is no savepoint ${command.name}`);
    await this.#rollBack(lease, entry);
    return "ROLLBACK";
  }

  async #rollBack(lease: Lease, entry: Entry): Promise<void> {
    try {
      await this.#savepoints.rollBack(lease, entry, this.#failure !== undefined);
    } catch (error) {
      throw this.#turn.fail(error as Error); // The work that the program has given up must not commit.
    }
    this.#failure = undefined;
    if (this.#branch.dialect !== "postgresql") return;

    lease.view = entry.view;
    this.settings.forget();
    if (!entry.owner) this.settings.restore(entry.view);
  }

  async #sendWithSavepoints(job: Job, commands: readonly SavepointCommand[]): Promise<void> {
    const { lease, statement } = job;
    const rollsBack = commands.some(({ kind }) => kind === "ROLLBACK TO");
    const usesSettings = assignmentsOf(statement.text, this.#branch.dialect).length > 0;
    if (usesSettings || (rollsBack && this.settings.areTracked) || lease.transaction?.isReadOnly) {
      throw this.#session.refuse("here a statement about a savepoint cannot share its text: send it by itself");
    }
    this.#savepoints.checkText(lease, commands);
    this.#savepoints.noteWrite(lease);

    if (rollsBack) await this.#session.announce(statement.text, true);
    const hasSucceeded = await this.#send(job);
    this.#savepoints.noteText(lease, commands, hasSucceeded);
    if (hasSucceeded) this.#failure = undefined;
    else if (rollsBack) this.#session.refuse("a text with a rollback to a savepoint has failed");
    if (hasSucceeded && !rollsBack) await this.#session.announce(statement.text, false);
  }

  // --- the program's transactions

  async #checkLevel(asked: string | undefined): Promise<void> {
    this.#level ??= (await this.#ask(SHOW_LEVEL[this.#branch.dialect]))?.split(",")[0];
    if (!asked || includesLevel(this.#level, asked, this.#branch.dialect)) return;
    throw this.#session.refuse(
      `the global transaction has begun at another isolation level: give run() the option { isolation: ` +
        `"${asked.replace("uncommitted", "committed")}" }`,
    );
  }

  async #setModes(lease: Lease, { isolation, isReadOnly }: Modes): Promise<void> {
    lease.hasBegun = true;
    if (isolation) await this.#checkLevel(isolation);
    if (isReadOnly === undefined) return;
    if (lease.transaction) lease.transaction = { ...lease.transaction, isReadOnly };
    else lease.isReadOnly.next = isReadOnly;
  }

  async #setSessionModes(job: Job, { isolation, isReadOnly }: Modes): Promise<void> {
    await this.#checkLevel(isolation); // Afterwards, MariaDB would tell the new level in place of the branch's.
    job.lease.hasBegun = this.settings.hasChangedSession = true;
    job.lease.isReadOnly.session = isReadOnly ?? job.lease.isReadOnly.session;
    if (this.#branch.dialect === "postgresql") this.#savepoints.noteWrite(job.lease);
    await this.#send(job);
  }

  async #begin(lease: Lease, modes: Modes): Promise<void> {
    if (lease.transaction && this.#branch.dialect === "mariadb") await this.#end(lease, "COMMIT"); // as the server does
    await this.#setModes(lease, modes);
    if (lease.transaction) return; // PostgreSQL only warns.

    await this.#savepoints.set(lease);
    const isReadOnly = lease.isReadOnly.next ?? lease.isReadOnly.session ?? false;
    lease.transaction = { isPassed: false, isReadOnly, locks: new Set() };
  }

  async #end(lease: Lease, kind: "COMMIT" | "ROLLBACK"): Promise<void> {
    const entry = this.#savepoints.find(lease);
    lease.isReadOnly.next = undefined;
    if (!entry && lease.hasBegun) return;
    if (!entry) {
      throw this.#session.refuse(
        `the program's own ${kind} has no BEGIN on its connection: remove that statement, and let run() end the ` +
          "transaction",
      );
    }

    try {
      if (kind === "ROLLBACK") await this.#rollBack(lease, entry);
      await this.#savepoints.release(entry);
    } catch (error) {
      throw this.#turn.fail(error as Error);
    } finally {
      lease.transaction = undefined;
      lease.view = withoutLocals(lease.view);
    }
  }
}
