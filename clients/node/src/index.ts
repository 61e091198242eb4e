// SPDX-License-Identifier: Apache-2.0
// Commits work on several pools of pg, mysql2 and mariadb atomically.  The guide is doc/guide/node.md of txcoord.
export type { Attempt } from "./attempt.ts";
export {
  CallError,
  type ErrorDetails,
  MixedError,
  RefusedError,
  RolledBackError,
  TimeoutError,
  TxcoordError,
  UnknownError,
} from "./errors.ts";
export { fetchFor } from "./fetch.ts";
export { afterCommit, afterRollback } from "./hooks.ts";
export { joining } from "./joining.ts";
export { batchCounts } from "./kinds.ts";
export { join, mayJoin, type Middleware } from "./middleware.ts";
export type { Isolation, Options } from "./options.ts";
export type { BatchCounts } from "./queue.ts";
export { resolve, run } from "./run.ts";
export { alone, bind } from "./scope.ts";

// A process can load this package twice: as a dependency of two packages, or when a framework reloads its modules and
// keeps its pools.  A pool of one copy would not see the transactions of the other, so all copies use the first one.
module.exports = (globalThis as Record<symbol, unknown>)[Symbol.for("txcoord")] ??= module.exports;
