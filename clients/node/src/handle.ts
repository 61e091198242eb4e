// SPDX-License-Identifier: Apache-2.0
// The stand-in that a program gets in place of the connection of a branch.
import { EventEmitter } from "node:events";

import type { Lease } from "./lease.ts";

const OWN_EVENTS = new Set<string | symbol>(["newListener", "removeListener"]);

const leases = new WeakMap<object, Lease>();

export function leaseOf(connection: object): Lease | undefined {
  return leases.get(connection);
}

/**
 * Returns an object that looks like the connection, except for `members`.  Whatever the program sets on it, including
 * listeners, ends with the lease.
 */
export function standIn<Connection extends EventEmitter>(connection: Connection, lease: Lease, members: object) {
  const own = Object.assign(new EventEmitter(), members);
  const forwarded = new Set<string | symbol>();
  own.on("newListener", (event: string | symbol) => {
    if (OWN_EVENTS.has(event) || forwarded.has(event)) return;
    forwarded.add(event);
    // The branch handles the loss of its connection, so an error needs no listener here.
    const forward = (...values: unknown[]) => own.listenerCount(event) > 0 && own.emit(event, ...values);
    connection.on(event, forward);
    lease.onEnd(() => connection.off(event, forward));
  });

  const handle = new Proxy(connection, {
    get: (target, name) => Reflect.get(Object.hasOwn(own, name) ? own : target, name) as unknown,
    set: (_, name, value) => Reflect.set(own, name, value),
    deleteProperty: (_, name) => Reflect.deleteProperty(own, name),
  });
  leases.set(handle, lease);
  return handle;
}
