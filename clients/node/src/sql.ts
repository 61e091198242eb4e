// SPDX-License-Identifier: Apache-2.0
// Finds the statements in a text that begin, shape or end a transaction.

export type Dialect = "postgresql" | "mariadb";

export interface Modes {
  isolation?: string | undefined;
  isReadOnly: boolean;
}

/** `refused` ends the transaction in a way that no savepoint can imitate.  `savepoint` is the program's own. */
export type Meaning =
  | { kind: "plain" | "commit" | "rollback" }
  | { kind: "begin" | "modes"; modes: Modes }
  | { kind: "savepoint"; rollsBack: boolean }
  | { kind: "refused"; name: string };

const PLAIN: Meaning = { kind: "plain" };

// These patterns match the outline of a statement: its words in capitals, and the first character of each other token.
const MODES =
  "((?:ISOLATION LEVEL (?:SERIALIZABLE|REPEATABLE READ|READ (?:UN)?COMMITTED) |READ (?:ONLY|WRITE) " +
  "|(?:NOT )?DEFERRABLE |WITH CONSISTENT SNAPSHOT |, )*)$";
const BEGIN = new RegExp(`^(?:BEGIN (?:WORK |TRANSACTION )?|START TRANSACTION )${MODES}`);
const SET_MODES = new RegExp(`^SET (?:SESSION |LOCAL )?(?:CHARACTERISTICS AS )?TRANSACTION ${MODES}`);
const END = /^(COMMIT|END|ROLLBACK|ABORT) (?:WORK |TRANSACTION )?(?:AND NO CHAIN )?(?:NO RELEASE )?$/;
const SAVEPOINT = /^(?:SAVEPOINT|RELEASE|(ROLLBACK) (?:WORK |TRANSACTION )?TO) /;
const OTHER_END = /^(?:(COMMIT|END|ROLLBACK|ABORT|XA) |(PREPARE TRANSACTION) (?:U & )?['$] )/;

// Each pattern matches one token.  The first group has what is skipped, and the second one a word.
const WORD = String.raw`([A-Za-z_\u0080-\uffff][\w$\u0080-\uffff]*)`;
const TOKENS: Record<Dialect, RegExp> = {
  postgresql: new RegExp(
    String.raw`([\0- ]+|--[^\r\n]*)|[eE]'|${WORD}|\$(?:[A-Za-z_\u0080-\uffff][\w\u0080-\uffff]*)?\$|/\*|[^]`,
    "y",
  ),
  mariadb: new RegExp(String.raw`([\0- ]+|(?:--\s|#)[^\n]*|/\*M?!\d*|\*/)|${WORD}|/\*|[^]`, "y"),
};

/** Returns the position after a comment.  Only PostgreSQL nests them. */
function skipComment(text: string, at: number, dialect: Dialect): number {
  const marks = dialect === "postgresql" ? /\/\*|\*\//g : /\*\//g;
  marks.lastIndex = at;
  for (let depth = 1; depth > 0;) {
    const mark = marks.exec(text);
    if (!mark) return text.length;
    depth += mark[0] === "/*" ? 1 : -1;
  }
  return marks.lastIndex;
}

/** Returns the position after the closing quote. */
function skipQuoted(text: string, at: number, quote: string, hasEscapes: boolean): number {
  for (; at < text.length; at++) {
    if (hasEscapes && (text[at] === "\\" || text.startsWith(quote + quote, at))) at++;
    else if (text.startsWith(quote, at)) return at + quote.length;
  }
  return text.length;
}

function outlinesOf(text: string, dialect: Dialect): string[] {
  const tokens = TOKENS[dialect];
  const isPostgres = dialect === "postgresql";
  const outlines = [];
  let outline = "";

  for (let at = 0; at < text.length;) {
    tokens.lastIndex = at;
    const [token, skipped, word] = tokens.exec(text)!;
    at += token.length;
    if (skipped) continue;

    if (word) {
      outline += `${word.toUpperCase()} `;
    } else if (token === "/*") {
      at = skipComment(text, at, dialect);
    } else if (token === ";") {
      outlines.push(outline);
      outline = "";
    } else {
      if (token.endsWith("'") || token === '"')
        at = skipQuoted(text, at, token.at(-1)!, !isPostgres || token.length > 1);
      else if (token.length > 1 || (token === "`" && !isPostgres)) at = skipQuoted(text, at, token, false);
      outline += `${token.at(-1)} `;
    }
  }
  return [...outlines, outline].filter(Boolean);
}

function modesOf(outline: string): Modes {
  return { isolation: /LEVEL (SERIALIZABLE|\w+ \w+)/.exec(outline)?.[1], isReadOnly: outline.includes("READ ONLY") };
}

function meaningOfOne(outline: string): Meaning {
  let match;
  if (BEGIN.test(outline)) return { kind: "begin", modes: modesOf(outline) };
  if (SET_MODES.test(outline)) return { kind: "modes", modes: modesOf(outline) };
  if ((match = END.exec(outline))) return { kind: match[1] === "COMMIT" || match[1] === "END" ? "commit" : "rollback" };
  if ((match = SAVEPOINT.exec(outline))) return { kind: "savepoint", rollsBack: Boolean(match[1]) };
  if ((match = OTHER_END.exec(outline))) return { kind: "refused", name: match[1] ?? match[2]! };
  return PLAIN;
}

/**
 * In a text with several statements, no end of a transaction can be imitated.  MariaDB and MySQL refuse it themselves.
 * In PostgreSQL the text tells all, because no function or procedure can end an open transaction.
 */
function meaningOfSeveral(outlines: string[], dialect: Dialect): Meaning {
  let found = PLAIN;
  let isInBody = false; // of a function with BEGIN ATOMIC, whose END ends no transaction
  for (const outline of outlines) {
    const meaning = meaningOfOne(outline);
    const ends = meaning.kind === "commit" || meaning.kind === "rollback" || meaning.kind === "refused";
    if (isInBody) {
      isInBody = outline !== "END ";
    } else if (ends && (dialect === "postgresql" || outline.startsWith("XA "))) {
      return { kind: "refused", name: `${outline.split(" ")[0]} among other statements` };
    } else if (meaning.kind === "savepoint" && (meaning.rollsBack || found === PLAIN)) {
      found = meaning;
    } else if (outline.startsWith("CREATE ")) {
      isInBody = outline.includes(" BEGIN ATOMIC ") && !outline.endsWith(" ATOMIC END ");
    }
  }
  return found;
}

export function meaningOf(text: string, dialect: Dialect): Meaning {
  const semicolon = text.indexOf(";");
  const isSingle = semicolon < 0 || semicolon === text.length - 1;
  if (isSingle && /^\s*(?:select|insert|update|delete|with)\b/i.test(text)) return PLAIN;

  const outlines = outlinesOf(text, dialect);
  return outlines.length === 1 ? meaningOfOne(outlines[0]!) : meaningOfSeveral(outlines, dialect);
}

/** Returns true if a statement of the text names a change of rows.  A function that it calls can write, too. */
export function changesRows(text: string, dialect: Dialect): boolean {
  const change = /(?:^|^WITH .*[()] )(?:INSERT|UPDATE|DELETE|REPLACE|MERGE|TRUNCATE) (?!\( )/;
  return outlinesOf(text, dialect).some((outline) => change.test(outline));
}
