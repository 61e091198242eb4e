// SPDX-License-Identifier: Apache-2.0
// Gives each lease its own view of the settings, although all leases share one session.
//
// The values that a statement changes are read before and after it.  Before each statement, the session gets the values
// that its lease expects.  A program that changes no setting pays nothing for this.
import { ALL, type Assignment, DATABASE, UNKNOWN } from "./assignments.ts";
import type { Dialect } from "./tokens.ts";

type Values = ReadonlyMap<string, string | null>;

/** A view never changes, so a savepoint can keep an earlier one. */
export interface View {
  /** Released leases had left these values when this one was lent, as on a pool that reuses its connection. */
  readonly inherited: Values;
  readonly own: Values;
  /** These values end with the lease's transaction. */
  readonly local: Values;
}

export interface Session {
  readonly dialect: Dialect;
  run(sql: string): Promise<unknown[][]>;
  refuse(reason: string): Error;
}

const NONE: Values = new Map();
const ROLES = ["session_authorization", "role"];

/** These settings shape later transactions, and a savepoint cannot imitate them. */
const OF_TRANSACTIONS = /^(?:autocommit|(?:default_)?(?:transaction|tx)_(?:isolation|read_only))$/;

function readSql(name: string, dialect: Dialect): string {
  if (dialect === "postgresql") return `pg_catalog.current_setting('${name}', true)`;
  return name === DATABASE ? name : `@@${name}`;
}

/** The values are local, so the session keeps those of the program's own statements after the transaction. */
function writePostgres(changes: Values, role: string | null | undefined): string[] {
  const list = [...changes].filter(([name]) => !ROLES.includes(name));
  if (ROLES.some((name) => changes.has(name))) {
    // The first role may lack the right to make the other changes, and so may the last one.
    list.unshift(["role", "none"]);
    list.push(...[...changes].filter(([name]) => name === ROLES[0]), ["role", role ?? "none"]);
  }
  const literal = (value: string | null) => `E'${(value ?? "").replaceAll(/['\\]/g, "$&$&")}'`;
  return [`SELECT ${list.map(([name, value]) => `pg_catalog.set_config('${name}', ${literal(value)}, true)`).join()}`];
}

function writeMariadb(changes: Values): string[] {
  return [...changes].map(([name, value]) => {
    if (name === DATABASE) return `USE \`${value?.replaceAll("`", "``") ?? ""}\``;
    if (value === null || /^-?[\d.]+$/.test(value)) return `SET SESSION ${name} = ${value}`;
    return `SET SESSION ${name} = CONVERT(X'${Buffer.from(value).toString("hex")}' USING utf8mb4)`;
  });
}

export function withoutLocals(view: View): View {
  return view.local === NONE ? view : { ...view, local: NONE };
}

export class Settings {
  /** A statement has changed a setting beyond the end of the transaction. */
  hasChangedSession = false;

  readonly #session: Session;
  readonly #original: Map<string, string | null>; // of each setting that the program has changed
  readonly #current: Map<string, string | null>;
  #left = NONE;
  #isStale = false;
  #unknowns = 0;

  /** With the settings of an earlier turn, the leases of this one get the values from before that turn. */
  constructor(session: Session, former?: Settings) {
    this.#session = session;
    this.#original = former ? former.#original : new Map();
    this.#current = former ? former.#current : new Map();
    this.#isStale = former ? former.#isStale : false;
    this.#unknowns = former ? former.#unknowns : 0;
  }

  get areTracked(): boolean {
    return this.#original.size > 0;
  }

  newView(): View {
    return { inherited: this.#left, own: NONE, local: NONE };
  }

  /** Passes the values of a released lease on to later ones. */
  inherit({ own }: View): void {
    if (own.size > 0) this.#left = new Map([...this.#left, ...own]);
  }

  /** Notes a rollback of PostgreSQL, which has undone some changes. */
  forget(): void {
    this.#isStale = true;
  }

  /** Notes a rollback of the global transaction to a savepoint that had this view. */
  restore({ inherited, own }: View): void {
    this.#left = new Map([...inherited, ...own]);
  }

  /** Gives the session the values of a view. */
  async show(view: View): Promise<void> {
    if (this.#isStale) await this.#read([...this.#original.keys()]);
    this.#isStale = false;

    const expected = new Map([...this.#original, ...view.inherited, ...view.own, ...view.local]);
    const changes = new Map(expected.entries().filter(([name, value]) => value !== this.#current.get(name)));
    if (changes.size === 0) return;
    if (changes.has(UNKNOWN)) {
      throw this.#session.refuse(
        "other work on this pool has changed a setting that cannot be restored: name it by a constant or a " +
          "parameter, or make the change when the pool connects",
      );
    }

    const isPostgres = this.#session.dialect === "postgresql";
    try {
      for (const sql of isPostgres ? writePostgres(changes, expected.get("role")) : writeMariadb(changes)) {
        await this.#session.run(sql);
      }
    } catch (error) {
      throw this.#session.refuse(`the settings of this connection cannot be restored: ${(error as Error).message}`);
    }
    for (const [name, value] of changes) this.#current.set(name, value);
  }

  /** Must precede the statement that makes these assignments. */
  async beforeChange(assignments: Assignment[]): Promise<void> {
    const names = assignments.map(({ name }) => name).filter((name) => name !== ALL && !this.#original.has(name));
    const refused = names.find((name) => OF_TRANSACTIONS.test(name));
    if (refused) {
      throw this.#session.refuse(
        `a change of ${refused} is not possible in a global transaction: use BEGIN and SET TRANSACTION, or the ` +
          "options of run()",
      );
    }
    this.hasChangedSession ||= assignments.some(({ isLocal }) => !isLocal);
    await this.#read(names);
    for (const name of names) this.#original.set(name, this.#current.get(name) ?? null);
  }

  /** Returns the view after that statement.  Outside of a transaction of the lease, a local value lasts. */
  async afterChange(view: View, assignments: Assignment[], isInTransaction: boolean): Promise<View> {
    const known = [...this.#original.keys()].filter((name) => name !== UNKNOWN);
    const changed = assignments.flatMap((one) => (one.name === ALL ? known.map((name) => ({ ...one, name })) : one));
    if (changed.some(({ name }) => name === UNKNOWN)) this.#current.set(UNKNOWN, String(++this.#unknowns));
    await this.#read(changed.map(({ name }) => name));

    const [own, local] = [new Map(view.own), new Map(view.local)];
    for (const { name, isLocal } of changed) {
      local.delete(name);
      (isLocal && isInTransaction ? local : own).set(name, this.#current.get(name) ?? null);
    }
    return { inherited: view.inherited, own, local };
  }

  async #read(names: string[]): Promise<void> {
    if (names.includes(UNKNOWN)) this.#current.getOrInsert(UNKNOWN, null);
    const known = names.filter((name) => name !== UNKNOWN);
    if (known.length === 0) return;
    const [row] = await this.#session.run(`SELECT ${known.map((name) => readSql(name, this.#session.dialect)).join()}`);
    for (const [at, name] of known.entries()) this.#current.set(name, row![at] as string | null);
  }
}
