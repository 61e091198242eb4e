// SPDX-License-Identifier: Apache-2.0
// Notices when a lease asks the session for a value that its own statement has left, but another one has replaced.
//
// Such values are the last generated id, the last statement's counts and warnings, and the variables of MariaDB.
import { type Dialect, nameOf, statementsOf, type Tokens } from "./tokens.ts";

const ID = "the last id";
const RESULT = "the last statement's result";

const MAY_USE: Record<Dialect, RegExp> = {
  postgresql: /lastval|currval|nextval/i,
  mariadb: /@|last_insert_id|row_count|found_rows|warnings|errors/i,
};

/** The values that a statement reads, and those that it leaves.  Each statement also leaves its result. */
export interface Use {
  readonly reads: readonly string[];
  readonly leaves: readonly string[];
}

const OF_QUERY: Use = { reads: [], leaves: [] };
const OF_CHANGE: Use = { reads: [], leaves: [ID] };

function isAssigned(tokens: Tokens, at: number): boolean {
  const [previous, operator] = [tokens[at - 1], tokens[at + 2]];
  if (tokens[0] === "CALL" || operator === ":" || previous === "INTO") return true;
  return tokens[0] === "SET" ? operator === "=" : previous === "," && tokens.includes("INTO") && tokens[0] === "SELECT";
}

export function useOf(text: string, dialect: Dialect): Use {
  const usual = /^\s*(?:select|show|set|update|delete)\b/i.test(text) ? OF_QUERY : OF_CHANGE;
  if (!MAY_USE[dialect].test(text)) return usual;

  const [reads, leaves] = [new Set<string>(), new Set(usual.leaves)];
  for (const [index, tokens] of statementsOf(text, dialect).entries()) {
    for (const [at, token] of tokens.entries()) {
      const isCall = tokens[at + 1] === "(";
      const isLast = isCall ? /^(?:ROW_COUNT|FOUND_ROWS)$/ : tokens[0] === "SHOW" ? /^(?:WARNINGS|ERRORS)$/ : undefined;
      if (token === "@" && tokens[at + 1] && dialect === "mariadb") {
        const name = `@${nameOf(tokens[at + 1]!, dialect)}`;
        if (isAssigned(tokens, at)) leaves.add(name);
        else if (!leaves.has(name)) reads.add(name);
      } else if (isCall && (token === "NEXTVAL" || (token === "LAST_INSERT_ID" && tokens[at + 2] !== ")"))) {
        leaves.add(ID);
      } else if (index === 0 && isCall && /^(?:LAST_INSERT_ID|LASTVAL|CURRVAL)$/.test(token)) {
        reads.add(ID);
      } else if (index === 0 && isLast?.test(token)) {
        reads.add(RESULT);
      }
    }
  }
  return { reads: [...reads], leaves: [...leaves] };
}

export class Leftovers {
  readonly #owners = new Map<string, Set<string> | undefined>(); // Each lease is known by its set of values.

  /** `own` has the values that the lease has ever left.  Returns the name of one that it can no longer read. */
  findLost(own: Set<string>, { reads }: Use): string | undefined {
    return reads.find((name) => own.has(name) && this.#owners.get(name) !== own);
  }

  note(own: Set<string>, { leaves }: Use): void {
    for (const name of [RESULT, ...leaves]) this.#owners.set(name, own.add(name));
  }

  /** Notes a statement of this package. */
  noteOwnStatement(): void {
    this.#owners.set(RESULT, undefined);
  }
}
