// SPDX-License-Identifier: Apache-2.0
/* Finds in the state what is wrong, and what is not known. */
import { command, make } from "./dom.js";
import { clock, duration, for_shell, plural } from "./format.js";
import { blame, doctor, is_stale, state } from "./session.js";

const DOUBT_MS = 3000; // what has waited for so long is in doubt, as for txctl in-doubt
const LONG_MS = 10000; // a lock that was waited for so long is a problem

/* --- databases and transactions --------------------------------------------------------------- */

/* The leader's order changes. */
export const rms = () => (state.status.rms ?? []).toSorted((a, b) => a.rm.localeCompare(b.rm));

/* A database has the same colour on all pages. */
export const colour = (rm) =>
  `rm${
    Math.max(
      0,
      rms().findIndex((one) => one.rm === rm),
    ) % 4
  }`;
export const database = (rm) => rm && make("span", { class: `rm ${colour(rm)}` }, rm);

export const label_of = (gtrid) =>
  [...state.open, ...state.transactions, ...state.branches].find((one) => one.gtrid === gtrid && one.label)?.label ||
  state.waits.find((wait) => wait.blocker === gtrid)?.blocker_label ||
  state.waits.find((wait) => wait.waiter === gtrid)?.label;
export const without_session = (wait) => (wait.guess ? "an unknown session" : "a prepared branch");
export const show_command = (gtrid) => `txctl show ${for_shell(gtrid)}`;
export const wait_key = (wait) =>
  [wait.rm, wait.waiter, wait.waiter_session, wait.blocker, wait.blocker_session].join();

/* --- what is not known ------------------------------------------------------------------------ */

/* A silent standby agent hides nothing. */
const silent = (agents) =>
  agents
    .filter(({ agent }) => rms().some((rm) => rm.agent === agent))
    .map(({ agent }) => `${agent} does not answer, so its databases are not listed.`);
const unlisted = (list) => list.map(({ rm, error }) => `${rm} is not listed: ${error}`);

/* Databases that do not work, and that no other sentence has explained. */
const broken = (agents, list) =>
  rms()
    .filter(
      (rm) =>
        rm.state !== "up" && !agents.some(({ agent }) => agent === rm.agent) && !list.some((one) => one.rm === rm.rm),
    )
    .map((rm) => `${rm.rm} may have more: ${rm.state}`);

const GAPS = {
  ending: () => (state.truncated ? ["The coordinator has more transactions than it lists."] : []),
  open: () => [...silent(state.silent_about_open), ...broken(state.silent_about_open, [])],
  doubt: () => [...silent(state.silent), ...unlisted(state.unserved)],
  waits: () => [
    ...silent(state.silent_about_waits),
    ...unlisted(state.unable),
    ...broken(state.silent_about_waits, state.unable),
  ],
  activity: () => [
    ...silent(state.silent),
    ...(state.status.replicas ?? [])
      .filter((one) => !("applied_slot" in one))
      .map(
        (one) => `Replica ${one.replica} does not answer, so the latencies and reasons that only it knows are missing.`,
      ),
  ],
};

/* Returns a sentence for each reason why this list of the state may lack entries. */
export const gaps = (list) =>
  state.error ? [`No leader could be asked, so the list is not complete. ${state.error}`] : GAPS[list]();

/* Only then does an empty list mean that there is nothing. */
export const is_complete = (list) => !is_stale() && gaps(list).length === 0;

export const show_gaps = (...lists) =>
  [...new Set(lists.flatMap(gaps))].map((text) =>
    make("p", { class: "gap", "data-key": text.replace(/\d/g, "") }, text),
  );

/* Returns why the checks are not known, or "".  It is also "" while the first ones are running. */
export const doctor_trouble = () =>
  doctor.trouble() ? blame(doctor) : (doctor.answer?.error ?? "");

/* --- what is wrong ---------------------------------------------------------------------------- */

/* A problem is { key, bad, title, text, hint, commands, gtrid }.  Its key stays the same while it lasts. */

/* Branches, as their agents know them; and those that only the coordinator knows, while their agent or database is
 * away. */
export function in_doubt() {
  const found = state.branches.filter(
    (branch) => branch.quarantined || (branch.phase !== "active" && branch.waits_ms >= DOUBT_MS),
  );
  const is_found = (gtrid, rm) => found.some((one) => one.gtrid === gtrid && one.rm === rm);
  for (const { gtrid, age_ms, branches } of state.transactions)
    for (const branch of branches)
      if (branch.waits && age_ms >= DOUBT_MS && !is_found(gtrid, branch.rm))
        found.push({ ...branch, gtrid, waits_ms: age_ms, error: "" });
  return found;
}

export const waits_for = (gtrid) => state.waits.filter((wait) => gtrid && wait.blocker === gtrid);

/* Of one transaction: its branches end for the same reason. */
export function doubt_problem(gtrid, branches) {
  const by_hand = branches
    .map((branch) => branch.command)
    .filter(Boolean)
    .slice(0, 1);
  const blocked = waits_for(gtrid).length,
    oldest = Math.max(...branches.map((branch) => branch.waits_ms));
  return {
    key: gtrid,
    bad: true,
    title: `${gtrid} has been in doubt for ${duration(oldest)}`,
    gtrid,
    text:
      branches.map((branch) => `${branch.rm}: ${branch.error || branch.waits || branch.state}`).join("; ") +
      (blocked ? `. ${plural(blocked, "other session")} wait for its locks` : ""),
    hint: `It ends by itself when the cause is gone.${by_hand.length ? " By hand, only if that cannot happen:" : ""}`,
    commands: by_hand.length ? by_hand : [show_command(gtrid)],
  };
}

function wait_problem(wait) {
  const blocker = wait.blocker
    ? `${wait.blocker}${wait.blocker_client ? ` of ${wait.blocker_client}` : ""}`
    : "a session without a known global transaction";
  const holder = wait.blocker || wait.blocker_session ? blocker : without_session(wait),
    verb = wait.guess && wait.blocker_is ? "may wait" : "waits";
  return {
    key: wait_key(wait),
    title: `${wait.rm}: a lock was waited for ${duration(wait.waits_ms)}`,
    gtrid: wait.waiter || wait.blocker,
    text: `${wait.waiter || wait.waiter_is} ${verb} for ${holder}${wait.blocker_is && `: ${wait.blocker_is}`}`,
    hint: wait.guess ? `${wait.guess}.` : wait.remedy && `Remedy: ${wait.remedy}`,
    commands: [wait.blocker ? show_command(wait.blocker) : (wait.command ?? "txctl waits")],
  };
}

/* A branch of another cluster, or of a name that nobody serves, never ends by itself. */
export function foreign_problems() {
  const list = [];
  for (const [gtrid, branches] of Map.groupBy(state.foreign, (branch) => branch.gtrid))
    list.push({
      key: gtrid,
      gtrid,
      bad: true,
      title: `${gtrid} belongs to another cluster, or to a name that nobody serves`,
      text:
        `It is prepared in ${branches.map((branch) => branch.database).join(", ")}, and holds locks. ` +
        "This cluster never ends it.",
      hint: "If no other cluster will end it:",
      commands: [branches[0].command],
    });
  return list;
}

export const finding = (subject, one) => ({
  key: `${subject} ${one.check}`,
  bad: one.result === "failed",
  title: `${subject}: ${one.text}`,
  text: `Consequence: ${one.consequence}.`,
  hint: `Remedy: ${one.remedy}.`,
  commands: one.commands?.length ? one.commands : ["txctl doctor"],
});

/* The agents' warnings about their databases: those that an operator has accepted, or the others.  A failed check is a
 * finding. */
export const warnings = (accepted) =>
  rms().flatMap((rm) =>
    (rm.warnings || [])
      .filter((one) => one.result === (accepted ? "accepted" : "warning"))
      .map((one) => finding(rm.rm, one)),
  );

export const failed_checks = () =>
  (doctor_trouble() ? [] : (doctor.answer?.checks ?? [])).filter(
    (one) => one.result === "failed" || one.result === "warning",
  );

/* Only these checks of doctor can fail without another problem on the overview that says the same. */
const OWN_CHECKS = ["clocks", "versions", "keys"];

/* The state has newer results of these checks. */
const LIVE_CHECKS = ["leader", "served"];

/* txgate keeps the checks for a while, so their problems say how old they are. */
function check_problems(has_others) {
  if (doctor_trouble() && !has_others)
    return [
      {
        key: "doctor",
        title: "The result of the checks is not known",
        text: doctor_trouble(),
        commands: ["txctl doctor"],
      },
    ];

  const checks = failed_checks().filter((one) =>
    has_others ? OWN_CHECKS.includes(one.check) : !LIVE_CHECKS.includes(one.check),
  );
  return [...Map.groupBy(checks, (one) => one.text).values()].map((same) => {
    const problem = finding(same.map((one) => one.subject).join(", "), same[0]);
    return { ...problem, title: `Checked at ${clock(doctor.answer.now_ms)}: ${problem.title}` };
  });
}

/* Without its key, txgate cannot tell a silent daemon from a dead one.  So it does not call a replica dead. */
const key_problem = () => ({
  key: "key",
  bad: true,
  title: `txgate has no valid monitor key, so it cannot see ${state.error ? "the cluster" : "all daemons"}`,
  text: `Cause: ${state.key_problem}.`,
  hint:
    "Make a key, add the printed line to the keyring of every machine, " +
    "and start txgate with TXCOORD_KEY set to the key's file.",
  commands: ["txctl key new monitor txgate"],
});

const leader_problem = () => ({
  key: "leader",
  bad: true,
  text: state.error,
  commands: ["txctl status"],
  title: state.findings.some((one) => one.check === "leader")
    ? "No leader serves the group: no transaction can be decided"
    : "txgate does not reach the coordinator",
});

/* Returns all problems, the bad ones first. */
export function problems() {
  const list = state.key_problem ? [key_problem()] : [];
  if (state.key_problem && state.error) return list;
  if (state.error) list.push(leader_problem());

  // The page describes these findings better by itself: with its error, with each branch, or with the missing key.
  const described = [
    ...(state.error ? ["leader"] : []),
    ...(in_doubt().length ? ["prepared"] : []),
    ...(state.key_problem ? ["reachability", "keys"] : []),
  ];
  for (const one of state.findings) if (!described.includes(one.check)) list.push(finding(one.subject, one));

  list.push(...foreign_problems(), ...warnings(false));
  for (const [gtrid, branches] of Map.groupBy(in_doubt(), (branch) => branch.gtrid))
    list.push(doubt_problem(gtrid, branches));
  for (const wait of state.waits) if (wait.waits_ms >= LONG_MS) list.push(wait_problem(wait));
  list.push(...check_problems(list.length > 0));
  return list.sort((a, b) => !!b.bad - !!a.bad);
}

export function show_problem(problem) {
  return make(
    "section",
    { class: `problem ${problem.bad ? "bad" : ""}`, tabindex: 0, "data-key": problem.key, "data-gtrid": problem.gtrid },
    make("strong", {}, problem.title),
    make("p", {}, problem.text),
    problem.hint && make("p", { class: "soft" }, problem.hint),
    problem.commands.map(command),
  );
}
