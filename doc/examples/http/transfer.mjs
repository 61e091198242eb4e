// Moves money from PostgreSQL to MariaDB on the program's own connections, with pg and mysql2.
//
// usage: npm install
//        TXGATE=http://127.0.0.1:7480 TXGATE_KEY=... MYSQL_URL=mysql://... node transfer.mjs AMOUNT
//
// pg reads PGHOST, PGUSER and PGDATABASE. For a gateway on another machine, use https://, and name the cluster's ca.pem
// in TXCOORD_CA.
import { readFileSync } from "node:fs";
import { setTimeout as sleep } from "node:timers/promises";
import tls from "node:tls";
import mysql from "mysql2/promise";
import pg from "pg";

const { TXCOORD_CA, TXCOORD_PLAIN_TEXT } = process.env;
if (TXCOORD_CA) tls.setDefaultCACertificates([...tls.getCACertificates(), readFileSync(TXCOORD_CA, "utf8")]);
const isPrivate = (url) => /^(https:\/\/|http:\/\/(127(\.\d+){3}|localhost|\[::1\])(:\d+)?(\/|$))/.test(url);

const pgPool = new pg.Pool();
// Without these, the process ends when the server closes a connection. The next query reports the error.
pgPool.on("error", () => {}).on("connect", (client) => client.on("error", () => {}));
const myPool = mysql.createPool(process.env.MYSQL_URL);

// Sends a request until it is answered. Throws txgate's problem, with its `retry`.
async function request(method, url, body) {
  if (!isPrivate(url) && TXCOORD_PLAIN_TEXT !== "1") {
    throw new Error("the key would cross the network in plain text: use https://, or set TXCOORD_PLAIN_TEXT=1");
  }
  const headers = { Authorization: `Bearer ${process.env.TXGATE_KEY}`, "Content-Type": "application/json" };
  for (let attempt = 1; ; attempt++) {
    try {
      const response = await fetch(url, { method, headers, body: body && JSON.stringify(body) });
      const answer = response.status === 204 ? {} : await response.json();
      if (response.ok) return answer;
      throw Object.assign(new Error(answer.detail), answer);
    } catch (error) {
      if (/CERT|SIGNATURE/.test(error.cause?.code)) throw new Error(`${error.cause.message}: check TXCOORD_CA`);
      if ((error.retry ?? "request") !== "request" || attempt === 60) throw error;
      await sleep(Math.min(10 * 2 ** attempt, 1000));
    }
  }
}

// These two run the statements of a step, and return the reply for txgate.
async function runInPostgreSQL(client, statements) {
  const reply = {};
  const onNotice = ({ routine }) => (reply.warned ||= routine === "SyncRepWaitForLSN");
  client.on("notice", onNotice);
  try {
    const results = await client.query({ text: statements.join("; "), rowMode: "array" });
    for (const { rows } of [results].flat()) reply.values = rows[0] ?? reply.values;
    return reply;
  } catch (error) {
    return { error: error.message, sqlstate: error.severity && error.code }; // Only the server sets a severity.
  } finally {
    client.off("notice", onNotice);
  }
}

async function runInMariaDB(connection, statements) {
  try {
    let rows;
    for (const sql of statements) [rows] = await connection.query({ sql, rowsAsArray: true });
    return { values: rows[0] };
  } catch (error) {
    return { error: error.message, number: error.sqlState ? error.errno : 0 };
  }
}

// Calls work(pgClient, myConnection) in a global transaction, and commits it. work must not run COMMIT.
async function transaction(work) {
  const { id, url } = await request("POST", `${process.env.TXGATE}/v1/transactions`, { timeout: 30 });
  const keepAlive = setInterval(() => request("GET", url).catch(() => {}), 3000);
  let pgClient, myConnection, done, end;
  const run = (rm, sqls) => (rm === "bank_pg" ? runInPostgreSQL(pgClient, sqls) : runInMariaDB(myConnection, sqls));

  // Repeats a request with the replies, for as long as its answer has steps.
  async function operate(method, path, body) {
    for (;;) {
      const answer = await request(method, url + path, { ...body, done });
      if (!answer.steps) return answer;
      const running = Object.entries(answer.steps).map(async ([rm, sqls]) => [rm, await run(rm, sqls)]);
      done = { round: answer.round, replies: Object.fromEntries(await Promise.all(running)) };
    }
  }

  try {
    pgClient = await pgPool.connect();
    myConnection = await myPool.getConnection();
    await operate("PUT", "/connections/bank_pg", { dialect: "postgresql", pid: pgClient.processID });
    await operate("PUT", "/connections/bank_my", { dialect: "mariadb" });
    await work(pgClient, myConnection);
    end = await operate("POST", "/commit").catch((problem) => problem);
  } catch (error) {
    end = await operate("POST", "/rollback").catch((problem) => problem);
    throw ["mixed", "hazard"].includes(end.state) ? end : error;
  } finally {
    clearInterval(keepAlive);
    // Closing a connection rolls back its open work, and leaves a prepared branch to the agent.
    pgClient?.release(!end.reusable?.includes("bank_pg"));
    if (end.reusable?.includes("bank_my")) myConnection.release();
    else myConnection?.destroy();
  }
  if (["rolled_back", "mixed", "hazard"].includes(end.state)) throw end;
  if (end.state !== "committed") throw new Error(`${id}: outcome unknown: do not repeat it, but ask txctl show`);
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
