// SPDX-License-Identifier: Apache-2.0
// Chooses the number of lanes of a queue, by trying twice or half as many now and then.
//
// This is a port of src/core/client/batching/tuner.c of txcoord, which gives the reason for each rule.

export const BATCH_CALLS = 32;

const MOST_LANES = 64;
const WINDOW_TIME = 100;
const WINDOW_ANSWERS = 64;
const WINDOW_ANSWERS_PER_CALLER = 3;
const LONG_WINDOW_TIME = 500;
const WINDOW_ANSWERS_PER_LANE = 16;
const REST_WINDOWS = 6;
const LONG_REST_WINDOWS = 24;
const LONGEST_REST = 4000;
const MARGIN = 1.1;

function newWindow() {
  return { busyTime: 0, callTime: 0, answers: 0, peak: 0 };
}

export class Tuner {
  lanes = 1;

  #bestLanes = 1; // differs from `lanes` during a trial
  #bestPower = 0;
  #goesUp = true;
  #restEnd = 0;
  #window = newWindow();

  /** So many calls have been present for this time. */
  noteTime(present: number, elapsed: number): void {
    const window = this.#window;
    if (present > 0) window.busyTime += elapsed;
    window.callTime += present * elapsed;
    window.peak = Math.max(window.peak, present);
  }

  /** So many calls have got their answers, or a transaction of their own.  This can change the lanes. */
  noteAnswers(count: number, now: number): void {
    const answers = (this.#window.answers += count);
    const { busyTime, callTime, peak } = this.#window;
    const callers = Math.min(peak, this.lanes * BATCH_CALLS);
    const hasAnswers = answers >= WINDOW_ANSWERS && answers >= WINDOW_ANSWERS_PER_CALLER * callers;
    const isLong = busyTime >= LONG_WINDOW_TIME && answers >= WINDOW_ANSWERS_PER_LANE * this.lanes;
    if (now < this.#restEnd || !((busyTime >= WINDOW_TIME && hasAnswers) || isLong)) return;

    const power = (answers * answers) / (busyTime * callTime);
    if (this.lanes === this.#bestLanes) {
      this.#bestPower = power;
      if (!this.#beginTrial()) {
        this.#goesUp = !this.#goesUp;
        this.#beginTrial();
      }
    } else if (power > this.#bestPower * MARGIN) {
      this.#bestLanes = this.lanes;
      this.#bestPower = power;
      if (!this.#beginTrial()) this.#rest(REST_WINDOWS, now);
    } else {
      this.#rest(power < this.#bestPower / 2 ? LONG_REST_WINDOWS : REST_WINDOWS, now);
    }
    this.#window = newWindow();
  }

  /** Sets the lanes for a trial in the present direction.  Returns false if there is no such number. */
  #beginTrial(): boolean {
    const most = Math.min(this.#window.peak, MOST_LANES);
    const used = Math.min(this.#bestLanes, most);
    const next = this.#goesUp ? Math.min(2 * used, most) : Math.ceil(used / 2);
    this.lanes = next === used ? this.#bestLanes : next;
    return this.lanes !== this.#bestLanes;
  }

  #rest(windows: number, now: number): void {
    this.lanes = this.#bestLanes;
    this.#goesUp = !this.#goesUp;
    this.#restEnd = now + Math.min(windows * this.#window.busyTime, LONGEST_REST);
  }
}
