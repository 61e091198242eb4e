// SPDX-License-Identifier: Apache-2.0
// Follows the locks that a program takes by a key or a name, which no row shows.
import { effectOf } from "./effects.ts";
import { type Dialect, statementsOf } from "./tokens.ts";

const MAY_NAME_A_LOCK = /advisory|_lock/i;
const TAKES = /^(?:PG_(?:TRY_)?ADVISORY_LOCK(?:_SHARED)?|GET_LOCK)$/;
const FREES = /^(?:PG_ADVISORY_UNLOCK(?:_SHARED|_ALL)?|RELEASE_LOCK|RELEASE_ALL_LOCKS)$/;
const TAKES_UNTIL_THE_END = /^PG_(?:TRY_)?ADVISORY_XACT_LOCK$/;

/** Returns the arguments of each call of a function with such a name, up to the first closing bracket. */
function callsOf(name: RegExp, text: string, dialect: Dialect): string[][] {
  if (!MAY_NAME_A_LOCK.test(text)) return [];
  return statementsOf(text, dialect).flatMap((tokens) =>
    tokens.flatMap((token, at) =>
      name.test(token) && tokens[at + 1] === "(" ? [tokens.slice(at + 2, tokens.indexOf(")", at))] : [],
    ),
  );
}

/** Returns the keys that a statement locks until the end of its transaction. */
export function lockedKeysOf(text: string, dialect: Dialect, parameters: readonly unknown[] = []): string[] {
  return callsOf(TAKES_UNTIL_THE_END, text, dialect).map((tokens) =>
    tokens.join("").replace(/\$(\d+)/g, (_, number: string) => String(parameters[Number(number) - 1])),
  );
}

/**
 * The session locks of a global transaction.  On a plain pool, a program commits before it frees such a lock.  Here its
 * writes commit later, so the next holder would not see them.
 */
export class SessionLocks {
  #state: "none" | "taken" | "protecting" = "none";

  /** Notes a statement.  Returns false if it would free a lock that protects uncommitted writes. */
  admit(text: string, dialect: Dialect): boolean {
    if (this.#state === "none" && callsOf(TAKES, text, dialect).length > 0) this.#state = "taken";
    if (this.#state === "taken" && (effectOf(text, dialect).rows === "changed" || /^\s*call\b/i.test(text))) {
      this.#state = "protecting";
    }
    return this.#state !== "protecting" || callsOf(FREES, text, dialect).length === 0;
  }
}

/** True if the statement may leave something in its session that a rollback does not remove, apart from settings. */
export function leavesState(text: string, dialect: Dialect): boolean {
  if (!/advisory_lock|get_lock|temporary|prepare|@\w+\s*:?=|into\s+@/i.test(text)) return false;
  const leaves = (token: string, at: number) =>
    TAKES.test(token) ||
    (token === "PREPARE" && at === 0) ||
    (dialect === "mariadb" && (token === "TEMPORARY" || token === "@"));
  return statementsOf(text, dialect).some((tokens) => tokens.some(leaves));
}
