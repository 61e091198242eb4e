// SPDX-License-Identifier: Apache-2.0
// Carries out the orders of a queue, by which the calls of a batch use one transaction in turns.
import { conclude, type Outcome, perform, type Work } from "./attempt.ts";
import { HAS_LEFT } from "./branch.ts";
import { copyOf, MixedError, RolledBackError, TxcoordError, UnknownError } from "./errors.ts";
import { Kind } from "./kinds.ts";
import { timeoutError } from "./options.ts";
import { causesOf } from "./protocol.ts";
import { Call, type EndOfBatch, type EndOfTurn, type Event, type Owner, type Verb } from "./queue.ts";
import { type Setting, Transaction } from "./transaction.ts";
import { type Result, Turn } from "./turn.ts";

/** The calls of a batch have this in common. */
class Shared {
  readonly transaction: Transaction;
  outcome: Outcome<unknown> | undefined;
  #ending: Promise<Outcome<unknown>> | undefined;

  constructor(setting: Setting) {
    this.transaction = new Transaction(setting);
  }

  /** Ends the transaction as `conclude` does, unless a break has done so. */
  async end(result: Result<unknown>): Promise<EndOfBatch> {
    this.transaction.close();
    const outcome = (this.outcome = await (this.#ending ??= conclude(this.transaction, result)));
    if ("value" in outcome) return "committed";
    const isOwn = "error" in result && outcome.error === result.error;
    return isOwn || outcome.error instanceof RolledBackError ? "rolled_back" : "in_doubt";
  }

  /** A fault can have come after the last turn. */
  commit(): Promise<EndOfBatch> {
    const { doom } = this.transaction;
    return this.end(doom ? { error: doom } : { value: undefined });
  }

  /** Frees the locks although a function still runs.  Without its connections, it cannot write any more. */
  break(): void {
    const error = new RolledBackError("this call has held up its batch, so run() calls its function again");
    this.transaction.discardAll(this.transaction.fail(error));
    void this.end({ error });
  }
}

/** A call of a function, from its arrival to its final order. */
class Caller<Value> implements Owner {
  readonly #setting: Setting;
  readonly #kind: Kind;
  readonly #call = new Call(this);
  #shared: Shared | undefined; // from its turn on
  #order: Verb | undefined;
  #wake: (() => void) | undefined;

  constructor(setting: Setting) {
    this.#setting = setting;
    this.#kind = Kind.of(setting);
  }

  obey(verb: Verb, first?: this): void {
    if (first) this.#shared = first.#shared ?? new Shared(this.#setting);
    this.#order = verb;
    this.#wake?.();
  }

  /** Returns the order that answers the event at once, if there is one. */
  #report(event: Event): Verb | undefined {
    this.#order = undefined;
    this.#kind.step(this.#call, event);
    return this.#order;
  }

  #nextOrder(): Promise<Verb> {
    return new Promise((resolve) => (this.#wake = () => resolve(this.#order!)));
  }

  /** Leaves the queue and throws if the deadline or the signal comes before the first order. */
  #firstOrder(): Promise<Verb> {
    const { limit, options } = this.#setting;
    const { promise, resolve, reject } = Promise.withResolvers<Verb>();
    const stop = () => {
      clearTimeout(timer);
      limit.signal?.removeEventListener("abort", leave);
      this.#wake = undefined;
    };
    const leave = () => {
      stop();
      this.#report("leaves");
      reject(limit.signal?.aborted ? limit.signal.reason : timeoutError(options, "It was still waiting for a batch"));
    };

    const timer = setTimeout(leave, Math.ceil(limit.until - performance.now()));
    limit.signal?.addEventListener("abort", leave);
    this.#wake = () => (stop(), resolve(this.#order!));
    return promise;
  }

  async run(work: Work<Value>, needsId: boolean): Promise<Outcome<Value> | undefined> {
    const start = this.#report("arrives") ?? (await this.#firstOrder());
    if (start === "alone") return undefined;

    const shared = this.#shared!;
    const seat = { isGuarded: start === "run_guarded", claim: () => this.#report("claims") === "granted" };
    const turn = new Turn(shared.transaction, this.#setting.limit, seat);
    const result = await perform(turn, work, needsId);
    if (!turn.seat) return conclude(shared.transaction, result);

    const end = "value" in result ? "succeeded" : start === "begin" ? "spoiled" : await takeOut(turn, result);
    let order = this.#report(end) ?? (await this.#nextOrder());
    if (order === "commit" || order === "roll_back") {
      order = this.#report(await (order === "commit" ? shared.commit() : shared.end(result)))!;
    }
    if (order === "break") shared.break();
    if (order === "outcome") turn.seat = undefined; // From now on, the call may know the transaction's id.
    return answerOf(order, shared, result, start === "begin" && shared.transaction.turn === turn);
  }
}

/** Undoes a failed call.  Its error counts only if the call would also get it alone, and on every try. */
async function takeOut(turn: Turn, result: { error: unknown; isInterruption?: boolean }): Promise<EndOfTurn> {
  if (!(await turn.undo())) return "spoiled";
  if (result.isInterruption) return "undone";
  const isOfPackage = causesOf({ errors: [result.error, turn.failure] }).some((one) => one instanceof TxcoordError);
  return isOfPackage || turn.hasMetTrouble ? "withdrawn" : "undone";
}

function answerOf<Value>(
  order: Verb,
  { transaction, outcome }: Shared,
  result: Result<Value>,
  isOnlyCall: boolean,
): Outcome<Value> | undefined {
  if (order === "own_error" && "error" in result) return { error: result.error, retryable: false };
  if (order !== "outcome") {
    // The other calls do not wait for the rollback of a broken batch, which would tell this.
    const mayBeCommitted = "value" in result && transaction.hasLeft;
    if (mayBeCommitted) throw new MixedError(transaction.id, HAS_LEFT, "TXC_HAZARD");
    return undefined;
  }

  if ("value" in outcome!) return result as { value: Value };
  if (isOnlyCall) return outcome;
  const { error } = outcome!;
  return { error: copyOf(error) ?? new UnknownError(transaction.id, String(error)), retryable: false };
}

/** Makes the first try of a run in a batch.  Returns undefined if the function must run alone instead. */
export function tryInBatch<Value>(setting: Setting, work: Work<Value>, needsId: boolean) {
  return new Caller<Value>(setting).run(work, needsId);
}
