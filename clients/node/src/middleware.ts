// SPDX-License-Identifier: Apache-2.0
// Serves a request in the transaction of its caller.
import type { IncomingMessage, ServerResponse } from "node:http";
import { setTimeout as sleep } from "node:timers/promises";

import { Cluster, reasonOf } from "./cluster.ts";
import { prepare, requestRollback } from "./ending.ts";
import { RefusedError } from "./errors.ts";
import { Silence } from "./link.ts";
import { checkOptions, type Options, timeoutOf } from "./options.ts";
import { type Answer, causesOf, codesOf, isMixed, RECEIPT_HEADER, textOf, TICKET_HEADER } from "./protocol.ts";
import { outcomeOfCall } from "./receipts.ts";
import { HeldResponse, sendError } from "./response.ts";
import { busyParts, checkIsolation } from "./run.ts";
import { carryScope, within } from "./scope.ts";
import { followRequests, noteCall } from "./serving.ts";
import { Transaction } from "./transaction.ts";
import { Turn } from "./turn.ts";

const UNAVAILABLE = 503;
const LINGER = 10_000;

/** A middleware for Express and Connect.  With node:http, pass the handler as `next`. */
export type Middleware = (request: IncomingMessage, response: ServerResponse, next: () => unknown) => void;

type JoinOptions = Pick<Options, "url" | "key" | "timeout" | "isolation" | "readOnly">;

/** A ticket has only one receipt, so a request that passes a second middleware stays in its part. */
const parts = new WeakMap<IncomingMessage, Turn>();

/**
 * Serves each request in the transaction of its caller, and answers a request without a ticket with the status 400.
 *
 * The handler's statements on joining pools commit if the caller does.  They are rolled back if the handler throws or
 * answers with a failure, or if a `run` fails.  The response waits in memory until the work is prepared.
 */
export function join(options: JoinOptions = {}): Middleware {
  const serveTicket = mayJoin(options);
  return (request, response, next) => {
    if (request.headers[TICKET_HEADER]) serveTicket(request, response, next);
    else sendError(response, 400, "this path needs the header Txcoord-Ticket: call it in a global transaction");
  };
}

/** Is like `join`, but also serves a request without a ticket, outside of any transaction. */
export function mayJoin(options: JoinOptions = {}): Middleware {
  checkOptions(options);
  followRequests();
  return (request, response, next) => {
    const ticket = request.headers[TICKET_HEADER];
    const part = parts.get(request);
    if (part) {
      checkIsolation(part, options);
      within(part, next);
    } else if (ticket) {
      serve(String(ticket), options, request, response, next).catch((error: unknown) =>
        response.destroy(error as Error),
      );
    } else {
      next();
    }
  };
}

async function serve(
  ticket: string,
  options: Options,
  request: IncomingMessage,
  response: ServerResponse,
  next: () => unknown,
): Promise<void> {
  const caller = new AbortController();
  response.once("close", () => caller.abort(new Error("the caller has closed its connection")));
  const limit = { until: performance.now() + timeoutOf(options), signal: caller.signal };

  let part: Transaction | undefined;
  try {
    part = new Transaction(
      { cluster: Cluster.of(options), options, limit, attempt: 0, rank: performance.now(), parent: undefined },
      ticket,
    );
    await part.begin();
  } catch (error) {
    return sendError(
      response,
      part?.begun?.response_status ?? UNAVAILABLE,
      part?.begun ? reasonOf(part.begun) : textOf(error),
    );
  }

  const turn = new Turn(part, limit);
  parts.set(request, turn);
  const held = new HeldResponse(response);
  const answer = await handle(turn, request, response, held, next);

  const ending = answer instanceof Silence ? undefined : answer;
  const headers = new Map(ending?.receipt ? [[RECEIPT_HEADER, ending.receipt]] : []);
  const status = ending?.response_status ?? UNAVAILABLE;
  if (held.hasEnded && status === held.status) held.send(headers);
  else held.replace(status, "the call has failed; its receipt has the reason", headers);
  if (turn.hooks.count > 0) await runHooks(turn, ending);
}

/** A part can only commit through its receipt. */
async function runHooks({ hooks, transaction }: Turn, ending: Answer | undefined): Promise<void> {
  if (transaction.hasLeft || (ending && isMixed(ending))) return;
  const receipt = transaction.failure ? undefined : ending?.receipt;
  const state = receipt ? await outcomeOfCall(transaction.setting.cluster, receipt) : "rolled_back";
  if (state !== "unknown") await hooks.run(state === "committed");
}

/** Runs the handler, and then prepares its part or rolls it back. */
async function handle(
  turn: Turn,
  request: IncomingMessage,
  response: ServerResponse,
  held: HeldResponse,
  next: () => unknown,
): Promise<Answer | Silence> {
  const endCall = noteCall();
  const part = turn.transaction;
  const result = await turn.perform(async () => {
    carryScope(request); // A parser of bodies would otherwise go on in the context of the socket.
    carryScope(response);
    await Promise.race([held.ended, Promise.try(next).then(() => held.ended)]);
    if (busyParts.has(turn)) throw new RefusedError("the handler has answered while its run() was at work");
  });

  // An interrupted handler may still be at work, unless it has failed, for which Express closes the socket.
  const { socket } = request;
  const hasFailed = socket.destroyed && !socket.readableEnded && !socket.errored;
  if (!("error" in result && result.isInterruption) || hasFailed) endCall("value" in result && held.status < 500);
  else void Promise.race([held.ended, sleep(LINGER, 0, { ref: false })]).then(() => endCall(false));

  const facts = { method: request.method, status: held.hasEnded ? held.status : 500 };
  if ("error" in result) {
    return requestRollback(part, { ...facts, reason: refusalIn(part.failure ?? result.error) });
  }

  const explanation = turn.lastError && {
    error: `it has answered with the status ${held.status}, after this error: ${textOf(turn.lastError)}`,
    ...codesOf(turn.lastError),
  };
  return prepare(part, { ...facts, last_error: explanation, reason: refusalIn(turn.lastError) });
}

/** The caller may read a refusal by this package.  The text of any other error can have values. */
function refusalIn(error: unknown): string | undefined {
  const refusal = causesOf(error).find((cause) => cause instanceof RefusedError);
  return refusal && textOf(refusal);
}
