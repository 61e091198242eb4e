// SPDX-License-Identifier: Apache-2.0
// One try of a run: what its function gets, and how its end is judged.
import { commit, rollBack } from "./ending.ts";
import { MixedError, RolledBackError } from "./errors.ts";
import { Quota } from "./quota.ts";
import type { Transaction } from "./transaction.ts";
import type { Result, Turn } from "./turn.ts";

/** One try of a global transaction. */
export interface Attempt {
  /** The id of the transaction.  Each try has a new one.  A function that reads it does not share a batch. */
  readonly id: string;
  /** Is aborted when this try can only roll back, so that other work of the program can stop, too. */
  readonly signal: AbortSignal;
}

export type Work<Value> = (attempt: Attempt) => Value | PromiseLike<Value>;
export type Outcome<Value> = { value: Value } | { error: unknown; retryable: boolean; pause?: number | undefined };

/** The function has read the id of a try that has not begun, and must start again. */
export class EarlyId extends RolledBackError {}

export function attemptOf(turn: Turn): Attempt {
  return {
    get id() {
      turn.claim();
      if (turn.transaction.conversation) return turn.transaction.id;
      throw turn.fail(new EarlyId("this try has no id yet, so run() calls its function again"));
    },
    get signal() {
      return turn.signal;
    },
  };
}

/** Calls the function in its turn. */
export function perform<Value>(turn: Turn, work: Work<Value>, needsId: boolean): Promise<Result<Value>> {
  const { transaction } = turn;
  // In a crowd, the try will probably wait for a connection, which is free only if it has not begun.
  const isCrowded = Quota.isContested || transaction.setting.cluster.entrance.isFull;
  const beginsFirst = !transaction.conversation && (needsId || !isCrowded);
  const call = () => work(attemptOf(turn));
  return turn.perform(beginsFirst ? () => transaction.begin().then(call) : call);
}

/** Commits after a value, and rolls back after an error. */
export async function conclude<Value>(transaction: Transaction, result: Result<Value>): Promise<Outcome<Value>> {
  const outcome = await end(transaction, result).catch((error: unknown) => ({
    error,
    retryable: error instanceof RolledBackError && error.retryable,
  }));
  if ("value" in outcome) return outcome;

  // Only the transaction's own gateway knows of its calls, and that gateway may have failed or restarted.
  if (transaction.calls.hasHazard && !(outcome.error instanceof MixedError)) {
    const reason = "a called service has reported success without a receipt";
    return { error: new MixedError(transaction.id, reason, "TXC_HAZARD"), retryable: false };
  }
  if (transaction.failure instanceof EarlyId) return { error: transaction.failure, retryable: true };
  return { ...outcome, pause: transaction.conversation?.pause ?? transaction.begun?.pause_ms };
}

async function end<Value>(transaction: Transaction, result: Result<Value>): Promise<Outcome<Value>> {
  if ("error" in result) {
    const retryable = await rollBack(transaction);
    return { error: result.error, retryable: retryable && !result.isInterruption };
  }
  await commit(transaction);
  return result;
}
