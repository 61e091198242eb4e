// SPDX-License-Identifier: Apache-2.0
// Finds the settings of the session that a text changes.
import { isUsual } from "./sql.ts";
import { type Dialect, listAt, nameOf, statementsOf, type Tokens } from "./tokens.ts";

export interface Assignment {
  name: string;
  /** The value lasts only until the end of the transaction. */
  isLocal: boolean;
}

/** Stands for a setting that cannot be named, or not be read and set again. */
export const UNKNOWN = "?";
/** Stands for all settings, in RESET ALL. */
export const ALL = "*";
/** Stands for the default database of MariaDB and MySQL. */
export const DATABASE = "database()";

const COMPOUND = /^(?:BEGIN|IF|CASE|LOOP|WHILE|REPEAT|FOR)$/;
const CHARACTER_SETS = ["character_set_client", "character_set_results", "collation_connection"];
const ALIASES: Record<Dialect, Record<string, string[]>> = {
  postgresql: {
    TIME: ["timezone"],
    SCHEMA: ["search_path"],
    NAMES: ["client_encoding"],
    XML: ["xmloption"],
    AUTHORIZATION: ["session_authorization", "role"],
    ALL: [ALL],
    CONSTRAINTS: [],
    TRANSACTION: [],
  },
  mariadb: {
    NAMES: CHARACTER_SETS,
    CHARACTER: CHARACTER_SETS,
    CHARSET: CHARACTER_SETS,
    ROLE: [UNKNOWN],
    TIMESTAMP: [UNKNOWN],
    INSERT_ID: [UNKNOWN],
    PASSWORD: [],
    DEFAULT: [],
    GLOBAL: [],
    PERSIST: [],
    PERSIST_ONLY: [],
    "@": [],
  },
};

function checked(name: unknown): string {
  return typeof name === "string" && /^[\w.$]+$/.test(name) ? name.toLowerCase() : UNKNOWN;
}

/** Reads the start of `[SESSION | LOCAL] name = value`, in one of its many forms. */
function namesOf(tokens: Tokens, dialect: Dialect): string[] {
  let at = 0;
  while (["@@", "SESSION", "LOCAL", "."].includes(tokens[at]!)) at++;
  const first = tokens[at];
  if (first === undefined) return [];
  if (Object.hasOwn(ALIASES[dialect], first) && (dialect === "mariadb" || tokens[at + 1] !== ".")) {
    return ALIASES[dialect][first]!;
  }
  if (first === "AUTOCOMMIT" && ["1", "ON", "TRUE"].includes(tokens.at(-1)!)) return [];

  let name = nameOf(first, dialect);
  for (; tokens[at + 1] === "." && tokens[at + 2]; at += 2) name += `.${nameOf(tokens[at + 2]!, dialect)}`;
  return [checked(name)];
}

function valueOf([token = "", next]: Tokens, parameters: readonly unknown[]): unknown {
  if (next !== undefined && next !== ":") return undefined; // Only a cast may follow.
  return /^\$\d/.test(token) ? parameters[Number(token.slice(1)) - 1] : token.replace(/^'(.*)'$/, "$1");
}

function inPostgres(tokens: Tokens, parameters: readonly unknown[]): Assignment[] {
  if (tokens[0] === "SET" || tokens[0] === "RESET") {
    return namesOf(tokens.slice(1), "postgresql").map((name) => ({ name, isLocal: tokens[1] === "LOCAL" }));
  }
  if (tokens[0] === "CREATE" || tokens[0] === "PREPARE") return [];

  return tokens.flatMap((token, at) => {
    if (token !== "SET_CONFIG" || tokens[at + 1] !== "(") return [];
    const [name = [], , isLocal = []] = listAt(tokens, at + 2);
    const isConstant = /^['$]/.test(name[0] ?? "");
    return {
      name: isConstant ? checked(valueOf(name, parameters)) : UNKNOWN,
      isLocal: /^(?:t|true|on|1)$/i.test(String(valueOf(isLocal, parameters))),
    };
  });
}

function inMariadb(tokens: Tokens): Assignment[] {
  if (tokens[0] === "USE") return [{ name: DATABASE, isLocal: false }];
  if (tokens[0] !== "SET" || tokens[1] === "STATEMENT") return [];
  return listAt(tokens, 1).flatMap((item) => namesOf(item, "mariadb").map((name) => ({ name, isLocal: false })));
}

/** `parameters` are the values of $1, $2 and so on. */
export function assignmentsOf(text: string, dialect: Dialect, parameters: readonly unknown[] = []): Assignment[] {
  if (isUsual(text) && (dialect === "mariadb" || !/set_config/i.test(text))) return [];
  const statements = statementsOf(text, dialect);
  if (dialect === "mariadb" && COMPOUND.test(statements[0]?.[0] ?? "")) return []; // SET names its own variables.
  return statements.flatMap((tokens) =>
    dialect === "postgresql" ? inPostgres(tokens, parameters) : inMariadb(tokens),
  );
}
