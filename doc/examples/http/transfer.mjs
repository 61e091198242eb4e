// Moves money from PostgreSQL to MariaDB on the program's own connections, with pg and mysql2.
//
// usage: npm install
//        TXGATE=http://127.0.0.1:7480 TXGATE_KEY=... MYSQL_URL=mysql://... node transfer.mjs AMOUNT
//
// pg reads PGHOST, PGUSER and PGDATABASE.
import { setTimeout as sleep } from "node:timers/promises";
import mysql from "mysql2/promise";
import pg from "pg";

const pgPool = new pg.Pool();
// Without these, the process ends when the server closes a connection. The next query reports the error.
pgPool.on("error", () => {}).on("connect", (client) => client.on("error", () => {}));
const myPool = mysql.createPool(process.env.MYSQL_URL);

// Sends a request until it is answered. Throws txgate's problem, with its `retry`.
async function request(method, url, body) {
  const headers = { Authorization: `Bearer ${process.env.TXGATE_KEY}`, "Content-Type": "application/json" };
  for (let attempt = 1; ; attempt++) {
    try {
      const response = await fetch(url, { method, headers, body: body && JSON.stringify(body) });
      const answer = response.status === 204 ? {} : await response.json();
      if (response.ok) return answer;
      throw Object.assign(new Error(answer.detail), answer);
    } catch (error) {
      if ((error.retry ?? "request") !== "request" || attempt === 60) throw error;
      await sleep(Math.min(10 * 2 ** attempt, 1000));
    }
  }
}

async function run(connection, statements) {
  for (const sql of statements) await connection.query(sql);
}

// Calls work(pgClient, myConnection) in a global transaction, and commits it. work must not run COMMIT.
async function transaction(work) {
  const { id, url } = await request("POST", `${process.env.TXGATE}/v1/transactions`, { timeout: 30 });
  const keepAlive = setInterval(() => request("GET", url).catch(() => {}), 3000);
  let pgClient, myConnection;
  let requested = false, pgIsClean = false, myIsClean = false;
  try {
    pgClient = await pgPool.connect();
    myConnection = await myPool.getConnection();
    const pgSql = await request("PUT", `${url}/connections/bank_pg`, { dialect: "postgresql" });
    const mySql = await request("PUT", `${url}/connections/bank_my`, { dialect: "mariadb" });
    await Promise.all([run(pgClient, pgSql.begin), run(myConnection, mySql.begin)]);
    await work(pgClient, myConnection);
    await Promise.all([run(pgClient, pgSql.prepare), run(myConnection, mySql.prepare)]);
    pgIsClean = requested = true;
    const { run: rest } = await request("POST", `${url}/commit`, {}).catch((error) => {
      if (["rolled_back", "mixed", "hazard"].includes(error.state)) throw error;
      throw new Error(`${id}: outcome unknown: do not repeat it, but ask txctl show`);
    });
    // It is committed. If this fails, or there is nothing to run, the agent does it when the connection is closed.
    if (rest.bank_my) myIsClean = await run(myConnection, rest.bank_my).then(() => true, () => false);
  } finally {
    clearInterval(keepAlive);
    // Closing a connection rolls back its open work, and leaves a prepared branch to the agent.
    pgClient?.release(!pgIsClean);
    if (myIsClean) myConnection.release();
    else myConnection?.destroy();
    if (!requested) await request("DELETE", url);
  }
}

const amount = Number(process.argv[2] ?? 5);
try {
  await transaction(async (pgClient, myConnection) => {
    const debit = await pgClient.query("UPDATE acct SET bal = bal - $1 WHERE id = $2", [amount, 1]);
    const [credit] = await myConnection.query("UPDATE acct SET bal = bal + ? WHERE id = ?", [amount, 1]);
    if (debit.rowCount !== 1 || credit.affectedRows !== 1) throw new Error("no such account");
  });
  console.log(`moved ${amount}`);
} catch (error) {
  console.error(error.message);
  process.exitCode = 1;
} finally {
  await Promise.all([pgPool.end(), myPool.end()]);
}
