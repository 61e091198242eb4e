// SPDX-License-Identifier: Apache-2.0
// This service runs the scripts of test_pairs.py with joining pools.  Its savepoints are transactions of a connection.
import express from "express";
import mysql from "mysql2/promise";
import pg from "pg";
import { fetchFor, join, joining, run } from "txcoord";

interface Session {
  query(sql: string): Promise<unknown>;
}

const account = { host: "127.0.0.1", user: "app", database: "bank" };
const pgPool = joining("bank_pg", new pg.Pool({ ...account, port: Number(process.env.PG_PORT) }));
const myPool = joining("bank_my", mysql.createPool({ ...account, port: Number(process.env.MY_PORT) }));
const callService = fetchFor(process.env.SERVICES!.split(","));
const kept: (() => Promise<string>)[] = [];

const oneLine = (error: unknown) => String(error).replaceAll("\n", " ");

function cut(text: string, separator = " "): [string, string] {
  const [first = "", ...rest] = text.split(separator);
  return [first, rest.join(separator)];
}

async function call([method, url, ...headers]: string[]): Promise<string> {
  try {
    const response = await callService(url!, { method: method!, headers: headers.map((header) => cut(header, ":")) });
    await response.body?.cancel();
    return `call ${response.status}`;
  } catch (error) {
    return `call raised: ${oneLine(error)}`;
  }
}

class Script {
  readonly lines: string[] = [];
  status = 200;
  readonly #sessions = new Map<string, Session>();
  #depth = 0;

  async #execute(rmAndText: string): Promise<void> {
    const [rm, text] = cut(rmAndText);
    await (this.#sessions.get(rm) ?? ((rm === "bank_pg" ? pgPool : (myPool as Session)) as Session)).query(text);
  }

  /** Runs a step whose error nobody sees, and returns its line. */
  #aside(step: string): Promise<string> {
    const [verb, rest] = cut(step);
    if (verb === "call") return call(rest.split(" "));
    return this.#execute(rest).then(
      () => "done",
      (error) => `refused: ${oneLine(error)}`,
    );
  }

  /** As in an ORM, the outermost level is a transaction. */
  async #control(rm: string, outermost: string, nested: string): Promise<void> {
    if (!this.#sessions.has(rm))
      this.#sessions.set(rm, await (rm === "bank_pg" ? pgPool.connect() : myPool.getConnection()));
    const line = await this.#aside(`sql ${rm} ${this.#depth === 1 ? outermost : `${nested} s${this.#depth}`}`);
    if (line !== "done") this.lines.push(line);
  }

  #keep(step: string): void {
    const { promise, resolve } = Promise.withResolvers<void>();
    const line = promise.then(() => this.#aside(step));
    kept.push(() => {
      resolve();
      return line;
    });
  }

  async run(text: string): Promise<void> {
    for (const step of text.split("\n")) {
      const [verb, rest] = cut(step);
      if (verb === "savepoint") this.#depth++;

      if (verb === "sql") await this.#execute(rest);
      else if (verb === "call") this.lines.push(await this.#aside(step));
      else if (verb === "savepoint") await this.#control(rest, "BEGIN", "SAVEPOINT");
      else if (verb === "rollback_to") await this.#control(rest, "ROLLBACK", "ROLLBACK TO SAVEPOINT");
      else if (verb === "release") await this.#control(rest, "COMMIT", "RELEASE SAVEPOINT");
      else if (verb === "later") this.#keep(rest);
      else if (verb === "status") this.status = Number(rest);
      else if (verb === "fail") throw new Error("planned failure");

      if (verb === "rollback_to" || verb === "release") this.#depth--;
    }
  }
}

const app = express();

app.post("/root", async (request, response) => {
  const script = new Script();
  let first: AbortSignal | undefined;
  const end = await run(async ({ signal }) => {
    if (first) throw first.reason ?? new Error("a second try has begun");
    first = signal;
    await script.run(request.query.do as string);
  }).then(
    () => "committed",
    (error) => `rolled back: ${oneLine(error)}`,
  );
  response.send([...script.lines, end].join("\n"));
});

app.all("/join", join(), async (request, response) => {
  const script = new Script();
  await run(() => script.run(request.query.do as string));
  response.status(script.status).send(script.lines.join("\n"));
});

app.get("/later", async (_, response) => void response.send(await kept.shift()!()));
app.listen(Number(process.env.PORT), "127.0.0.1");
