// SPDX-License-Identifier: Apache-2.0
// Tells txgate of a transaction's calls of other services, and of the savepoints around them.
import { CallError } from "./errors.ts";
import { detailsOf, isError } from "./protocol.ts";
import type { Transaction } from "./transaction.ts";

const MAX_UNSENT_SIZE = 64 << 10; // characters of SQL

export class Calls {
  /** A service has reported success without a receipt, so it has probably committed by itself. */
  hasHazard = false;

  readonly #transaction: Transaction;
  #count = 0;
  #unanswered = 0;
  #checks = 0;
  #unsent: { rm: string; sql: string }[] = [];
  #unsentSize = 0;

  constructor(transaction: Transaction) {
    this.#transaction = transaction;
  }

  /** True if a service may have committed by itself.  Only the transaction's own gateway knows that, too. */
  get lacksReceipt(): boolean {
    return this.#unanswered > 0;
  }

  async begin(request: object): Promise<{ name: number; ticket: string }> {
    const name = ++this.#count;
    const answer = await this.#transaction.put(`/calls/${name}`, { request, savepoints: this.#takeSavepoints() });
    this.#unanswered++;
    return { name, ticket: answer.ticket! };
  }

  /** Throws if the program must get an error in place of the response.  The status is 0 if none has arrived. */
  async end(name: number, method: string, status: number, receipt: string | undefined): Promise<void> {
    this.hasHazard ||= !receipt && status >= 200 && status < 300 && method !== "GET" && method !== "HEAD";
    if (receipt && this.#transaction.isWorking) this.#transaction.conversation!.hasPrepared = true;
    const answer = await this.#transaction.put(`/responses/${name}`, { status, receipt }, true);
    if (receipt) this.#unanswered--;
    if (isError(answer)) throw new CallError(answer.detail!, detailsOf(answer));
  }

  /**
   * Notes a statement about savepoints.  It goes to txgate with the next call, or at once if `mustAsk` is true.  Before
   * the first call no note is needed, because txgate takes an unknown savepoint for older than all calls.
   */
  async noteSavepoints(rm: string, sql: string, mustAsk: boolean): Promise<void> {
    if (this.#count === 0) return;
    this.#unsent.push({ rm, sql: sql.replaceAll("\0", " ").toWellFormed() });
    this.#unsentSize += sql.length;
    if (!mustAsk && this.#unsentSize < MAX_UNSENT_SIZE) return;
    await this.#transaction.put(`/savepoints/${++this.#checks}`, { savepoints: this.#takeSavepoints() });
  }

  #takeSavepoints(): object[] {
    this.#unsentSize = 0;
    return this.#unsent.splice(0);
  }
}
