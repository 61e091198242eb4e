// SPDX-License-Identifier: Apache-2.0
// Decides whether work without a transaction may commit by itself, in a process that serves calls.
//
// A library with callbacks can lose the context of a call, whose write would then commit although the caller rolls
// back.  So such a process refuses writes without a context.  Each request without a ticket gets a context that allows
// them.  That context can get lost, too.  So while such a request is open, a write without a context waits for the
// calls that are open.  If all of them answer, none was waiting for that write.
import { subscribe } from "node:diagnostics_channel";
import type { EventEmitter } from "node:events";
import http from "node:http";
import https from "node:https";
import { setTimeout as sleep } from "node:timers/promises";

import { RefusedError } from "./errors.ts";
import { TICKET_HEADER } from "./protocol.ts";
import { carryScope, enter, inScope, type Scope } from "./scope.ts";

const PATIENCE = 2000;

/** Returns the error for a write that must not commit by itself. */
export type Objection = () => Error;

const openCalls = new Set<Promise<boolean>>(); // Each tells whether its handler has come to a normal end.
let state: "idle" | "listening" | "serving" = "idle";
let plainRequests = 0;

/** Returns the scope of a request, which stays open until the last of these emitters closes. */
function scopeOf(headers: http.IncomingHttpHeaders, ...emitters: EventEmitter[]): Scope {
  const request = { hasTicket: Boolean(headers[TICKET_HEADER]), isOpen: true };
  if (!request.hasTicket) plainRequests++;
  emitters.at(-1)!.once("close", () => {
    request.isOpen = false;
    if (!request.hasTicket) plainRequests--;
  });

  const scope = { request };
  for (const emitter of emitters) carryScope(emitter, scope);
  return scope;
}

/** Gives a scope to each request that any server of this process gets from now on. */
export function followRequests(): void {
  if (state !== "idle") return;
  state = "listening";

  subscribe("http.server.request.start", (message) => {
    const { request, response } = message as { request: http.IncomingMessage; response: http.ServerResponse };
    enter(scopeOf(request.headers, request, response));
  });
  subscribe("http2.server.stream.start", (message) => {
    const { stream, headers } = message as { stream: EventEmitter; headers: http.IncomingHttpHeaders };
    enter(scopeOf(headers, stream));
  });

  // No channel tells of a WebSocket.
  for (const { prototype } of [http.Server, https.Server] as { prototype: EventEmitter }[]) {
    const { emit } = prototype;
    prototype.emit = function (event, ...values) {
      if (event !== "upgrade") return emit.call(this, event, ...values);
      return inScope(scopeOf({}, values[1] as EventEmitter), () => emit.call(this, event, ...values));
    };
  }
}

/** Notes a call whose ticket txgate has accepted.  Returns the function that notes the end of its handler. */
export function noteCall(): (isNormal: boolean) => void {
  const { promise, resolve } = Promise.withResolvers<boolean>();
  state = "serving";
  openCalls.add(promise);
  return (isNormal) => {
    openCalls.delete(promise);
    resolve(isNormal);
  };
}

function lostError(): RefusedError {
  return new RefusedError(
    "this process serves calls, and this write belongs to no request: if a callback or a queue has lost its context, " +
      "wrap that function in bind(); if it shall commit by itself, as a job does, start it in alone()",
  );
}

async function awaitCalls(): Promise<Objection | undefined> {
  const late = new AbortController();
  const ends = await Promise.race([Promise.all(openCalls), sleep(PATIENCE, [false], { signal: late.signal })]);
  late.abort();
  return ends.includes(false) ? lostError : undefined;
}

/** True if `judgeAlone` would not object. */
export function mayCommitAlone({ isAlone, request }: Scope, isRun = false): boolean {
  if (isAlone) return true;
  if (request?.isOpen) return !request.hasTicket;
  const mayBePlain = request ? !request.hasTicket : isRun || plainRequests > 0;
  return state !== "serving" || (mayBePlain && openCalls.size === 0);
}

function unjoinedError(): RefusedError {
  return new RefusedError(
    "the request has a ticket, but this write is outside of join(): put that middleware first, or start the write in " +
      "alone() if it shall commit by itself",
  );
}

/** Judges a write in a scope without a transaction.  A run says that it wants a transaction, and so only waits. */
export async function judgeAlone(scope: Scope, isRun = false): Promise<Objection | undefined> {
  if (mayCommitAlone(scope, isRun)) return undefined;
  if (scope.request?.hasTicket) return unjoinedError;
  return scope.request || isRun || plainRequests > 0 ? awaitCalls() : lostError;
}
