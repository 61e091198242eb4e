// SPDX-License-Identifier: Apache-2.0
// The driver mariadb, with promises.  The package does not import it, and describes the parts that it uses.
//
// Its pool wraps a connection anew for each use.  The first wrapper of a connection stands for it in this package.
import { EventEmitter } from "node:events";
import type { Socket } from "node:net";
import { Readable } from "node:stream";

import { intercept, isExempt, patchClass } from "./guard.ts";
import { standIn } from "./handle.ts";
import { kill } from "./kill.ts";
import type { Deliver, Lease, Statement } from "./lease.ts";
import { type Driver, JoiningPool } from "./pool.ts";
import { refuseBareStatement } from "./prisma.ts";
import { bindEvents, currentScope, unscoped } from "./scope.ts";

type Sql = string | { sql: string };
type Send = (...parameters: unknown[]) => Promise<unknown>;
type Stream = Readable & { close(): void };

interface Prepared {
  query: string;
  execute: Send;
  executeStream(...parameters: unknown[]): Stream;
}

interface Connection extends EventEmitter, Record<keyof typeof TEXTS, Send> {
  info: { status: number };
  threadId: number;
  __tests?: { getSocket(): Socket | undefined };
  queryStream(...parameters: unknown[]): Stream;
  prepare(sql: Sql): Promise<Prepared>;
  pause(): void;
  resume(): void;
  release(): Promise<void>;
  destroy(): void;
}

export interface MariadbPool extends EventEmitter {
  getConnection(): Promise<Connection>;
  taskQueueSize(): number;
}

/** Returns the function that takes a statement with this text, or undefined if it may go to the driver at once. */
type Route = (text: string) => ((statement: Statement) => void) | undefined;

const IN_TRANSACTION = 1; // a flag of the server's status
const FIRST_CLIENT_ERROR = 45000;

const textOf = (sql: unknown) => (typeof sql === "string" ? sql : ((sql as { sql?: string } | undefined)?.sql ?? ""));

/** Has the methods that send a statement and return a promise, each with the text for its first parameter. */
const TEXTS = {
  query: textOf,
  execute: textOf,
  batch: textOf,
  beginTransaction: () => "START TRANSACTION",
  commit: () => "COMMIT",
  rollback: () => "ROLLBACK",
  importFile: () => "LOAD DATA",
};
const METHODS = Object.keys(TEXTS) as (keyof typeof TEXTS)[];

const firstWrappers = new WeakMap<object, Connection>();
const joinedPools = new WeakSet<MariadbPool>();

/** In MySQL, `execute` takes two steps, and a later statement would get between them. */
const unfinished = new WeakMap<Connection, Promise<unknown>>();
let isRouted = false; // The statement that the driver now gets has already had its turn.

function ignore(): void {}

function stable(connection: Connection): Connection {
  return firstWrappers.getOrInsert(connection.info, connection);
}

function routed<T>(send: () => T): T {
  isRouted = true;
  try {
    return send();
  } finally {
    isRouted = false;
  }
}

// --- statements

function viaPromise<T>(connection: Connection, route: Route, text: string, start: () => Promise<T>): Promise<T> {
  const submit = route(text);
  if (!submit) return start();

  const { promise, resolve, reject } = Promise.withResolvers<T>();
  let done: ((error?: unknown, deliver?: Deliver) => void) | undefined;
  const end = (error: unknown, value?: T) => {
    const deliver: Deliver = (replacement) => (replacement || error ? reject(replacement ?? error) : resolve(value!));
    const tell = done;
    done = undefined;
    if (tell) tell(error, deliver);
    return tell !== undefined;
  };
  submit({
    text,
    send(onDone) {
      done = onDone;
      const ended = Promise.try(routed, start).then((value) => end(undefined, value as T), end);
      unfinished.set(connection, ended);
    },
    fail: (error) => void (end(error) || reject(error)),
    succeed: () => resolve({ affectedRows: 0, insertId: 0n, warningStatus: 0 } as T),
  });
  return promise;
}

function viaStream(route: Route, text: string, start: () => Stream): Stream {
  const submit = route(text);
  if (!submit) return start();

  let source: Stream | undefined;
  let done: ((error?: unknown) => void) | undefined;
  let [hasEnded, isReadingAhead] = [false, false];
  const readAhead = () => {
    isReadingAhead = true;
    source?.resume();
  };
  const rows = new Readable({ objectMode: true, read: () => source?.resume() });
  const end = (error?: Error) => {
    if (hasEnded) return;
    hasEnded = true;
    done?.(error);
    if (error) rows.destroy(error);
    else rows.push(null);
  };

  bindEvents(rows);
  rows.once("close", readAhead);
  submit({
    text,
    send(onDone) {
      done = onDone;
      source = routed(start).on("error", end).on("end", end);
      source.on("fields", (fields: unknown) => rows.emit("fields", fields));
      source.on("data", (row: unknown) => rows.destroyed || rows.push(row) || isReadingAhead || source!.pause());
    },
    fail: end,
    succeed: () => end(),
    readAhead,
  });
  return Object.assign(rows, { close: () => void rows.destroy() });
}

/** A prepared statement talks to the connection itself. */
function withRoute(connection: Connection, route: Route, prepared: Prepared): Prepared {
  const text = prepared.query;
  const own: Partial<Prepared> = {
    execute: (...parameters) => viaPromise(connection, route, text, () => prepared.execute(...parameters)),
    executeStream: (...parameters) => viaStream(route, text, () => prepared.executeStream(...parameters)),
  };
  return new Proxy(prepared, { get: (_, name) => own[name as keyof Prepared] ?? boundMember(prepared, name) });
}

/** The driver's classes have private members, which a proxy does not have. */
function boundMember(target: object, name: string | symbol): unknown {
  const value: unknown = Reflect.get(target, name);
  return typeof value === "function" ? value.bind(target) : value;
}

/** A connection of this driver only forwards these methods, so its stand-in needs the real ones. */
function emitterMethods(): object {
  const methods = Object.entries(EventEmitter.prototype).filter(([, value]) => typeof value === "function");
  return Object.fromEntries(methods);
}

function handle(connection: Connection, lease: Lease): Connection {
  const route: Route = () => (statement) => lease.submit(statement);
  const refuse = (method: string) => () => Promise.reject(lease.refuse(method));
  const release = async () => lease.release();
  const senders = METHODS.map((name) => [
    name,
    (...parameters: unknown[]) =>
      viaPromise(connection, route, TEXTS[name](parameters[0]), () => connection[name](...parameters)),
  ]);

  const plain = new Proxy<Connection>(connection, { get: boundMember });
  const members = {
    ...emitterMethods(),
    ...(Object.fromEntries(senders) as object),
    queryStream: (...parameters: unknown[]) =>
      viaStream(route, textOf(parameters[0]), () => connection.queryStream(...parameters)),
    prepare: async (sql: Sql) =>
      withRoute(connection, route, await viaPromise(connection, route, "", () => connection.prepare(sql))),
    pause: () => lease.isRunning && connection.pause(),
    changeUser: refuse("changeUser()"),
    reset: refuse("reset()"),
    importFile: refuse("importFile()"),
    release,
    end: release,
    close: release,
    [Symbol.asyncDispose]: release,
    destroy: () => lease.release(true),
  };
  return standIn(plain, lease, members);
}

// --- the guard

function guardConnections(prototype: object | undefined): void {
  const routeOf = (connection: Connection): Route => {
    return (text) => (isRouted || isExempt(connection) ? undefined : intercept(mariadb, connection, text));
  };
  for (const name of METHODS) {
    patchClass<Send>(prototype, name, (send) => {
      return function (this: Connection, ...parameters) {
        const connection = stable(this);
        const start = () => send.apply(this, parameters);
        return viaPromise(connection, routeOf(connection), TEXTS[name](parameters[0]), start);
      };
    });
  }
  patchClass<Connection["queryStream"]>(prototype, "queryStream", (queryStream) => {
    return function (this: Connection, ...parameters) {
      return viaStream(routeOf(stable(this)), textOf(parameters[0]), () => queryStream.apply(this, parameters));
    };
  });
  patchClass<Connection["prepare"]>(prototype, "prepare", (prepare) => {
    return async function (this: Connection, sql) {
      const connection = stable(this);
      const isForLease = isRouted;
      const prepared = await prepare.call(this, sql);
      return isForLease ? prepared : withRoute(connection, routeOf(connection), prepared);
    };
  });
}

function guardPools(prototype: object | undefined): void {
  patchClass<MariadbPool["getConnection"]>(prototype, "getConnection", (getConnection) => {
    return async function (this: MariadbPool) {
      const connection = await getConnection.call(this);
      guardConnections(connection);
      return connection;
    };
  });

  // These methods would take a connection without a wrapper.
  for (const name of ["query", "execute", "batch", "importFile"] as const) {
    patchClass<Send>(prototype, name, (send) => {
      return function (this: MariadbPool, ...parameters) {
        const isConcerned = joinedPools.has(this) || currentScope().turn;
        return isConcerned ? sendOnConnection(this, name, parameters) : send.apply(this, parameters);
      };
    });
  }
}

async function sendOnConnection(pool: MariadbPool, name: keyof typeof TEXTS, parameters: unknown[]): Promise<unknown> {
  if (joinedPools.has(pool)) refuseBareStatement(pool, parameters[0]);
  const connection = await pool.getConnection();
  try {
    return await connection[name](...parameters);
  } finally {
    void connection.release();
  }
}

/** The program's settings for types must not change what txgate reads. */
function asText(column: { string(): string | null }): string | null {
  return column.string();
}

export const mariadb: Driver<Connection> = {
  dialect: "mariadb",

  async run(connection, sql) {
    const earlier = unfinished.get(connection);
    if (earlier && unfinished.delete(connection)) await earlier;
    const plain = { rowsAsArray: true, nestTables: false, namedPlaceholders: false, metaAsArray: false, timeout: 0 };
    const rows = await routed(() => connection.query({ ...plain, sql, typeCast: asText }));
    return Array.isArray(rows) ? (rows as unknown[][]) : [];
  },

  codesOf(error) {
    const { name, errno } = error as { name?: string; errno?: number };
    return name === "SqlError" && errno && errno > 0 && errno < FIRST_CLIENT_ERROR ? { number: errno } : undefined;
  },

  isTimeout: () => false, // The driver lets the server stop a statement, or closes the connection.
  pidOf: () => undefined,
  isInTransaction: (connection) => (connection.info.status & IN_TRANSACTION) !== 0,
  cut: ignore,
  stop: (connection, pool) => kill(pool, connection, (one) => (one as Connection).threadId),
  handle,

  guard({ connection, pool }) {
    guardConnections(connection);
    guardPools(pool);
  },
};

/**
 * Closes the socket first.  During a statement, the driver's method destroy would send KILL to whichever server now has
 * the address.  In release 3.5.4, which Prisma uses, an error of that KILL also ends the process.
 */
function discard(connection: Connection): void {
  const socket = connection.__tests?.getSocket();
  if (!socket || socket.closed) return connection.destroy();
  socket.once("close", () => connection.destroy()).destroy(new Error("txcoord has closed the connection"));
}

/** Changes a pool in place. */
export function joinMariadbPool(rm: string, pool: MariadbPool): JoiningPool {
  // Only this text tells the kind of the pool, and its size.
  const size = /^poolPromise\(.*limit=(\d+)/.exec(String(pool))?.[1];
  if (!size) throw new TypeError('txcoord: a pool of "mariadb/callback" cannot join: import "mariadb" instead');

  mariadb.guard({ pool });
  pool.once("connection", guardConnections);
  const getConnection = pool.getConnection.bind(pool);
  const joining = new JoiningPool(rm, mariadb, {
    size: () => Number(size),
    async borrow() {
      const taken = await getConnection();
      return { connection: stable(taken), release: () => void taken.release(), discard: () => discard(taken) };
    },
  });

  joinedPools.add(pool);
  pool.getConnection = () =>
    (joining.lease() as Promise<Connection> | undefined) ??
    unscoped(getConnection).then((own) => (joining.lendOutside(stable(own)), own));
  return joining;
}
