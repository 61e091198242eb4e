// SPDX-License-Identifier: Apache-2.0
// The options of a transaction.
import { TimeoutError } from "./errors.ts";
import type { Dialect } from "./tokens.ts";

export type Isolation = "read committed" | "repeatable read" | "serializable";

export interface Options {
  /** The addresses of txgate, with commas between them.  The default is `$TXGATE`. */
  url?: string | undefined;
  /** The last line of the program's key file.  The default is `$TXGATE_KEY`. */
  key?: string | undefined;
  /** Milliseconds for the waits and the work of all tries, and again for the commit.  The default is 60,000. */
  timeout?: number | undefined;
  /** Rolls the transaction back, unless its commit has begun. */
  signal?: AbortSignal | undefined;
  /** The default is the level of each database's session. */
  isolation?: Isolation | undefined;
  /** Says what the transaction is for, in logs and traces.  It has at most 32 characters of ASCII. */
  name?: string | undefined;
  /** The W3C trace context that the transaction belongs to. */
  traceparent?: string | undefined;
  /** The transaction only reads.  It then writes no marker, and costs no fsync. */
  readOnly?: boolean | undefined;
  /** The coordinator records the commit, so even a single database commits in two phases. */
  recorded?: boolean | undefined;
  /** Promises that no called service needs to see the work of another one, or of the caller. */
  independentCalls?: boolean | undefined;
  /**
   * Lets concurrent runs with the same `name` and options share one transaction, and so the cost of its commit.  They
   * then also share their locks, and a function can run again because another one has failed.
   */
  batch?: boolean | undefined;
}

const NAMES = new Set<string>([
  "url",
  "key",
  "timeout",
  "signal",
  "isolation",
  "name",
  "traceparent",
  "readOnly",
  "recorded",
  "independentCalls",
  "batch",
] satisfies (keyof Options)[]);
const LEVELS = ["read uncommitted", "read committed", "repeatable read", "serializable"];
const DEFAULT_TIMEOUT = 60_000;
const MAX_TIMEOUT = 2 ** 31 - 1; // A longer timer would fire at once.

/** Returns a number that is higher for a stronger level.  No supported database has a default below read committed. */
export function strengthOf(level: string | undefined): number {
  return LEVELS.indexOf(level?.toLowerCase().replace("-", " ") ?? "read committed");
}

/**
 * True if a transaction at `level` has the guarantees of the level `asked`.  The two lower levels promise fresh rows,
 * which a snapshot does not give.  MariaDB and MySQL use none in a serializable transaction.
 */
export function includesLevel(level: string | undefined, asked: string, dialect: Dialect): boolean {
  const [has, wants, stable] = [level, asked, "repeatable read"].map(strengthOf) as [number, number, number];
  const isFresh = has < stable || (has > stable && dialect === "mariadb");
  return wants < stable ? isFresh && has >= wants : has >= wants;
}

export function timeoutOf(options: Options): number {
  return options.timeout ?? DEFAULT_TIMEOUT;
}

export function timeoutError(options: Options, detail?: string): TimeoutError {
  const text = "the transaction is rolled back, because it has taken longer than its timeout";
  return new TimeoutError(`${text} of ${timeoutOf(options)} ms${detail ? `.  ${detail}` : ""}`, {
    code: "TXC_ETIMEDOUT",
  });
}

/** Throws a TypeError for an option that would otherwise be ignored or misread. */
export function checkOptions(options: Options): void {
  for (const name in options) {
    if (!NAMES.has(name)) throw new TypeError(`txcoord: there is no option ${JSON.stringify(name)}`);
  }

  const timeout = timeoutOf(options);
  if (typeof timeout !== "number" || !(timeout > 0 && timeout <= MAX_TIMEOUT)) {
    throw new TypeError(`txcoord: the option timeout must be from 1 to ${MAX_TIMEOUT} milliseconds`);
  }
  if (options.isolation !== undefined && LEVELS.indexOf(options.isolation) < 1) {
    throw new TypeError('txcoord: the option isolation must be "read committed", "repeatable read" or "serializable"');
  }
  if (options.batch !== undefined && typeof options.batch !== "boolean") {
    throw new TypeError("txcoord: the option batch must be true or false: separate batches by the option name");
  }
}
