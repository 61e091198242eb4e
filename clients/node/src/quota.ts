// SPDX-License-Identifier: Apache-2.0
// Decides which transactions may take a connection from a pool.
//
// A transaction holds its connections until it ends.  So transactions leave the last connection of each pool to the
// statements outside of them, for which they may be waiting.
//
// Transactions that need two pools can wait for each other in a circle, also through row locks, and no database sees
// that.  So a transaction that holds a place gives up if another pool stands still.  For a while after that, each
// transaction gets its places in both pools together, and thus never waits with a lock.
import { RolledBackError } from "./errors.ts";
import { endedError } from "./scope.ts";

const STANDSTILL = 1000;
const LINK_TIME = 60_000;

export interface Holder {
  readonly parent: Holder | undefined;
  /** True if the holder can roll back and try again. */
  readonly canRetry: boolean;
  readonly quotas: Set<Quota>;
}

interface Claim {
  holder: Holder;
  quota: Quota;
  result: PromiseWithResolvers<void>;
  timer?: NodeJS.Timeout;
}

const claims = new Set<Claim>(); // in the order of their arrival

export class Quota {
  readonly #size: () => number;
  readonly #links = new Map<Quota, number>(); // with the time at which each link ends
  #holders = 0;
  #departures = 0;

  /** `size` returns the most connections that the pool opens, or 0 if it has no limit. */
  constructor(size: () => number) {
    this.#size = size;
  }

  /** Returns undefined if the holder may take a connection at once. */
  admit(holder: Holder): Promise<void> | undefined {
    // The last connection also serves a transaction for which another one waits.
    if (holder.quotas.has(this) || holder.parent?.quotas.has(this)) return undefined;
    if (claims.size === 0 && this.#grant(holder)) return undefined;

    const claim: Claim = { holder, quota: this, result: Promise.withResolvers() };
    claims.add(claim);
    Quota.#serve();
    if (claims.has(claim) && holder.canRetry) this.#watch(claim);
    return claim.result.promise;
  }

  /** Gives up the holder's places, and fails its claims. */
  static leave(holder: Holder): void {
    for (const quota of holder.quotas) {
      quota.#holders--;
      quota.#departures++;
    }
    holder.quotas.clear();
    for (const claim of claims) {
      if (claim.holder === holder) Quota.#settle(claim, endedError());
    }
    Quota.#serve();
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
    if (!this.#hasRoom() && !holder.quotas.has(this)) return false;
    const needed = this.#neededBy(holder);
    if (!needed.every((quota) => quota.#hasRoom())) return false;
    for (const quota of needed) {
      quota.#holders++;
      holder.quotas.add(quota);
    }
    return true;
  }

  /** Transactions that already hold a place go first, because they also hold locks. */
  static #serve(): void {
    for (const isHolding of [true, false]) {
      for (const claim of claims) {
        if (claim.holder.quotas.size > 0 === isHolding && claim.quota.#grant(claim.holder)) Quota.#settle(claim);
      }
    }
  }

  static #settle(claim: Claim, error?: Error): void {
    claims.delete(claim);
    clearInterval(claim.timer);
    if (error) claim.result.reject(error);
    else claim.result.resolve();
  }

  #watch(claim: Claim): void {
    let departures = this.#departures;
    claim.timer = setInterval(() => {
      const standsStill = departures === this.#departures && claim.holder.quotas.size > 0;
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
