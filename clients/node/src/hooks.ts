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
  /** Its work has rolled back to a savepoint. */
  isUndone: boolean;
}

/** The hooks of one turn. */
export class Hooks {
  readonly #list: Hook[] = [];

  get count(): number {
    return this.#list.length;
  }

  /** With `rm`, the hook is about work in that database, and the savepoints of other ones do not concern it. */
  add(moment: Moment, call: () => unknown, rm?: string): void {
    this.#list.push({ moment, call, rm, isUndone: false });
  }

  /** Notes a rollback to a savepoint that was set when there were `count` hooks. */
  undoSince(count: number, rm: string): void {
    for (const hook of this.#list.slice(count)) hook.isUndone ||= (hook.rm ?? rm) === rm;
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
 */
export function afterCommit(hook: () => unknown): void {
  register("afterCommit", "commit", hook);
}

/** Is like `afterCommit`, for work that has rolled back.  It does not run for a try that `run` repeats. */
export function afterRollback(hook: () => unknown): void {
  register("afterRollback", "rollback", hook);
}
