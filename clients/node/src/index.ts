// SPDX-License-Identifier: Apache-2.0
// Commits work on several pools of pg and mysql2 atomically.  The guide is doc/guide/node.md of txcoord.
export * from "./errors.ts";
export { fetchFor } from "./fetch.ts";
export { joining } from "./joining.ts";
export { join, mayJoin, type Middleware } from "./middleware.ts";
export type { Isolation, Options } from "./options.ts";
export { resolve, run, type Attempt } from "./run.ts";
export { alone } from "./scope.ts";
