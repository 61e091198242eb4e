// SPDX-License-Identifier: Apache-2.0
// One txgate, and whether it lives.
import { setTimeout as sleep } from "node:timers/promises";

import { type Exchange, Link, type Request, Silence } from "./link.ts";
import { type Answer, isError, type Round } from "./protocol.ts";
import { unscoped } from "./scope.ts";

const PROBE_DELAY = 500; // without an answer to a request
const PROBE_TIME = 1000;
const PROBE_TICKS = 10;
const REQUEST_TIME = 15_000; // A request that waits for longer may be lost, and is repeated.
const KEEP_ALIVE_INTERVAL = 3000; // txgate rolls back after 10 s without a request.
const KEEP_ALIVE_SIZE = 1000; // transactions in one request
const REPORT_DELAY = 20;
const REPORT_TIME = 1000;
const PRESENCE_PAUSE = 1000; // after an error
const PRESENCE_TIME = 60_000; // after the last transaction
const PRESENCE_PERIOD = 25_000; // after which txgate answers
const PRESENCE_BREAK = 600_000; // after a proxy has closed the request
const REFUSAL_TIME = 200; // A request that fails sooner has not waited at txgate.

/** Limits a request and its repetitions.  `until` is a time of performance.now(). */
export interface Limit {
  until: number;
  signal?: AbortSignal | undefined;
}

export interface Report {
  ran: object;
  done: Round;
}

export interface Attachment {
  /** The gateway is lost. */
  onLoss(): void;
  /** The gateway has rolled the transaction back, or has forgotten it. */
  onRollback(): void;
}

export function pathOf(id: string): string {
  return `/v1/transactions/${encodeURIComponent(id)}`;
}

export class Gateway {
  readonly url: string;
  /** The time of the latest failure. */
  failedAt = -Infinity;

  readonly #link: Link;
  readonly #program: string;
  readonly #exchanges = new Set<Exchange>();
  readonly #transactions = new Map<string, Attachment>(); // by their ids
  #keepAlive: NodeJS.Timeout | undefined;
  #probe: Promise<boolean> | undefined;
  #usedAt = 0;
  #isPresent = false;
  #reports = new Map<string, Report>();
  #reportTimer: NodeJS.Timeout | undefined;

  constructor(url: string, key: string, program: string) {
    this.url = url;
    this.#program = program;
    this.#link = new Link(url, key);
  }

  /** Sends a request once, and waits while the gateway lives. */
  async send(request: Request, limit: Limit): Promise<Answer> {
    const exchange = unscoped(() => this.#link.send(request));
    const until = request.mayQueue ? limit.until : Math.min(limit.until, performance.now() + REQUEST_TIME);
    const nextLook = () => Math.max(1, Math.min(PROBE_DELAY, until - performance.now()));
    const look = () => {
      if (performance.now() >= until) return exchange.cancel("no answer has come in time");
      void this.isAlive();
      timer = setTimeout(look, nextLook());
    };
    let timer = setTimeout(look, nextLook());
    const abort = () => exchange.cancel("the request was aborted");

    this.#exchanges.add(exchange);
    limit.signal?.addEventListener("abort", abort);
    try {
      return await exchange.answer;
    } finally {
      clearTimeout(timer);
      this.#exchanges.delete(exchange);
      limit.signal?.removeEventListener("abort", abort);
    }
  }

  /** Probes the gateway.  If it is lost, all its requests and transactions learn that at once. */
  isAlive(): Promise<boolean> {
    return (this.#probe ??= unscoped(async () => {
      // The probe counts ticks, so that a program that blocks its event loop does not blame the gateway.
      const limit = new AbortController();
      let ticks = 0;
      const timer = setInterval(() => ++ticks === PROBE_TICKS && limit.abort(), PROBE_TIME / PROBE_TICKS);
      const isAlive = await this.#link.probe(limit.signal);
      clearInterval(timer);
      this.#probe = undefined;

      if (!isAlive) {
        this.failedAt = performance.now();
        for (const { onLoss } of this.#transactions.values()) onLoss();
        for (const exchange of this.#exchanges) exchange.cancel("the gateway does not answer");
      }
      return isAlive;
    }));
  }

  // --- open transactions

  attach(id: string, attachment: Attachment): void {
    this.#transactions.set(id, attachment);
    this.#keepAlive ??= unscoped(() => setInterval(() => this.#keepAllAlive(), KEEP_ALIVE_INTERVAL));
    if (!this.#isPresent) void unscoped(() => this.#stayPresent());
  }

  detach(id: string): void {
    this.#transactions.delete(id);
    this.#usedAt = performance.now();
    if (this.#transactions.size > 0) return;
    clearInterval(this.#keepAlive);
    this.#keepAlive = undefined;
  }

  #keepAllAlive(): void {
    const limit = { until: performance.now() + KEEP_ALIVE_INTERVAL };
    for (const ids = [...this.#transactions.keys()]; ids.length > 0;) {
      const body = { transactions: ids.splice(0, KEEP_ALIVE_SIZE) };
      this.send({ method: "POST", path: "/v1/keepalive", body }, limit).then(
        ({ ended = [] }) => ended.forEach((id) => this.#transactions.get(id)?.onRollback()),
        () => {},
      );
    }
  }

  /** Keeps a request waiting.  Its connection closes when this process dies, and txgate then frees the locks. */
  async #stayPresent(): Promise<void> {
    const request = { method: "PUT", path: `/v1/programs/${this.#program}`, body: {} };
    const agent = this.#link.newAgent({ keepAlive: true });
    this.#isPresent = true;

    do {
      const sentAt = performance.now();
      const answer = await this.#link.send(request, agent).answer.catch(() => undefined);
      if (answer && !isError(answer)) continue;

      // If the gateway lives, a proxy has closed the request.  Each repetition would roll transactions back again.
      const waited = performance.now() - sentAt;
      const isClosed = !answer && this.#transactions.size > 0 && (await this.isAlive());
      const isCutShort = isClosed && waited > REFUSAL_TIME && waited < PRESENCE_PERIOD;
      await sleep(isCutShort ? PRESENCE_BREAK : PRESENCE_PAUSE, undefined, { ref: false });
    } while (this.#transactions.size > 0 || performance.now() < this.#usedAt + PRESENCE_TIME);

    this.#isPresent = false;
    agent.destroy();
  }

  // --- the replies to the last steps of commits, without which the agents would look into the databases

  report(id: string, report: Report): void {
    this.#reports.set(id, report);
    this.#reportTimer ??= unscoped(() =>
      setTimeout(() => {
        this.#reportTimer = undefined;
        for (const [unsent, body] of this.#takeReports()) {
          const limit = { until: performance.now() + REPORT_TIME };
          this.send({ method: "POST", path: `${pathOf(unsent)}/commit`, body }, limit).catch(() => {});
        }
      }, REPORT_DELAY),
    );
  }

  /** Returns the member `reports` of a begin. */
  reportsForBegin(): Record<string, Round> | undefined {
    if (this.#reports.size === 0) return undefined;
    clearTimeout(this.#reportTimer);
    this.#reportTimer = undefined;
    return Object.fromEntries(
      this.#takeReports()
        .entries()
        .map(([id, { done }]) => [id, done]),
    );
  }

  #takeReports(): Map<string, Report> {
    const reports = this.#reports;
    this.#reports = new Map();
    return reports;
  }
}

/** Returns a Silence as a value, and throws any other error. */
export function asSilence(error: unknown): Silence {
  if (error instanceof Silence) return error;
  throw error;
}

/** Waits before repetition n, for a random time of at most a second.  Returns false if the limit is reached. */
export async function pause(n: number, { until, signal }: Limit, chosen?: number): Promise<boolean> {
  const least = Math.min(5 * 2 ** n, 500);
  const [wanted, left] = [chosen ?? least * (1 + Math.random()), until - performance.now()];
  await sleep(Math.max(0, Math.min(wanted, left)), undefined, { signal }).catch(() => {});
  return wanted < left && !signal?.aborted;
}
