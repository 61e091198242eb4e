// SPDX-License-Identifier: Apache-2.0
// Stops a statement that would commit by itself although it belongs to a transaction.
//
// The guard sits in the classes of the drivers.  So it sees the connections that a joining pool has lent outside of a
// transaction, and also strangers: the connections of other pools, and single ones.
import { effectOf } from "./effects.ts";
import { RefusedError } from "./errors.ts";
import { identify, nameOfDatabase } from "./identity.ts";
import type { Statement } from "./lease.ts";
import { type Driver, useOf } from "./pool.ts";
import { currentScope, inBlock, endedError } from "./scope.ts";
import { judgeAlone, mayCommitAlone, type Objection } from "./serving.ts";
import { meaningOf } from "./sql.ts";
import type { Turn } from "./turn.ts";

type Judge = () => Promise<Objection | undefined>;

const READ_ONLY_CODES = ["25006", 1792];

const patched = new WeakMap<object, Set<string>>();
const lines = new WeakMap<object, Promise<void>>(); // Each ends when its connection has got the statements that wait.
const identities = new WeakMap<object, Promise<string | undefined>>();
const readers = new WeakSet<object>(); // The guard has made their latest transaction read-only.
let isOwn = false;

/** Replaces a method, once, in the class that has first defined it. */
export function patchClass<Method>(object: object | undefined, name: string, replace: (plain: Method) => Method): void {
  let owner: Record<string, Method> | undefined;
  for (let one = object as typeof owner; one; one = Object.getPrototypeOf(one) as typeof owner) {
    if (Object.hasOwn(one, name)) owner = one;
  }
  const names = owner && patched.getOrInsertComputed(owner, () => new Set());
  if (!owner || names!.has(name)) return;
  names!.add(name);
  owner[name] = replace(owner[name]!);
}

/** Makes each call of a method a block, if it has a function, which the ORM then runs in a transaction. */
export function patchBlocks(object: object, name: string): void {
  patchClass<(...parameters: unknown[]) => unknown>(object, name, (plain) => {
    return function (this: object, ...parameters) {
      const call = () => plain.apply(this, parameters);
      return parameters.some((one) => typeof one === "function") ? inBlock(call) : call();
    };
  });
}

/** The statements that `send` gives to a driver pass the guard. */
function unguarded<T>(send: () => T): T {
  const wasOwn = isOwn;
  isOwn = true;
  try {
    return send();
  } finally {
    isOwn = wasOwn;
  }
}

/** True if the driver may take a statement as it is, because it comes from this package. */
export function isExempt(connection: object): boolean {
  return isOwn || (useOf(connection) === "branch" && !lines.has(connection));
}

function refuse(turn: Turn, reason: string): Error {
  return turn.isWorking ? turn.fail(new RefusedError(reason)) : endedError();
}

async function judgeStranger(driver: Driver, connection: object, text: string, turn: Turn) {
  const identity = identities.getOrInsertComputed(connection, () => unguarded(() => identify(driver, connection)));
  const rm = await nameOfDatabase(driver, await identity, text);
  const reason =
    `this connection leads to ${rm}, but not through its joining pool, so its write would commit by itself: use the ` +
    "joining pool, or start the write in alone()";
  return rm === undefined ? undefined : () => refuse(turn, reason);
}

/** Returns undefined if the connection may commit whatever it likes in the present scope. */
function judgeOf(driver: Driver, connection: object, text: string): Judge | undefined {
  const scope = currentScope();
  const { turn } = scope;
  const use = useOf(connection);
  if (use) return use === "branch" || mayCommitAlone(scope) ? undefined : () => judgeAlone(scope);

  // A lasting job can have inherited the scope of the transaction that has started it.
  const isConcerned = turn && (turn.isWorking || turn.failure);
  return isConcerned ? () => judgeStranger(driver, connection, text, turn) : undefined;
}

/** With an objection, the statement runs read-only, and the server's error becomes that objection. */
function send(driver: Driver, statement: Statement, objection?: Objection): void {
  unguarded(() =>
    statement.send((error, deliver) => {
      const { sqlstate, number } = (error ? driver.codesOf(error) : undefined) ?? {};
      const refusal = READ_ONLY_CODES.includes(sqlstate ?? number!) ? objection?.() : undefined;
      deliver?.(refusal);
    }),
  );
}

/** The text of a routine is not known, so only the server can tell whether it writes. */
async function sendIfHarmless(driver: Driver, connection: object, statement: Statement, judge?: Judge): Promise<void> {
  const run = (sql: string) => unguarded(() => driver.run(connection, sql));
  const meaning = meaningOf(statement.text, driver.dialect);
  const { rows } = effectOf(statement.text, driver.dialect);
  const objection = "modes" in meaning || rows !== "kept" ? await judge?.() : undefined;
  if (!objection) {
    if (meaning.kind === "BEGIN") readers.delete(connection);
    return send(driver, statement);
  }

  if ("modes" in meaning) {
    if (meaning.modes.isReadOnly === false) throw objection();
    if (meaning.kind !== "BEGIN") return send(driver, statement);
    const isPostgres = driver.dialect === "postgresql";
    if (!isPostgres) await run("SET TRANSACTION READ ONLY");
    send(driver, statement);
    if (isPostgres) await run("SET TRANSACTION READ ONLY");
    return void readers.add(connection);
  }

  const isInTransaction = driver.isInTransaction(connection);
  if (rows === "changed" || meaning.kind !== "work" || (isInTransaction && !readers.has(connection))) throw objection();
  if (!isInTransaction) await run("START TRANSACTION READ ONLY");
  send(driver, statement, objection);
  if (!isInTransaction) await run("COMMIT");
}

/** Returns a function that takes the statement with this text over, or undefined if it may go to the driver at once. */
export function intercept(driver: Driver, connection: object, text: string) {
  const { turn } = currentScope();
  if (turn && text && useOf(connection) === "outside") {
    const error = refuse(
      turn,
      "this connection was taken outside of the transaction, and would commit by itself: take it inside, or use it " +
        "in alone()",
    );
    return (statement: Statement) => process.nextTick(() => statement.fail(error));
  }

  const judge = text ? judgeOf(driver, connection, text) : undefined;
  const earlier = lines.get(connection);
  if (!judge && !earlier) return undefined;
  return (statement: Statement) => {
    const line = Promise.resolve(earlier)
      .then(() => sendIfHarmless(driver, connection, statement, judge))
      .catch((error: Error) => statement.fail(error))
      .finally(() => lines.get(connection) === line && lines.delete(connection));
    lines.set(connection, line);
  };
}
