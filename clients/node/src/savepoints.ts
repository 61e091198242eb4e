// SPDX-License-Identifier: Apache-2.0
// One stack of all savepoints of a branch: the transactions of its leases, and the savepoints that they set as SQL.
//
// The server's stack is the same, but a rollback or a release there also affects each later savepoint and write.  So
// each entry knows its owner, and who has written since it was set.  A release waits until no live entry is above it.
// A rollback is refused if it would undo the write of another lease, and sets the savepoints of others again.
import type { Mark } from "./hooks.ts";
import type { Lease } from "./lease.ts";
import type { Session, View } from "./settings.ts";
import type { SavepointCommand } from "./sql.ts";

export interface Entry {
  /** Is undefined for a savepoint that a lease has left behind.  It then belongs to the global transaction. */
  owner: Lease | undefined;
  /** The program's name.  A transaction has none. */
  readonly name: string | undefined;
  /** The name on the server. */
  readonly sql: string;
  readonly view: View;
  readonly writers: Set<Lease>;
  readonly hooks: Mark;
  isReleased: boolean;
}

export interface SavepointSession extends Session {
  /** Tells txgate of a statement.  It refuses a rollback that would keep the work of a call. */
  announce(sql: string, rollsBack: boolean): Promise<void>;
}

export class Savepoints {
  readonly #session: SavepointSession;
  readonly #stack: Entry[] = [];
  #count = 0;

  constructor(session: SavepointSession) {
    this.#session = session;
  }

  get isEmpty(): boolean {
    return this.#stack.length === 0;
  }

  /** Returns the lease whose open transaction has begun last. */
  get innermost(): Lease | undefined {
    return this.#stack.findLast(({ name, isReleased }) => name === undefined && !isReleased)?.owner;
  }

  /** Returns the leases other than this one that have an open transaction. */
  othersThan(lease: Lease): Lease[] {
    const isOthers = ({ name, isReleased, owner }: Entry) => name === undefined && !isReleased && owner !== lease;
    return this.#stack.filter(isOthers).map(({ owner }) => owner!);
  }

  /** True if the lease has a savepoint or a transaction. */
  hasEntryOf(lease: Lease): boolean {
    return this.#stack.some((entry) => entry.owner === lease && !entry.isReleased);
  }

  /** True if another lease could roll this one's work back. */
  hasEntryBeside(lease: Lease): boolean {
    return this.#stack.some((entry) => entry.owner && entry.owner !== lease && !entry.isReleased);
  }

  hasWritten(lease: Lease): boolean {
    return this.#stack.at(-1)?.writers.has(lease) ?? false;
  }

  noteWrite(lease: Lease): void {
    this.#stack.at(-1)?.writers.add(lease);
  }

  /** Passes the savepoints of a released lease to the global transaction. */
  adopt(lease: Lease): void {
    for (const entry of this.#stack) if (entry.owner === lease) entry.owner = undefined;
  }

  /** Returns the savepoint that the lease means by this name, or its transaction if there is no name. */
  find(lease: Lease, name?: string): Entry | undefined {
    const first = this.#stack.findLastIndex((entry) => entry.owner === lease && !entry.name && !entry.isReleased);
    const ownedBy = (owner: Lease | undefined) =>
      this.#stack.findLast(
        (entry, at) => at >= first && entry.owner === owner && entry.name === name && !entry.isReleased,
      );
    return ownedBy(lease) ?? (first < 0 && name !== undefined ? ownedBy(undefined) : undefined);
  }

  /** Sets a savepoint of the program, or without a command the one of the lease's transaction. */
  async set(lease: Lease, command?: SavepointCommand): Promise<void> {
    const replaced = command && this.#session.dialect === "mariadb" && this.find(lease, command.name);
    if (replaced) await this.#drop([replaced]);

    const keepsName = command && /^(?!txcoord_)\w+$/.test(command.name) && !this.#hasName(command.name);
    const sql = keepsName ? command.sql : `txcoord_${++this.#count}`;
    await this.#run(`SAVEPOINT ${sql}`);
    this.#push(lease, command?.name, sql);
  }

  /** Releases an entry, and the later ones of its owner. */
  release(entry: Entry): Promise<void> {
    return this.#drop(this.#from(entry).filter(({ owner }) => owner === entry.owner));
  }

  /** Undoes the owner's work since the entry, which stays.  `hasFailed`: PostgreSQL takes only a real rollback. */
  async rollBack(lease: Lease, entry: Entry, hasFailed: boolean): Promise<void> {
    const later = this.#from(entry);
    const writers = later.flatMap((one) => [...one.writers]);
    const own = writers.filter((writer) => (entry.owner ? writer === entry.owner : !writer.transaction));
    const isMixed = own.length < writers.length;
    if (isMixed && (own.length > 0 || hasFailed)) {
      throw this.#session.refuse(
        "a rollback would also undo what other code has done on this pool since the BEGIN or the savepoint: do " +
          "that work inside of the transaction, or after its end",
      );
    }

    await this.#session.announce(`ROLLBACK TO SAVEPOINT ${entry.sql}`, true);
    lease.undoHooks(entry.hooks);
    const above = later.slice(1);
    if (isMixed) return this.#announceKept(above, entry); // The owner has only read, so nothing needs to be undone.

    await this.#session.run(`ROLLBACK TO SAVEPOINT ${entry.sql}`);
    entry.writers.clear();
    this.#stack.length -= above.length;
    for (const other of above.filter(({ owner, isReleased }) => owner !== entry.owner && !isReleased)) {
      await this.#run(`SAVEPOINT ${other.sql}`);
      this.#stack.push(other);
    }
  }

  /** After a rollback, txgate has forgotten the later savepoints. */
  async #announceKept(above: Entry[], target: Entry): Promise<void> {
    for (const { sql } of above) await this.#session.announce(`SAVEPOINT ${sql}`, false);
    await this.#drop(above.filter(({ owner }) => owner === target.owner));
  }

  // --- a text with several statements, which reaches the server as it is

  /** Refuses the text unless the server would read each name in it as the lease means it. */
  checkText(lease: Lease, commands: readonly SavepointCommand[]): void {
    const named = new Set<string>();
    for (const { kind, name } of commands) {
      const entry = named.has(name) ? undefined : this.find(lease, name);
      const later = entry ? this.#from(entry) : [];
      const isOwn = ({ owner, writers }: Entry) => owner === entry?.owner && writers.values().every(isOwnWriter);
      const isOwnWriter = (writer: Lease) => writer === lease || (!entry?.owner && !writer.transaction);
      const isClear = entry ? !entry.sql.startsWith("txcoord_") : named.has(name) || !this.#hasName(name);

      if (!isClear || !later.every(isOwn) || (kind !== "SAVEPOINT" && !entry && !named.has(name))) {
        throw this.#session.refuse(`this ${kind} among other statements is refused: send it by itself`);
      }
      if (kind === "SAVEPOINT") named.add(name);
    }
  }

  /** If the text has failed, each savepoint in it may exist, and the server will tell. */
  noteText(lease: Lease, commands: readonly SavepointCommand[], hasSucceeded: boolean): void {
    for (const { kind, name, sql } of commands) {
      const entry = this.find(lease, name);
      if (kind === "SAVEPOINT") {
        if (entry && this.#session.dialect === "mariadb") this.#remove(this.#stack.indexOf(entry), 1);
        this.#push(lease, name, sql);
      } else if (entry && hasSucceeded) {
        if (kind === "ROLLBACK TO") lease.undoHooks(entry.hooks);
        this.#remove(this.#stack.indexOf(entry) + (kind === "RELEASE" ? 0 : 1));
      }
      this.noteWrite(lease);
    }
  }

  // --- the stack

  #from(entry: Entry): Entry[] {
    return this.#stack.slice(this.#stack.lastIndexOf(entry));
  }

  #hasName(name: string): boolean {
    return this.#stack.some((entry) => entry.name === name);
  }

  #push(owner: Lease, name: string | undefined, sql: string): void {
    const hooks = { count: owner.turn.hooks.count, block: owner.block };
    this.#stack.push({ owner, name, sql, view: owner.view, writers: new Set(), hooks, isReleased: false });
  }

  /** The writes above the removed entries now count for the entry below them. */
  #remove(from: number, count = Infinity): void {
    for (const { writers } of this.#stack.splice(from, count)) {
      for (const writer of writers) this.#stack[from - 1]?.writers.add(writer);
    }
  }

  async #drop(entries: Entry[]): Promise<void> {
    for (const entry of entries) entry.isReleased = true;
    const from = this.#stack.findLastIndex(({ isReleased }) => !isReleased) + 1;
    if (from === this.#stack.length) return;
    await this.#run(`RELEASE SAVEPOINT ${this.#stack[from]!.sql}`);
    this.#remove(from);
  }

  /** txgate must learn only of savepoints that exist. */
  async #run(sql: string): Promise<void> {
    await this.#session.run(sql);
    await this.#session.announce(sql, false);
  }
}
