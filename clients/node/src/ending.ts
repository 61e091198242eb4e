// SPDX-License-Identifier: Apache-2.0
// Commits, prepares or rolls back a transaction whose work has ended, and tells the truth about the outcome.
import { HAS_LEFT } from "./branch.ts";
import { reasonOf } from "./cluster.ts";
import { MixedError, RolledBackError, TxcoordError, UnknownError } from "./errors.ts";
import { type Limit, pause } from "./gateway.ts";
import { Silence } from "./link.ts";
import { timeoutOf } from "./options.ts";
import { type Answer, causesOf, codesOf, detailsOf, isError, isMixed, replyOf } from "./protocol.ts";
import type { Transaction } from "./transaction.ts";

const ROLLBACK_TIME = 5000; // txgate also rolls back without being asked.

function limitOf(milliseconds: number): Limit {
  return { until: performance.now() + milliseconds };
}

/** Sends the last request of the transaction.  Afterwards, each connection is back in its pool, or closed. */
async function conclude(transaction: Transaction, limit: Limit, ask: () => Promise<Answer | Silence>) {
  const timer = setTimeout(() => transaction.discardAll(), limit.until - performance.now()); // A step may hang.
  const answer = await ask();
  clearTimeout(timer);
  transaction.conversation!.close();
  transaction.release(answer instanceof Silence ? undefined : answer);
  return answer;
}

/** Returns the error for a commit that txgate has not confirmed. */
export function errorOf(id: string, answer: Answer | Silence): TxcoordError {
  if (answer instanceof Silence) return new UnknownError(id, answer.message);
  if (isMixed(answer)) return new MixedError(id, reasonOf(answer), answer.code);
  if (answer.state === "rolled_back") return new RolledBackError(reasonOf(answer), detailsOf(answer));
  return new UnknownError(id, reasonOf(answer));
}

/** Returns when all databases show the commit.  Throws a RolledBackError, an UnknownError or a MixedError. */
export async function commit(transaction: Transaction): Promise<void> {
  const { conversation, id } = transaction;
  if (!conversation) return; // The work has used no database.
  const limit = limitOf(timeoutOf(transaction.options));
  let answer = await conclude(transaction, limit, async () => {
    await conversation.prepareByPlans();
    return conversation.operate("POST", "/commit", {}, limit);
  });

  if (answer instanceof Silence && conversation.cannotCommit) {
    conversation.abandon();
    throw transaction.lossError();
  }
  if (answer instanceof Silence) {
    answer = await conversation.learnOutcome(limit);
    if (answer instanceof Silence) throw errorOf(id, answer);
    if (answer.state === "rolled_back" && answer.retry === "transaction") throw transaction.lossError();
  }

  if (isError(answer)) {
    const isRolledBack = conversation.cannotCommit && !isMixed(answer);
    throw errorOf(id, isRolledBack ? { ...answer, state: "rolled_back" } : answer);
  }
  if (answer.last) conversation.report();
  else if (!answer.reusable || answer.pending?.length) await awaitDatabases(transaction, answer.pending ?? [], limit);
}

/** Waits until the agents have committed.  Another gateway than the transaction's own knows only the decision. */
async function awaitDatabases({ id, branches }: Transaction, pending: string[], limit: Limit): Promise<void> {
  const foreign = pending.find((rm) => !branches.has(rm));
  if (foreign) throw new UnknownError(id, `${foreign} does not show the commit yet`);

  for (const [rm, branch] of branches) {
    const { promise: late, resolve } = Promise.withResolvers<false>();
    const timer = setTimeout(resolve, limit.until - performance.now(), false);
    try {
      for (let n = 1; !(await Promise.race([branch.hasEnded().catch(() => false), late])); n++) {
        if (!(await pause(n, limit))) throw new UnknownError(id, `${rm} does not show the commit yet`);
      }
    } finally {
      clearTimeout(timer);
    }
  }
}

/** Prepares the part of a called service.  txgate rolls it back instead if the response fails the call. */
export async function prepare(part: Transaction, response: object): Promise<Answer | Silence> {
  const limit = limitOf(timeoutOf(part.options));
  return conclude(part, limit, () => part.conversation!.operate("POST", "/commit", { response }, limit));
}

/**
 * Rolls back after `transaction.failure`, and returns txgate's answer.  Only a called service has a response.  Its
 * caller learns the outcome from the receipt in the answer.
 */
export function requestRollback(transaction: Transaction, response?: object): Promise<Answer | Silence> {
  const limit = limitOf(ROLLBACK_TIME);
  const body = { cause: replyOf(transaction.failure), response };
  return conclude(transaction, limit, () => transaction.conversation!.operate("POST", "/rollback", body, limit));
}

/** Rolls back, and returns true if another try can succeed.  Throws a MixedError if a part may have committed. */
export async function rollBack(transaction: Transaction): Promise<boolean> {
  const { conversation, id, failure } = transaction;
  const own = codesOf(failure) ? undefined : causesOf(failure).find((cause) => cause instanceof TxcoordError);
  if (!conversation) {
    transaction.release();
    return own?.retryable ?? false;
  }
  const answer = await requestRollback(transaction);

  const isLost = answer instanceof Silence;
  if (isLost) conversation.abandon();
  if (!isLost && isMixed(answer)) throw errorOf(id, answer);
  if (transaction.hasLeft) throw new MixedError(id, HAS_LEFT, "TXC_HAZARD");
  if (isLost && transaction.calls.lacksReceipt) return false;

  if (own) return own.retryable;

  // txgate takes a closed connection for a temporary fault, also one that was closed because of the program's error.
  const isOfDatabase = codesOf(failure) !== undefined;
  if (!isOfDatabase && transaction.branches.values().some((branch) => branch.isDiscardedFor(failure))) return false;

  // Without txgate's judgement, any error of a database gets another try, which is safe.
  return isLost || isError(answer) ? isOfDatabase : answer.retry === "transaction";
}
