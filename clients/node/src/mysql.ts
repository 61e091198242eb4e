// SPDX-License-Identifier: Apache-2.0
// The driver mysql2.  The package does not import it, and describes the parts that it uses.
//
// Each method of a connection builds commands, and passes them to addCommand.  A stand-in lets the driver build them,
// and holds them back until the statement has its turn.  The interface with promises calls the one with callbacks.
import { AsyncLocalStorage } from "node:async_hooks";
import type { EventEmitter } from "node:events";
import { createRequire } from "node:module";
import type { Socket } from "node:net";

import { intercept, isExempt, patchClass } from "./guard.ts";
import { leaseOf, standIn } from "./handle.ts";
import { kill } from "./kill.ts";
import type { Deliver, Lease, Statement } from "./lease.ts";
import { type Driver, JoiningPool } from "./pool.ts";
import { bindEvents, unscoped } from "./scope.ts";

type Callback<Value = unknown> = (error: Error | null, value?: Value, fields?: unknown) => void;

interface Command extends EventEmitter {
  sql?: string | undefined;
  statement?: { query: string } | undefined;
  onResult?: Callback | undefined;
}

interface Connection extends EventEmitter {
  query(...parameters: unknown[]): Command;
  execute(...parameters: unknown[]): Command;
  prepare(options: unknown, callback: Callback<object>): Command;
  addCommand(command: Command): Command;
  pause(): void;
  resume(): void;
  release(): void;
  destroy(): void;
  stream: Socket;
  serverStatus: number;
  threadId: number;
}

export interface MysqlPool extends EventEmitter {
  getConnection(callback: Callback<Connection>): void;
  releaseConnection(connection: Connection): void;
  config: { connectionLimit: number; resetOnRelease?: boolean };
}

const IN_TRANSACTION = 1; // a flag of the server's status

const NO_ROWS = {
  fieldCount: 0,
  affectedRows: 0,
  insertId: 0,
  info: "",
  serverStatus: 0,
  warningStatus: 0,
  changedRows: 0,
};

function ignore(): void {}

/** The program's settings for types must not change what txgate reads. */
function asText(field: { string(encoding: string): string | null }): string | null {
  return field.string("utf8");
}

function textOf(command: Command): string {
  return command.sql ?? command.statement?.query ?? "";
}

/** The last command gives the result.  In `execute`, one that prepares the statement goes before it. */
function statementOf(connection: Connection, commands: Command[]): Statement {
  const last = commands.at(-1)!;
  const inContext = AsyncLocalStorage.snapshot();
  const emit = last.emit.bind(last);
  const isStream = !last.onResult;
  let done = (_: unknown, deliver?: Deliver) => deliver?.();
  let hasResult = false;
  let isReadingAhead = false;

  /** Returns false if the program already has a result. */
  const settle = (error?: unknown, deliver?: Deliver) => {
    if (hasResult) return false;
    hasResult = true;
    if (isReadingAhead) Reflect.deleteProperty(connection, "pause");
    done(error, deliver);
    return true;
  };

  for (const command of commands) {
    const { onResult } = command;
    if (!onResult) continue;
    command.onResult = (error, value, fields) => {
      const deliver: Deliver = (replacement) =>
        inContext(() =>
          replacement ? onResult.call(command, replacement) : onResult.call(command, error, value, fields),
        );
      // After an error of the first command, its callback must stop the second one at once.
      if (command === last) settle(error, deliver);
      else if (!error || isStream || settle(error)) deliver();
    };
  }
  last.emit = (event: string, ...values: unknown[]) => {
    if (event === "end" && isStream) settle(); // A callback comes after this event.
    return (event !== "error" || settle(values[0])) && inContext(() => emit(event, ...values));
  };

  const answer = (error: Error | null) => {
    if (hasResult) return;
    if (last.onResult) last.onResult(error, error ? undefined : { ...NO_ROWS });
    else if (error) last.emit("error", error);
    last.emit("end");
  };
  const statement: Statement = {
    text: textOf(last),
    send(onDone) {
      done = onDone;
      for (const command of commands) connection.addCommand(command);
    },
    fail: (error) => process.nextTick(answer, error),
    succeed: () => process.nextTick(answer, null),
  };
  if (isStream) {
    statement.readAhead = () => {
      if (hasResult || isReadingAhead) return;
      isReadingAhead = true;
      connection.pause = ignore;
      connection.resume();
    };
  }
  return statement;
}

function handle(connection: Connection, lease: Lease): Connection {
  let built: Command[] | undefined;

  /** Lets the driver's method build its commands, which become one statement. */
  const gather =
    (method: "query" | "execute") =>
    (...parameters: unknown[]) => {
      const commands: Command[] = (built = []);
      let result;
      try {
        result = connection[method].apply(self, parameters);
      } finally {
        built = undefined;
      }
      lease.submit(statementOf(connection, commands));
      return result;
    };
  const release = (discards: boolean) => (callback?: unknown) => {
    lease.release(discards);
    if (typeof callback === "function") process.nextTick(callback);
  };
  const refuse =
    (method: string) =>
    (...parameters: unknown[]) => {
      const [error, callback] = [lease.refuse(method), parameters.at(-1)];
      if (typeof callback === "function") process.nextTick(callback, error);
    };

  const self: Connection = standIn(connection, lease, {
    // While it sees a running command, the driver also formats a statement for a change of sql_mode before its turn.
    _command: true,
    query: gather("query"),
    execute: gather("execute"),
    addCommand(command: Command) {
      if (built) built.push(command);
      else if (command.onResult || command.statement) lease.submit(statementOf(connection, [command]));
      else connection.addCommand(command); // This closes a prepared statement, and has no answer.
      return command;
    },
    prepare: (options: unknown, callback: Callback<object>) =>
      connection.prepare.call(self, options, (error, prepared) =>
        callback(error, prepared && (Object.create(prepared, { _connection: { value: self } }) as object)),
      ),
    pause: () => lease.isRunning && connection.pause(),
    resume: () => connection.resume(),
    changeUser: refuse("changeUser()"),
    reset: refuse("reset()"),
    release: release(false),
    end: release(false),
    destroy: release(true),
    close: release(true),
  });
  return self;
}

export const mysql: Driver<Connection> = {
  dialect: "mariadb",

  run: (connection, sql) =>
    new Promise((resolve, reject) => {
      const options = { sql, rowsAsArray: true, nestTables: false, namedPlaceholders: false, typeCast: asText };
      connection.query(options, (error: Error | null, rows: unknown) => {
        if (error) reject(error);
        else resolve(Array.isArray(rows) ? (rows as unknown[][]) : []);
      });
    }),

  codesOf(error) {
    const { sqlState, errno } = error as { sqlState?: string; errno?: number }; // Only the server sets a state.
    return sqlState !== undefined && errno && errno > 0 ? { number: errno } : undefined;
  },

  isTimeout: (error) => (error as { code?: string }).code === "PROTOCOL_SEQUENCE_TIMEOUT",
  pidOf: () => undefined,
  isInTransaction: (connection) => (connection.serverStatus & IN_TRANSACTION) !== 0,
  cut: (connection) => void connection.stream.destroy(),
  stop: (connection, pool) => kill(pool, connection, (one) => (one as Connection).threadId),
  handle,

  guard({ connection, pool }) {
    patchClass<Connection["addCommand"]>(connection, "addCommand", (addCommand) => {
      return function (this: Connection, command) {
        if (isExempt(this)) return addCommand.call(this, command);
        const takeOver = intercept(mysql, this, textOf(command));
        if (takeOver) takeOver(statementOf(this, [command]));
        else if (command.onResult) command.onResult = AsyncLocalStorage.bind(command.onResult);
        else if (textOf(command)) bindEvents(command);
        return takeOver ? command : addCommand.call(this, command);
      };
    });

    // A pool does not show the class of its connections before it has one.
    patchClass<MysqlPool["getConnection"]>(pool, "getConnection", (getConnection) => {
      return function (this: MysqlPool, callback) {
        const guarded: Callback<Connection> = (error, taken) => {
          mysql.guard({ connection: taken });
          callback(error, taken);
        };
        getConnection.call(this, AsyncLocalStorage.bind(guarded));
      };
    });
  },
};

/** Asks the copy of mysql2 that has made the pool.  In a bundle, only the pool's first connection shows the class. */
function connectionClassOf(pool: MysqlPool): { prototype: object } | undefined {
  const modules = Object.values(createRequire(process.execPath).cache);
  return modules.find((module) => module?.exports === pool.constructor)?.require("mysql2").Connection;
}

/** Changes a pool in place.  Its methods `query` and `execute` call `getConnection`, and so need no change. */
export function joinMysqlPool(rm: string, pool: MysqlPool): JoiningPool {
  mysql.guard({ pool, connection: connectionClassOf(pool)?.prototype });
  const getConnection = pool.getConnection.bind(pool);
  const take = () =>
    new Promise<Connection>((resolve, reject) => {
      getConnection((error, connection) => (error ? reject(error) : resolve(connection!)));
    });
  const joining = new JoiningPool(rm, mysql, {
    size: () => pool.config.connectionLimit,
    resetsSessions: pool.config.resetOnRelease ?? false,
    async borrow() {
      const connection = await take();
      return { connection, release: () => connection.release(), discard: () => connection.destroy() };
    },
  });

  // When it loses a connection, the pool calls its own getConnection for a waiting request.
  const unjoined = Object.create(pool, { getConnection: { value: getConnection } }) as MysqlPool;
  const releaseConnection = pool.releaseConnection.bind(unjoined);
  pool.releaseConnection = (connection) => (leaseOf(connection) ? connection.release() : releaseConnection(connection));

  pool.getConnection = (callback) => {
    const connection = joining.lease() as Promise<Connection> | undefined;
    if (!connection) {
      // Without a delay, so that a query gets ahead of a later end of the pool.
      const deliver = AsyncLocalStorage.bind(callback);
      return unscoped(() => getConnection((error, own) => deliver(error, own && joining.lendOutside(own))));
    }

    // An exception of the callback must stay an uncaught exception, as it is in mysql2.
    connection.then(
      (taken) => queueMicrotask(() => callback(null, taken)),
      (error: Error) => queueMicrotask(() => callback(error)),
    );
  };
  return joining;
}
