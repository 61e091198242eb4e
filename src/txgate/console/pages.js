// SPDX-License-Identifier: Apache-2.0
/* The pages with lists.  Each function returns { title, kind, body }, where kind is the class of the title. */
import { badge, heading, link, make, soft, table } from "./dom.js";
import { bare, clock, duration, plural, sum } from "./format.js";
import { show_plots } from "./plots.js";
import {
  database,
  doctor_trouble,
  doubt_problem,
  failed_checks,
  finding,
  foreign_problems,
  in_doubt,
  is_complete,
  problems,
  rms,
  show_gaps,
  show_problem,
  warnings,
} from "./problems.js";
import { doctor, state } from "./session.js";
import { NAME, reason, rollback_table } from "./transaction.js";

const LISTS = ["open", "ending", "doubt", "waits"];

/* --- tables of transactions ------------------------------------------------------------------- */

const WHO = [
  NAME,
  ["transaction", (one) => link(one.gtrid), "word"],
  ["application", (one) => one.client, "word"],
  ["age", (one) => duration(one.age_ms), "number"],
];

const none = (list, text) => (is_complete(list) ? text : "None is known.");
const no_rollback = () =>
  none("activity", "The daemons remember no rollback of the last ten minutes. A daemon that restarts forgets them.");

const open_table = (open) =>
  table(
    open,
    (one) => one.gtrid,
    [...WHO, ["statements", (one) => String(one.statements), "number"], ["waits for", (one) => one.waits]],
    none("open", "No agent has an open transaction at this moment."),
  );

const ending_table = (ending) =>
  table(
    ending,
    (one) => one.gtrid,
    [
      ...WHO,
      ["state", (one) => badge(one.state)],
      [
        "waits for",
        (one) =>
          one.branches
            .filter((branch) => branch.waits)
            .map((branch) => `${branch.rm}: ${branch.waits}`)
            .join("; "),
      ],
    ],
    none("ending", "No transaction is ending at this moment. A commit usually takes only milliseconds."),
  );

/* Returns the length of a list, which is only a lower bound if the list may lack entries. */
function count(list, length) {
  if (is_complete(list)) return String(length);
  return length > 0 ? `≥ ${length}` : "?";
}

export const count_in_doubt = () => new Set(in_doubt().map((branch) => branch.gtrid)).size;

/* --- the overview ----------------------------------------------------------------------------- */

function replica_state(replica) {
  if (!("applied_slot" in replica)) return badge(replica.state, "bad");
  return badge(replica.state, replica.leading || replica.state === "following" ? "good" : "warn");
}

/* Only a leader hears the agents.  Another replica has what the log said last. */
function rm_state(rm) {
  if (state.error) return badge("not known", "warn");
  if (rm.state === "up" && state.silent.some(({ agent }) => agent === rm.agent))
    return badge("its agent does not answer", "warn");
  return badge(rm.summary, rm.state === "up" ? "good" : rm.up ? "warn" : "bad");
}

const standbys = (rm) =>
  rm.standby
    .filter((agent) => !agent.misconfigured)
    .map((agent) => agent.agent)
    .join(", ") || "none";

function show_parts({ replicas = [], cluster }) {
  return make(
    "div",
    { class: "pair", "data-key": "parts" },
    make(
      "section",
      {},
      heading("Databases"),
      table(
        rms(),
        (rm) => rm.rm,
        [
          ["name", (rm) => database(rm.rm), "word"],
          ["state", rm_state],
          ["agent", (rm) => make("span", { title: rm.endpoint }, rm.agent), "word"],
          ["standbys", (rm) => (state.error ? "not known" : standbys(rm))],
        ],
        state.error ? "None is known." : "No agent has registered a database yet: start txagent.",
      ),
    ),
    make(
      "section",
      {},
      heading("Coordinator", cluster && make("span", { class: "id soft" }, `cluster ${cluster}`)),
      table(
        replicas,
        (replica) => replica.replica,
        [
          ["replica", (replica) => String(replica.replica), "number"],
          ["state", replica_state, "word"],
          ["behind by", (replica) => (replica.lag === undefined ? "" : plural(replica.lag, "record")), "number"],
          ["endpoint", (replica) => replica.endpoint, "id"],
        ],
        "No replica is known.",
      ),
    ),
  );
}

const tile = (value, label, page) =>
  make(page ? "a" : "span", { class: "tile", href: page && `#${page}` }, make("b", {}, value), " ", label);

const show_tiles = ({ sessions }) =>
  make(
    "div",
    { class: "card tiles", "data-key": "tiles" },
    tile(state.error ? "?" : String(sessions), sessions === 1 ? "session" : "sessions"),
    tile(count("open", state.open.length), "open", "transactions"),
    tile(count("ending", state.transactions.length), "ending", "transactions"),
    tile(count("doubt", count_in_doubt()), "in doubt", "doubt"),
    tile(count("waits", state.waits.length), "waiting for locks", "waits"),
  );

/* "All is well" needs a fresh answer from everybody. */
function overall(found) {
  if (found.length)
    return {
      title: plural(found.length, "problem"),
      kind: found.some((one) => one.bad) ? "bad" : "warn",
      body: found.map(show_problem),
    };
  if (!LISTS.every(is_complete))
    return { title: "Parts of the state are not known", kind: "warn", body: show_gaps(...LISTS) };
  if (!doctor.answer) return { title: "No problem so far", body: soft("The checks are still running.") };
  return {
    title: "All is well",
    kind: "good",
    body: soft("A leader serves the group, all databases are reached, and nothing is in doubt."),
  };
}

export function show_cluster() {
  const page = overall(problems());
  const body = [
    make("div", { "data-key": "problems" }, page.body),
    warnings(true).map((one) =>
      make(
        "p",
        { class: "soft", "data-key": one.key },
        `Accepted in the agent's configuration: ${one.title}. ${one.text}`,
      ),
    ),
    state.activity && [
      show_plots(),
      make("div", { "data-key": "gaps" }, !state.error && show_gaps("activity")),
      show_tiles(state.status),
      heading("Recent rollbacks", state.rollbacks.length > 4 && make("a", { href: "#rollbacks" }, "Show all")),
      rollback_table(state.rollbacks.slice(0, 4), no_rollback()),
      show_parts(state.status),
    ],
  ];
  return { ...page, body };
}

/* --- the other pages -------------------------------------------------------------------------- */

export const show_unknown = () => ({
  title: "The state is not known",
  kind: "bad",
  body: problems().slice(0, 1).map(show_problem),
});

export function show_transactions() {
  return {
    title: "Transactions",
    body: [
      show_gaps("open", "ending"),
      heading(
        `Open (${count("open", state.open.length)})`,
        make("span", { class: "soft" }, "They hold locks, and their commit was not requested yet."),
      ),
      open_table(state.open),
      heading(`Being committed or rolled back (${count("ending", state.transactions.length)})`),
      ending_table(state.transactions),
    ],
  };
}

/* Reasons that differ only in their numbers and transaction ids count as one. */
export function show_rollbacks() {
  const pattern = (one) => reason(one).replace(/txc-\S+|\d+/g, ""),
    alike = Map.groupBy(state.rollbacks, pattern);
  const most = [...alike.values()].sort((a, b) => b.length - a.length).slice(0, 5);
  return {
    title: "Recent rollbacks",
    body: [
      soft("The newest 200 rollbacks of the last ten minutes."),
      show_gaps("activity"),
      alike.size < state.rollbacks.length && [
        heading("Most frequent reasons"),
        table(most, (same) => pattern(same[0]), [
          ["count", (same) => String(same.length), "number"],
          ["last", (same) => clock(same[0].time_ms), "number"],
          ["reason, the last time", (same) => reason(same[0])],
        ]),
        heading("Newest first"),
      ],
      rollback_table(state.rollbacks, no_rollback()),
    ],
  };
}

function checks_verdict(all) {
  const failed = failed_checks();
  if (failed.length)
    return {
      title: `${failed.length} of ${all.length} checks did not pass`,
      kind: failed.some((one) => one.result === "failed") ? "bad" : "warn",
    };
  if (state.error || state.findings.length > 0)
    return { title: "The overview shows a problem that these checks have not seen", kind: "warn" };
  return { title: `None of ${all.length} checks needs attention`, kind: "good" };
}

export function show_checks() {
  if (doctor_trouble())
    return { title: "The result of the checks is not known", kind: "warn", body: make("p", {}, doctor_trouble()) };
  if (!doctor.answer) return { title: "Checks", body: soft("The checks are running…") };

  const { checks, failover, now_ms } = doctor.answer;
  const kinds = { failed: "bad", warning: "warn", ok: "good" },
    order = ["failed", "warning", "accepted", "note", "ok"];
  return {
    ...checks_verdict(checks),
    body: [
      soft(
        "These are the checks of ",
        make("code", {}, "txctl doctor"),
        `, as of ${clock(now_ms)}. `,
        "The databases' settings are read again every five minutes, and when you run that command.",
      ),
      table(
        checks.toSorted((a, b) => order.indexOf(a.result) - order.indexOf(b.result)),
        (one) => `${one.subject} ${one.check}`,
        [
          ["result", (one) => badge(one.result, kinds[one.result]), "word"],
          ["subject", (one) => one.subject, "word"],
          ["check", (one) => one.check, "word id"],
          [
            "finding",
            (one) => [
              one.text,
              one.consequence && soft(`Consequence: ${one.consequence}.`),
              one.remedy && soft(`Remedy: ${one.remedy}.`),
            ],
          ],
        ],
      ),
      heading("What a failover can lose"),
      table(
        Object.entries(failover),
        ([rm]) => rm,
        [
          ["database", ([rm]) => database(rm), "word"],
          ["answer", ([, text]) => text],
        ],
        "No database was examined.",
      ),
    ],
  };
}

export function show_search(text) {
  const wanted = (bare(text) || text).toLowerCase();
  const among = (list) =>
    list.filter((one) =>
      [one.gtrid, one.label, one.client, one.reason].some(
        (field) => field && (bare(field) || field).toLowerCase().includes(wanted),
      ),
    );
  const groups = [
    ["Open", among(state.open), open_table],
    ["Being committed or rolled back", among(state.transactions), ending_table],
    ["Rolled back", among(state.rollbacks), rollback_table],
  ].filter(([, found]) => found.length > 0);
  return {
    title: `${plural(
      sum(groups, ([, found]) => found.length),
      "result",
    )} for “${text}”`,
    body: [
      soft(
        "The search covers running transactions and recent rollbacks. ",
        "To find a committed transaction, give its whole id.",
      ),
      show_gaps("open", "ending", "activity"),
      groups.map(([name, found, show_table]) => [heading(name), show_table(found)]),
    ],
  };
}

export function show_doubt() {
  const found = Map.groupBy(in_doubt(), (branch) => branch.gtrid);
  const rejections = state.findings.filter(
    (one) => ["served", "log_accepted"].includes(one.check) && state.rejected.some((rm) => rm.rm === one.subject),
  );
  const others = [...rejections.map((one) => finding(one.subject, one)), ...foreign_problems()];

  let title = is_complete("doubt") ? "Nothing is in doubt" : "Branches may be in doubt";
  if (found.size) title = `${plural(found.size, "transaction")} in doubt`;
  else if (others.length) title = "An operator must decide";
  return {
    title,
    body: [
      soft("Branches that have voted, and have waited for their end for three seconds. They hold locks."),
      show_gaps("doubt"),
      [...found].map(([gtrid, branches]) => show_problem(doubt_problem(gtrid, branches))),
      others.map(show_problem),
    ],
  };
}
