// SPDX-License-Identifier: Apache-2.0
/* Logs in, asks txgate again and again, and knows how old each answer is.
 *
 * The console is in one of these states:
 *
 *   login    it has no secret that txgate accepts, and has forgotten all answers
 *   waiting  it has no answer yet
 *   fresh    the last request has succeeded, and was sent a short time ago
 *   stale    it has only an older answer
 */

const LIMIT_MS = 30000; // of each request; txgate itself waits several seconds for daemons that are silent
const LATE_MS = 4000; // an answer of this age will soon be stale
const PULSE_MS = 1000;

/* --- time ------------------------------------------------------------------------------------ */

const moment = () => ({ steady: performance.now(), wall: Date.now() });

/* The steady clock can stand still while the computer sleeps, and the time of day can be set back. */
const since = (then) => Math.max(performance.now() - then.steady, Date.now() - then.wall);

/* --- the login ------------------------------------------------------------------------------- */

/* The secret stays in this tab, and only until the tab is closed.  A cookie would reach every port of the host. */
const secret = () => sessionStorage.getItem("secret");

/* refusal: "" at first, "wrong" if txgate has refused the secret, "exposed" if the page may not send one. */
export const login = { is_needed: () => !secret(), refusal: "", rules: null };

export function log_in(text) {
  forget();
  login.refusal = "";
  sessionStorage.setItem("secret", text.trim().replace(/[^ -~]/g, "?")); // fetch refuses other characters in a header
}

export function log_out(refusal = "") {
  forget();
  login.refusal = refusal;
  sessionStorage.removeItem("secret");
}

/* The address of the page may have a password, which fetch refuses. */
const request = (path, headers) =>
  fetch(new URL(path, location.origin + location.pathname), { headers, signal: AbortSignal.timeout(LIMIT_MS) });

async function read(response) {
  if (!response.ok) throw new Error(`the answer has the status ${response.status}`);
  return response.json();
}

export const load_rules = () =>
  request("login.json")
    .then(read)
    .then((rules) => Object.assign(login, { rules }));

/* A proxy without TLS can stand in front of a txgate that listens only on its own machine. */
export const is_exposed = () => !isSecureContext && login.rules?.allows_plain_text === false;

/* Returns nothing if the user must log in again. */
async function ask(path) {
  if (!login.rules) await load_rules();
  const sent = secret();
  if (is_exposed()) return log_out("exposed");

  const response = await request(path, { Authorization: `Bearer ${sent}` });
  if (response.status !== 401) return read(response);
  if (sent === secret()) log_out("wrong");
}

/* --- answers --------------------------------------------------------------------------------- */

/* One path of txgate, with its latest answer.  It has at most one request at a time. */
class Source {
  /* patience(source) says for how many milliseconds after its request an answer counts as the present state. */
  constructor(path, every_ms, patience) {
    Object.assign(this, { path, every_ms, patience, began: moment() });
    Object.assign(this, { answer: null, asked: null, took_ms: 0, failure: "", ended: null, is_asking: false });
  }

  age_ms() {
    return since(this.asked ?? this.began);
  }

  /* Returns why the answer is old or missing.  It is "" if the answer is fresh, or the first one is not due yet. */
  trouble() {
    return this.failure || (this.age_ms() > this.patience(this) ? "its answer is overdue" : "");
  }

  /* Returns true if a request has ended. */
  async poll() {
    if (this.is_asking || (this.ended && since(this.ended) < this.every_ms)) return false;

    const asked = moment();
    this.is_asking = true;
    try {
      const answer = await ask(this.path);
      if (answer && !answer.now_ms) throw new Error("the answer is not from this version of txgate");
      Object.assign(this, { answer, asked, took_ms: since(asked), failure: "" });
    } catch (error) {
      const failures = { TimeoutError: "its answer is overdue", TypeError: "the connection has failed" };
      this.failure = failures[error.name] ?? error.message;
    }
    Object.assign(this, { is_asking: false, ended: moment() });
    return true;
  }
}

/* txgate is slow while it waits for daemons that are silent.  The page then shows that problem, and allows for it.  An
 * answer without problems gets no more time. */
function state_patience({ answer, took_ms }) {
  const has_problems = answer && (answer.error || answer.findings.length > 0 || answer.silent_about_waits.length > 0);
  return 6000 + (has_problems ? 2 * Math.min(took_ms, 10000) : 0);
}

export let cluster, doctor, lookup; // the sources; lookup is null unless the page shows a transaction
export let state; // the answer of `cluster`, or null

/* Answers that are on their way go to the old sources, so the next user of the tab never sees them. */
function forget() {
  cluster = new Source("api/cluster", 2000, state_patience);
  doctor = new Source("api/doctor", 5000, () => LIMIT_MS);
  lookup = state = null;
}

forget();

export const is_stale = () => cluster.trouble() !== "";

/* A report can be late because txgate waits for other daemons.  So while one is late, the page asks txgate for
 * something that it answers alone. */
const pulse = { heard: null, asked: null, is_asking: false };

async function feel_pulse() {
  const is_late = [cluster, doctor, lookup].some((source) => source?.is_asking && source.age_ms() > LATE_MS);
  if (!is_late || pulse.is_asking || (pulse.asked && since(pulse.asked) < PULSE_MS)) return;

  Object.assign(pulse, { asked: moment(), is_asking: true });
  const heard = await load_rules().then(moment, () => null);
  Object.assign(pulse, { heard, is_asking: false });
}

/* Returns a sentence on why the answer of this source is old or missing. */
export function blame(source) {
  const runs = !source.failure && pulse.heard && since(pulse.heard) < 3 * PULSE_MS;
  return runs
    ? "txgate runs, but its report is overdue: it may be waiting for an agent or a replica"
    : `txgate does not answer: ${source.trouble()}`;
}

/* Follows this transaction from now on, or none. */
export function look_up(gtrid) {
  const path = gtrid && `api/transactions/${encodeURIComponent(gtrid)}`;
  if (path !== lookup?.path) lookup = path ? new Source(path, 2000, () => 15000) : null;
}

/* Sends the requests that are due, and calls on_answer when one has ended.  None of them waits for another. */
export function poll(on_answer) {
  if (login.is_needed()) return;
  feel_pulse();
  for (const source of [cluster, state && doctor, lookup])
    source?.poll().then((has_ended) => {
      state = cluster.answer ?? null;
      if (has_ended) on_answer();
    });
}
