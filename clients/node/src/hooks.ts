// SPDX-License-Identifier: Apache-2.0
// Code that runs when the outcome of a transaction is known.
import { RefusedError } from "./errors.ts";
import { textOf } from "./protocol.ts";
import { currentScope, endedError, inScope } from "./scope.ts";

type Moment = "commit" | "rollback";

interface Hook {
  readonly moment: Moment;
  readonly call: () => unknown;
  readonly rm: string | undefined;
  readonly blocks: readonly object[] | undefined;
  /** Its work has rolled back to a savepoint. */
  isUndone: boolean;
}

/** Tells which hooks belong to a savepoint. */
export interface Mark {
  /** The number of hooks that the turn had when the savepoint was set. */
  readonly count: number;
  /** The call of an ORM that has set it.  Without one, only the time tells what belongs to it. */
  readonly block: object | undefined;
}

/** The hooks of one turn. */
export class Hooks {
  readonly #list: Hook[] = [];
  /** The work must not commit, because it is not known which hooks have rolled back. */
  objection: Error | undefined;

  get count(): number {
    return this.#list.length;
  }

  /** With `rm`, the hook is about work in that database, and the savepoints of other ones do not concern it. */
  add(moment: Moment, call: () => unknown, rm?: string): void {
    this.#list.push({ moment, call, rm, blocks: currentScope().blocks, isUndone: false });
  }

  /** Adds a hook that precedes all others after the commit.  The turn's function must have returned. */
  addFirst(call: () => unknown): void {
    this.#list.unshift({ moment: "commit", call, rm: undefined, blocks: undefined, isUndone: false });
  }

  /** Notes a rollback to a savepoint.  `hasCompany`: other work may have added hooks since it was set. */
  undoSince({ count, block }: Mark, rm: string, hasCompany: boolean): void {
    for (const hook of this.#list.slice(count)) {
      if (hook.isUndone || (hook.rm ?? rm) !== rm) continue;
      hook.isUndone = hook.rm !== undefined || !block || Boolean(hook.blocks?.includes(block));
      if (block || hook.rm || !hasCompany) continue;
      this.objection ??= new RefusedError(
        "a transaction of the program has rolled back while other work ran beside it, and a hook may belong to " +
          "either: run them one after the other, or add the hook after they have ended",
      );
    }
  }

  /** Runs the hooks of this outcome in their order, outside of any transaction.  It never fails. */
  async run(isCommitted: boolean): Promise<void> {
    const scope = { parent: currentScope().parent, isAlone: true } as const;
    for (const { moment, call, isUndone } of this.#list.splice(0)) {
      if ((moment === "commit") !== (isCommitted && !isUndone)) continue;
      try {
        await inScope(scope, async () => await call());
      } catch (cause) {
        warn(`a hook after the ${moment} has failed: ${textOf(cause)}`, cause);
      }
    }
  }
}

/** An uncaught exception would end the process, although the transaction is fine. */
export function warn(message: string, cause?: unknown): void {
  const details = { name: "TxcoordWarning", code: "TXC_HOOK", detail: (cause as Error | undefined)?.stack };
  process.emitWarning(Object.assign(new Error(`txcoord: ${message}`, { cause }), details));
}

function register(name: string, moment: Moment, hook: () => unknown): void {
  if (typeof hook !== "function") throw new TypeError(`txcoord: ${name}() needs a function`);
  const { turn } = currentScope();
  if (!turn) throw new RefusedError(`${name}() needs a transaction: call it inside of run(), or in a joined request`);
  if (!turn.isWorking) throw endedError();
  turn.hooks.add(moment, hook);
}

/**
 * Calls `hook` once if the present try commits, when all databases show the change.  `run` awaits it before it returns.
 * In a called service, it runs after the response.  Its error becomes a warning of the process.
 *
 * A crash or an unknown outcome skips the hook.  Work that must not be lost needs an outbox.
 *
 * A hook counts as rolled back with the transaction of an ORM in which it was added.  With Prisma, MikroORM, TypeORM
 * and Sequelize, that covers the hooks of the function that the ORM gets.  With Knex, Kysely, Drizzle or an explicit
 * begin, it covers all hooks that are added while that transaction is open, even by other code that has only waited for
 * a timer.
 *
 * Knex's `executionPromise` cannot wait for the real commit, and is refused.  If a bundler or Jest loads Knex, that
 * refusal needs Knex itself to join, and not only its pool.
 */
export function afterCommit(hook: () => unknown): void {
  register("afterCommit", "commit", hook);
}

/** Is like `afterCommit`, for work that has rolled back.  It does not run for a try that `run` repeats. */
export function afterRollback(hook: () => unknown): void {
  register("afterRollback", "rollback", hook);
}
