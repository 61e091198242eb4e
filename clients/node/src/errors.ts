// SPDX-License-Identifier: Apache-2.0
// The errors that programs see.

/** What txgate or a database has told about an error. */
export interface ErrorDetails extends ErrorOptions {
  code?: string | undefined;
  retryable?: boolean;
  sqlstate?: string | undefined;
  number?: number | undefined;
}

/** The base of all errors of this package. */
export class TxcoordError extends Error {
  override name = "TxcoordError";
  /** txcoord's code, such as `TXC_ERM`. */
  readonly code: string | undefined;
  /** True if nothing can commit any more, and the reason is temporary. */
  readonly retryable: boolean;
  /** The database's SQLSTATE, if its error is the reason. */
  readonly sqlstate: string | undefined;
  /** The same as an error number of MariaDB or MySQL. */
  readonly number: number | undefined;

  constructor(message: string, details: ErrorDetails = {}) {
    super(`txcoord: ${message}`, details);
    this.code = details.code;
    this.retryable = details.retryable ?? false;
    this.sqlstate = details.sqlstate;
    this.number = details.number;
  }
}

/** The transaction is rolled back everywhere, or has never begun. */
export class RolledBackError extends TxcoordError {
  override name = "RolledBackError";
}

/** The transaction is rolled back, because its time has passed. */
export class TimeoutError extends RolledBackError {
  override name = "TimeoutError";
}

/** The program has tried something that could break atomicity.  An open transaction can then only roll back. */
export class RefusedError extends TxcoordError {
  override name = "RefusedError";
}

/** A call of another service has failed, although its status tells of success. */
export class CallError extends TxcoordError {
  override name = "CallError";
}

const reasons = new WeakMap<object, string>();

/** The transaction may be committed.  Do not run it again: pass `id` to `resolve`. */
export class UnknownError extends TxcoordError {
  override name = "UnknownError";
  readonly id: string;

  // The reason is no `cause`, because programs search the causes for errors after which they try again.
  constructor(id: string, reason: string) {
    super(`${id} may be committed, so do not run it again: ${reason}`, { code: "TXC_UNKNOWN" });
    this.id = id;
    reasons.set(this, reason);
  }
}

/** A part of the transaction has ended differently from the others, or may have.  Compare the data. */
export class MixedError extends TxcoordError {
  override name = "MixedError";
  readonly id: string;

  constructor(id: string, reason: string, code: string | undefined) {
    super(`a part of ${id} may have ended differently, so compare the data: ${reason}`, { code });
    this.id = id;
    reasons.set(this, reason);
  }
}

/** Returns a new error that tells the same doubtful outcome, or undefined for any other error. */
export function copyOf(error: unknown): UnknownError | MixedError | undefined {
  if (error instanceof UnknownError) return new UnknownError(error.id, reasons.get(error)!);
  return error instanceof MixedError ? new MixedError(error.id, reasons.get(error)!, error.code) : undefined;
}
