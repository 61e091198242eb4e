// SPDX-License-Identifier: Apache-2.0
// Takes a transaction along to other services.
import { createHash } from "node:crypto";

import { RefusedError } from "./errors.ts";
import { RECEIPT_HEADER, TICKET_HEADER } from "./protocol.ts";
import { currentScope, unscoped } from "./scope.ts";
import type { Turn } from "./turn.ts";

const OPTIONAL_HEADER = "txcoord-optional";
const CALL_HEADER = "txcoord-call";
const REDIRECTS = new Set([301, 302, 303, 307, 308]);
const MAX_REDIRECTS = 20;

/** One request of a chain of redirects. */
interface Hop {
  url: URL;
  method: string;
  headers: Headers;
  body: ArrayBuffer | null;
}

type Send = (hop: Hop) => Promise<Response>;

function originOf(service: string): string {
  const url = URL.parse(service);
  if (url?.pathname === "/" && url.origin !== "null") return url.origin;
  throw new TypeError(
    `txcoord: the service ${JSON.stringify(service)} must be a URL without a path, such as ` + "https://billing:8443",
  );
}

async function call(turn: Turn, hop: Hop, send: Send): Promise<Response> {
  turn.checkOpen();
  turn.claim();
  const { calls } = turn.transaction;
  const { name, ticket } = await calls.begin({
    method: hop.method,
    url: hop.url.href,
    body: createHash("sha256")
      .update(hop.body ? new Uint8Array(hop.body) : "")
      .digest("hex"),
    call: hop.headers.get(CALL_HEADER) ?? "",
    optional: hop.headers.get(OPTIONAL_HEADER) ?? "",
    idempotency_key: hop.headers.get("idempotency-key") ?? "",
  });

  // A service that passes its inbound headers on must not make its own calls optional, or repetitions.
  const headers = new Headers(hop.headers);
  headers.delete(OPTIONAL_HEADER);
  headers.delete(CALL_HEADER);
  headers.set(TICKET_HEADER, ticket);

  let response;
  try {
    response = await send({ ...hop, headers });
    // A program that cannot read the body repeats its request, so the call must count as failed then.
    if (response.headers.has(RECEIPT_HEADER)) await response.clone().arrayBuffer();
  } catch (error) {
    await calls.end(name, hop.method, 0, undefined).catch(() => {});
    throw error;
  }
  await calls.end(name, hop.method, response.status, response.headers.get(RECEIPT_HEADER) ?? undefined);
  return response;
}

/** Returns the request that follows a redirect, by the rules of the Fetch standard. */
function follow(hop: Hop, status: number, location: string): Hop {
  const next = { ...hop, url: new URL(location, hop.url), headers: new Headers(hop.headers) };
  if (!/^https?:$/.test(next.url.protocol)) throw new TypeError("fetch failed: a redirect leaves HTTP");
  if (next.url.origin !== hop.url.origin) {
    for (const name of ["authorization", "proxy-authorization", "cookie", "host"]) next.headers.delete(name);
  }

  const becomesGet = status === 303 ? hop.method !== "HEAD" : status < 303 && hop.method === "POST";
  if (!becomesGet) return next;
  for (const name of ["type", "length", "encoding", "language", "location"]) next.headers.delete(`content-${name}`);
  return { ...next, method: "GET", body: null };
}

/** Each hop of a redirect is a call with a ticket of its own, and no ticket may follow one to another address. */
async function fetchHops(
  turn: Turn,
  origins: Set<string>,
  base: typeof fetch,
  request: Request,
  init?: RequestInit,
): Promise<Response> {
  const send: Send = ({ url, ...rest }) =>
    unscoped(() => base(url, { ...init, ...rest, signal: request.signal, redirect: "manual" }));
  const body = request.body && (await request.arrayBuffer());
  let hop: Hop = { url: new URL(request.url), method: request.method, headers: new Headers(request.headers), body };
  hop.headers.delete(TICKET_HEADER);

  for (let redirects = 0; ; redirects++) {
    const response = await (origins.has(hop.url.origin) ? call(turn, hop, send) : send(hop));
    const location = REDIRECTS.has(response.status) ? response.headers.get("location") : null;
    if (location === null || request.redirect === "manual") return response;

    await response.body?.cancel();
    if (request.redirect === "error" || redirects === MAX_REDIRECTS) throw new TypeError("fetch failed: a redirect");
    hop = follow(hop, response.status, location);
  }
}

/**
 * Returns a `fetch` that takes the transaction of its context along to `services`, which are URLs without a path.
 * Other addresses get no ticket.  Outside of a transaction, it is the same as `base`.
 *
 * After a request has failed, the transaction commits only if the same request is repeated, or if it has the header
 * `Txcoord-Optional: true`.  doc/guide/services.md of txcoord says which responses are failures.
 */
export function fetchFor(services: readonly string[], base: typeof fetch = fetch): typeof fetch {
  const origins = new Set(services.map(originOf));

  return async (input, init) => {
    const { turn } = currentScope();
    const hasTicket = new Headers(init?.headers ?? (input instanceof Request ? input.headers : {})).has(TICKET_HEADER);
    const isNamed = origins.has(new URL(input instanceof Request ? input.url : input).origin);
    if (hasTicket && !(turn && isNamed)) throw new RefusedError("do not pass the header Txcoord-Ticket on");
    if (!turn) return base(input, init);

    const response = fetchHops(turn, origins, base, new Request(input, init), init);
    return isNamed ? turn.expect(response) : response;
  };
}
