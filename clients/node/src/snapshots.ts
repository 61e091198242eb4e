// SPDX-License-Identifier: Apache-2.0
// Notices when a call would read from a snapshot that an earlier call of its batch has fixed too early.
//
// A program can lock a row, and then rely on a read to show all that the former holder of the lock has committed.  That
// works at REPEATABLE READ if this read fixes the snapshot.  A call that reads before it locks relies on no such thing.
//
// InnoDB also writes on the latest version of a row, which the branch then sees beside its snapshot.  After such a
// write, the snapshot is torn: a later call could read one half of another transaction.
import { effectOf, lockedTablesOf } from "./effects.ts";
import type { Dialect } from "./tokens.ts";
import type { Turn } from "./turn.ts";

const CALL = /^\s*call\b/i;

/** In MariaDB and MySQL, changes and locking reads use the latest rows. */
function mayUseSnapshot(text: string, dialect: Dialect): boolean {
  if (dialect === "postgresql") return true;
  const queries = text.match(/\bselect\b/gi)?.length ?? 0;
  if (queries > 1 || effectOf(text, dialect).rows === "maybe") return true;
  return queries === 1 && /\bfrom\b/i.test(text) && lockedTablesOf(text, dialect, false).length === 0;
}

/** The snapshot of one branch. */
export class Snapshot {
  #reader: Turn | undefined; // the latest turn that may have used it
  #tearer: Turn | undefined; // the first turn that may have torn it

  /** Notes a statement.  Returns true if it needs a newer snapshot than that of the batch, at REPEATABLE READ. */
  isTooOldFor(turn: Turn, text: string, dialect: Dialect): boolean {
    const isFirstRead = this.#reader !== turn && mayUseSnapshot(text, dialect);
    const isTorn = this.#tearer !== undefined && this.#tearer !== turn;
    const isTooOld = isFirstRead && this.#reader !== undefined && (turn.mayHaveLocked || isTorn || CALL.test(text));
    if (isFirstRead) this.#reader = turn;
    if (this.#reader && dialect !== "postgresql" && effectOf(text, dialect).rows !== "kept") this.#tearer ??= turn;

    if (!turn.mayHaveLocked) {
      const { rows, holds } = effectOf(text, dialect);
      turn.mayHaveLocked = holds || rows !== "kept";
    }
    return isTooOld;
  }
}
