// SPDX-License-Identifier: Apache-2.0
// Tells whether a connection leads to the database of a joining pool.  Addresses cannot, so the servers are asked.
import { setTimeout as sleep } from "node:timers/promises";

import type { Driver, JoiningPool } from "./pool.ts";
import type { Dialect } from "./tokens.ts";

const PATIENCE = 2000; // with a joining pool that gives no connection

const IDENTITIES: Record<Dialect, string> = {
  postgresql: "SELECT extract(epoch FROM pg_catalog.pg_postmaster_start_time()), pg_catalog.current_database()",
  mariadb: "SELECT @@hostname, @@port, @@socket, @@datadir, DATABASE()",
};

const pools = new Set<WeakRef<JoiningPool>>();
const identities = new WeakMap<JoiningPool, Promise<string | undefined>>();
const identitiesOfConnections = new WeakMap<object, Promise<string | undefined>>();

/** Returns undefined if the server does not tell. */
export function identify(driver: Driver, connection: object): Promise<string | undefined> {
  return driver.run(connection, IDENTITIES[driver.dialect]).then(JSON.stringify, () => undefined);
}

export function notePool(pool: JoiningPool): void {
  pools.add(new WeakRef(pool));
}

/** Asks a new connection of a pool, because the pool's server may have restarted or moved. */
export function noteConnection(pool: JoiningPool, connection: object): Promise<unknown> {
  const identity = identify(pool.driver, connection);
  identities.set(pool, identity);
  identitiesOfConnections.set(connection, identity);
  return identity;
}

/** True if two connections that branches have used lead to the same server and database. */
export async function isSameDatabase(one: object, other: object): Promise<boolean> {
  const identity = await identitiesOfConnections.get(one);
  return identity !== undefined && identity === (await identitiesOfConnections.get(other));
}

/** A pool that no transaction has used yet must lend a connection for the question. */
function identityOf(pool: JoiningPool): Promise<string | undefined> {
  return identities.getOrInsertComputed(pool, async () => {
    const asked = pool.borrow().then((loan) => (pool.release(loan), identities.get(pool)));
    return Promise.race([asked.catch(() => undefined), sleep(PATIENCE, undefined, { ref: false })]);
  });
}

/** In MariaDB and MySQL, a statement can name another database of its server. */
function namesDatabase(text: string, own: string, other: string): boolean {
  const [mine, theirs] = [own, other].map((identity) => (JSON.parse(identity) as unknown[][])[0]!) as [
    unknown[],
    unknown[],
  ];
  return (
    String(mine.slice(0, -1)) === String(theirs.slice(0, -1)) && text.replaceAll("`", "").includes(`${theirs.at(-1)}.`)
  );
}

/** Returns txcoord's name for the database that a statement reaches, if a joining pool leads there. */
export async function nameOfDatabase(
  driver: Driver,
  identity: string | undefined,
  text: string,
): Promise<string | undefined> {
  const candidates = [];
  for (const reference of pools) {
    const pool = reference.deref();
    if (!pool) pools.delete(reference);
    else if (pool.driver.dialect === driver.dialect && identity) candidates.push(pool);
  }
  const known = await Promise.all(candidates.map(identityOf));
  const isReached = (other: string | undefined) =>
    other === identity ||
    (other !== undefined && driver.dialect === "mariadb" && namesDatabase(text, identity!, other));
  return candidates[known.findIndex(isReached)]?.rm;
}
