// SPDX-License-Identifier: Apache-2.0
// Splits a text of SQL into statements and tokens, in linear time.

export type Dialect = "postgresql" | "mariadb";

/** A word is in capitals.  Any other token is as it was written, with its quotes. */
export type Tokens = readonly string[];

// Each pattern matches the start of one token.  The first group has what is skipped, and the second one a word.
const WORD = String.raw`([\w\u0080-\uffff][\w$\u0080-\uffff]*)`;
const DOLLARS = String.raw`\$\d+|\$(?:[A-Za-z_\u0080-\uffff][\w\u0080-\uffff]*)?\$`;
const STARTS: Record<Dialect, RegExp> = {
  postgresql: new RegExp(String.raw`([\0- ]+|--[^\r\n]*)|[eE]'|\d\w*|${WORD}|${DOLLARS}|/\*|[^]`, "y"),
  mariadb: new RegExp(String.raw`([\0- ]+|(?:--(?=[\0- ]|$)|#)[^\n]*|/\*M?!\d*|\*/)|${WORD}|/\*|@@|[^]`, "y"),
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
    if (text[at] === quote && text[at + 1] !== quote) return at + 1;
    if (text[at] === quote || (hasEscapes && text[at] === "\\")) at++;
  }
  return text.length;
}

/** Returns the end of the token that begins with `start`, which ends at `at`. */
function endOf(text: string, at: number, start: string, dialect: Dialect): number {
  if (dialect === "mariadb") return /^['"`]/.test(start) ? skipQuoted(text, at, start, start !== "`") : at;
  if (start === '"') return skipQuoted(text, at, start, false);
  if (start.endsWith("'")) return skipQuoted(text, at, "'", start.length > 1);
  if (start.length < 2 || !start.endsWith("$")) return at;
  const closing = text.indexOf(start, at);
  return closing < 0 ? text.length : closing + start.length;
}

/** PostgreSQL changes the case of a name only for the letters of ASCII. */
function inCapitals(word: string): string {
  return /^[\w$]*$/.test(word) ? word.toUpperCase() : word.replaceAll(/[a-z]+/g, (letters) => letters.toUpperCase());
}

/** Returns the statements of the text that are not empty. */
export function statementsOf(text: string, dialect: Dialect): Tokens[] {
  const starts = STARTS[dialect];
  const statements: string[][] = [[]];
  for (let at = 0; at < text.length;) {
    starts.lastIndex = at;
    const [start, skipped, word] = starts.exec(text)!;
    const [tokens, from] = [statements.at(-1)!, at];
    at += start.length;

    if (word) {
      tokens.push(inCapitals(word));
    } else if (start === "/*") {
      at = skipComment(text, at, dialect);
    } else if (start === ";") {
      statements.push([]);
    } else if (start === "'" && /^e'/i.test(tokens.at(-1) ?? "")) {
      at = skipQuoted(text, at, start, true); // A string with escapes can continue on the next line.
    } else if (!skipped) {
      at = endOf(text, at, start, dialect);
      tokens.push(text.slice(from, at));
    }
  }
  return statements.filter((tokens) => tokens.length > 0);
}

/** Returns a name as the server compares it.  Only the quoted names of PostgreSQL keep their case. */
export function nameOf(token: string, dialect: Dialect): string {
  if (!/^["`']/.test(token)) return token.replaceAll(/[A-Z]+/g, (letters) => letters.toLowerCase());
  const name = token.slice(1, -1).replaceAll(token[0]! + token[0]!, token[0]!);
  return dialect === "postgresql" ? name : name.toLowerCase();
}

/** Splits the list that begins at `from` at its own commas.  It ends with the statement, or at a closing bracket. */
export function listAt(tokens: Tokens, from: number): Tokens[] {
  const items: string[][] = [[]];
  for (let at = from, depth = 0; at < tokens.length; at++) {
    const token = tokens[at]!;
    if (token === "(" || token === "[") depth++;
    if ((token === ")" || token === "]") && --depth < 0) break;
    if (token === "," && depth === 0) items.push([]);
    else items.at(-1)!.push(token);
  }
  return items;
}
