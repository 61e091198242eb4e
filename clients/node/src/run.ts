// SPDX-License-Identifier: Apache-2.0
// Runs the program's work in global transactions, until one commits or fails for good.
import { attemptOf, conclude, EarlyId, type Outcome, perform, type Work } from "./attempt.ts";
import { tryInBatch } from "./batch.ts";
import { Cluster } from "./cluster.ts";
import { errorOf } from "./ending.ts";
import { MixedError, RefusedError, RolledBackError, UnknownError } from "./errors.ts";
import { pathOf, pause } from "./gateway.ts";
import { Silence } from "./link.ts";
import { checkOptions, type Options, strengthOf, timeoutOf } from "./options.ts";
import { isError } from "./protocol.ts";
import { currentScope, endedError, type Scope } from "./scope.ts";
import { judgeAlone, mayCommitAlone } from "./serving.ts";
import { type Setting, Transaction } from "./transaction.ts";
import { Turn } from "./turn.ts";

const MAX_ATTEMPTS = 10;

/** These parts of called services have a run() at work. */
export const busyParts = new WeakSet<Turn>();

/**
 * Calls `work` in a global transaction, and commits it.  All statements on joining pools that `work` starts belong to
 * this transaction.  After a temporary failure, such as a deadlock or a lost connection, `run` rolls back and calls
 * `work` again, at most ten times in all.
 *
 * If `run` returns, the transaction is committed, and all its databases show the change.  After an `UnknownError` it
 * may be committed, and after a `MixedError` a part may be.  After any other error, nothing is committed.
 *
 * In a request that has joined its caller's transaction, `work` runs once, and commits if the caller does.
 *
 * `work` gets `{ id, signal }`: the id of this try, and a signal that fires when the try can only roll back.  A run
 * whose function declares this parameter begins at txgate before it waits for a connection, so leave it out if you can.
 * After the timeout or the option `signal`, `run` rolls back and throws at once, even if `work` is still waiting.
 */
export async function run<Value>(work: Work<Value>, options: Options = {}): Promise<Value> {
  if (typeof work !== "function") throw new TypeError("txcoord: run() needs a function, such as async () => { ... }");
  checkOptions(options);
  const scope = currentScope();
  if (scope.turn) return runInside(scope.turn, work, options);

  let latest = undefined as Turn | undefined; // Only the last try in which the function has run counts.
  const enter: Work<Value> = (attempt) => {
    const [former, turn] = [latest, currentScope().turn!];
    if (former) former.stamp.hasRolledBack = true;
    for (const reset of former?.resets.splice(0) ?? []) reset();
    turn.isRepetition = former !== undefined;
    latest = turn;
    return work(attempt);
  };

  let value;
  try {
    value = await repeat(enter, work.length > 0, options, scope);
  } catch (error) {
    const isInDoubt = error instanceof UnknownError || error instanceof MixedError;
    if (latest && (!isInDoubt || error.id !== latest.transaction.id)) {
      latest.stamp.hasRolledBack = true;
      await latest.hooks.run(false);
    }
    throw error;
  }
  if (latest?.hooks.count) await latest.hooks.run(true);
  return value;
}

async function repeat<Value>(work: Work<Value>, needsId: boolean, options: Options, scope: Scope): Promise<Value> {
  const cluster = Cluster.of(options);
  const limit = { until: performance.now() + timeoutOf(options), signal: options.signal };
  const rank = performance.now();
  const objection = options.readOnly || mayCommitAlone(scope, true) ? undefined : await judgeAlone(scope, true);
  if (objection) throw objection();

  let mayShare = options.batch && !options.recorded && !scope.parent?.isWorking;
  for (let attempt = 1; ; mayShare = false) {
    options.signal?.throwIfAborted();
    const parent = scope.parent?.isWorking ? scope.parent.transaction : undefined;
    const setting = { cluster, options, limit, attempt, rank, parent };
    const outcome = await (mayShare ? tryInBatch : tryAlone)(setting, work, needsId);
    if (!outcome) continue;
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

async function tryAlone<Value>(setting: Setting, work: Work<Value>, needsId: boolean): Promise<Outcome<Value>> {
  const turn = new Turn(new Transaction(setting), setting.limit);
  return conclude(turn.transaction, await perform(turn, work, needsId));
}

/** Only a called service may call run() in a transaction.  It does not repeat the work, because its caller does. */
async function runInside<Value>(part: Turn, work: Work<Value>, options: Options): Promise<Value> {
  if (!part.isWorking) throw endedError();
  if (!part.transaction.isPart || busyParts.has(part)) {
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

export function checkIsolation(part: Turn, { isolation }: Options): void {
  if (strengthOf(isolation) <= strengthOf(part.transaction.isolation)) return;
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
