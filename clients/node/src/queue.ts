// SPDX-License-Identifier: Apache-2.0
// Decides which calls of one kind form a batch, and what each of them does next.  It has no clock and no transaction.
//
// This is a port of src/core/client/batching/function_queue.c of txcoord, which gives the reason for each rule.
// src/include/txcoord/txc_batcher.h explains the events and the orders.
import { Line } from "./line.ts";
import { BATCH_CALLS, Tuner } from "./tuner.ts";

const LINGER = 2;
const PATIENCE = 50;
const RUN_TIME = 100;
const HOLD_TIME = 200;
const FEW_TURNS = 4;
const GUARDED_CALLS = 256;
const WASTED_BATCHES = 4;
const PAUSE = 1000;
const SLOW_TURNS = 32;
const DRAIN_BACKOFF = 4;
const LONGEST_DRAIN = 1000;

export type EndOfTurn = "succeeded" | "undone" | "withdrawn" | "spoiled";
export type EndOfBatch = "committed" | "rolled_back" | "in_doubt";
export type Event = "arrives" | "leaves" | "claims" | EndOfTurn | EndOfBatch;

type Start = "begin" | "run" | "run_guarded";
type Final = "granted" | "outcome" | "own_error" | "alone" | "break";
export type Verb = Start | "denied" | "commit" | "roll_back" | Final;

/** Tells whether batches form.  A batch counts when it has ended, also one of a single call. */
export interface BatchCounts {
  batches: number;
  /** The calls that have run in these batches. */
  calls: number;
  /** The most calls that have run in one batch. */
  largest: number;
  /** The calls that have run in a batch, and then again alone. */
  repeated: number;
}

/** The owner of a call learns its orders.  With a turn, `first` is the owner of the call that begins the batch. */
export interface Owner {
  obey(verb: Verb, first?: this): void;
}

export class Call {
  readonly owner: Owner;
  state: "waiting" | "seated" | "running" | EndOfTurn = "waiting";
  /** It has had to leave a slow batch before its turn. */
  wasDelayed = false;
  batch: Batch | undefined;

  constructor(owner: Owner) {
    this.owner = owner;
  }
}

interface Batch {
  phase: "running" | "broken" | "ending";
  hasLane: boolean;
  readonly began: number;
  /** The time at which the present turn, or the ending, has begun. */
  since: number;
  readonly first: Call;
  turns: number;
  readonly finished: Call[];
  current: Call;
  readonly seated: Call[];
}

function holdsCalls(batch: Batch): boolean {
  return batch.phase === "running" && batch.finished.length > 0;
}

function answerOf({ state }: Call, batch: Batch, end: EndOfBatch): Final {
  if (batch.turns === 1) return "outcome";
  if (end === "rolled_back") return "alone";
  if (state === "succeeded" || state === "spoiled") return "outcome";
  return state === "undone" && end === "committed" ? "own_error" : "alone";
}

export class Queue {
  /** The number of all calls, also of those in batches. */
  present = 0;
  /** The time of the latest step, in whole milliseconds. */
  now: number;

  readonly #counts: BatchCounts;
  readonly #waiting = new Line<Call>();
  readonly #batches = new Set<Batch>();
  #tuner = new Tuner();
  #head = 0; // All ranks in the line are between this one and the next.
  #tail = 0;
  #expected = 0; // callers that have got their answers, and have not called again
  #expectedUntil = 0;
  #guarded = GUARDED_CALLS; // So many further calls must succeed before the savepoints are left out.
  #wasted = 0; // the batches in a row that had to repeat most of their calls
  #pauseEnd = 0; // Until then, all calls run alone.
  #slow = 0; // slow turns, less the quick ones after them
  #drainAt = SLOW_TURNS; // the value of #slow that begins the next drain
  #drainEnd = 0; // Until then, a slow batch keeps its lane.

  constructor(counts: BatchCounts, now: number) {
    this.#counts = counts;
    this.now = now;
  }

  /** Returns when the next tick is due, or Infinity. */
  get wakeTime(): number {
    const hasWaiting = this.#waiting.size > 0;
    let time = hasWaiting && this.#hasFreeLane() ? this.#expectedUntil : Infinity;
    for (const batch of this.#batches) {
      if (batch.hasLane && (hasWaiting || batch.seated.length > 0)) time = Math.min(time, this.#laneEnd(batch));
      if (holdsCalls(batch)) time = Math.min(time, batch.began + HOLD_TIME);
    }
    return time;
  }

  /** Takes an event of a call, or a tick without one.  An owner must not take a step while it gets an order. */
  step(now: number, call?: Call, event?: Event): void {
    now = Math.max(now, this.now);
    this.#tuner.noteTime(this.present, now - this.now);
    this.now = now;
    if (now >= this.#expectedUntil) this.#expected = 0;

    if (call && event) this.#take(call, event);
    this.#expire();
    this.#startBatches();
  }

  #take(call: Call, event: Event): void {
    switch (event) {
      case "arrives":
        this.#waiting.set(call, ++this.#tail);
        this.present++;
        if (this.#expected > 0) this.#expected--;
        return;
      case "leaves":
        if (!this.#waiting.delete(call)) call.batch!.seated.splice(call.batch!.seated.indexOf(call), 1);
        this.present--;
        return;
      case "claims":
        return this.#claim(call, call.batch!);
      case "succeeded":
      case "undone":
      case "withdrawn":
      case "spoiled":
        return this.#endTurn(call, call.batch!, event);
      default:
        return this.#endBatch(call.batch!, event);
    }
  }

  #orderFinally(verb: Final, call: Call): void {
    const hasRun = call.state !== "waiting" && call.state !== "seated";
    if (hasRun && (verb === "alone" || verb === "break")) this.#counts.repeated++;
    this.present--;
    call.owner.obey(verb);
  }

  // --- turns

  #giveTurn(batch: Batch, verb: Start): void {
    batch.current = batch.seated.shift()!;
    batch.current.state = "running";
    batch.since = this.now;
    batch.turns++;
    batch.current.owner.obey(verb, batch.first.owner);
  }

  /** Returns the seated calls to the head of the queue.  One that a slow batch delays twice runs alone. */
  #unseat(batch: Batch, isSlow: boolean): void {
    let rank = (this.#head -= batch.seated.length);
    for (const call of batch.seated.splice(0)) {
      if (isSlow && call.wasDelayed) {
        this.#orderFinally("alone", call);
        continue;
      }
      call.wasDelayed ||= isSlow;
      call.state = "waiting";
      call.batch = undefined;
      this.#waiting.set(call, rank++);
    }
  }

  #beginEnding(batch: Batch, verb: "commit" | "roll_back"): void {
    batch.phase = "ending";
    batch.since = this.now;
    batch.current.owner.obey(verb);
  }

  get #isDraining(): boolean {
    return this.now < this.#drainEnd;
  }

  get #lanes(): number {
    return this.#isDraining ? 1 : this.#tuner.lanes;
  }

  #notePace(turnTime: number): void {
    if (turnTime < PATIENCE) {
      if (this.#isDraining && turnTime < RUN_TIME / FEW_TURNS) this.#tuner = new Tuner();
      if (this.#slow > 0 && --this.#slow === 0) this.#drainAt = SLOW_TURNS;
    } else if (++this.#slow >= this.#drainAt) {
      this.#drainAt *= DRAIN_BACKOFF;
      this.#drainEnd = this.now + Math.min(2 * turnTime, LONGEST_DRAIN);
    }
  }

  #endTurn(call: Call, batch: Batch, end: EndOfTurn): void {
    this.#notePace(this.now - batch.since);
    this.#guarded = end === "succeeded" ? Math.max(0, this.#guarded - 1) : GUARDED_CALLS;

    const hasFirstFailed = end !== "succeeded" && batch.turns === 1;
    if (end === "spoiled" || hasFirstFailed || batch.phase === "broken") {
      call.state = "spoiled";
      this.#unseat(batch, false);
      return this.#beginEnding(batch, "roll_back");
    }

    call.state = end;
    if (this.now >= batch.began + RUN_TIME) this.#unseat(batch, batch.turns <= FEW_TURNS && !this.#isDraining);
    if (batch.seated.length === 0) return this.#beginEnding(batch, "commit");
    batch.finished.push(call);
    this.#giveTurn(batch, this.#guarded > 0 ? "run_guarded" : "run");
  }

  #claim(call: Call, batch: Batch): void {
    if (batch.turns > 1) return call.owner.obey("denied");
    this.#unseat(batch, false);
    this.#orderFinally("granted", call);
    this.#close(batch);
    this.#tuner.noteAnswers(1, this.now);
  }

  // --- the end of a batch

  #close(batch: Batch): void {
    this.#counts.batches++;
    this.#counts.calls += batch.turns;
    this.#counts.largest = Math.max(this.#counts.largest, batch.turns);
    this.#batches.delete(batch);
  }

  #noteWaste(isWasted: boolean): void {
    this.#wasted = isWasted ? this.#wasted + 1 : 0;
    if (this.#wasted >= WASTED_BATCHES) this.#pauseEnd = this.now + PAUSE;
  }

  #endBatch(batch: Batch, end: EndOfBatch): void {
    let answers = 0;
    for (const call of [...batch.finished, batch.current]) {
      const verb = answerOf(call, batch, end);
      if (verb !== "alone") answers++;
      this.#orderFinally(verb, call);
    }
    if (batch.turns > 1) this.#noteWaste(2 * answers < batch.turns);
    this.#close(batch);

    this.#tuner.noteAnswers(answers, this.now);
    if (this.#expected === 0) this.#expectedUntil = this.now + LINGER;
    this.#expected += answers;
  }

  // --- time

  #laneEnd(batch: Batch): number {
    return Math.max(batch.since + PATIENCE, this.#drainEnd);
  }

  #expire(): void {
    for (const batch of this.#batches) {
      if (this.now >= this.#laneEnd(batch)) {
        batch.hasLane = false;
        this.#unseat(batch, true);
      }
      if (!holdsCalls(batch) || this.now < batch.began + HOLD_TIME) continue;

      batch.phase = "broken";
      for (const [at, call] of batch.finished.splice(0).entries()) this.#orderFinally(at ? "alone" : "break", call);
    }
  }

  // --- forming batches

  #hasFreeLane(): boolean {
    let taken = 0;
    for (const { hasLane } of this.#batches) if (hasLane) taken++;
    return taken < this.#lanes;
  }

  /** Each lane gets an equal share of the callers. */
  #startBatches(): void {
    const waiting = this.#waiting;
    for (let call; this.now < this.#pauseEnd && (call = waiting.first);) {
      waiting.delete(call);
      this.#orderFinally("alone", call);
    }

    const share = Math.min(Math.ceil((this.present + this.#expected) / this.#lanes), BATCH_CALLS);
    while (waiting.size > 0 && (waiting.size >= share || this.#expected === 0) && this.#hasFreeLane()) {
      this.#startBatch(share);
    }
  }

  #startBatch(size: number): void {
    const first = this.#waiting.first!;
    const batch: Batch = {
      phase: "running",
      hasLane: true,
      began: this.now,
      since: this.now,
      first,
      turns: 0,
      finished: [],
      current: first,
      seated: [],
    };
    this.#batches.add(batch);
    for (let call; batch.seated.length < size && (call = this.#waiting.first);) {
      this.#waiting.delete(call);
      call.state = "seated";
      call.batch = batch;
      batch.seated.push(call);
    }
    this.#giveTurn(batch, "begin");
  }
}
