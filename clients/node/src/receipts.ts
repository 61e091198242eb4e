// SPDX-License-Identifier: Apache-2.0
// Asks the gateways how the work of served calls has ended.  One request at a time serves all calls of a process.
import { type Cluster, reasonOf } from "./cluster.ts";
import { warn } from "./hooks.ts";
import { Line } from "./line.ts";
import { Silence } from "./link.ts";
import { isError } from "./protocol.ts";
import { unscoped } from "./scope.ts";

const FIRST_PAUSE = 10;
const LONGEST_PAUSE = 1000;
const MAX_RECEIPTS = 100;
const REQUEST_TIME = 2000;

interface Question {
  readonly receipt: string;
  readonly resolve: (state: string) => void;
  pause: number;
  due: number;
}

class Poller {
  readonly #cluster: Cluster;
  readonly #line = new Line<Question>();
  #timer: NodeJS.Timeout | undefined;
  #isAsking = false;

  constructor(cluster: Cluster) {
    this.#cluster = cluster;
  }

  add(question: Question): void {
    question.due = performance.now() + question.pause;
    this.#line.set(question, question.due);
    if (this.#line.first === question) this.#schedule();
  }

  /** The timer does not keep the process alive. */
  #schedule(): void {
    const { first } = this.#line;
    if (this.#isAsking || !first) return;
    clearTimeout(this.#timer);
    const delay = Math.max(1, Math.ceil(first.due - performance.now()));
    this.#timer = unscoped(() => setTimeout(() => void this.#askDue(), delay)).unref();
  }

  async #askDue(): Promise<void> {
    const questions = [];
    const soon = performance.now() + FIRST_PAUSE;
    for (let first; questions.length < MAX_RECEIPTS && (first = this.#line.first) && first.due <= soon;) {
      this.#line.delete(first);
      questions.push(first);
    }

    this.#isAsking = true;
    const states = await this.#ask(questions.map(({ receipt }) => receipt));
    for (const [at, question] of questions.entries()) {
      question.pause = Math.min(2 * question.pause, LONGEST_PAUSE);
      if (states[at] === "pending") this.add(question);
      else question.resolve(states[at]!);
    }
    this.#isAsking = false;
    this.#schedule();
  }

  async #ask(receipts: string[]): Promise<string[]> {
    const request = { method: "POST", path: "/v1/receipts/outcomes", body: { receipts } };
    const answer = await this.#cluster.ask(request, { until: performance.now() + REQUEST_TIME });
    if (answer instanceof Silence || answer.retry === "request") return receipts.map(() => "pending");
    if (!isError(answer)) return answer.states!;

    warn(`the hooks of ${receipts.length} calls are skipped, because txgate tells no outcomes: ${reasonOf(answer)}`);
    return receipts.map(() => "unknown");
  }
}

const pollers = new Map<Cluster, Poller>();

/** Returns "committed", "rolled_back" or "unknown". */
export function outcomeOfCall(cluster: Cluster, receipt: string): Promise<string> {
  const poller = pollers.getOrInsertComputed(cluster, () => new Poller(cluster));
  return new Promise((resolve) => poller.add({ receipt, resolve, pause: FIRST_PAUSE, due: 0 }));
}
