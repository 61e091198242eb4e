// SPDX-License-Identifier: Apache-2.0
// One try of a global transaction, or the part of a called service, from its begin to the end of its last turn.
import { Branch, NO_CONNECTION } from "./branch.ts";
import { Calls } from "./calls.ts";
import { type Cluster, reasonOf } from "./cluster.ts";
import { Conversation } from "./conversation.ts";
import { RefusedError, RolledBackError, type TimeoutError } from "./errors.ts";
import type { Limit } from "./gateway.ts";
import { Silence } from "./link.ts";
import { type Options, timeoutError } from "./options.ts";
import type { JoiningPool } from "./pool.ts";
import { type Answer, causesOf, detailsOf, isError, noteCodes } from "./protocol.ts";
import { type Claim, type Holder, Quota } from "./quota.ts";
import { endedError } from "./scope.ts";
import type { Turn } from "./turn.ts";

const UNREACHABLE =
  /^(?:ECONN|ENET|EHOST|ENOENT|EPIPE|ETIMEDOUT|EAI_AGAIN|PROTOCOL_CONNECTION_LOST|ER_SOCKET|ER_GET_CONNECTION_TIMEOUT)/;

export interface Setting {
  cluster: Cluster;
  options: Options;
  limit: Limit;
  attempt: number;
  /** The place of its run in each line.  A lower number goes first. */
  rank: number;
  parent: Transaction | undefined;
}

/** Lets txgate judge why a pool has given no connection.  pg has no code for a connection that just ends. */
function noteConnectError(pool: JoiningPool, error: unknown): void {
  for (const cause of causesOf(error)) {
    const { code, message } = cause as NodeJS.ErrnoException;
    const isUnreachable = UNREACHABLE.test(String(code)) || String(message).startsWith("Connection terminated");
    const codes = isUnreachable ? NO_CONNECTION : pool.driver.codesOf(cause);
    if (codes) noteCodes(cause, codes);
  }
}

/**
 * A transaction begins at txgate only when it needs to: when it has a connection, calls a service, or must know its id.
 * Until then it costs no request, however long it waits.
 */
export class Transaction implements Holder {
  readonly setting: Setting;
  readonly isPart: boolean;
  readonly calls = new Calls(this);
  readonly branches = new Map<string, Branch>();
  readonly quotas = new Set<Quota>();
  readonly claims = new Set<Claim>();

  /** Is undefined until the transaction has begun. */
  conversation: Conversation | undefined;
  /** txgate's answer to the begin. */
  begun: Answer | undefined;
  /** The present turn, or the last one. */
  turn: Turn | undefined;
  isWorking = true;
  /** After this error, the transaction can only roll back, with the work of all its turns. */
  doom: Error | undefined;

  readonly #ticket: string | undefined;
  readonly #enlistments = new Map<string, { pool: JoiningPool; branch: Promise<Branch> }>();
  readonly #workEnded = Promise.withResolvers<void>();
  #beginning: Promise<Conversation> | undefined;

  /** With a ticket, it is a part of another transaction. */
  constructor(setting: Setting, ticket?: string) {
    this.setting = setting;
    this.isPart = ticket !== undefined;
    this.#ticket = ticket;
  }

  /** For the part of a called service, this is the id of its caller's transaction. */
  get id(): string {
    return this.begun?.gtrid ?? this.begun?.id ?? "";
  }

  get options(): Options {
    return this.setting.options;
  }

  get isolation(): string | undefined {
    return this.begun?.isolation ?? this.options.isolation;
  }

  get parent(): Transaction | undefined {
    return this.setting.parent;
  }

  get rank(): number {
    return this.setting.rank;
  }

  get canRetry(): boolean {
    return !this.isPart;
  }

  get failure(): Error | undefined {
    return this.turn?.failure ?? this.doom;
  }

  /** True if each branch has begun and is still there, so that the transaction can outlast the failure of a turn. */
  get isIntact(): boolean {
    const isWhole = this.branches.values().every((branch) => branch.hasBegun && !branch.isGone);
    return isWhole && !this.doom && this.#enlistments.size === this.branches.size;
  }

  /** True if the program has ended a branch by itself, so that its work may be committed. */
  get hasLeft(): boolean {
    return this.branches.values().some((branch) => branch.hasLeft);
  }

  get #limit(): Limit {
    return this.turn?.limit ?? this.setting.limit;
  }

  /** Returns the error, and leaves an open transaction only a rollback. */
  fail<Failure extends Error>(error: Failure): Failure {
    if (this.isWorking) this.doom ??= error;
    return this.turn?.fail(error) ?? error;
  }

  /** Returns the error for a transaction that its gateway has lost, and that cannot commit. */
  lossError(): RolledBackError {
    const { lacksReceipt } = this.calls;
    const warning = lacksReceipt ? ".  A called service has sent no receipt, and may have committed by itself" : "";
    return new RolledBackError(
      `the transaction is rolled back, because its gateway has failed or given it up${warning}`,
      { code: "TXC_ROLLED_BACK", retryable: !lacksReceipt },
    );
  }

  discardAll(reason?: Error): void {
    for (const branch of this.branches.values()) branch.discard(reason);
  }

  #checkOpen(): void {
    if (!this.isWorking) throw endedError();
    if (this.failure) throw this.failure;
  }

  /** Begins at txgate, unless that has happened.  Other transactions may wait for one that goes past the entrance. */
  async begin(hasConnection = false): Promise<Conversation> {
    const { entrance } = this.setting.cluster;
    const send = () => (this.#beginning ??= this.#sendBegin());
    if (this.#beginning || hasConnection || this.isPart || this.parent) return send();
    return entrance.pass(this.rank, this.#workEnded.promise, send);
  }

  async #sendBegin(): Promise<Conversation> {
    this.#checkOpen();
    const { cluster, options, attempt } = this.setting;
    const kinds = new Map(cluster.kinds);
    const shared = {
      isolation: options.isolation,
      recorded: options.recorded ?? false,
      parent: this.parent?.conversation?.id,
    };
    const own = this.isPart
      ? { ticket: this.#ticket }
      : {
          name: options.name,
          traceparent: options.traceparent,
          independent_calls: options.independentCalls,
          plans: cluster.wishes(options.readOnly),
        };
    const begun = await cluster.begin({ ...shared, ...own }, attempt, this.#limit).catch((error: Error) => {
      throw this.fail(error);
    });
    this.begun = begun.answer;
    if (isError(begun.answer)) throw this.fail(new RolledBackError(reasonOf(begun.answer), detailsOf(begun.answer)));

    const conversation = new Conversation(cluster, begun, kinds, attempt, this.branches, () => {
      if (this.isWorking) this.discardAll(this.fail(this.lossError()));
    });
    if (this.isWorking) return (this.conversation = conversation);
    conversation.close();
    conversation.abandon();
    throw endedError();
  }

  /** Sends a request of the work.  A refusal is thrown, unless `mayGoOn` is true and the transaction stays active. */
  async put(path: string, body: object, mayGoOn = false): Promise<Answer> {
    this.#checkOpen();
    const conversation = this.conversation ?? (await this.begin());
    const answer = await conversation.operate("PUT", path, body, this.#limit);
    if (answer instanceof Silence) throw this.fail(this.lossError());
    if (!isError(answer) || (mayGoOn && answer.state === "active")) return answer;
    throw this.fail(new RolledBackError(answer.detail!, detailsOf(answer)));
  }

  // --- branches

  /** Returns the branch in the pool's database, which begins with the first call. */
  async branchIn(pool: JoiningPool): Promise<Branch> {
    this.#checkOpen();
    const enlistment = this.#enlistments.getOrInsertComputed(pool.rm, () => ({ pool, branch: this.#enlist(pool) }));
    if (enlistment.pool !== pool) {
      throw this.turn!.fail(new RefusedError(`the transaction already uses ${pool.rm} through another pool`));
    }

    try {
      return await enlistment.branch;
    } catch (error) {
      throw this.fail(error as Error);
    }
  }

  async #enlist(pool: JoiningPool): Promise<Branch> {
    const wait = pool.quota.admit(this);
    if (wait) await (this.conversation && !this.isPart ? this.setting.cluster.entrance.during(wait) : wait);
    const loan = await pool.borrow().catch(async (error: unknown) => {
      noteConnectError(pool, error);
      await this.begin(); // Only txgate can judge this error.
      throw error;
    });

    let conversation;
    try {
      conversation = this.conversation ?? (await this.begin(true));
      this.#checkOpen();
    } catch (error) {
      pool.release(loan);
      throw error;
    }

    const branch = new Branch(this, pool, loan);
    this.branches.set(pool.rm, branch);
    if (!(await conversation.beginByPlan(branch))) await this.#askForBranch(branch);
    branch.hasBegun = true;
    return branch;
  }

  async #askForBranch(branch: Branch): Promise<void> {
    const { pool } = branch;
    const body = { ...branch.description(), read_only: this.options.readOnly };
    try {
      const { kind } = await this.put(`/connections/${encodeURIComponent(pool.rm)}`, body);
      if (kind === undefined) return;
      branch.setKind(this.setting.cluster, kind);
      this.setting.cluster.noteKind(pool.rm, kind);
    } catch (error) {
      if (branch.hasRunStep && (error as RolledBackError).retryable) pool.renew();
      throw error;
    }
  }

  // --- the end

  timeoutError(): TimeoutError {
    const { silence } = this.setting.cluster;
    if (!this.conversation && silence) {
      return timeoutError(this.options, `No gateway has begun the transaction: ${silence}`);
    }
    const isWaiting = this.#enlistments.size > this.branches.size;
    return timeoutError(this.options, isWaiting ? "It was still waiting for a connection of its pool" : undefined);
  }

  /** Refuses further branches and requests of the work. */
  close(): void {
    this.isWorking = false;
    this.#workEnded.resolve();
  }

  /** Returns the connections that txgate's last answer lists to their pools, and discards the others. */
  release(answer?: Answer): void {
    for (const [rm, branch] of this.branches) {
      // A server that has refused the branch may be a former primary.
      const isReusable = answer?.last || answer?.reusable?.includes(rm);
      if (!branch.hasRunStep || (isReusable && branch.hasBegun)) branch.release();
      else branch.discard();
    }
    Quota.leave(this);
  }
}
