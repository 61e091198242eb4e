// SPDX-License-Identifier: Apache-2.0
// The driver pg.  The package does not import it, and describes the parts that it uses.
import { AsyncLocalStorage } from "node:async_hooks";
import type { EventEmitter } from "node:events";
import type { Socket } from "node:net";

import { standIn } from "./handle.ts";
import { type Driver, JoiningPool } from "./pool.ts";
import { bindEvents, unscoped } from "./scope.ts";
import type { Statement } from "./share.ts";

type Callback<Value = unknown> = (error: Error | null | undefined, value?: Value, release?: () => void) => void;

interface Client extends EventEmitter {
  query(...parameters: unknown[]): unknown;
  release(discard?: boolean): void;
  getTransactionStatus(): string | null;
  processID?: number;
  connection: { stream: Socket };
}

export interface PgPool extends EventEmitter {
  connect(callback?: Callback<Client>): Promise<Client> | undefined;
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
  callback?: Callback;
}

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
  return statement;
}

function textOf(client: Client, config: string | Config): string {
  if (typeof config === "string") return config;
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
  let done: ((error?: unknown) => void) | undefined;
  const answer: Callback = (error, value) => {
    const waiting = callback;
    if (!waiting) return;
    callback = undefined;
    done?.(error);
    waiting(error, value);
  };

  // The statement may wait, and the program may meanwhile reuse its object.  pg would also write the callback into it.
  const copy: unknown =
    typeof config === "string"
      ? config
      : Object.create(Object.getPrototypeOf(config) as object, Object.getOwnPropertyDescriptors(config));
  const statement: Statement = {
    text: textOf(client, config as string | Config),
    send(onDone) {
      done = onDone;
      client.query(copy, typeof second === "function" ? undefined : second, answer);
    },
    fail: (error) => process.nextTick(answer, error),
    succeed: (command) => process.nextTick(answer, null, { command, rowCount: null, oid: null, rows: [], fields: [] }),
  };
  return [statement, result?.promise];
}

export const pg: Driver<Client> = {
  dialect: "postgresql",

  run: (client, text, onWarning) =>
    new Promise((resolve, reject) => {
      const onNotice = ({ routine }: { routine?: string }) => routine === "SyncRepWaitForLSN" && onWarning();
      client.on("notice", onNotice);
      client.query({ text, rowMode: "array", types: AS_TEXT }, (error: Error | null, results: unknown) => {
        client.off("notice", onNotice);
        if (error) reject(error);
        else resolve(([results].flat() as { rows: unknown[][] }[]).findLast(({ rows }) => rows.length > 0)?.rows[0]);
      });
    }),

  codesOf(error) {
    const { severity, code } = error as { severity?: string; code?: string }; // Only the server sets a severity.
    return severity && code ? { sqlstate: code } : undefined;
  },

  isTimeout: (error) => (error as Error).message === "Query read timeout",
  pidOf: (client) => client.processID,
  hasLeft: (client) => client.getTransactionStatus() === "I",
  cut: (client) => void client.connection.stream.destroy(),

  handle: (client, lease) =>
    standIn(client, lease, {
      query(...parameters: unknown[]) {
        const [statement, result] = statementOf(client, parameters);
        lease.submit(statement);
        return result;
      },
      release: () => lease.release(),
      end(callback?: () => void) {
        lease.release();
        return callback ? process.nextTick(callback) : Promise.resolve();
      },
    }),

  guard(client, refusal) {
    const query = client.query.bind(client);
    client.query = (...parameters) => {
      const error = refusal();
      if (!error) return query(...parameters.map(bindCallback));
      const [statement, result] = statementOf(client, parameters);
      process.nextTick(() => statement.fail(error));
      return result;
    };
  },
};

function bindCallback(parameter: unknown): unknown {
  return typeof parameter === "function" ? AsyncLocalStorage.bind(parameter as Callback) : parameter;
}

/** Changes a pool in place.  Its method `query` calls `connect`, and so needs no change. */
export function joinPgPool(rm: string, pool: PgPool): void {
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
}
