// SPDX-License-Identifier: Apache-2.0
// The driver pg.  The package does not import it, and describes the parts that it uses.
import { AsyncLocalStorage } from "node:async_hooks";
import type { EventEmitter } from "node:events";
import { connect as connectSocket, type Socket } from "node:net";
import { Readable, Writable } from "node:stream";

import { intercept, isExempt, patchClass } from "./guard.ts";
import { standIn } from "./handle.ts";
import type { Deliver, Input, Statement } from "./lease.ts";
import { type Driver, JoiningPool } from "./pool.ts";
import { refuseBareListener } from "./prisma.ts";
import { bindEvents, unscoped } from "./scope.ts";

type Callback<Value = unknown> = (error: Error | null | undefined, value?: Value, release?: () => void) => void;

interface Client extends EventEmitter {
  query(...parameters: unknown[]): unknown;
  release(discard?: boolean): void;
  getTransactionStatus(): string | null;
  processID: number | null;
  secretKey: number | null;
  host: string;
  port: number;
  connection: { stream: Socket };
}

export interface PgPool extends EventEmitter {
  connect(callback?: Callback<Client>): Promise<Client> | undefined;
  Client: { prototype: object };
  options: { max: number };
  totalCount: number;
}

/** A query that talks to the connection itself, such as one of pg-cursor, pg-query-stream or pg-copy-streams. */
interface Submittable extends EventEmitter {
  submit: unknown;
  text?: string;
  cursor?: Submittable;
  callback?: Callback | undefined;
  read?(count: number, callback?: Callback<unknown[]>): Promise<unknown[]> | undefined;
  handlePortalSuspended?: unknown;
  handleError(error: Error, connection?: unknown): void;
  handleReadyForQuery(connection?: unknown): void;
}

interface Config {
  text?: string;
  name?: string;
  values?: unknown[];
  callback?: Callback;
}

const CANCEL_REQUEST = 80877102;
const CANCEL_TIME = 5000;

/** The program's parsers for types must not change what txgate reads. */
const AS_TEXT = { getTypeParser: () => (text: string) => text };

/** pg lets a query have only the name of a statement that it has prepared earlier. */
const preparedTexts = new WeakMap<Client, Map<string, string>>();

function isSubmittable(config: unknown): config is Submittable {
  return typeof (config as Submittable).submit === "function";
}

/** Returns a function that reads the rest of the cursor into memory, from where the program then gets its rows. */
function addReadAhead(cursor: Submittable): () => void {
  const read = cursor.read!.bind(cursor);
  let turn: Promise<unknown> = Promise.resolve(); // pg-cursor loses a read that overlaps another one.
  let rest: unknown[] | undefined;

  cursor.read = (count, callback) => {
    const rows = turn.then(() => rest?.splice(0, count || Infinity) ?? read(count)!);
    turn = rows.catch(() => {});
    if (!callback) return rows;
    rows.then(
      (found) => process.nextTick(callback, null, found),
      (error) => process.nextTick(callback, error),
    );
    return undefined;
  };
  return () => {
    turn = turn.then(async () => (rest ??= await read(0))).catch(() => {});
  };
}

/** Returns a function that lets COPY TO fill the stream's buffer without a limit. */
function addCopyAhead(stream: Readable): () => void {
  return () => {
    if (Object.hasOwn(stream, "push")) return;
    const push = stream.push.bind(stream);
    stream.push = (chunk) => (push(chunk), true);
    stream._read(0);
  };
}

/** Watches the stream of COPY FROM. */
function inputOf(stream: Writable): Input {
  const { promise, resolve } = Promise.withResolvers<void>();
  let usedAt = 0;
  const input = {
    hasStarted: false,
    started: promise,
    idleTime: () => (stream.writableLength > 0 || stream.writableEnded ? 0 : performance.now() - usedAt),
  };
  for (const name of ["write", "end", "destroy"] as const) {
    const method = stream[name].bind(stream) as (...parameters: unknown[]) => never;
    stream[name] = (...parameters: unknown[]) => {
      [input.hasStarted, usedAt] = [true, performance.now()];
      resolve();
      return method(...parameters);
    };
  }
  return input;
}

function submittableStatement(client: Client, query: Submittable, callback: Callback | undefined): Statement {
  const cursor = query.cursor ?? query;
  const [handleError, handleReady] = [query.handleError.bind(query), query.handleReadyForQuery.bind(query)];
  let done: ((error?: unknown) => void) | undefined;
  let hasEnded = false;

  bindEvents(query);
  query.callback ??= callback;
  query.callback &&= AsyncLocalStorage.bind(query.callback);
  query.handleError = (error, connection) => {
    if (hasEnded) return;
    hasEnded = true;
    done?.(error);
    handleError(error, connection);
  };
  query.handleReadyForQuery = (connection) => {
    if (hasEnded) return;
    hasEnded = true;
    done?.();
    handleReady(connection);
  };

  const statement: Statement = {
    text: cursor.text ?? "",
    send(onDone) {
      done = onDone;
      client.query(query);
    },
    fail: (error) => query.handleError(error, client.connection),
    succeed: () => query.handleReadyForQuery(client.connection),
  };
  if (cursor.read && cursor.handlePortalSuspended) statement.readAhead = addReadAhead(cursor);
  else if (query instanceof Writable) statement.input = inputOf(query);
  else if (query instanceof Readable) statement.readAhead = addCopyAhead(query);
  return statement;
}

function textOf(client: Client, config: string | Config): string {
  if (typeof config === "string") return config;
  if (isSubmittable(config)) return (config.cursor ?? config).text ?? "";
  if (!config.name) return config.text ?? "";
  const texts = preparedTexts.getOrInsertComputed(client, () => new Map());
  if (config.text) texts.set(config.name, config.text);
  return texts.get(config.name) ?? "";
}

/** Turns the parameters of Client.query into a statement, and into the value that this method returns. */
function statementOf(client: Client, [config, second, third]: unknown[]): [Statement, unknown] {
  if (config === null || config === undefined) throw new TypeError("Client was passed a null or undefined query");
  const given = [third, second].find((parameter) => typeof parameter === "function") as Callback | undefined;
  if (isSubmittable(config)) return [submittableStatement(client, config, given), config];

  const own = given ?? (config as Config).callback;
  const result = own ? undefined : Promise.withResolvers();
  let callback: Callback | undefined = own
    ? AsyncLocalStorage.bind(own)
    : (error, value) => (error ? result!.reject(error) : result!.resolve(value));
  let done = (_: unknown, deliver: Deliver) => deliver();
  const answer: Callback = (error, value) => {
    const waiting = callback;
    if (!waiting) return;
    callback = undefined;
    done(error, (replacement) => (replacement ? waiting(replacement) : waiting(error, value)));
  };

  // The statement may wait, and the program may meanwhile reuse its object.  pg would also write the callback into it.
  const copy: unknown =
    typeof config === "string"
      ? config
      : Object.create(Object.getPrototypeOf(config) as object, Object.getOwnPropertyDescriptors(config));
  const statement: Statement = {
    text: textOf(client, config as string | Config),
    parameters: Array.isArray(second) ? second : (config as Config).values,
    send(onDone) {
      done = onDone;
      client.query(copy, typeof second === "function" ? undefined : second, answer);
    },
    fail: (error) => process.nextTick(answer, error),
    succeed: (command) => process.nextTick(answer, null, { command, rowCount: null, oid: null, rows: [], fields: [] }),
  };
  return [statement, result?.promise];
}

/** Sends PostgreSQL's CancelRequest, which also a pooler understands.  Its key keeps it from any other session. */
function cancel({ host, port, processID, secretKey, connection }: Client): void {
  const request = Buffer.alloc(16);
  for (const [at, word] of [request.length, CANCEL_REQUEST, processID!, secretKey!].entries()) {
    request.writeInt32BE(word, 4 * at);
  }
  const socket = host.startsWith("/")
    ? connectSocket(`${host}/.s.PGSQL.${port}`)
    : connectSocket(port, connection.stream.remoteAddress ?? host);
  socket.on("error", () => {}).unref();
  socket.setTimeout(CANCEL_TIME, () => socket.destroy()).resume();
  socket.write(request);
}

export const pg: Driver<Client> = {
  dialect: "postgresql",

  run: (client, text, onWarning) =>
    new Promise((resolve, reject) => {
      const onNotice = ({ routine }: { routine?: string }) => routine === "SyncRepWaitForLSN" && onWarning?.();
      client.on("notice", onNotice);
      client.query({ text, rowMode: "array", types: AS_TEXT }, (error: Error | null, results: unknown) => {
        client.off("notice", onNotice);
        if (error) reject(error);
        else resolve(([results].flat() as { rows: unknown[][] }[]).findLast(({ rows }) => rows.length > 0)?.rows ?? []);
      });
    }),

  codesOf(error) {
    const { severity, code } = error as { severity?: string; code?: string }; // Only the server sets a severity.
    return severity && code ? { sqlstate: code } : undefined;
  },

  isTimeout: (error) => (error as Error).message === "Query read timeout",
  pidOf: (client) => client.processID ?? undefined,
  isInTransaction: (client) => client.getTransactionStatus() !== "I",
  cut: (client) => void client.connection.stream.destroy(),
  stop: async (client) => cancel(client),

  handle: (client, lease) =>
    standIn(client, lease, {
      query(...parameters: unknown[]) {
        const [statement, result] = statementOf(client, parameters);
        lease.submit(statement);
        return result;
      },
      release(error?: unknown) {
        if (lease.isReleased && !lease.isDiscarded) throw new Error("txcoord: this client has already been released");
        lease.release(Boolean(error));
      },
      end(callback?: () => void) {
        lease.release(true);
        return callback ? process.nextTick(callback) : Promise.resolve();
      },
    }),

  guard({ connection, pool }) {
    patchClass<Client["query"]>(connection, "query", (query) => {
      return function (this: Client, ...parameters) {
        if (isExempt(this) || !parameters[0]) return query.apply(this, parameters);
        const takeOver = intercept(pg, this, textOf(this, parameters[0]));
        if (!takeOver) return query.apply(this, parameters.map(bindCallback));
        const [statement, result] = statementOf(this, parameters);
        takeOver(statement);
        return result;
      };
    });
    patchClass<PgPool["connect"]>(pool, "connect", (connect) => {
      return function (this: PgPool, callback) {
        return connect.call(this, callback && AsyncLocalStorage.bind(callback));
      };
    });
  },
};

function bindCallback(parameter: unknown): unknown {
  return typeof parameter === "function" ? AsyncLocalStorage.bind(parameter as Callback) : parameter;
}

/** Changes a pool in place.  Its method `query` calls `connect`, and so needs no change. */
export function joinPgPool(rm: string, pool: PgPool): JoiningPool {
  for (const listener of pool.listeners("error")) refuseBareListener(pool, listener);
  pool.on("newListener", (event, listener) => event === "error" && refuseBareListener(pool, listener));
  pg.guard({ connection: pool.Client.prototype, pool });
  const connect = pool.connect.bind(pool);
  const joining = new JoiningPool(rm, pg, {
    size: () => pool.options.max,
    async borrow() {
      const client = await connect()!;
      return { connection: client, release: () => client.release(), discard: () => client.release(true) };
    },
  });

  pool.on("error", () => {}); // Without a listener, the restart of a database would end the process.
  pool.connect = (callback) => {
    const client =
      (joining.lease() as Promise<Client> | undefined) ?? unscoped(connect)!.then((own) => joining.lendOutside(own));
    if (!callback) return client;

    // An exception of the callback must stay an uncaught exception, as it is in pg.
    client.then(
      (taken) => queueMicrotask(() => callback(undefined, taken, taken.release.bind(taken))),
      (error: Error) => queueMicrotask(() => callback(error, undefined, () => {})),
    );
    return undefined;
  };
  return joining;
}
