// SPDX-License-Identifier: Apache-2.0
// The gateways of one cluster, and the requests that any of them can answer.
import { randomUUID } from "node:crypto";

import { Entrance } from "./entrance.ts";
import { RolledBackError } from "./errors.ts";
import { asSilence, Gateway, type Limit, pause } from "./gateway.ts";
import { type Request, Silence } from "./link.ts";
import type { Options } from "./options.ts";
import { type Answer, isError, textOf } from "./protocol.ts";

const MAX_PLANS = 8; // A program with many shards uses few of them in one transaction.
const UNKNOWN_MEMBER = "object item(s) left unpacked"; // txgate's JSON library says this of a request.

const clusters = new Map<string, Cluster>();

export function reasonOf(answer: Answer | Silence): string {
  return answer instanceof Silence ? answer.message : (answer.detail ?? `status ${answer.status}`);
}

function isFinal(answer: Answer): boolean {
  return answer.retry !== "request";
}

export interface Begun {
  answer: Answer;
  /** The gateway that has the transaction. */
  home: Gateway;
}

export class Cluster {
  /** The latest kind of connection in each resource manager, for which a begin asks for a plan. */
  readonly kinds = new Map<string, string>();
  readonly entrance = new Entrance();
  /** Tells why the latest request that any gateway can answer has failed, until one is settled. */
  silence: string | undefined;

  readonly #key: string;
  readonly #program = randomUUID(); // With this name, txgate finds the transactions of a process that has died.
  readonly #listed: Gateway[];
  readonly #byUrl = new Map<string, Gateway>(); // also those behind a load balancer

  /** Throws a TypeError if the options and the environment name no usable gateway. */
  static of({ url = process.env.TXGATE, key = process.env.TXGATE_KEY }: Options): Cluster {
    if (!url) throw new TypeError("txcoord: set TXGATE or the option url to the addresses of txgate");
    if (!key) throw new TypeError("txcoord: set TXGATE_KEY or the option key to the last line of the key file");
    return clusters.getOrInsertComputed(`${url}\n${key}`, () => new Cluster(url, key.trim()));
  }

  private constructor(urls: string, key: string) {
    if (!/^[!-~]+$/.test(key)) throw new TypeError("txcoord: the key must be only the last line of the key file");
    this.#key = key;

    const listed = urls.split(",").map((url) => this.#gatewayAt(url.trim().replace(/\/$/, "")));
    const first = Math.floor(Math.random() * listed.length);
    this.#listed = [...listed.slice(first), ...listed.slice(0, first)];
  }

  #gatewayAt(url: string): Gateway {
    return this.#byUrl.getOrInsertComputed(url, () => new Gateway(url, this.#key, this.#program));
  }

  /** Returns the gateway whose latest failure is longest ago.  So the client stays with one until that fails. */
  #best(): Gateway {
    return this.#listed.reduce((best, other) => (other.failedAt < best.failedAt ? other : best));
  }

  /**
   * Repeats a request, each time at the best gateway, until one settles it or all have refused it.  Returns the last
   * answer or silence if the limit is reached first.
   */
  async #ask(requestFor: (gateway: Gateway) => Request, limit: Limit, settles: (answer: Answer) => boolean) {
    const refusers = new Set<Gateway>(); // Their certificate, keyring or release is wrong, but another may be right.
    for (let n = 1; ; n++) {
      const gateway = this.#best();
      let answer: Answer | Silence;
      try {
        answer = await gateway.send(requestFor(gateway), limit).catch(asSilence);
      } catch (error) {
        if (refusers.add(gateway).size === this.#listed.length) throw error;
        answer = new Silence(textOf(error), false);
      }

      if (!(answer instanceof Silence)) {
        const isOlder = answer.status === 400 && !!answer.detail?.includes(UNKNOWN_MEMBER);
        if (isOlder) answer.detail = `txgate is older than this package, so upgrade txgate: ${answer.detail}`;
        const isRefused = isOlder || [401, 403, 421].includes(answer.status);
        this.silence = undefined;
        if (isRefused ? refusers.add(gateway).size === this.#listed.length : settles(answer))
          return { answer, gateway };
      }
      if (!limit.signal?.aborted && performance.now() < limit.until) this.silence = reasonOf(answer);
      if (limit.signal?.aborted || performance.now() >= limit.until) return { answer, gateway };

      gateway.failedAt = performance.now();
      const hasTriedAll = n % this.#listed.length === 0;
      if (hasTriedAll && !(await pause(n / this.#listed.length, limit))) return { answer, gateway };
    }
  }

  /** Sends a request about a transaction to any gateway.  By default, it waits until one knows the outcome. */
  async ask(request: Request, limit: Limit, settles = isFinal): Promise<Answer | Silence> {
    try {
      return (await this.#ask(() => request, limit, settles)).answer;
    } catch (error) {
      // The refusal of a certificate says nothing about this transaction.
      return new Silence(textOf(error), true);
    }
  }

  /** Begins a transaction, or returns txgate's refusal.  Throws if no gateway answers. */
  async begin(body: object, attempt: number, limit: Limit): Promise<Begun> {
    const requestFor = (gateway: Gateway) => {
      const timeout = Math.max(1, Math.ceil((limit.until - performance.now()) / 1000));
      const members = { ...body, timeout, program: this.#program, reports: gateway.reportsForBegin() };
      return { method: "POST", path: "/v1/transactions", body: members, attempt, mayQueue: true };
    };
    const { answer, gateway } = await this.#ask(requestFor, limit, isFinal);
    limit.signal?.throwIfAborted();
    if (answer instanceof Silence || answer.retry === "request") {
      throw new RolledBackError(`no gateway has begun the transaction: ${reasonOf(answer)}`, { retryable: true });
    }

    const url = answer.url ?? "";
    return { answer, home: isError(answer) ? gateway : this.#gatewayAt(url.slice(0, url.lastIndexOf("/v1/"))) };
  }

  noteKind(rm: string, kind: string): void {
    this.kinds.delete(rm);
    this.kinds.set(rm, kind);
    if (this.kinds.size > MAX_PLANS) this.kinds.delete(this.kinds.keys().next().value!);
  }

  /** Returns the member `plans` of a begin. */
  wishes(isReadOnly: boolean | undefined): object {
    return Object.fromEntries(this.kinds.entries().map(([rm, kind]) => [rm, { kind, read_only: isReadOnly }]));
  }
}
