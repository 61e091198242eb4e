// SPDX-License-Identifier: Apache-2.0
// Tells what a statement does to rows and locks, from its text or from the server's counters.
import { isUsual } from "./sql.ts";
import { type Dialect, nameOf, statementsOf, type Tokens } from "./tokens.ts";

export interface Effect {
  /** `maybe` stands for a routine, whose text is not known. */
  rows: "kept" | "maybe" | "changed";
  /** The statement makes something else that a rollback would undo, such as a lock or a cursor. */
  holds: boolean;
}

const words = (list: string) => new Set(list.split(" "));

const QUERIES = words("SELECT WITH VALUES TABLE EXPLAIN DESCRIBE DESC (");
const ROUTINES = words("CALL DO EXECUTE BEGIN IF CASE LOOP WHILE REPEAT FOR");
const STATES = words("SET RESET USE LOCK UNLOCK DECLARE FETCH MOVE CLOSE LISTEN UNLISTEN PREPARE DEALLOCATE DISCARD");
const NO_EFFECTS = words("SHOW SAVEPOINT RELEASE ROLLBACK COMMIT END ABORT START KILL");
const CHANGES = words("INSERT UPDATE DELETE REPLACE MERGE");

/** A bracket after one of these words calls no routine of the program. */
const BUILT_IN = words(
  "SELECT FROM JOIN ON USING WHERE AND OR NOT IN EXISTS ANY ALL SOME AS BY HAVING CASE WHEN THEN ELSE UNION EXCEPT " +
    "INTERSECT DISTINCT VALUES ROW ARRAY OVER FILTER LATERAL BETWEEN LIKE LIMIT OFFSET EXPLAIN COPY CAST CONVERT " +
    "COUNT SUM MIN MAX AVG COALESCE NULLIF IFNULL IF GREATEST LEAST NOW LOWER UPPER CONCAT LENGTH ROUND ABS EXTRACT " +
    "ROW_NUMBER ARRAY_AGG JSON_AGG JSON_BUILD_ARRAY JSON_BUILD_OBJECT JSON_ARRAY JSON_ARRAYAGG JSON_OBJECT VERSION " +
    "CURRENT_SETTING DATABASE LAST_INSERT_ID ROW_COUNT FOUND_ROWS LASTVAL CURRVAL",
);

const CHANGED: Effect = { rows: "changed", holds: true };

function isLockClause(tokens: Tokens, at: number): boolean {
  const isMode = tokens[at] === "UPDATE" || tokens[at] === "SHARE";
  return isMode && ["FOR", "KEY", "IN"].includes(tokens[at - 1]!);
}

function effectOfQuery(tokens: Tokens): Effect {
  const effect: Effect = { rows: "kept", holds: false };
  for (const [at, token] of tokens.entries()) {
    const [previous, next] = [tokens[at - 1], tokens[at + 1]];
    if (isLockClause(tokens, at)) {
      effect.holds = true;
    } else if (next === "(" && /^[\w"`\u0080-\uffff]/.test(token) && (!BUILT_IN.has(token) || previous === ".")) {
      if (token === "PG_NOTIFY") return CHANGED;
      effect.rows = "maybe";
      effect.holds ||= /^PG_(?:TRY_)?ADVISORY_XACT_LOCK/.test(token);
    } else if (CHANGES.has(token) && next !== "(" && (previous === "(" || previous === ")" || previous === "ANALYZE")) {
      return CHANGED;
    } else if (token === "INTO" && next !== "@") {
      return CHANGED;
    }
  }
  return effect;
}

function effectOfOne(tokens: Tokens): Effect {
  const verb = tokens[0]!;
  if (NO_EFFECTS.has(verb)) return { rows: "kept", holds: false };
  if (QUERIES.has(verb) || (verb === "COPY" && tokens.includes("STDOUT"))) return effectOfQuery(tokens);
  if (verb === "SET" && tokens[1] === "STATEMENT") return { rows: "maybe", holds: true };
  if (verb === "SET" && tokens.includes("(")) return { rows: effectOfQuery(tokens).rows, holds: true };
  if (STATES.has(verb)) return { rows: "kept", holds: true };
  return ROUTINES.has(verb) ? { rows: "maybe", holds: true } : CHANGED;
}

export function effectOf(text: string, dialect: Dialect): Effect {
  if (/^\s*(?:insert|update|delete)\b/i.test(text)) return CHANGED;
  const effects = statementsOf(text, dialect).map(effectOfOne);
  const rows = (["changed", "maybe"] as const).find((one) => effects.some((effect) => effect.rows === one));
  return { rows: rows ?? "kept", holds: effects.some((effect) => effect.holds) };
}

/** Returns the tables of the statements that lock rows as they read.  With `andChanges`, changes of rows count. */
export function lockedTablesOf(text: string, dialect: Dialect, andChanges: boolean): string[] {
  if (!andChanges && isUsual(text) && !/(?:for|key|in)\s+(?:update|share)/i.test(text)) return [];
  const isChange = (token: string, at: number) =>
    token === "UPDATE" || token === "DELETE" || (token === "REPLACE" && at === 0);
  const locks = (tokens: Tokens) =>
    tokens.some((token, at) => isLockClause(tokens, at) || (andChanges && isChange(token, at)));

  return statementsOf(text, dialect)
    .filter(locks)
    .flatMap((tokens) =>
      tokens.flatMap((token, at) => {
        if (!["FROM", "JOIN", "UPDATE", "INTO"].includes(token) || isLockClause(tokens, at)) return [];
        const name = tokens[tokens[at + 2] === "." ? at + 3 : at + 1];
        return name && name !== "(" ? [nameOf(name, dialect)] : [];
      }),
    );
}

const COUNTERS = ["insert", "insert_select", "update", "update_multi", "delete", "delete_multi", "replace"];

/**
 * The last column of these queries changes whenever the session writes, also in a routine or a trigger.  The counters
 * of rows would not do in MySQL, because a query's temporary table raises them.
 */
export const COUNT_WRITES: Record<Dialect, string> = {
  postgresql:
    "SELECT sum(n_tup_ins + n_tup_upd + n_tup_del) FROM pg_catalog.pg_stat_xact_all_tables " +
    "WHERE pg_catalog.current_setting('track_counts')::bool",
  mariadb: `SHOW SESSION STATUS WHERE Variable_name IN ('Com_${COUNTERS.join("', 'Com_")}', 'Com_replace_select')`,
};
