// SPDX-License-Identifier: Apache-2.0
// Ends a session of MariaDB or MySQL from another connection of its pool.
import { isSameDatabase } from "./identity.ts";
import type { JoiningPool } from "./pool.ts";

/** `idOf` returns the id that a connection has got in its handshake. */
export async function kill(pool: JoiningPool, victim: object, idOf: (connection: object) => number): Promise<void> {
  const id = idOf(victim);
  const loan = await pool.borrow();
  const helper = loan.connection;
  try {
    // On another server, or behind a proxy with ids of its own, the id would name a stranger.
    const [row] = await pool.driver.run(helper, "SELECT CONNECTION_ID()");
    const isDirect = Number(row![0]) === idOf(helper);
    if (isDirect && (await isSameDatabase(victim, helper))) await pool.driver.run(helper, `KILL ${id}`);
  } finally {
    pool.release(loan);
  }
}
