// SPDX-License-Identifier: Apache-2.0
/* The page of one transaction.  It never concludes an outcome from the lack of an answer. */
import { badge, command, draw, heading, make, short_link, soft, table } from "./dom.js";
import { clock, duration } from "./format.js";
import {
  database,
  doubt_problem,
  foreign_problems,
  in_doubt,
  label_of,
  show_command,
  show_problem,
  waits_for,
} from "./problems.js";
import { blame, cluster, is_stale, lookup, state } from "./session.js";
import { wait_table } from "./waits.js";

/* --- rollbacks -------------------------------------------------------------------------------- */

export const reason = (rollback) =>
  rollback.reason || "the application or the coordinator has rolled it back; no database reported an error";

export const NAME = ["name", (one) => one.label || make("span", { class: "soft" }, "–"), "name"];

export const rollback_table = (rollbacks, otherwise) =>
  table(
    rollbacks,
    (one) => one.gtrid,
    [
      ["time", (one) => clock(one.time_ms), "number"],
      NAME,
      ["transaction", (one) => short_link(one.gtrid), "word"],
      ["database", (one) => one.has_cause && database(one.rm), "word"],
      [
        "reason",
        (one) => [
          reason(one),
          one.sqlstate && [" ", make("span", { class: "id soft", title: "SQLSTATE" }, `[${one.sqlstate}]`)],
        ],
        "wide",
      ],
    ],
    otherwise,
  );

/* --- the verdict ------------------------------------------------------------------------------ */

const cannot_tell = (why) => [badge("cannot tell", "warn"), ` whether it has committed: ${why.replace(/\.$/, "")}.`];

function recorded_verdict({ outcome, state: step, client, mode }) {
  if (outcome === "unknown" || outcome === "forgotten")
    return cannot_tell(`the coordinator's record of it has the outcome “${outcome}”`);
  const kinds = { committed: "good", mixed: "bad", hazard: "bad" };
  return [badge(outcome === "pending" ? step : outcome, kinds[outcome]), client && ` of ${client}`, ` (${mode})`];
}

/* `seen` is what the state has about the transaction. */
function verdict(seen) {
  if (lookup.trouble()) return cannot_tell(blame(lookup));
  if (is_stale()) return cannot_tell(blame(cluster));

  const { answer } = lookup,
    record = answer?.transactions?.[0] ?? seen.running;
  if (record) return recorded_verdict(record);
  if (!answer) return "Asking the coordinator…";
  if (answer.error) return cannot_tell(`the coordinator cannot be asked: ${answer.error}`);

  if (answer.verdict === "at agents" && seen.open)
    return [
      badge("open"),
      ` of ${seen.open.client || "an application whose name is not known"}: its commit was not requested yet`,
    ];
  if (answer.verdict === "at agents")
    return [badge(seen.doubt.length ? "in doubt" : "running", seen.doubt.length && "warn"), " only its agents know it"];
  if (answer.verdict === "not committed")
    return seen.rollback ? badge("rolled back") : [badge("not committed"), ` ${answer.why}.`];

  // A daemon sees only its own part of a transaction, and the log has no record of most rollbacks.
  if (seen.rollback)
    return [badge("rollback reported"), " A daemon has reported that it was rolled back. The log has no record of it."];
  return cannot_tell(answer.why);
}

/* --- the branches ----------------------------------------------------------------------------- */

/* A line for each branch, from its begin until now; the last part is its present state. */
function timeline(branches, running) {
  const ROW = 46,
    height = branches.length * ROW + 22;
  const oldest = Math.max(1, running ? running.age_ms : 0, ...branches.map((branch) => branch.age_ms));
  const x = (ago) => `${100 - (ago / oldest) * 100}%`;
  const bar = (kind, from, until, y) =>
    draw("rect", {
      class: kind,
      x: x(from),
      y,
      width: `${Math.max(0.3, ((from - until) / oldest) * 100)}%`,
      height: 16,
    });

  const bars = branches.map((branch, i) => {
    const y = i * ROW + 20,
      since = Math.min(branch.waits_ms, branch.age_ms),
      is_active = branch.phase === "active";
    return draw(
      "g",
      {},
      draw("text", { x: 0, y: y - 6 }, `${branch.rm}: ${branch.state}`),
      bar("open", branch.age_ms, is_active ? 0 : since, y),
      !is_active && bar(branch.waits ? "voted" : "ends", since, 0, y),
    );
  });
  const asked =
    running && draw("line", { class: "asked", x1: x(running.age_ms), x2: x(running.age_ms), y1: 18, y2: height - 20 });
  return make(
    "div",
    { class: "scroll drawing", "data-key": "timeline" },
    draw(
      "svg",
      { width: "100%", height, role: "img", "aria-label": "Timeline of the branches" },
      bars,
      asked,
      draw("text", { class: "soft", x: 0, y: height - 5 }, `${duration(oldest)} earlier`),
      draw("text", { class: "soft", x: "100%", y: height - 5, "text-anchor": "end" }, clock(state.now_ms)),
    ),
    running && soft("The dashed line marks the request for the commit."),
  );
}

/* As their agents know them; others as the coordinator does, since their commit was requested. */
function branches_of(gtrid, running) {
  const found = state.branches.filter((branch) => branch.gtrid === gtrid);
  for (const branch of running ? running.branches : [])
    if (!found.some((one) => one.rm === branch.rm && one.token === branch.token))
      found.push({ ...branch, age_ms: running.age_ms, waits_ms: running.age_ms, error: "" });
  return found;
}

const branch_key = (branch) => `${branch.rm} ${branch.token}`;
const BRANCH = [
  ["database", (branch) => database(branch.rm), "word"],
  ["state", (branch) => badge(branch.state)],
];

const running_table = (branches) =>
  table(branches, branch_key, [
    ...BRANCH,
    ["for", (branch) => duration(branch.waits_ms), "number"],
    ["statements", (branch) => String(branch.statements ?? ""), "number"],
    ["session", (branch) => String(branch.session || ""), "number"],
    ["waits for", (branch) => branch.error || branch.waits],
  ]);

const ended_table = (branches) => table(branches, branch_key, [...BRANCH, ["heuristic", (branch) => branch.heur]]);

/* --- the page --------------------------------------------------------------------------------- */

export function show_transaction(gtrid) {
  const is_it = (one) => one.gtrid === gtrid,
    record = lookup.answer?.transactions?.[0];
  const seen = {
    running: state.transactions.find(is_it),
    open: state.open.find(is_it),
    doubt: in_doubt().filter(is_it),
    rollback: record?.outcome !== "committed" && state.rollbacks.find(is_it),
  };
  const branches = branches_of(gtrid, seen.running),
    label = label_of(gtrid) || record?.label || seen.rollback?.label;
  const blocked = waits_for(gtrid),
    waiting = state.waits.filter((wait) => wait.waiter === gtrid),
    verb = blocked.every((wait) => wait.guess) ? "may wait" : "wait";
  return {
    title: gtrid,
    kind: "id",
    body: [
      make("p", { id: "verdict", "data-key": "verdict" }, verdict(seen)),
      label && soft(label),
      seen.rollback && [heading("The report of its rollback"), rollback_table([seen.rollback])],
      seen.doubt.length > 0 && show_problem(doubt_problem(gtrid, seen.doubt)),
      foreign_problems().filter(is_it).map(show_problem),
      branches.length > 0 && [
        heading("Timeline"),
        timeline(branches, seen.running),
        heading("Branches"),
        running_table(branches),
      ],
      !branches.length && record?.branches.length > 0 && [heading("Branches"), ended_table(record.branches)],
      waiting.length > 0 &&
        make("section", { "data-key": "waiting" }, heading("It waits for a lock"), wait_table(waiting)),
      blocked.length > 0 &&
        make("section", { "data-key": "blocked" }, heading(`Others ${verb} for its locks`), wait_table(blocked)),
      command(show_command(gtrid)),
    ],
  };
}
