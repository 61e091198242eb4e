// SPDX-License-Identifier: Apache-2.0
// Runs the program's work in global transactions, until one commits or fails for good.
import { Cluster } from "./cluster.ts";
import { commit, errorOf, rollBack } from "./ending.ts";
import { MixedError, RefusedError, RolledBackError } from "./errors.ts";
import { pathOf, pause } from "./gateway.ts";
import { Silence } from "./link.ts";
import { checkOptions, type Options, strengthOf, timeoutOf } from "./options.ts";
import { isError } from "./protocol.ts";
import { Quota } from "./quota.ts";
import { currentScope, endedError } from "./scope.ts";
import { judgeAlone, mayCommitAlone } from "./serving.ts";
import { type Setting, Transaction } from "./transaction.ts";

const MAX_ATTEMPTS = 10;

/** One try of a global transaction. */
export interface Attempt {
  /** The id of the transaction.  Each try has a new one. */
  readonly id: string;
  /** Is aborted when this try can only roll back, so that other work of the program can stop, too. */
  readonly signal: AbortSignal;
}

type Work<Value> = (attempt: Attempt) => Value | PromiseLike<Value>;
type Outcome<Value> = { value: Value } | { error: unknown; retryable: boolean; pause?: number | undefined };

/** These parts of called services have a run() at work. */
export const busyParts = new WeakSet<Transaction>();

/** The function has read the id of a try that has not begun, and must start again. */
class EarlyId extends RolledBackError {}

function attemptOf(transaction: Transaction): Attempt {
  return {
    get id() {
      if (transaction.conversation) return transaction.id;
      throw transaction.fail(new EarlyId("this try has no id yet, so run() calls its function again"));
    },
    get signal() {
      return transaction.signal;
    },
  };
}

/**
 * Calls `work` in a global transaction, and commits it.  All statements on joining pools that `work` starts belong to
 * this transaction.  After a temporary failure, such as a deadlock or a lost connection, `run` rolls back and calls
 * `work` again, at most ten times in all.
 *
 * If `run` returns, the transaction is committed, and all its databases show the change.  After an `UnknownError` it
 * may be committed, and after a `MixedError` a part may be.  After any other error, nothing is committed.
 *
 * In a request that has joined its caller's transaction, `work` runs once, and commits if the caller does.
 */
export async function run<Value>(work: Work<Value>, options: Options = {}): Promise<Value> {
  if (typeof work !== "function") throw new TypeError("txcoord: run() needs a function, such as async () => { ... }");
  checkOptions(options);
  const scope = currentScope();
  if (scope.transaction) return runInside(scope.transaction, work, options);

  const cluster = Cluster.of(options);
  const limit = { until: performance.now() + timeoutOf(options), signal: options.signal };
  const rank = performance.now();
  const objection = options.readOnly || mayCommitAlone(scope, true) ? undefined : await judgeAlone(scope, true);
  if (objection) throw objection();

  let needsId = work.length > 0;
  for (let attempt = 1; ;) {
    options.signal?.throwIfAborted();
    const parent = scope.parent?.isWorking ? scope.parent : undefined;
    const outcome = await tryOnce({ cluster, options, limit, attempt, rank, parent }, work, needsId);
    if ("value" in outcome) return outcome.value;
    if (outcome.error instanceof EarlyId) {
      needsId = true;
      continue;
    }
    if (!outcome.retryable || attempt === MAX_ATTEMPTS) throw outcome.error;

    if (!(await pause(attempt++, limit, outcome.pause))) {
      options.signal?.throwIfAborted();
      throw outcome.error;
    }
  }
}

async function tryOnce<Value>(setting: Setting, work: Work<Value>, needsId: boolean): Promise<Outcome<Value>> {
  const transaction = new Transaction(setting);
  // In a crowd, the try will probably wait for a connection, which is free only if it has not begun.
  const beginsFirst = needsId || !(Quota.isContested || setting.cluster.entrance.isFull);
  const call = () => work(attemptOf(transaction));
  const outcome = await conduct(transaction, beginsFirst ? () => transaction.begin().then(call) : call);

  // Only the transaction's own gateway knows of its calls, and that gateway may have failed or restarted.
  if ("error" in outcome && transaction.calls.hasHazard && !(outcome.error instanceof MixedError)) {
    throw new MixedError(transaction.id, "a called service has reported success without a receipt", "TXC_HAZARD");
  }
  if (transaction.failure instanceof EarlyId) return { error: transaction.failure, retryable: true };
  return { ...outcome, pause: transaction.conversation?.pause ?? transaction.begun?.pause_ms };
}

async function conduct<Value>(
  transaction: Transaction,
  work: () => Value | PromiseLike<Value>,
): Promise<Outcome<Value>> {
  const result = await transaction.perform(work);
  if ("error" in result) {
    const retryable = await rollBack(transaction);
    return { error: result.error, retryable: retryable && !result.isInterruption };
  }

  try {
    await commit(transaction);
    return result;
  } catch (error) {
    return { error, retryable: error instanceof RolledBackError && error.retryable };
  }
}

/** Only a called service may call run() in a transaction.  It does not repeat the work, because its caller does. */
async function runInside<Value>(part: Transaction, work: Work<Value>, options: Options): Promise<Value> {
  if (!part.isWorking) throw endedError();
  if (!part.isPart || busyParts.has(part)) {
    throw part.fail(
      new RefusedError(
        "run() was called while another one is at work: call the function directly, or " +
          "use alone() for a transaction that shall commit by itself",
      ),
    );
  }
  checkIsolation(part, options);

  const abort = () => part.fail(new RolledBackError("the work was aborted", { cause: options.signal?.reason }));
  options.signal?.addEventListener("abort", abort);
  busyParts.add(part);
  try {
    options.signal?.throwIfAborted();
    const value = await work(attemptOf(part));
    if (part.failure) throw part.failure;
    return value;
  } catch (error) {
    part.fail(Error.isError(error) ? error : new Error("the work has failed", { cause: error }));
    throw error;
  } finally {
    busyParts.delete(part);
    options.signal?.removeEventListener("abort", abort);
  }
}

export function checkIsolation(part: Transaction, { isolation }: Options): void {
  if (strengthOf(isolation) <= strengthOf(part.isolation)) return;
  throw part.fail(new RefusedError(`a request has one isolation level: ask for "${isolation}" in its first join()`));
}

/**
 * Tells whether the transaction with this id is committed.  It rolls the transaction back unless that is decided, so
 * the answer is final.  Throws an `UnknownError` if no gateway can tell within the timeout, or a `MixedError`.
 */
export async function resolve(id: string, options: Pick<Options, "url" | "key" | "timeout" | "signal"> = {}) {
  if (typeof id !== "string" || !id) throw new TypeError("txcoord: resolve() needs the id of a transaction");
  checkOptions(options);
  const cluster = Cluster.of(options);
  const limit = { until: performance.now() + timeoutOf(options), signal: options.signal };

  let answer = await cluster.ask({ method: "DELETE", path: pathOf(id) }, limit);
  if (!(answer instanceof Silence) && !isError(answer)) return false;
  if (!(answer instanceof Silence) && answer.status === 409) {
    // A repeated commit tells the outcome of the first one.
    answer = await cluster.ask({ method: "POST", path: `${pathOf(id)}/commit`, body: { wait: false } }, limit);
  }

  if (answer instanceof Silence || (answer.state !== "committed" && answer.state !== "rolled_back")) {
    throw errorOf(id, answer);
  }
  return answer.state === "committed";
}
