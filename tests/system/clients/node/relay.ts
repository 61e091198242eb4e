// SPDX-License-Identifier: Apache-2.0
// A relay between a program and a real gateway, which can fail.
import assert from "node:assert/strict";
import { once } from "node:events";
import http from "node:http";
import type { AddressInfo } from "node:net";
import { text } from "node:stream/consumers";
import type { TestContext } from "node:test";

import { run } from "txcoord";

import { Job, newPools } from "./bank.ts";

/** The relay passes the request on or not, and then drops its answer, dies, or falls silent. */
type Fault = { delivers: boolean; end: "drop" | "die" | "hang" };

export class Relay {
  url = "";
  target: string;
  readonly requests: string[] = [];
  faultOf: (path: string, body: string) => Fault | undefined = () => undefined;
  edit = (body: string) => body;
  /** The milliseconds after which the relay closes a program's waiting request. */
  patience = 60_000;
  readonly #server = http.createServer(
    (request, response) => void this.#pass(request, response).catch(() => response.destroy()),
  );
  readonly #stopped = new AbortController();
  #hangs = false;

  constructor(target: string) {
    this.target = target;
  }

  async start(t: TestContext): Promise<this> {
    await once(this.#server.listen(0, "127.0.0.1"), "listening");
    this.url = `http://127.0.0.1:${(this.#server.address() as AddressInfo).port}`;
    t.after(() => {
      this.die();
      this.#stopped.abort();
    });
    return this;
  }

  /** The gateway does not learn of this, as if the network had failed. */
  die(): void {
    this.#server.close().closeAllConnections();
  }

  async #pass(request: http.IncomingMessage, response: http.ServerResponse): Promise<void> {
    const [path, body] = [request.url!, this.edit(await text(request))];
    if (this.#hangs) return;
    if (path.startsWith("/v1/transactions")) this.requests.push(path.split("/")[4] ?? "begin");

    const fault = this.faultOf(path, body);
    const headers = { authorization: request.headers.authorization!, "content-type": "application/json" };
    const answer =
      fault?.delivers === false
        ? undefined
        : await fetch(this.target + path, {
            method: request.method!,
            headers,
            body: body || null,
            signal: path.startsWith("/v1/programs/")
              ? AbortSignal.any([this.#stopped.signal, AbortSignal.timeout(this.patience)])
              : this.#stopped.signal,
          });
    const content = (await answer?.text())?.replaceAll(this.target, this.url);

    if (fault?.end === "hang") this.#hangs = true;
    else if (fault?.end === "die") this.die();
    else if (fault) response.destroy();
    else response.writeHead(answer!.status).end(content);
  }
}

/** Returns two relays.  The client stays with `first`, and has learnt its plans there. */
export async function site(t: TestContext) {
  const relays = await Promise.all(
    [process.env.TXGATE!, process.env.OTHER_TXGATE!].map((url) => new Relay(url).start(t)),
  );
  const options = { url: relays.map(({ url }) => url).join(", ") };
  const { both } = newPools();
  for (let round = 0; round < 3; round++) await run(() => new Job().write(both), options);
  const [first, second] = relays[0]!.requests.length > 0 ? relays : relays.toReversed();
  assert.deepEqual(second!.requests, []);
  return { first: first!, second: second!, options, both };
}

export function onceAt(pattern: RegExp, fault: Fault): Relay["faultOf"] {
  let isDue = true;
  return (path, body) => {
    if (!isDue || !pattern.test(`${path} ${body}`)) return undefined;
    isDue = false;
    return fault;
  };
}
