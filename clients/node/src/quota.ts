// SPDX-License-Identifier: Apache-2.0
// Decides which transactions may take a connection from a pool.  The others wait here, in the order of their runs.
//
// A transaction holds its connections until it ends.  So transactions leave the last connection of each pool to the
// statements outside of them, for which they may be waiting.
//
// Transactions that need two pools can wait for each other in a circle, also through row locks, and no database sees
// that.  So a transaction that holds a place gives up if another pool stands still.  For a while after that, each
// transaction gets its places in both pools together, and thus never waits with a lock.
import { RolledBackError } from "./errors.ts";
import { Line } from "./line.ts";
import { endedError } from "./scope.ts";

const STANDSTILL = 1000;
const LINK_TIME = 60_000;
const HEAD_START = 2 ** 40; // for a transaction that holds a place, because it also holds locks

export interface Holder {
  readonly parent: Holder | undefined;
  /** True if the holder can roll back and try again. */
  readonly canRetry: boolean;
  /** A lower number goes first. */
  readonly rank: number;
  readonly quotas: Set<Quota>;
  readonly claims: Set<Claim>;
}

export interface Claim {
  holder: Holder;
  quota: Quota;
  result: PromiseWithResolvers<void>;
  timer?: NodeJS.Timeout;
}

const contested = new Set<Quota>(); // Claims wait for these.

function rankOf({ holder }: Claim): number {
  return holder.rank - (holder.quotas.size > 0 ? HEAD_START : 0);
}

export class Quota {
  readonly #size: () => number;
  readonly #line = new Line<Claim>();
  readonly #links = new Map<Quota, number>(); // with the time at which each link ends
  #holders = 0;
  #departures = 0;

  /** `size` returns the most connections that the pool opens, or 0 if it has no limit. */
  constructor(size: () => number) {
    this.#size = size;
  }

  /** True if a transaction of this process waits for a connection. */
  static get isContested(): boolean {
    return contested.size > 0;
  }

  /** Returns undefined if the holder may take a connection at once. */
  admit(holder: Holder): Promise<void> | undefined {
    // The last connection also serves a transaction for which another one waits.
    if (holder.quotas.has(this) || holder.parent?.quotas.has(this)) return undefined;
    if (contested.size === 0 && this.#grant(holder)) return undefined;

    const claim: Claim = { holder, quota: this, result: Promise.withResolvers() };
    holder.claims.add(claim);
    contested.add(this);
    this.#lineUp(claim);
    Quota.#serve();
    return claim.result.promise;
  }

  /** Gives up the holder's places, and fails its claims. */
  static leave(holder: Holder): void {
    for (const quota of holder.quotas) {
      quota.#holders--;
      quota.#departures++;
    }
    holder.quotas.clear();
    for (const claim of holder.claims) Quota.#settle(claim, endedError());
    Quota.#serve();
  }

  #lineUp(claim: Claim): void {
    this.#line.set(claim, rankOf(claim));
    if (claim.holder.quotas.size > 0 && claim.holder.canRetry) claim.timer ??= this.#watch(claim);
  }

  #hasRoom(): boolean {
    const size = this.#size();
    return !size || this.#holders < Math.max(1, size - 1);
  }

  #neededBy(holder: Holder): Quota[] {
    const needed: Quota[] = [this];
    for (const [other, until] of holder.quotas.size === 0 ? this.#links : []) {
      if (performance.now() < until && !holder.parent?.quotas.has(other)) needed.push(other);
    }
    return needed.filter((quota) => !holder.quotas.has(quota));
  }

  #grant(holder: Holder): boolean {
    const needed = this.#neededBy(holder);
    if (!needed.every((quota) => quota.#hasRoom())) return false;
    for (const quota of needed) {
      quota.#holders++;
      holder.quotas.add(quota);
    }

    for (const claim of holder.claims) if (holder.quotas.has(claim.quota)) Quota.#settle(claim);
    for (const claim of holder.claims) claim.quota.#lineUp(claim);
    return true;
  }

  static #serve(): void {
    for (let hasGranted = true; hasGranted;) {
      const firsts = Array.from(contested, (quota) => quota.#line.first!).sort((a, b) => rankOf(a) - rankOf(b));
      hasGranted = firsts.some(({ quota, holder }) => quota.#grant(holder));
    }
  }

  static #settle(claim: Claim, error?: Error): void {
    claim.holder.claims.delete(claim);
    claim.quota.#line.delete(claim);
    if (claim.quota.#line.size === 0) contested.delete(claim.quota);
    clearInterval(claim.timer);
    if (error) claim.result.reject(error);
    else claim.result.resolve();
  }

  #watch(claim: Claim): NodeJS.Timeout {
    let departures = this.#departures;
    return setInterval(() => {
      const standsStill = departures === this.#departures;
      departures = this.#departures;
      if (!standsStill) return;

      const group = [this, ...claim.holder.quotas];
      for (const one of group) {
        for (const other of group) if (one !== other) one.#links.set(other, performance.now() + LINK_TIME);
      }
      Quota.#settle(
        claim,
        new RolledBackError("the transaction holds a connection, and another pool has none left", { retryable: true }),
      );
    }, STANDSTILL);
  }
}
