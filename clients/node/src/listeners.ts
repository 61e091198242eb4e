// SPDX-License-Identifier: Apache-2.0
// Lets a listener that is added in a transaction run in it.  Node.js would run it in the context of the emitting code.
import { EventEmitter } from "node:events";
import { IncomingMessage } from "node:http";
import { Http2ServerRequest } from "node:http2";

import { currentScope, inScope, type Scope } from "./scope.ts";

/** `once` registers a wrapper, whose member `listener` is the program's function. */
type Listener = ((this: EventEmitter, ...values: unknown[]) => unknown) & { listener?: unknown };
type Add = (this: EventEmitter, event: string | symbol, listener: Listener) => EventEmitter;

const wrappers = new WeakSet<Listener>();
let isFollowing = false;

/** A lasting listener on a shared emitter also serves other work, and outlives the transaction that has added it. */
function takesOver({ turn }: Scope, emitter: EventEmitter, isOnce: boolean): boolean {
  if (emitter instanceof IncomingMessage || emitter instanceof Http2ServerRequest) return true;
  const present = currentScope();
  if (isOnce) return !present.isAlone && (turn!.isWorking || turn!.failure !== undefined);
  return turn!.isWorking && !present.isAlone && !present.turn?.isWorking;
}

function wrap(event: string | symbol, listener: Listener, scope: Scope): Listener {
  const isOnce = listener.listener !== undefined;
  const wrapper: Listener = function (...values) {
    if (isOnce) this.removeListener(event, wrapper);
    const call = () => listener.apply(this, values);
    if (!takesOver(scope, this, isOnce)) return call();
    return inScope({ ...scope, blocks: [...(currentScope().blocks ?? []), ...(scope.blocks ?? [])] }, call);
  };
  wrapper.listener = listener.listener ?? listener; // With this member, `off` and `listeners` find the function.
  wrappers.add(wrapper);
  return wrapper;
}

/** Changes the methods of EventEmitter, for the rest of the process.  Outside of a transaction they work as before. */
export function followListeners(): void {
  if (isFollowing) return;
  isFollowing = true;

  const methods = EventEmitter.prototype as unknown as Record<string, Add>;
  for (const name of ["on", "addListener", "prependListener"]) {
    const add = methods[name]!;
    methods[name] = function (event, listener) {
      const scope = currentScope();
      const isCarried = scope.turn?.isWorking && typeof listener === "function" && !wrappers.has(listener);
      return add.call(this, event, isCarried ? wrap(event, listener, scope) : listener);
    };
  }
}
