// SPDX-License-Identifier: Apache-2.0
// HTTP requests to one address of txgate.
import { closeSync, openSync, readSync } from "node:fs";
import http from "node:http";
import https from "node:https";
import { isIPv4 } from "node:net";
import { createSecureContext } from "node:tls";
import { urlToHttpOptions } from "node:url";

import { RolledBackError } from "./errors.ts";
import { type Answer, textOf } from "./protocol.ts";

const FEW_CONNECTIONS = 8;
const IDLE_TIME = 8_000; // txgate may close an idle connection after 10 s.

/** A request has got no answer of txgate. */
export class Silence extends Error {
  /** False if the request has certainly not left this machine. */
  readonly mayHaveArrived: boolean;

  constructor(message: string, mayHaveArrived: boolean) {
    super(message);
    this.mayHaveArrived = mayHaveArrived;
  }
}

export interface Request {
  method: string;
  path: string;
  body?: object;
  /** The number of the transaction's try, from which txgate computes the pause before the next one. */
  attempt?: number;
  /** A repetition would lose its turn in txgate's queue. */
  mayQueue?: boolean;
  /** Its transaction holds nothing.  Thousands of these can come at once, so they share a few connections. */
  isIdle?: boolean;
}

export interface Exchange {
  /** Fails with a Silence, or with a RolledBackError if the gateway's certificate is refused. */
  answer: Promise<Answer>;
  cancel(reason: string): void;
}

function isLoopback(host: string): boolean {
  return host === "localhost" || host === "[::1]" || (isIPv4(host) && host.startsWith("127."));
}

/** Returns the text of a file without a byte order mark, and with LF at the end of each line. */
function readPem(file: string): string {
  const sizeMax = 4 << 20;
  const bytes = Buffer.allocUnsafe(sizeMax + 1);
  const descriptor = openSync(file, "r");
  let size = 0;
  try {
    for (let got; (got = readSync(descriptor, bytes, size, bytes.length - size, null)) > 0;) size += got;
  } finally {
    closeSync(descriptor);
  }

  if (size > sizeMax) throw new RangeError("the file is larger than 4 MiB");
  const text = new TextDecoder().decode(bytes.subarray(0, size));
  if (text.includes("\0")) throw new TypeError("the file has a zero byte (NUL), as UTF-16 has: save it as UTF-8");
  return text.replaceAll(/\r\n?/g, "\n");
}

function trustedAuthorities(): https.AgentOptions {
  const file = process.env.TXCOORD_CA;
  if (!file) return {};

  let ca;
  try {
    ca = readPem(file);
  } catch (cause) {
    throw new TypeError(`txcoord: TXCOORD_CA: ${textOf(cause)}`, { cause });
  }
  if (!ca.includes("-----BEGIN CERTIFICATE-----")) {
    throw new TypeError(`txcoord: TXCOORD_CA: ${JSON.stringify(file)} has no certificate in the format PEM`);
  }
  return { secureContext: createSecureContext({ ca }) };
}

function parse(status: number, text: string): Answer | undefined {
  if (status === 204) return { status };
  try {
    const answer = JSON.parse(text) as Answer;
    answer.status = status;
    return status < 300 || answer.retry ? answer : undefined;
  } catch {
    return undefined;
  }
}

export class Link {
  readonly #url: string;
  readonly #target: http.RequestOptions;
  readonly #prefix: string;
  readonly #headers: string[];
  readonly #module: typeof http | typeof https;
  readonly #tls: https.AgentOptions;
  readonly #agent: http.Agent;
  readonly #narrowAgent: http.Agent;

  /** Throws a TypeError if the key must not be sent to this URL. */
  constructor(url: string, key: string) {
    const parsed = URL.parse(url);
    if (!parsed || !/^https?:$/.test(parsed.protocol)) {
      throw new TypeError(`txcoord: the address ${JSON.stringify(url)} of txgate must begin with http:// or https://`);
    }
    const isPlain = parsed.protocol === "http:";
    if (isPlain && !isLoopback(parsed.hostname) && process.env.TXCOORD_PLAIN_TEXT !== "1") {
      throw new TypeError(
        `txcoord: the key would cross the network to ${parsed.host} in plain text: use https://, ` +
          "or set TXCOORD_PLAIN_TEXT=1",
      );
    }

    const { hostname, port } = urlToHttpOptions(parsed);
    this.#url = url;
    this.#target = { hostname, port };
    this.#prefix = parsed.pathname.replace(/\/$/, "");
    this.#headers = ["Host", parsed.host, "Authorization", `Bearer ${key}`, "Content-Type", "application/json"];
    this.#module = isPlain ? http : https;
    this.#tls = isPlain ? {} : { ...trustedAuthorities(), rejectUnauthorized: true };
    this.#agent = this.newAgent({ keepAlive: true, timeout: IDLE_TIME });
    this.#narrowAgent = this.newAgent({ keepAlive: true, timeout: IDLE_TIME, maxSockets: FEW_CONNECTIONS });
  }

  /** Returns a pool of connections apart from the usual one. */
  newAgent(options: http.AgentOptions): http.Agent {
    return new this.#module.Agent({ ...options, ...this.#tls });
  }

  /** Sends a request once.  A request in the background does not keep the process alive. */
  send({ method, path, body, attempt, isIdle }: Request, backgroundAgent?: http.Agent): Exchange {
    const agent = backgroundAgent ?? (isIdle ? this.#narrowAgent : this.#agent);
    const text = body ? JSON.stringify(body) : "";
    const headers = [...this.#headers, "Content-Length", String(Buffer.byteLength(text))];
    if (attempt) headers.push("Txcoord-Try", String(attempt));
    const { promise, resolve, reject } = Promise.withResolvers<Answer>();
    const request = this.#module.request({ ...this.#target, method, path: this.#prefix + path, headers, agent });

    const fail = (error: NodeJS.ErrnoException) => {
      if ((request.socket as { authorizationError?: unknown } | null)?.authorizationError) {
        reject(
          new RolledBackError(
            `${this.#url}: ${error.message} (TXCOORD_CA must name the cluster's ca.pem, and ` +
              "the URL the gateway's address in cluster.cfg)",
            { cause: error },
          ),
        );
      } else {
        const hasNotConnected = error.code === "ECONNREFUSED" || error.syscall === "getaddrinfo";
        reject(new Silence(`${this.#url}: ${error.message || error.code}`, !hasNotConnected));
      }
    };
    request.on("error", fail).on("response", (response) => {
      let received = "";
      response
        .setEncoding("utf8")
        .on("error", fail)
        .on("data", (chunk: string) => (received += chunk));
      response.on("end", () => {
        const answer = parse(response.statusCode ?? 0, received);
        if (answer) resolve(answer);
        else fail(new Error(`the answer has the status ${response.statusCode}, and is not one of txgate`));
      });
    });
    if (backgroundAgent) request.on("socket", (socket) => socket.unref());
    request.end(text);

    return { answer: promise, cancel: (reason) => void request.destroy(new Error(reason)) };
  }

  /** Returns true if the server answers on a new connection, with any status. */
  probe(limit: AbortSignal): Promise<boolean> {
    return new Promise((resolve) => {
      const options = { ...this.#target, path: `${this.#prefix}/healthz`, agent: this.newAgent({}), signal: limit };
      this.#module
        .get(options, (response) => {
          response.on("error", () => {}).resume();
          resolve(response.statusCode !== 502 && response.statusCode !== 504); // A proxy sends these for a lost server.
        })
        .on("error", () => resolve(false));
    });
  }
}
