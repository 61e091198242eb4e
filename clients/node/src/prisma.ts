// SPDX-License-Identifier: Apache-2.0
// Prisma 7 hides its pool in an adapter, and sends the calls of one tick from the context of the first caller.
//
// Both need members that Prisma does not publish.  If one is missing, the client is refused.
import { RefusedError } from "./errors.ts";
import { patchBlocks, patchClass } from "./guard.ts";
import type { JoiningPool } from "./pool.ts";
import { noteOrigin } from "./protocol.ts";
import { currentScope, inBlock, unscoped } from "./scope.ts";
import type { Stamp, Turn } from "./turn.ts";

type Request = (...parameters: unknown[]) => Promise<unknown>;

interface Loader {
  constructor: new (options: object) => Loader;
  options: object;
  request(request: unknown): Promise<unknown>;
}

interface Adapter {
  underlyingDriver(): object;
  onError(error: unknown): never;
}

interface Engine extends Record<"request" | "requestBatch" | "transaction", Request> {
  start(): Promise<void>;
  config?: { adapter?: { adapterName: string; connect(): Promise<Adapter> } };
}

/** Sends its call when it is first awaited, and keeps the result. */
type LazyCall = Record<"then" | "catch" | "finally", Request>;

export interface PrismaClient {
  $transaction: unknown;
  _originalClient?: { _createPrismaPromise?: (...parameters: unknown[]) => LazyCall };
  _engine?: Engine;
  _requestHandler?: { dataloader?: Loader };
}

const ADAPTERS = ["@prisma/adapter-pg", "@prisma/adapter-mariadb"];

const loadersOfScopes = new WeakMap<object, Map<Loader, Loader>>();
const safePools = new WeakSet<object>(); // A client that has joined uses them.
let isConnecting = false; // The adapter of such a client is taking its pool.

// --- a client that has not joined

function bareError(): TypeError {
  return new TypeError(
    "txcoord: on a joining pool, Prisma would mix up concurrent transactions: pass the client to joining() instead, " +
      'as in joining("shop", new PrismaClient({ adapter }))',
  );
}

/** The adapter for pg adds a listener for errors to its pool, which calls the option of this name. */
export function refuseBareListener(pool: object, listener: unknown): void {
  if (!isConnecting && !safePools.has(pool) && String(listener).includes("onPoolError")) throw bareError();
}

/** The adapter for mariadb gives each statement these options. */
export function refuseBareStatement(pool: object, statement: unknown): void {
  const { jsonStrings, bitOneIsBoolean, typeCast } = (statement ?? {}) as Record<string, unknown>;
  if (jsonStrings && bitOneIsBoolean === false && typeCast && !safePools.has(pool)) throw bareError();
}

// --- a client that joins

/** Gives each scope a loader of its own, which then sends its calls from that scope. */
function separateLoaders(loader: Loader): void {
  patchClass<Loader["request"]>(loader, "request", (request) => {
    return function (this: Loader, parameters) {
      const scope = currentScope();
      const loaders = loadersOfScopes.getOrInsertComputed(scope.turn ?? scope, () => new Map());
      const own = loaders.getOrInsertComputed(this, () => new this.constructor(this.options));
      const result = request.call(own, parameters);
      return scope.turn?.expect(result) ?? result;
    };
  });
}

/** A call that was made before the run would otherwise give a later try the result of work that has rolled back. */
function repeatLazyCalls(client: NonNullable<PrismaClient["_originalClient"]>): void {
  const create = client._createPrismaPromise!;
  client._createPrismaPromise = (...parameters) => {
    let call = create(...parameters);
    let sent: { by: Stamp | undefined } | undefined;
    const repeatable = { ...call };
    for (const name of ["then", "catch", "finally"] as const) {
      repeatable[name] = (...handlers) => {
        const { turn } = currentScope();
        if (turn?.isWorking && sent?.by?.hasRolledBack) [call, sent] = [create(...parameters), undefined];
        sent ??= { by: turn?.stamp };
        return call[name](...handlers);
      };
    }
    return repeatable;
  };
}

/** The adapter replaces the driver's error, which txgate needs in order to decide on another try. */
function keepOrigins(adapter: Adapter): void {
  patchClass<Adapter["onError"]>(adapter, "onError", (onError) => {
    return function (this: Adapter, origin) {
      try {
        return onError.call(this, origin);
      } catch (error) {
        throw noteOrigin(error, origin);
      }
    };
  });
}

/** Returns the part of the client that it shares with its extensions.  Throws if the client cannot join. */
export function engineOf({ _engine: engine, _requestHandler: handler, _originalClient: base }: PrismaClient): Engine {
  const create = base?._createPrismaPromise;
  const methods = [engine?.start, engine?.request, engine?.requestBatch, engine?.transaction, create];
  if (!engine?.config || !handler?.dataloader?.options || methods.includes(undefined)) {
    throw new TypeError("txcoord: this release of Prisma cannot join: use Prisma 7, or a later release of txcoord");
  }
  if (!ADAPTERS.includes(engine.config.adapter?.adapterName ?? "")) {
    throw new TypeError(`txcoord: Prisma can join only with ${ADAPTERS.join(" or ")}`);
  }
  return engine;
}

export function joinPrisma(client: PrismaClient, joinPool: (pool: object) => JoiningPool): void {
  const engine = engineOf(client);
  const factory = engine.config!.adapter!;
  separateLoaders(client._requestHandler!.dataloader!);
  repeatLazyCalls(client._originalClient!);
  patchBlocks(client._originalClient!, "$transaction");

  let pool: JoiningPool | undefined;
  const connect = factory.connect.bind(factory);
  factory.connect = async () => {
    isConnecting = true;
    const connected = Promise.try(unscoped, connect) as Promise<Adapter>;
    isConnecting = false;

    const adapter = await connected;
    keepOrigins(adapter);
    safePools.add(adapter.underlyingDriver());
    pool = joinPool(adapter.underlyingDriver());
    return adapter;
  };

  /** A run may wait longer for its connection than the two seconds that Prisma gives the start of a transaction. */
  async function enlist(turn: Turn): Promise<void> {
    await unscoped(() => engine.start());
    turn.checkOpen();
    if (!pool) throw turn.fail(new RefusedError("this client of Prisma had connected before it joined: join it first"));
    await turn.transaction.branchIn(pool);
  }

  for (const name of ["request", "requestBatch", "transaction"] as const) {
    const send = engine[name].bind(engine);
    engine[name] = (...parameters) => {
      const { turn } = currentScope();
      const endsTransaction = name === "transaction" && parameters[0] !== "start";
      if (!turn || endsTransaction) return send(...parameters);
      const call = () => turn.expect(enlist(turn).then(() => send(...parameters)));
      return name === "transaction" ? call() : inBlock(call); // A request can have a transaction of its own.
    };
  }
}
