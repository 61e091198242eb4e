// SPDX-License-Identifier: Apache-2.0
// TypeORM uses the pools of the drivers.  Its subscribers and its entities need more, which its broadcaster gives.
import { RefusedError } from "./errors.ts";
import { patchBlocks, patchClass } from "./guard.ts";
import { leaseOf } from "./handle.ts";
import { loadedModules } from "./modules.ts";
import { currentScope } from "./scope.ts";
import type { Stamp } from "./turn.ts";

interface QueryRunner {
  dataSource: DataSource;
  broadcaster: Broadcaster;
  databaseConnection?: object | undefined;
  isReleased: boolean;
  data: object;
  release(): Promise<void>;
}

interface Broadcaster {
  queryRunner: QueryRunner;
  broadcast(event: string, ...values: unknown[]): Promise<void>;
}

export interface DataSource {
  isInitialized: boolean;
  manager: object;
  subscribers: unknown[];
  driver: { postgres?: object; mysql?: object };
  createQueryRunner(): QueryRunner;
}

type OnEntities = (this: Broadcaster, result: unknown, metadata: { name: string }, ...values: never[]) => void;

const OUTSIDE: Stamp = { run: {} };

/** Has the turn that has loaded or inserted each entity. */
const stamps = new WeakMap<object, Stamp>();

/** A subscriber may use the runner of its event, which has meanwhile lost its connection. */
async function withNewConnection(runner: QueryRunner, data: object, work: () => Promise<void>): Promise<void> {
  if (!runner.isReleased) return work();
  const unconnected = { databaseConnection: undefined, databaseConnectionPromise: undefined };
  Object.assign(runner, unconnected, { isReleased: false, data });
  try {
    await work();
  } finally {
    await runner.release();
  }
}

/** The hook after the commit is added before that commit, so that it is dropped if PostgreSQL rolls back instead. */
function deferSubscribers(prototype: object): void {
  patchClass<Broadcaster["broadcast"]>(prototype, "broadcast", (broadcast) => {
    return async function (this: Broadcaster, event, ...values) {
      const runner = this.queryRunner;
      const isConcerned = event.endsWith("TransactionCommit") && runner.dataSource.subscribers.length > 0;
      const lease = isConcerned && runner.databaseConnection && leaseOf(runner.databaseConnection);
      if (!lease) return broadcast.call(this, event, ...values);

      const { data } = runner;
      const later = (name: string) => () => withNewConnection(runner, data, () => broadcast.call(this, name));
      if (event === "AfterTransactionCommit") {
        return lease.turn.hooks.add("rollback", later("AfterTransactionRollback"), lease.rm);
      }
      await broadcast.call(this, event, ...values);
      lease.turn.hooks.add("commit", later("AfterTransactionCommit"), lease.rm);
    };
  });
}

/** An entity is a plain object, so nobody can tell whether an earlier try has changed it. */
function refuseOlderEntities(prototype: object): void {
  for (const name of ["broadcastLoadEvent", "broadcastAfterInsertEvent"]) {
    patchClass<OnEntities>(prototype, name, (broadcast) => {
      return function (result, metadata, ...values) {
        const stamp = currentScope().turn?.stamp ?? OUTSIDE;
        for (const entity of [values[0]].flat()) if (Object(entity) === entity) stamps.set(entity!, stamp);
        broadcast.call(this, result, metadata, ...values);
      };
    });
  }

  patchClass<OnEntities>(prototype, "broadcastBeforeUpdateEvent", (broadcast) => {
    return function (result, metadata, ...values) {
      const { turn } = currentScope();
      if (turn?.isRepetition && (stamps.get(values[0]!) ?? turn.stamp) !== turn.stamp) {
        throw turn.fail(
          new RefusedError(
            `run() has called its function again, and this ${metadata.name} may have the changes of the earlier ` +
              "try: load the entity inside of the function",
          ),
        );
      }
      broadcast.call(this, result, metadata, ...values);
    };
  });
}

function patchBroadcaster(prototype: object): void {
  deferSubscribers(prototype);
  refuseOlderEntities(prototype);
}

/** `joinModule` returns the copy of a driver's module whose pools join. */
export function joinTypeorm(source: DataSource, joinModule: (module: object) => object): void {
  const { driver } = source;
  const name = (["postgres", "mysql"] as const).find((one) => driver[one]);
  if (!name) throw new TypeError("txcoord: a DataSource can join only with the driver pg or mysql2");
  if (source.isInitialized) throw new TypeError("txcoord: pass the DataSource to joining() before initialize()");
  driver[name] = joinModule(driver[name]!);

  patchBlocks(source.manager, "transaction");

  const runner = source.createQueryRunner();
  patchBroadcaster(runner.broadcaster);
  void runner.release();
}

/** A driver's module does not show who uses it.  This finds TypeORM unless a bundler or a test runner has loaded it. */
export function patchLoadedTypeorm(): void {
  for (const module of loadedModules(/typeorm.subscriber.Broadcaster\.js$/)) {
    patchBroadcaster((module as { Broadcaster: { prototype: object } }).Broadcaster.prototype);
  }
}
