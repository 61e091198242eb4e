// SPDX-License-Identifier: Apache-2.0
// Finds the statements in a text that begin, shape or end a transaction.
import { type Dialect, nameOf, statementsOf, type Tokens } from "./tokens.ts";

export interface Modes {
  isolation?: string | undefined;
  /** Is undefined if the statement names neither READ ONLY nor READ WRITE. */
  isReadOnly?: boolean | undefined;
}

/** A statement about a savepoint.  `name` is for comparisons, and `sql` is the name as it was written. */
export interface SavepointCommand {
  kind: "SAVEPOINT" | "RELEASE" | "ROLLBACK TO";
  name: string;
  sql: string;
}

/** `refused` ends the transaction in a way that no savepoint can imitate.  `work` may have several statements. */
export type Meaning =
  | { kind: "work"; savepoints: readonly SavepointCommand[] }
  | { kind: "COMMIT" | "ROLLBACK" }
  | { kind: "BEGIN" | "SET TRANSACTION" | "SET SESSION"; modes: Modes }
  | SavepointCommand
  | { kind: "refused"; name: string };

const WORK: Meaning = { kind: "work", savepoints: [] };
const MAX_TOKENS = 24; // of a statement that is no work
const MAX_NAME_SIZE = 63; // in bytes; PostgreSQL ignores the rest

// These patterns match the tokens of a statement, each with a space after it.
const MODES =
  "(?:ISOLATION LEVEL (?:SERIALIZABLE|REPEATABLE READ|READ (?:UN)?COMMITTED) |READ (?:ONLY|WRITE) " +
  "|(?:NOT )?DEFERRABLE |WITH CONSISTENT SNAPSHOT |, )*$";
const BEGIN = new RegExp(`^(?:BEGIN (?:WORK |TRANSACTION )?|START TRANSACTION )${MODES}`);
const SET_MODES = new RegExp(`^SET (SESSION |LOCAL )?(CHARACTERISTICS AS )?TRANSACTION ${MODES}`);
const END = /^(COMMIT|END|ROLLBACK|ABORT) (?:WORK |TRANSACTION )?(?:AND NO CHAIN )?(?:NO RELEASE )?$/;
const SAVEPOINT = /^(SAVEPOINT|RELEASE|ROLLBACK) (?:(?:WORK |TRANSACTION )?TO )?/;
const OTHER_END = /^(?:(COMMIT|END|ROLLBACK|ABORT|XA) (?!PREPARED )|(PREPARE TRANSACTION) (?:U & )?(?:[eE]?'|\$))/;

function modesOf(outline: string): Modes {
  const access = /READ (ONLY|WRITE)/.exec(outline)?.[1];
  const isolation = /LEVEL (SERIALIZABLE|\w+ \w+)/.exec(outline)?.[1]?.toLowerCase();
  return { isolation, isReadOnly: access === undefined ? undefined : access === "ONLY" };
}

function savepointCommand(verb: string, sql: string, dialect: Dialect): SavepointCommand {
  const name = nameOf(sql, dialect);
  return {
    kind: verb === "ROLLBACK" ? "ROLLBACK TO" : (verb as "SAVEPOINT" | "RELEASE"),
    name: dialect === "postgresql" ? Buffer.from(name).toString("utf8", 0, MAX_NAME_SIZE) : name.toLowerCase(),
    sql,
  };
}

function meaningOfOne(tokens: Tokens, dialect: Dialect): Meaning {
  const outline = `${tokens.slice(0, MAX_TOKENS).join(" ")} `;
  let match;
  if (BEGIN.test(outline)) return { kind: "BEGIN", modes: modesOf(outline) };
  if ((match = SET_MODES.exec(outline))) {
    const isOfSession = match[dialect === "postgresql" ? 2 : 1] !== undefined;
    return { kind: isOfSession ? "SET SESSION" : "SET TRANSACTION", modes: modesOf(outline) };
  }
  if ((match = END.exec(outline))) return { kind: match[1] === "COMMIT" || match[1] === "END" ? "COMMIT" : "ROLLBACK" };
  if ((match = SAVEPOINT.exec(outline)) && (match[1] !== "ROLLBACK" || match[0].endsWith("TO "))) {
    const [name, ...rest] = tokens.slice(match[0].split(" ").length - 1);
    const isWhole = rest.length === 0 || (rest.length === 1 && name === "SAVEPOINT");
    if (name && isWhole) return savepointCommand(match[1]!, rest[0] ?? name, dialect);
    return { kind: "refused", name: `${match[1]} with this name` };
  }
  if ((match = OTHER_END.exec(outline))) return { kind: "refused", name: match[1] ?? match[2]! };
  return WORK;
}

/** Returns true if the statement opens the body of a routine, in which END and BEGIN concern no transaction. */
function opensBody(tokens: Tokens): boolean {
  const kind = tokens[tokens[1] === "OR" ? 3 : 1];
  if (tokens[0] !== "CREATE" || (kind !== "FUNCTION" && kind !== "PROCEDURE")) return false;
  const at = tokens.findIndex((token, index) => token === "ATOMIC" && tokens[index - 1] === "BEGIN");
  return at > 0 && tokens[at + 1] !== "END";
}

/**
 * Among other statements, no beginning or end of a transaction can be imitated.  MariaDB and MySQL refuse these
 * themselves.  In PostgreSQL the text tells all, because no function or procedure can end an open transaction.
 */
function meaningOfSeveral(statements: Tokens[], dialect: Dialect): Meaning {
  const savepoints = [];
  const found = [];
  let isInBody = false;
  for (const tokens of statements) {
    const meaning = meaningOfOne(tokens, dialect);
    if (isInBody) isInBody = tokens.join() !== "END";
    else if ("sql" in meaning) savepoints.push(meaning);
    else if (meaning.kind === "work") isInBody = dialect === "postgresql" && opensBody(tokens);
    else if (dialect === "postgresql" || /^(?:XA|SET)$/.test(tokens[0]!)) found.push({ meaning, verb: tokens[0] });
  }

  const first = found.find(({ meaning }) => !("modes" in meaning)) ?? found[0];
  if (!first) return { kind: "work", savepoints };
  return {
    kind: "refused",
    name: `${"name" in first.meaning ? first.meaning.name : first.verb} among other statements`,
  };
}

/** True if the text is one statement that reads or changes rows.  Most texts are, and need not be split. */
export function isUsual(text: string): boolean {
  const semicolon = text.indexOf(";");
  const isSingle = semicolon < 0 || semicolon === text.length - 1;
  return isSingle && /^\s*(?:select|insert|update|delete|with)\b/i.test(text);
}

export function meaningOf(text: string, dialect: Dialect): Meaning {
  if (isUsual(text)) return WORK;
  const statements = statementsOf(text, dialect);
  return statements.length === 1 ? meaningOfOne(statements[0]!, dialect) : meaningOfSeveral(statements, dialect);
}
