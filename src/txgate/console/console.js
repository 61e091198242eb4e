// SPDX-License-Identifier: Apache-2.0
/* The console of txgate: asks for the state of the cluster every two seconds, and shows it.
 *
 * Everything that comes from outside becomes text, never markup. */
"use strict";

const EVERY_MS = 2000;
const DOUBT_MS = 3000; // what has waited for so long is in doubt, as for txctl in-doubt
const LONG_MS = 10000; // a lock that was waited for so long is a problem
const DOCTOR_MS = 5000; // how often the page asks for the checks, which txgate repeats less often
const GTRID = /^txc-[0-9a-f]+\.[0-9a-f]+\.[0-9a-zA-Z]+$/;
let state = null, doctor = null, shown = null;

/* --- elements ------------------------------------------------------------------------------ */

const SVG = "http://www.w3.org/2000/svg";

function fill(element, attributes, children) {
  for (const [name, value] of Object.entries(attributes || {}))
    if (value !== undefined && value !== false) element.setAttribute(name, value);
  element.append(...children.flat(Infinity).filter((child) => child !== null && child !== undefined && child !== false && child !== ""));
  return element;
}

const make = (name, attributes, ...children) => fill(document.createElement(name), attributes, children);
const draw = (name, attributes, ...children) => fill(document.createElementNS(SVG, name), attributes, children);

function duration(ms) {
  if (ms < 1000) return `${Math.round(ms)} ms`;
  const s = Math.floor(ms / 1000);
  if (s < 60) return `${s} s`;
  if (s < 3600) return `${Math.floor(s / 60)} min ${s % 60} s`;
  if (s < 86400) return `${Math.floor(s / 3600)} h ${Math.floor(s / 60) % 60} min`;
  return `${Math.floor(s / 86400)} d ${Math.floor(s / 3600) % 24} h`;
}

const plural = (n, word) => `${n} ${word}${n === 1 ? "" : "s"}`;
const cut = (text, size) => (text.length > size ? `${text.slice(0, size - 1)}…` : text);
const badge = (text, kind) => make("span", { class: `state ${kind || ""}` }, text);
const element = (id) => document.getElementById(id);
const soft = (...children) => make("p", { class: "soft" }, children);
const empty = (text) => make("p", { class: "empty" }, text);
const clock = (ms) => new Date(ms).toLocaleTimeString([], { hourCycle: "h23" });
const figure = (value) => value.toLocaleString("en", { maximumFractionDigits: value < 1 ? 2 : value < 100 ? 1 : 0 });
const sum = (list, value) => list.reduce((total, one) => total + value(one), 0);
const link = (gtrid) => make("a", { class: "id", href: `#tx/${gtrid}` }, gtrid);
const short = (gtrid) => gtrid.replace(/^txc-[^.]*\./, "…"); // all transactions have the same cluster
const short_link = (gtrid) => make("a", { class: "id", href: `#tx/${gtrid}`, title: gtrid }, short(gtrid));

/* A database has the same colour on all pages. */
const colour = (rm) => `rm${Math.max(0, (state.status.rms || []).findIndex((one) => one.rm === rm)) % 4}`;
const database = (rm) => rm && make("span", { class: `rm ${colour(rm)}` }, rm);

function command(text) {
  const button = make("button", { type: "button", "data-command": text }, "Copy");
  return make("div", { class: "command" }, make("code", {}, text), button);
}

/* columns: [heading, element's value, class]. */
function table(rows, columns, otherwise) {
  if (!rows.length) return empty(otherwise);
  const head = make("tr", {}, columns.map(([heading]) => make("th", { scope: "col" }, heading)));
  const body = rows.map((row) => make("tr", { tabindex: 0, "data-gtrid": row.gtrid },
    columns.map(([heading, value, kind]) => make("td", { "data-label": heading, class: kind }, value(row)))));
  return make("div", { class: "scroll" }, make("table", {}, make("thead", {}, head), make("tbody", {}, body)));
}

/* --- what is wrong --------------------------------------------------------------------------- */

/* Branches, as their agents know them; and those that only the coordinator knows, while their agent or database is away. */
function in_doubt() {
  const found = state.branches.filter((branch) => branch.quarantined || (branch.phase !== "active" && branch.waits_ms >= DOUBT_MS));
  const is_found = (gtrid, rm) => found.some((one) => one.gtrid === gtrid && one.rm === rm);
  for (const { gtrid, age_ms, branches } of state.transactions)
    for (const branch of branches)
      if (branch.waits && age_ms >= DOUBT_MS && !is_found(gtrid, branch.rm)) found.push({ ...branch, gtrid, waits_ms: age_ms, error: "" });
  return found;
}

const waits_for = (gtrid) => state.waits.filter((wait) => gtrid && wait.blocker === gtrid);

/* Of one transaction: its branches end for the same reason. */
function doubt_problem(gtrid, branches) {
  const by_hand = branches.map((branch) => branch.command).filter(Boolean).slice(0, 1);
  const blocked = waits_for(gtrid).length, oldest = Math.max(...branches.map((branch) => branch.waits_ms));
  return {
    bad: true, title: `${gtrid} has been in doubt for ${duration(oldest)}`, gtrid,
    text: branches.map((branch) => `${branch.rm}: ${branch.error || branch.waits || branch.state}`).join("; ") +
      (blocked ? `. ${plural(blocked, "other session")} wait for its locks` : ""),
    hint: `It ends by itself when the cause is gone.${by_hand.length ? " By hand, only if that cannot happen:" : ""}`,
    commands: by_hand.length ? by_hand : [`txctl show ${gtrid}`],
  };
}

function wait_problem(wait) {
  const blocker = wait.blocker ? `${wait.blocker}${wait.blocker_client ? ` of ${wait.blocker_client}` : ""}` : "a session that is not txcoord's";
  return {
    title: `${wait.rm}: a lock was waited for ${duration(wait.waits_ms)}`, gtrid: wait.waiter || wait.blocker,
    text: `${wait.waiter || wait.waiter_is} waits for ${blocker}: ${wait.blocker_is || "a prepared branch"}` +
      (wait.remedy ? `. Remedy: ${wait.remedy}` : ""),
    commands: wait.blocker ? [`txctl show ${wait.blocker}`] : ["txctl waits"],
  };
}

/* A branch of another cluster, or of a name that nobody serves, never ends by itself. */
function foreign_problems() {
  const list = [];
  for (const [gtrid, branches] of Map.groupBy(state.foreign, (branch) => branch.gtrid))
    list.push({
      bad: true, title: `${gtrid} belongs to another cluster, or to a name that nobody serves`,
      text: `It is prepared in ${branches.map((branch) => branch.database).join(", ")}, and holds locks. This cluster never ends it.`,
      hint: "If no other cluster will end it:",
      commands: [branches[0].command],
    });
  return list;
}

const finding = (subject, one) => ({ bad: one.result === "failed", title: `${subject}: ${one.text}`,
  text: `Consequence: ${one.consequence}.`, hint: `Remedy: ${one.remedy}.`, commands: one.commands?.length ? one.commands : ["txctl doctor"] });

/* The agents' warnings about their databases: those that an operator has accepted, or the others. A failed check is a finding. */
const warnings = (accepted) => (state.status.rms || []).flatMap((rm) => (rm.warnings || [])
  .filter((one) => one.result === (accepted ? "accepted" : "warning")).map((one) => finding(rm.rm, one)));

const failed_checks = () => (doctor?.checks || []).filter((one) => one.result === "failed" || one.result === "warning");

/* Only these checks of doctor can fail without another problem on the overview that says the same. */
const OWN_CHECKS = ["clocks", "versions", "keys"];

/* Without its key, txgate cannot tell a silent daemon from a dead one.  So it does not call a replica dead. */
const key_problem = () => ({
  bad: true, title: `txgate has no valid monitor key, so it cannot see ${state.error ? "the cluster" : "all daemons"}`, text: `Cause: ${state.key_problem}.`,
  hint: "Make a key, add the printed line to the keyring of every machine, and start txgate with TXCOORD_KEY set to the key's file.",
  commands: ["txctl key new monitor txgate"],
});

function problems() {
  const list = state.key_problem ? [key_problem()] : [], { status } = state;
  if (state.key_problem && state.error) return list;
  if (state.error)
    list.push({ bad: true, text: state.error, commands: ["txctl status"],
      title: state.findings.some((one) => one.check === "leader") ? "No leader serves the group: no transaction can be decided" : "txgate does not reach the coordinator" });
  // The page describes these findings better by itself: with its error, with each branch, or with the missing key.
  const described = ["leader", "prepared", ...(state.key_problem ? ["reachability", "keys"] : [])];
  for (const one of state.findings) if (!described.includes(one.check)) list.push(finding(one.subject, one));
  list.push(...foreign_problems(), ...warnings(false));
  for (const [gtrid, branches] of Map.groupBy(in_doubt(), (branch) => branch.gtrid)) list.push(doubt_problem(gtrid, branches));
  for (const wait of state.waits) if (wait.waits_ms >= LONG_MS) list.push(wait_problem(wait));
  const checks = failed_checks().filter((one) => !list.length || OWN_CHECKS.includes(one.check));
  for (const same of Map.groupBy(checks, (one) => one.text).values())
    list.push(finding(same.map((one) => one.subject).join(", "), same[0]));
  return list.sort((a, b) => !!b.bad - !!a.bad);
}

function show_problem(problem) {
  return make("section", { class: `problem ${problem.bad ? "bad" : ""}`, tabindex: 0, "data-gtrid": problem.gtrid },
    make("strong", {}, problem.title), make("p", {}, problem.text), problem.hint && make("p", { class: "soft" }, problem.hint),
    problem.commands.map(command));
}

/* --- plots ------------------------------------------------------------------------------------- */

const PLOT = { columns: 60, top: 6, bottom: 104, left: 9, width: 91 }; // left and width are percentages
const SPANS_MIN = [2, 4, 10]; // each is a whole number of steps for each column
const steps = new Map(); // by their time

/* A replica that dies takes its latencies with it, and a restart can lose the counts.  So the page keeps each
 * step that it has seen.  The last step is left out, because it is not over yet. */
function keep_steps({ steps: latest, now_ms, step_ms }) {
  for (const step of latest.filter((one) => one.time_ms + step_ms <= now_ms)) {
    const seen = steps.get(step.time_ms) || step, { latencies, latency_sum_ms } = measured([seen]) > measured([step]) ? seen : step;
    steps.set(step.time_ms, { time_ms: step.time_ms, latencies, latency_sum_ms,
      commits: Math.max(step.commits, seen.commits), rollbacks: Math.max(step.rollbacks, seen.rollbacks) });
  }
  for (const time_ms of steps.keys()) if (time_ms < now_ms - SPANS_MIN.at(-1) * 60000) steps.delete(time_ms);
}

const measured = (some) => sum(some, (step) => sum(step.latencies, (count) => count));
const per_second = (some, key) => sum(some, (step) => step[key]) * 1000 / (some.length * state.activity.step_ms);
const mean_ms = (some) => sum(some, (step) => step.latency_sum_ms) / measured(some);

/* Estimates a percentile of the latency, as if the commits were spread evenly within each bucket. */
function percentile_ms(some, share) {
  const bounds = state.activity.latency_bounds_ms;
  let rest = measured(some) * share;
  for (let i = 0; i < bounds.length; i++) {
    const count = sum(some, (step) => step.latencies[i]), lower = bounds[i - 1] || 0;
    if (count >= rest) return lower + (bounds[i] - lower) * rest / count;
    rest -= count;
  }
  return bounds.at(-1);
}

/* Divides the shortest span that holds all known steps into columns.  Their borders do not move with time. */
function time_columns() {
  const { now_ms, step_ms } = state.activity, known_ms = now_ms - Math.min(now_ms, ...steps.keys());
  const minutes = SPANS_MIN.find((span) => known_ms <= span * 60000 * 1.25) || SPANS_MIN.at(-1), width_ms = minutes * 60000 / PLOT.columns;
  const grouped = Map.groupBy(steps.values(), (step) => Math.floor(step.time_ms / width_ms));
  const first = Math.floor((now_ms - step_ms) / width_ms) - PLOT.columns + 1;
  return { minutes, columns: Array.from({ length: PLOT.columns }, (_, i) => ({ time_ms: (first + i) * width_ms, steps: grouped.get(first + i) || [] })) };
}

/* Returns a round number for the top of an axis, whose half is round, too. */
function axis_top(most) {
  const power = 10 ** Math.floor(Math.log10(Math.max(1, most)));
  return [1, 2, 4, 6, 8, 10].find((factor) => factor * power >= most) * power;
}

/* read(steps) returns { value, tail, text } for a column, or nothing if the value is not known. */
function draw_plot(name, { minutes, columns }, read) {
  const values = columns.map((column) => column.steps.length > 0 && read(column.steps));
  const top = axis_top(Math.max(0, ...values.filter(Boolean).map((one) => Math.max(one.value, one.tail || 0))));
  const x = (i) => `${PLOT.left + i * PLOT.width / PLOT.columns}%`, width = (n) => `${n * PLOT.width / PLOT.columns}%`;
  const y = (value) => PLOT.bottom - (value > 0 ? Math.max(1.5, value / top * (PLOT.bottom - PLOT.top)) : 0);
  const bar = (i, value, kind, share) => draw("rect", { class: kind, x: x(i), width: width(share), y: y(value), height: PLOT.bottom - y(value), rx: 1 });
  const label = (at, level, anchor, text) => draw("text", { class: "soft", x: at, y: level, "text-anchor": anchor }, text);
  const unknown = []; // runs of columns without a value
  values.forEach((one, i) => {
    if (one) return;
    if (i === 0 || values[i - 1]) unknown.push({ from: i, count: 0 });
    unknown.at(-1).count++;
  });
  return draw("svg", { role: "img", "aria-label": `${name} of the last ${minutes} minutes` },
    unknown.map(({ from, count }) => draw("rect", { class: "unknown", x: x(from), width: width(count), y: PLOT.top, height: PLOT.bottom - PLOT.top })),
    [0, top / 2, top].map((value) => [draw("line", { x1: x(0), x2: "100%", y1: y(value), y2: y(value) }),
      label(x(-1), y(value) + 3.5, "end", value.toLocaleString("en", { notation: "compact" }))]),
    unknown.map(({ from, count }) => count >= 15 && label(x(from + count / 2), y(top * 0.75) + 3.5, "middle", "no data")),
    values.map((one, i) => one && draw("g", { class: "column" }, draw("title", {}, `${clock(columns[i].time_ms)}: ${one.text}`),
      one.tail > 0 && bar(i, one.tail, "tail", 0.76), bar(i, one.value, "value", 0.76), bar(i, top, "hover", 1))),
    label(x(0), PLOT.bottom + 16, "start", `${minutes} min ago`), label("100%", PLOT.bottom + 16, "end", "now"));
}

function show_plots() {
  const time = time_columns(), all = time.columns.flatMap((column) => column.steps);
  const lately = all.filter((step) => step.time_ms >= state.activity.now_ms - 12000); // ten seconds that are over
  const card = (name, note, value, unit, read) => make("figure", { class: `card plot ${name.toLowerCase()}` },
    make("figcaption", {}, name, make("span", { class: "soft" }, note)),
    make("div", { class: "soft" }, make("b", {}, value), unit), draw_plot(name, time, read));
  const rate = (name, key) => card(name, `${sum(all, (step) => step[key]).toLocaleString("en")} in ${time.minutes} min`,
    lately.length ? figure(per_second(lately, key)) : "–", "per second",
    (some) => ({ value: per_second(some, key), text: `${figure(per_second(some, key))} per second` }));
  const latency = (some) => measured(some) > 0 && { value: mean_ms(some), tail: percentile_ms(some, 0.95),
    text: `mean ${figure(mean_ms(some))} ms, 95 % within about ${figure(percentile_ms(some, 0.95))} ms` };
  const now = latency(lately);
  return make("div", { class: "plots" }, rate("Commits", "commits"), rate("Rollbacks", "rollbacks"),
    card("Latency", now ? `95th percentile ≈ ${Math.ceil(now.tail)} ms` : "", now ? figure(now.value) : "–", "ms until a commit is decided",
      (some) => latency(some) || (some.every((step) => !step.commits) && { value: 0, text: "no commit" })));
}

/* --- pages ------------------------------------------------------------------------------------- */

function replica_state(replica) {
  if (!("applied_slot" in replica)) return badge("does not answer", "bad");
  return badge(replica.state, replica.leading || replica.state === "following" ? "good" : "warn");
}

const tile = (value, label, page) => make(page ? "a" : "span", { class: "tile", href: page && `#${page}` }, make("b", {}, String(value)), label);

const reason = (rollback) => rollback.reason || "the application or the coordinator has rolled it back; no database reported an error";

/* These columns are in several tables of transactions. */
const NAME = ["name", (one) => one.label || make("span", { class: "soft" }, "–"), "name"];
const WHO = [NAME, ["transaction", (one) => link(one.gtrid), "word"], ["application", (one) => one.client, "word"]];

const rollback_table = (rollbacks, otherwise) => table(rollbacks, [
  ["time", (one) => clock(one.time_ms), "number"], NAME, ["transaction", (one) => short_link(one.gtrid), "word"], ["database", (one) => one.has_cause && database(one.rm), "word"],
  ["reason", (one) => [reason(one), one.sqlstate && [" ", make("span", { class: "id soft", title: "SQLSTATE" }, `[${one.sqlstate}]`)]], "wide"]], otherwise);

const open_table = (open) => table(open, [...WHO, ["age", (one) => duration(one.age_ms), "number"],
  ["statements", (one) => String(one.statements), "number"], ["waits for", (one) => one.waits]], "No transaction is open at this moment.");

const ending_table = (ending) => table(ending, [...WHO, ["age", (one) => duration(one.age_ms), "number"], ["state", (one) => badge(one.state)],
  ["waits for", (one) => one.branches.filter((branch) => branch.waits).map((branch) => `${branch.rm}: ${branch.waits}`).join("; ")]],
"No transaction is ending at this moment. A commit usually takes only milliseconds.");

const NO_ROLLBACK = "The daemons have seen no rollback in the last ten minutes.";
const count_in_doubt = () => new Set(in_doubt().map((branch) => branch.gtrid)).size;

function show_parts({ rms = [], replicas = [], cluster }) {
  return make("div", { class: "pair" },
    make("section", {}, make("h2", {}, "Databases"), table(rms, [
      ["name", (rm) => database(rm.rm), "word"], ["state", (rm) => badge(rm.summary, rm.state === "up" ? "good" : rm.up ? "warn" : "bad")],
      ["agent", (rm) => make("span", { title: rm.endpoint }, rm.agent), "word"],
      ["standby agents", (rm) => rm.standby.filter((agent) => !agent.misconfigured).map((agent) => agent.agent).join(", ") || "none"]],
    "No agent has registered a database yet: start txagent.")),
    make("section", {}, make("h2", {}, "Coordinator", make("span", { class: "id soft" }, `cluster ${cluster}`)), table(replicas, [
      ["replica", (replica) => String(replica.replica), "number"], ["state", replica_state, "word"],
      ["behind by", (replica) => (replica.lag === undefined ? "" : plural(replica.lag, "record")), "number"],
      ["endpoint", (replica) => replica.endpoint, "id"]], "The coordinator is starting.")));
}

function show_cluster() {
  const { status } = state, found = problems(), accepted = warnings(true), known = (value) => (state.error ? "–" : value);
  const kind = found.some((one) => one.bad) ? "bad" : found.length ? "warn" : "good";
  return [
    make("h1", { class: kind }, found.length ? plural(found.length, "problem") : "All is well"),
    found.length ? found.map(show_problem) : soft("A leader serves the group, all databases are reached, and nothing is in doubt."),
    accepted.map((one) => soft(`Accepted in the agent's configuration: ${one.title}. ${one.text}`)),
    state.activity && [
      show_plots(),
      make("div", { class: "card tiles" }, tile(status.sessions, status.sessions === 1 ? "session" : "sessions"), tile(known(state.open.length), "open", "transactions"),
        tile(known(state.transactions.length), "ending", "transactions"), tile(known(count_in_doubt()), "in doubt", "doubt"),
        tile(known(state.waits.length), "waiting for locks", "waits")),
      make("h2", {}, "Recent rollbacks", state.rollbacks.length > 4 && make("a", { href: "#rollbacks" }, "Show all")),
      rollback_table(state.rollbacks.slice(0, 4), NO_ROLLBACK),
      show_parts(status)],
  ];
}

function show_transactions() {
  return [
    make("h1", {}, "Transactions"),
    make("h2", {}, `Open (${state.open.length})`, make("span", { class: "soft" }, "They hold locks, and their commit was not requested yet.")),
    open_table(state.open),
    make("h2", {}, `Being committed or rolled back (${state.transactions.length})`),
    ending_table(state.transactions),
  ];
}

/* Reasons that differ only in their numbers and transaction ids count as one. */
function show_rollbacks() {
  const alike = Map.groupBy(state.rollbacks, (one) => reason(one).replace(/txc-\S+|\d+/g, ""));
  const most = [...alike.values()].sort((a, b) => b.length - a.length).slice(0, 5);
  return [
    make("h1", {}, "Recent rollbacks"),
    soft("The newest 200 rollbacks of the last ten minutes."),
    alike.size < state.rollbacks.length && [make("h2", {}, "Most frequent reasons"),
      table(most, [["count", (same) => String(same.length), "number"], ["last", (same) => clock(same[0].time_ms), "number"], ["reason, the last time", (same) => reason(same[0])]]),
      make("h2", {}, "Newest first")],
    rollback_table(state.rollbacks, NO_ROLLBACK),
  ];
}

function show_checks() {
  if (!doctor?.checks) return [make("h1", {}, "Checks"), soft(doctor ? doctor.error : "The checks are running…")];
  const failed = failed_checks(), kinds = { failed: "bad", warning: "warn", ok: "good" }, order = ["failed", "warning", "accepted", "note", "ok"];
  return [
    make("h1", { class: failed.length ? kinds[failed.some((one) => one.result === "failed") ? "failed" : "warning"] : "good" },
      failed.length ? `${failed.length} of ${doctor.checks.length} checks did not pass` : `None of ${doctor.checks.length} checks needs attention`),
    soft("These are the checks of ", make("code", {}, "txctl doctor"), ". The databases' settings are read again every five minutes, and when you run that command."),
    table([...doctor.checks].sort((a, b) => order.indexOf(a.result) - order.indexOf(b.result)), [
      ["result", (one) => badge(one.result, kinds[one.result]), "word"], ["subject", (one) => one.subject, "word"], ["check", (one) => one.check, "word id"],
      ["finding", (one) => [one.text, one.consequence && soft(`Consequence: ${one.consequence}.`), one.remedy && soft(`Remedy: ${one.remedy}.`)]]]),
    make("h2", {}, "What a failover can lose"),
    table(Object.entries(doctor.failover), [["database", ([rm]) => database(rm), "word"], ["answer", ([, text]) => text]], "No database was examined."),
  ];
}

/* A whole id leads to its transaction, because the coordinator also knows the outcomes of ended ones. */
function show_search(text) {
  if (GTRID.test(text)) return show_transaction(text);
  const wanted = text.replace("…", "").toLowerCase();
  const among = (list) => list.filter((one) => [one.gtrid, one.label, one.client, one.reason].some((field) => field?.toLowerCase().includes(wanted)));
  const groups = [["Open", among(state.open), open_table], ["Being committed or rolled back", among(state.transactions), ending_table],
    ["Rolled back", among(state.rollbacks), rollback_table]].filter(([, found]) => found.length > 0);
  return [
    make("h1", {}, `${plural(sum(groups, ([, found]) => found.length), "result")} for “${text}”`),
    soft("The search covers running transactions and recent rollbacks. To find a committed transaction, give its whole id."),
    groups.map(([heading, found, show_table]) => [make("h2", {}, heading), show_table(found)]),
  ];
}

function show_doubt() {
  const found = Map.groupBy(in_doubt(), (branch) => branch.gtrid);
  const rejections = state.findings.filter((one) => ["served", "log_accepted"].includes(one.check) && state.rejected.some((rm) => rm.rm === one.subject));
  const others = [...rejections.map((one) => finding(one.subject, one)), ...foreign_problems()];
  const is_unknown = state.error || state.silent.length || state.unserved.length;
  const otherwise = others.length ? "An operator must decide" : is_unknown ? "Branches may be in doubt" : "Nothing is in doubt";
  return [
    make("h1", {}, found.size ? `${plural(found.size, "transaction")} in doubt` : otherwise),
    make("p", { class: "soft" }, "Branches that have voted, and have waited for their end for three seconds. They hold locks."),
    [...found].map(([gtrid, branches]) => show_problem(doubt_problem(gtrid, branches))),
    others.map(show_problem),
    state.error && make("p", {}, state.error),
    state.unserved.map((rm) => make("p", {}, `${rm.rm} is not served, so more branches may be in doubt there: ${rm.error}`)),
    state.silent.length > 0 && make("p", {}, `No answer from ${state.silent.map((agent) => agent.agent).join(", ")}: more branches may be in doubt there.`),
  ];
}

/* --- who waits for whom, as a graph ------------------------------------------------------------ */

const BOX = { width: 196, height: 68, across: 152, down: 18, top: 18 };

const label_of = (gtrid) => [...state.open, ...state.transactions, ...state.branches].find((one) => one.gtrid === gtrid && one.label)?.label;

/* Each node stands level with those that wait for it, as far as the nodes above it leave room. */
function place(nodes) {
  const columns = [...new Set(nodes.map((node) => node.depth))].sort((a, b) => b - a).map((depth) => nodes.filter((node) => node.depth === depth));
  for (const column of columns.toReversed()) { // those that wait for the same node become neighbours
    column.sort((a, b) => (a.blockers[0]?.rank ?? 0) - (b.blockers[0]?.rank ?? 0));
    column.forEach((node, rank) => { node.rank = rank; });
  }
  columns.forEach((column, i) => {
    let free = BOX.top;
    for (const node of column) {
      const placed = node.waiters.filter((waiter) => "y" in waiter);
      node.x = 1 + i * (BOX.width + BOX.across);
      node.y = Math.max(free, placed.length ? sum(placed, (waiter) => waiter.y) / placed.length : 0);
      free = node.y + BOX.height + BOX.down;
    }
  });
}

/* A node for each transaction, and for each session that is not in one.  The root blockers have depth 0. */
function graph() {
  const nodes = new Map();
  const node = (gtrid, client, number, detail, rm) => {
    const session = number ? `session ${number}` : "a prepared branch", key = gtrid || `${rm} ${session}`;
    const lines = gtrid ? [label_of(gtrid) || "transaction", client, short(gtrid)] : [`${session} of ${rm}`, "not through txcoord", detail];
    if (!nodes.has(key)) nodes.set(key, { gtrid, lines, blockers: [], waiters: [], depth: 0 });
    return nodes.get(key);
  };
  const edges = state.waits.map((wait) => ({ wait,
    from: node(wait.waiter, wait.client, wait.waiter_session, wait.waiter_detail, wait.rm),
    to: node(wait.blocker, wait.blocker_client, wait.blocker_session, wait.blocker_detail, wait.rm) }));
  for (const { from, to } of edges) {
    from.blockers.push(to);
    to.waiters.push(from);
  }
  for (let i = 0; i < nodes.size; i++) // the limit of the depth ends a cycle
    for (const { from, to } of edges) if (from.depth <= to.depth && to.depth < nodes.size) from.depth = to.depth + 1;
  place([...nodes.values()]);
  return { nodes: [...nodes.values()], edges };
}

function draw_node({ gtrid, lines, blockers, x, y }) {
  const box = draw("g", { class: `node ${blockers.length ? "" : "root"}`, transform: `translate(${x} ${y})` },
    draw("title", {}, [gtrid, ...lines].join("\n").trim()), draw("rect", { width: BOX.width, height: BOX.height, rx: 8 }),
    !blockers.length && draw("text", { x: 2, y: -7, class: "tag" }, "ROOT BLOCKER"),
    draw("text", { x: 12, y: 22, class: "title" }, cut(lines[0], 23)), draw("text", { x: 12, y: 40, class: "soft" }, cut(lines[1], 27)),
    draw("text", { x: 12, y: 56, class: "soft id" }, cut(lines[2], 27)));
  return gtrid ? draw("a", { href: `#tx/${gtrid}` }, box) : box;
}

/* An arrow leaves its node with a tag that names the database.  Each arrow has its own place at both nodes. */
function draw_edge(edge, _, edges) {
  const { wait, from, to } = edge, TAG = 96;
  const level = (node, end, spacing) => {
    const all = edges.filter((one) => one[end] === node).sort((a, b) => a.from.y - b.from.y || a.to.y - b.to.y);
    return node.y + BOX.height / 2 + (all.indexOf(edge) - (all.length - 1) / 2) * Math.min(spacing, BOX.height / all.length);
  };
  const x = from.x + BOX.width, y = level(from, "from", 34), end = level(to, "to", 14), bend = x + 8 + TAG, tip = to.x - 2;
  return draw("g", { class: `edge ${colour(wait.rm)}` }, draw("title", {}, `${wait.rm}: ${wait.waiter_is}`),
    draw("path", { d: `M${x} ${y} H${bend} C${bend + 24} ${y} ${tip - 30} ${end} ${tip - 7} ${end}` }),
    draw("polygon", { points: `${tip},${end} ${tip - 8},${end - 4.5} ${tip - 8},${end + 4.5}` }),
    draw("rect", { x: x + 8, y: y - 11, width: TAG, height: 22, rx: 11 }),
    draw("text", { x: x + 8 + TAG / 2, y: y + 4, "text-anchor": "middle" }, draw("tspan", { class: "rm" }, cut(wait.rm, 8)), ` ${duration(wait.waits_ms).replace(/(min|h|d) .*/, "$1")}`));
}

const party = (gtrid, client, is) => [gtrid && [label_of(gtrid), " ", link(gtrid), " ", client], soft(is || "a prepared branch")];

function show_waits() {
  const { nodes, edges } = graph(), rms = new Set(state.waits.map((wait) => wait.rm)).size;
  const size = { width: Math.max(...nodes.map((node) => node.x)) + BOX.width + 1, height: Math.max(...nodes.map((node) => node.y)) + BOX.height + 8 };
  return [
    make("h1", {}, edges.length ? `${plural(edges.length, "wait")} for locks in ${plural(rms, "database")}` : "Nobody waits for a lock"),
    soft(edges.length ? "An arrow points to the transaction that holds the lock. The others can go on when the root blocker ends."
      : "When transactions wait for each other, this page draws them as one graph across all databases."),
    edges.length > 0 && [
      make("div", { class: "scroll drawing graph" }, draw("svg", { ...size, role: "img", "aria-label": "Who waits for whom" }, edges.map(draw_edge), nodes.map(draw_node))),
      make("h2", {}, "Statements"),
      table(state.waits, [
        ["database", (wait) => database(wait.rm), "word"], ["for", (wait) => duration(wait.waits_ms), "number"],
        ["waits", (wait) => party(wait.waiter, wait.client, wait.waiter_is)], ["has the lock", (wait) => party(wait.blocker, wait.blocker_client, wait.blocker_is)]])],
    nodes.filter((node) => node.gtrid && !node.blockers.length).map((node) => command(`txctl show ${node.gtrid}`)),
    state.silent.map((agent) => make("p", {}, `Not known: the databases of ${agent.agent}, which does not answer.`)),
    state.unable.map((rm) => make("p", {}, `${rm.rm} is not listed: ${rm.error}`)),
  ];
}

/* --- one transaction ---------------------------------------------------------------------------- */

/* A line for each branch, from its begin until now; the last part is its present state. */
function timeline(branches, running) {
  const oldest = Math.max(1, running ? running.age_ms : 0, ...branches.map((branch) => branch.age_ms));
  const left = 130, width = 640, x = (ago) => left + (1 - ago / oldest) * width, row = 34;
  const height = branches.length * row + 26;
  const bars = branches.map((branch, i) => {
    const y = i * row + 4, since = Math.min(branch.waits_ms, branch.age_ms), active = branch.phase === "active";
    const kind = active ? "open" : branch.waits ? "voted" : "ends";
    return draw("g", {}, draw("text", { x: 0, y: y + 16 }, cut(branch.rm, 18)),
      !active && draw("rect", { class: "open", x: x(branch.age_ms), y, width: Math.max(1, x(since) - x(branch.age_ms)), height: 22 }),
      draw("rect", { class: kind, x: x(active ? branch.age_ms : since), y, width: Math.max(2, left + width - x(active ? branch.age_ms : since)), height: 22 }),
      draw("text", { x: x(active ? branch.age_ms : since) + 6, y: y + 15 }, branch.state));
  });
  const asked = running && draw("g", {}, draw("line", { class: "asked", x1: x(running.age_ms), x2: x(running.age_ms), y1: 0, y2: height - 20 }),
    draw("text", { class: "soft", x: Math.min(x(running.age_ms), left + width - 120), y: height - 5 }, "commit requested"));
  return make("div", { class: "scroll drawing" },
    draw("svg", { width: left + width + 2, height, role: "img", "aria-label": "Timeline of the branches" }, bars, asked,
      !running && draw("text", { class: "soft", x: left, y: height - 5 }, `${duration(oldest)} ago`),
      draw("text", { class: "soft", x: left + width, y: height - 5, "text-anchor": "end" }, "now")));
}

/* As their agents know them; others as the coordinator does, since their commit was requested. */
function branches_of(gtrid, running) {
  const found = state.branches.filter((branch) => branch.gtrid === gtrid);
  for (const branch of running ? running.branches : [])
    if (!found.some((one) => one.rm === branch.rm && one.token === branch.token))
      found.push({ ...branch, age_ms: running.age_ms, waits_ms: running.age_ms, error: "" });
  return found;
}

function show_transaction(gtrid) {
  const running = state.transactions.find((one) => one.gtrid === gtrid), branches = branches_of(gtrid, running), open = state.open.find((one) => one.gtrid === gtrid);
  const known = running || (!branches.length && shown?.gtrid === gtrid && shown.answer), blocked = waits_for(gtrid);
  const doubt = in_doubt().filter((branch) => branch.gtrid === gtrid);
  const rollback = state.rollbacks.find((one) => one.gtrid === gtrid), label = label_of(gtrid) || known?.label || rollback?.label;
  if (!running && !branches.length) ask_outcome(gtrid);
  return [
    make("h1", { class: "id" }, gtrid),
    make("p", {}, known ? [badge(known.outcome === "pending" ? known.state : known.outcome), " ", known.client && `of ${known.client}`, " ", `(${known.mode})`]
      : open ? [badge("open"), ` of ${open.client || "an application whose name is not known"}: its commit was not requested yet`]
        : branches.length ? [badge("in doubt", "warn"), " only its agents know it"]
          : rollback ? badge("rolled back") : shown?.gtrid === gtrid && shown.is_waiting ? "Asking the coordinator…" : "Neither the coordinator nor an agent knows it: it was never asked to commit, or its outcome is no longer kept."),
    label && soft(label),
    rollback && [make("h2", {}, "Why it was rolled back"), rollback_table([rollback])],
    doubt.length > 0 && show_problem(doubt_problem(gtrid, doubt)),
    branches.length > 0 && [make("h2", {}, "Timeline"), timeline(branches, running)],
    branches.length > 0 && [make("h2", {}, "Branches"), table(branches, [
      ["database", (branch) => database(branch.rm), "word"], ["state", (branch) => badge(branch.state)], ["for", (branch) => duration(branch.waits_ms), "number"],
      ["statements", (branch) => String(branch.statements ?? ""), "number"], ["session", (branch) => String(branch.session || ""), "number"], ["waits for", (branch) => branch.error || branch.waits]], "")],
    !branches.length && known && known.branches.length > 0 && [make("h2", {}, "Branches"), table(known.branches, [
      ["database", (branch) => database(branch.rm), "word"], ["state", (branch) => badge(branch.state)], ["heuristic", (branch) => branch.heur]], "")],
    blocked.length > 0 && [make("h2", {}, "Others wait for its locks"), table(blocked, [
      ["database", (wait) => database(wait.rm), "word"], ["for", (wait) => duration(wait.waits_ms), "number"],
      ["waits", (wait) => [wait.waiter && link(wait.waiter), " ", wait.client, " ", wait.waiter_is]]], "")],
    command(`txctl show ${gtrid}`),
  ];
}

/* --- asking txgate ---------------------------------------------------------------------------------- */

/* The key stays in this tab, and only until the tab is closed. */
function log_in(key) {
  sessionStorage.setItem("key", key.trim().replace(/[^ -~]/g, "?")); // fetch refuses other characters in a header
  element("login").hidden = true;
  element("page").hidden = false;
}

function show_login() {
  element("refused").hidden = !sessionStorage.getItem("key");
  sessionStorage.removeItem("key");
  element("login").hidden = false;
  element("page").hidden = true;
  element("key").focus();
}

/* The address can bring the key, as #key=KEY or #key=KEY&page=PAGE.  A browser sends no fragment, so the key is in no server's log. */
function take_key_from_address() {
  if (!location.hash.startsWith("#key=")) return;
  const [key, page = "cluster"] = location.hash.slice("#key=".length).split("&page=");
  log_in(decoded(key));
  history.replaceState(null, "", `#${page}`);
}

function decoded(text) {
  try { return decodeURIComponent(text); } catch { return text; }
}

/* Returns null while the console waits for a key.  The address of the page may have a password, which fetch refuses. */
async function ask(path) {
  if (!element("login").hidden) return null;
  const key = sessionStorage.getItem("key");
  const answer = await fetch(new URL(path, location.origin + location.pathname), { headers: key ? { Authorization: `Bearer ${key}` } : {} });
  if (answer.ok) return answer.json();
  if (answer.status !== 401) throw new Error(await answer.text());
  if (element("login").hidden && key === sessionStorage.getItem("key")) show_login();
  return null;
}

/* Asks the coordinator about a transaction that does not run, until it knows the outcome. */
async function ask_outcome(gtrid) {
  const is_same = shown?.gtrid === gtrid;
  if (is_same && (shown.is_waiting || shown.state === state || (shown.answer && shown.answer.outcome !== "pending"))) return;
  const question = shown = { gtrid, state, is_waiting: !is_same, answer: is_same && shown.answer };
  const answer = await ask(`api/transactions/${gtrid}`).catch(() => null);
  Object.assign(question, { is_waiting: false, answer: answer?.transactions?.[0] });
  show();
}

async function refresh() {
  let trouble = "";
  try {
    const answer = await ask("api/cluster");
    if (answer) {
      state = answer;
      state.status.rms?.sort((a, b) => a.rm.localeCompare(b.rm)); // the leader's order changes
      if (state.activity) keep_steps(state.activity);
      element("updated").textContent = `As of ${clock(Date.now())}.`;
      if (!getSelection().toString() || document.activeElement === element("search")) show(); // a selection is about to be copied
    }
  } catch (error) { trouble = `txgate does not answer: ${error.message}`; }
  element("trouble").textContent = trouble;
  element("trouble").hidden = !trouble;
  setTimeout(refresh, element("login").hidden ? EVERY_MS : 200);
}

/* The checks can take seconds, so the rest of the page does not wait for them. */
async function refresh_doctor() {
  const is_first = !doctor;
  if (state) doctor = await ask("api/doctor").catch(() => doctor);
  if (is_first && doctor) show();
  setTimeout(refresh_doctor, state ? DOCTOR_MS : 200);
}

/* --- showing ------------------------------------------------------------------------------------- */

const PAGES = new Map([["cluster", show_cluster], ["transactions", show_transactions], ["rollbacks", show_rollbacks],
  ["doubt", show_doubt], ["waits", show_waits], ["checks", show_checks]]);

/* Returns the name of the page in the address, and the text after its slash. */
function address() {
  const [name, ...rest] = location.hash.slice(1).split("/"), text = decoded(rest.join("/")).trim();
  return PAGES.has(name) ? [name, ""] : text && (name === "tx" || name === "search") ? [name, text] : ["cluster", ""];
}

/* Without a leader, the lists of running transactions are empty only because nobody could be asked.
 * A text from the address becomes part of a command only if it is an id, which show_search checks. */
function page_content(name, text) {
  if (state.error && (state.key_problem || name === "transactions" || name === "waits"))
    return [make("h1", { class: "bad" }, "The state is not known"), problems().slice(0, 1).map(show_problem)];
  return text ? show_search(text) : PAGES.get(name)();
}

/* The page is made anew, so the element at the same place gets the focus again, and drawings keep their scroll position. */
function replace_page(content) {
  const page = element("page"), all = () => [...page.querySelectorAll("[tabindex], a, button")], scrolled = () => [...page.querySelectorAll(".scroll")];
  const focus = all().indexOf(document.activeElement), lefts = scrolled().map((one) => one.scrollLeft);
  page.replaceChildren(...content.flat(Infinity).filter(Boolean));
  scrolled().forEach((one, i) => { one.scrollLeft = lefts[i] || 0; });
  if (focus >= 0) (all()[focus] || page).focus({ preventScroll: true });
}

function show() {
  if (!state) return;
  const [name, text] = address();
  const counts = { doubt: [count_in_doubt(), "bad"], waits: [state.waits.length, "warn"], checks: [failed_checks().length, "warn"] };
  replace_page(page_content(name, text));
  if (document.activeElement !== element("search")) element("search").value = name === "search" ? text : "";
  for (const item of document.querySelectorAll("nav a")) {
    const page = item.hash.slice(1), [count, kind] = counts[page] || [];
    if (page === name) item.setAttribute("aria-current", "page");
    else item.removeAttribute("aria-current");
    item.querySelector(".state")?.remove();
    if (count) item.append(badge(String(count), kind));
  }
}

/* --- keys ------------------------------------------------------------------------------------------ */

/* Pages without encryption may not use the clipboard's interface. */
async function copy(button) {
  const text = button.dataset.command;
  try { await navigator.clipboard.writeText(text); } catch {
    const range = document.createRange();
    range.selectNodeContents(button.previousElementSibling);
    getSelection().removeAllRanges();
    getSelection().addRange(range);
    document.execCommand("copy");
    getSelection().removeAllRanges();
  }
  button.textContent = "Copied";
}

document.addEventListener("click", (event) => {
  if (event.target.dataset.command) copy(event.target);
});

function move(step) {
  const rows = [...document.querySelectorAll("main [tabindex]")], place = rows.indexOf(document.activeElement);
  rows[Math.max(0, Math.min(rows.length - 1, place + step))]?.focus();
}

document.addEventListener("keydown", (event) => {
  if (event.ctrlKey || event.altKey || event.metaKey) return;
  const focused = document.activeElement, page = document.querySelectorAll("nav a")[event.key - 1];
  if (focused.matches("input")) {
    if (event.key === "Escape" || (event.key === "Enter" && focused.id === "search")) element("page").focus();
  } else if (page) page.click();
  else if (event.key === "/") {
    event.preventDefault();
    element("search").select();
  } else if (event.key === "j") move(1);
  else if (event.key === "k") move(-1);
  else if (event.key === "c") focused.querySelector("[data-command]")?.click();
  else if (event.key === "Escape") history.back();
  else if (event.key === "Enter" && focused.dataset.gtrid) location.hash = `tx/${focused.dataset.gtrid}`;
});

/* A search is one entry in the browser's history, however many letters it has. */
element("search").addEventListener("input", ({ target }) => {
  const hash = target.value.trim() ? `#search/${encodeURIComponent(target.value)}` : "#transactions";
  if (address()[0] === "search") history.replaceState(null, "", hash);
  else history.pushState(null, "", hash);
  show();
});

element("login").addEventListener("submit", (event) => {
  event.preventDefault();
  log_in(element("key").value);
  element("key").value = "";
});

addEventListener("hashchange", () => {
  take_key_from_address();
  element("page").focus({ preventScroll: true });
  show();
});

take_key_from_address();
refresh();
refresh_doctor();
