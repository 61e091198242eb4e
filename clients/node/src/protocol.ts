// SPDX-License-Identifier: Apache-2.0
// The messages of txgate.  Its /v1/openapi.json explains their members.
import { type ErrorDetails, RefusedError } from "./errors.ts";

/** The result of a step, or an error of the program.  Only txgate decides what the codes mean. */
export interface Reply {
  values?: unknown[] | undefined;
  error?: string;
  sqlstate?: string;
  number?: number;
  warned?: boolean;
}

export interface Round {
  round: string;
  replies: Record<string, Reply>;
}

export interface Plan {
  begin: string[];
  prepare?: string[];
}

/** Has the members of all answers.  An error has a status from 400 on. */
export interface Answer {
  status: number;
  id?: string;
  url?: string;
  gtrid?: string;
  isolation?: string;
  plans?: Record<string, Plan>;
  prepare_from?: number;
  kind?: string;

  round?: string;
  phase?: string;
  steps?: Record<string, string[]>;
  unjoined?: string[];
  last?: boolean;

  state?: string;
  ended?: string[];
  pending?: string[];
  reusable?: string[];
  ticket?: string;
  receipt?: string;
  response_status?: number;
  states?: string[];

  code?: string;
  detail?: string;
  retry?: "request" | "transaction" | "no";
  pause_ms?: number;
  sqlstate?: string;
  number?: number;
}

export const TICKET_HEADER = "txcoord-ticket";
export const RECEIPT_HEADER = "txcoord-receipt";

const MAX_ERROR_SIZE = 1000;
const MAX_CAUSES = 32;

export function isError(answer: Answer): boolean {
  return answer.status >= 400;
}

export function isMixed(answer: Answer): boolean {
  return answer.state === "mixed" || answer.state === "hazard";
}

export function detailsOf(answer: Answer): ErrorDetails {
  const { code, sqlstate, number } = answer;
  return { code, sqlstate, number, retryable: answer.retry === "transaction" };
}

// --- errors as replies

export type Codes = Pick<Reply, "sqlstate" | "number">;

/** Has the errors of joining pools.  A program's own error with a member `code` is thus never taken for one. */
const codes = new WeakMap<object, Codes>();

/** A test runner can load a program into another realm, where instanceof fails for the errors of Node.js. */
function isObject(value: unknown): value is object {
  return typeof value === "object" && value !== null;
}

export function noteCodes(error: unknown, found: Codes): void {
  if (isObject(error)) codes.set(error, found);
}

const origins = new WeakMap<object, unknown>();

/** Notes that an ORM has made `error` from another one, to which it does not refer.  Returns `error`. */
export function noteOrigin(error: unknown, origin: unknown): unknown {
  if (isObject(error) && error !== origin) origins.set(error, origin);
  return error;
}

/** Returns the error and all that it wraps.  Each ORM has its own name for the driver's error. */
export function causesOf(error: unknown): object[] {
  const found = new Set<object>(isObject(error) ? [error] : []);
  for (const outer of found) {
    const { cause, driverError, original, errors, suppressed, meta } = outer as Record<string, unknown>;
    const ofPrisma = (meta as { driverAdapterError?: unknown } | undefined)?.driverAdapterError;
    for (const inner of [cause, driverError, original, suppressed, errors, ofPrisma, origins.get(outer)].flat()) {
      if (isObject(inner) && found.size < MAX_CAUSES) found.add(inner);
    }
  }
  return [...found];
}

export function codesOf(error: unknown): Codes | undefined {
  const causes = causesOf(error);
  if (causes.some((cause) => cause instanceof RefusedError)) return undefined;
  return causes.map((cause) => codes.get(cause)).find(Boolean);
}

export function textOf(error: unknown): string {
  const text = Error.isError(error) ? error.message : typeof error === "string" ? error : "";
  return text.replaceAll("\0", "").slice(0, MAX_ERROR_SIZE).toWellFormed() || "an error without a text";
}

export function replyOf(error: unknown): Reply {
  return { error: textOf(error), ...codesOf(error) };
}
