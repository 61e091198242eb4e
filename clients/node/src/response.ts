// SPDX-License-Identifier: Apache-2.0
// Keeps the response of a called service in memory, until its work is prepared.
import type { OutgoingHttpHeaders, ServerResponse } from "node:http";

export function sendError(response: ServerResponse, status: number, text: string): void {
  response.writeHead(status, { "content-type": "text/plain; charset=utf-8", "x-content-type-options": "nosniff" });
  response.end(`${text}\n`);
}

export class HeldResponse {
  /** Is fulfilled when the handler has ended the response. */
  readonly ended: Promise<void>;

  readonly #response: ServerResponse;
  readonly #own: Pick<ServerResponse, "writeHead" | "write" | "end" | "flushHeaders">;
  readonly #earlierHeaders: OutgoingHttpHeaders;
  readonly #chunks: Uint8Array[] = [];
  #head: OutgoingHttpHeaders | undefined; // No later change of a header reaches the caller.
  #status: number | undefined; // from the end of the response, so that a late error still rolls back

  constructor(response: ServerResponse) {
    const { promise, resolve } = Promise.withResolvers<void>();
    this.ended = promise;
    this.#response = response;
    this.#earlierHeaders = response.getHeaders();
    this.#own = {
      writeHead: response.writeHead.bind(response),
      write: response.write.bind(response),
      end: response.end.bind(response),
      flushHeaders: response.flushHeaders.bind(response),
    };

    Object.defineProperty(response, "headersSent", { configurable: true, get: () => this.#head !== undefined });
    Object.assign(response, {
      flushHeaders() {},
      writeHead: (status: number, ...rest: unknown[]) => this.#keepHead(status, rest),
      write: (...parameters: unknown[]) => {
        const callback = this.#keepChunk(parameters);
        if (callback) process.nextTick(callback);
        return true;
      },
      end: (...parameters: unknown[]) => {
        const callback = this.#keepChunk(parameters);
        if (callback) response.once("finish", callback);
        this.#status ??= response.statusCode;
        resolve();
        return response;
      },
    });
  }

  get hasEnded(): boolean {
    return this.#status !== undefined;
  }

  get status(): number {
    return this.#status ?? this.#response.statusCode;
  }

  #keepHead(status: number, rest: unknown[]): ServerResponse {
    const response = this.#response;
    response.statusCode = status;
    if (typeof rest[0] === "string") response.statusMessage = rest[0];

    const headers = rest.find((parameter) => typeof parameter === "object") ?? {};
    const list = (
      Array.isArray(headers) ? headers.flat(Array.isArray(headers[0]) ? 1 : 0) : Object.entries(headers).flat()
    ) as string[];
    for (let at = 0; at < list.length; at += 2) response.removeHeader(list[at]!);
    for (let at = 0; at < list.length; at += 2) response.appendHeader(list[at]!, list[at + 1]!);
    this.#head ??= response.getHeaders();
    return response;
  }

  /** Returns the callback among the parameters of `write` or `end`. */
  #keepChunk([chunk, encoding, ...rest]: unknown[]): (() => void) | undefined {
    const isOpen = this.#status === undefined;
    if (!this.#head) this.#response.writeHead(this.#response.statusCode); // Later middlewares wait for this call.
    if (isOpen && chunk instanceof Uint8Array) this.#chunks.push(Buffer.from(chunk));
    if (isOpen && typeof chunk === "string") {
      this.#chunks.push(Buffer.from(chunk, typeof encoding === "string" ? (encoding as BufferEncoding) : "utf8"));
    }
    return [chunk, encoding, ...rest].find((parameter) => typeof parameter === "function") as (() => void) | undefined;
  }

  /** Gives the response its own methods back, and exactly these headers. */
  #restore(headers: OutgoingHttpHeaders): ServerResponse {
    const response = Object.assign(this.#response, this.#own);
    Reflect.deleteProperty(response, "headersSent");
    for (const name of response.getHeaderNames()) response.removeHeader(name);
    for (const [name, value] of Object.entries(headers)) response.setHeader(name, value!);
    return response;
  }

  /** Sends the handler's response, which has ended, with further headers. */
  send(headers: Map<string, string>): void {
    const response = this.#restore(this.#head!).setHeaders(headers);
    response.statusCode = this.status;
    response.end(Buffer.concat(this.#chunks));
  }

  /** Sends an error in place of the handler's response.  Whatever the handler still writes is dropped. */
  replace(status: number, text: string, headers: Map<string, string>): void {
    const response = this.#response;
    const { write, end } = response as unknown as Record<string, unknown>;
    response.statusMessage = "";

    sendError(this.#restore(this.#earlierHeaders).setHeaders(headers), status, text);
    this.#status = status;
    Object.assign(response, { writeHead: () => response, write, end, setHeader: () => response });
  }
}
