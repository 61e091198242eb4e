// SPDX-License-Identifier: Apache-2.0
// The requests about one transaction, with the plans and the steps that txgate's answers ask for.
import type { Branch } from "./branch.ts";
import { type Begun, type Cluster, reasonOf } from "./cluster.ts";
import { type Gateway, type Limit, pathOf, pause } from "./gateway.ts";
import { type Request, Silence } from "./link.ts";
import { type Answer, isError, type Plan, type Reply, type Round, textOf } from "./protocol.ts";

const ABANDON_TIME = 3000;
const MAX_DELAYS = 2; // of a commit, before the other gateways are asked

function hasSucceeded(reply: Reply): boolean {
  return reply.error === undefined && !reply.warned;
}

export class Conversation {
  readonly id: string;
  /** The pause before another try in milliseconds, if txgate has chosen one. */
  pause: number | undefined;
  /** A step or a called service has prepared or committed, or may have. */
  hasPrepared = false;

  readonly #cluster: Cluster;
  readonly #home: Gateway;
  readonly #attempt: number;
  readonly #branches: ReadonlyMap<string, Branch>;
  readonly #onLoss: () => void;
  readonly #prepareFrom: number;
  readonly #kinds: ReadonlyMap<string, string>;

  #plans: Map<string, Plan>; // The first request ends them.
  readonly #ran: Record<string, { begin: Reply; prepare?: Reply }> = Object.create(null) as never;
  #done: Round | undefined;
  #turn: Promise<unknown> = Promise.resolve(); // ends with the latest request or plan
  #isHomeLost = false;
  #mayHaveAskedForCommit = false;

  /** `kinds` are those that the begin has named.  `onLoss` learns that txgate no longer has the transaction. */
  constructor(
    cluster: Cluster,
    { answer, home }: Begun,
    kinds: ReadonlyMap<string, string>,
    attempt: number,
    branches: ReadonlyMap<string, Branch>,
    onLoss: () => void,
  ) {
    this.id = answer.id!;
    this.#cluster = cluster;
    this.#home = home;
    this.#attempt = attempt;
    this.#branches = branches;
    this.#onLoss = onLoss;
    this.#kinds = kinds;
    this.#plans = new Map(Object.entries(answer.plans ?? {}));
    this.#prepareFrom = answer.prepare_from ?? Infinity;
    home.attach(this.id, { onLoss: this.#loseHome, onRollback: onLoss });
  }

  close(): void {
    this.#home.detach(this.id);
  }

  /** True until both have happened: something is prepared, and a gateway may have got the request to commit it. */
  get cannotCommit(): boolean {
    return !this.hasPrepared || !this.#mayHaveAskedForCommit;
  }

  readonly #loseHome = (): void => {
    this.#isHomeLost = true;
    this.#onLoss();
  };

  // --- plans

  /** Begins the branch without a request.  Returns false if there is no plan for it, or if the plan has failed. */
  async beginByPlan(branch: Branch): Promise<boolean> {
    const { rm } = branch.pool;
    const plan = this.#plans.get(rm);
    if (!plan || branch.kindIn(this.#cluster) !== this.#kinds.get(rm)) return false;

    const begun = branch.runStep(plan.begin).then((begin) => (this.#ran[rm] = { begin }));
    this.#turn = Promise.all([this.#turn, begun]); // The next request must tell of this step.
    return (await begun).begin.error === undefined;
  }

  async prepareByPlans(): Promise<void> {
    const used = Object.entries(this.#ran);
    if (used.length < this.#prepareFrom || !used.every(([rm]) => this.#plans.get(rm)?.prepare)) return;

    this.hasPrepared = true;
    await Promise.all(
      used.map(async ([rm, replies]) => {
        replies.prepare = await this.#branches.get(rm)!.runStep(this.#plans.get(rm)!.prepare!);
      }),
    );
  }

  // --- requests

  /**
   * Sends a request to the transaction's gateway, runs the steps of the answer, and repeats the request with the
   * replies.  Returns the first answer without steps, or one whose steps were the last ones and have succeeded.  A
   * Silence means that the gateway has lost the transaction, or has not told more within the limit.
   */
  operate(method: string, path: string, body: object, limit: Limit): Promise<Answer | Silence> {
    this.#plans = new Map();
    const result = this.#turn.then(async () => {
      for (;;) {
        const answer = await this.#askHome(this.#request(method, path, body), limit);
        if (answer instanceof Silence) return answer;
        this.pause = answer.pause_ms ?? this.pause;
        if (isError(answer) || !answer.steps || ((await this.#runSteps(answer)) && answer.last)) return answer;
      }
    });
    this.#turn = result;
    return result;
  }

  #request(method: string, path: string, body: object): Request {
    const members = { ...body, ran: this.#ran, done: this.#done };
    const isIdle = this.#branches.size === 0 && !this.hasPrepared && path === "/rollback";
    return { method, path: pathOf(this.id) + path, body: members, attempt: this.#attempt, isIdle };
  }

  async #askHome(request: Request, limit: Limit): Promise<Answer | Silence> {
    const isCommit = request.path.endsWith("/commit");
    for (let n = 1; !this.#isHomeLost; n++) {
      const answer = await this.#home
        .send(request, limit)
        .catch((error: unknown) => (error instanceof Silence ? error : new Silence(textOf(error), false)));
      const isSilence = answer instanceof Silence;
      this.#mayHaveAskedForCommit ||= isCommit && (!isSilence || answer.mayHaveArrived);

      if (isSilence) {
        if (!this.#isHomeLost) await this.#home.isAlive();
        if (this.#isHomeLost) return answer;
      } else if (answer.state === "unknown" && this.cannotCommit) {
        return new Silence(reasonOf(answer), true);
      } else if (answer.retry !== "request") {
        return answer;
      }

      const hasWaitedEnough = isCommit && !this.cannotCommit && !isSilence && n >= MAX_DELAYS;
      if (hasWaitedEnough || !(await pause(n, limit))) return new Silence(reasonOf(answer), true);
    }
    return new Silence(`${this.#home.url} does not answer`, false);
  }

  /** Runs the steps at the same time.  Returns true if all have succeeded. */
  async #runSteps({ round, phase, steps, unjoined }: Answer): Promise<boolean> {
    this.hasPrepared ||= phase === "prepare" || phase === "one_phase";
    const replies = await Promise.all(
      Object.entries(steps!).map(async ([rm, statements]) => {
        const reply = await this.#branches.get(rm)?.runStep(statements, unjoined?.includes(rm));
        return [rm, reply ?? { error: "the program has no such connection" }] as const;
      }),
    );
    this.#done = { round: round!, replies: Object.fromEntries(replies) };
    return replies.every(([, reply]) => hasSucceeded(reply));
  }

  /** Passes on the replies to the last steps of a commit, without waiting. */
  report(): void {
    this.#home.report(this.id, { ran: this.#ran, done: this.#done! });
  }

  // --- without the transaction's gateway.  The connections must be discarded, so that the agents can end the branches.

  /** Repeats the commit until any gateway tells the outcome. */
  async learnOutcome(limit: Limit): Promise<Answer | Silence> {
    for (;;) {
      const answer = await this.#cluster.ask(this.#request("POST", "/commit", {}), limit);
      if (answer instanceof Silence || isError(answer) || !answer.steps) return answer;
      await this.#runSteps(answer); // The own gateway is back, and learns that the connections are gone.
    }
  }

  /**
   * Frees the locks of a transaction that cannot commit, which would otherwise stay until its gateway's lease ends.
   * The answer cannot change anything, so nobody waits for it.
   */
  abandon(): void {
    const limit = { until: performance.now() + ABANDON_TIME };
    void this.#cluster.ask(this.#request("POST", "/rollback", {}), limit, () => true);
  }
}
