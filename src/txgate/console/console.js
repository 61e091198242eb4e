/* The console of txgate: asks for the state of the cluster every two seconds, and shows it.
 *
 * Everything that comes from outside becomes text, never markup. */
"use strict";

const EVERY_MS = 2000;
const DOUBT_MS = 3000; // what has waited for so long is in doubt, as for txctl in-doubt
const LONG_MS = 10000; // a lock that was waited for so long is a problem
let state = null, shown = null, trouble = "";

/* --- elements ------------------------------------------------------------------------------ */

const SVG = "http://www.w3.org/2000/svg";

function fill(element, attributes, children) {
  for (const [name, value] of Object.entries(attributes || {}))
    if (value !== undefined && value !== false) element.setAttribute(name, value);
  element.append(...children.flat().filter((child) => child !== null && child !== undefined && child !== false));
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
const link = (gtrid) => make("a", { class: "id", href: `#tx/${gtrid}` }, gtrid);

function command(text) {
  const button = make("button", { type: "button", "data-command": text }, "Copy");
  return make("div", { class: "command" }, make("code", {}, text), button);
}

/* columns: [heading, element's value, class]. */
function table(rows, columns, empty) {
  if (!rows.length) return make("p", { class: "soft" }, empty);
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
  const by_hand = branches.map((branch) => branch.command).filter(Boolean);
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

/* These problems never end by themselves, and keep branches prepared. */
function operator_problems() {
  const list = state.rejected.map((rm) => ({
    bad: true, title: `${rm.rm} rejects the coordinator's log`, text: rm.error,
    hint: "List the commits that the log lacks, and commit their prepared branches by hand. Then accept the log.",
    commands: [`txctl lost ${rm.rm}`, "txctl in-doubt", "txctl accept-log"],
  }));
  for (const [gtrid, branches] of Map.groupBy(state.foreign, (branch) => branch.gtrid))
    list.push({
      bad: true, title: `${gtrid} belongs to another cluster`,
      text: `It is prepared in ${branches.map((branch) => branch.database).join(", ")}, and holds locks. This cluster never ends it.`,
      hint: "If the other cluster is gone for good, end all branches of the transaction in the same way:",
      commands: branches.map((branch) => branch.command),
    });
  return list;
}

/* The agents' warnings about their databases: those that an operator has accepted, or the others. */
const warnings = (accepted) => (state.status.rms || []).flatMap((rm) => (rm.warnings || [])
  .filter((one) => (one.result === "accepted") === accepted)
  .map((one) => ({ bad: one.result === "failed", title: `${rm.rm}: ${one.text}`, text: `Consequence: ${one.consequence}.`,
    hint: `Remedy: ${one.remedy}.`, commands: ["txctl doctor"] })));

function problems() {
  const list = [], { status } = state;
  const replicas = status.replicas || [], silent = replicas.filter((replica) => !("applied_slot" in replica));
  if (state.error)
    list.push({ bad: true, title: "No leader serves the group: no transaction can be decided", text: state.error, commands: ["txctl status"] });
  for (const replica of silent)
    list.push({ bad: silent.length * 2 >= replicas.length, title: `Replica ${replica.replica} does not answer at ${replica.endpoint}`,
      text: state.error ? "Start it." : "Start it. If its machine is gone for good, remove it, then add another one:",
      commands: state.error ? [] : [`txctl member remove ${replica.replica}`] });
  for (const rm of status.rms || [])
    if (rm.state !== "up" && rm.standing !== "rejected")
      list.push({ bad: !rm.up, title: `${rm.rm}: ${rm.state}`,
        text: rm.silent_ms ? `Start ${rm.agent} (${rm.endpoint}), or repair the network between it and the coordinator.` : `Its agent is ${rm.agent} at ${rm.endpoint}.`,
        commands: ["txctl status"] });
  for (const agent of status.refused_agents || [])
    list.push({ bad: true, title: `Agent ${agent.agent} is refused`, text: agent.error, commands: ["txctl status"] });
  for (const agent of status.agents || [])
    if ((agent.silent_ms || !agent.endpoint) && !(status.rms || []).some((rm) => rm.agent === agent.agent))
      list.push({ title: `Agent ${agent.agent} does not answer`, text: "Start it. If it is gone for good:", commands: [`txctl agent forget ${agent.agent}`] });
  for (const rm of status.rms || [])
    if (rm.gap)
      list.push({ bad: true, title: `${rm.rm} was restored from a copy that is older than the log's history`,
        text: "The database may lack commits that txcoord cannot name. Compare the databases.", commands: [`txctl lost ${rm.rm}`] });
  for (const rm of status.rms || [])
    for (const agent of rm.standby.filter((one) => one.misconfigured))
      list.push({ title: `Agent ${agent.agent} cannot serve ${rm.rm}`, text: agent.error, commands: ["txctl status"] });
  list.push(...operator_problems(), ...warnings(false));
  for (const [gtrid, branches] of Map.groupBy(in_doubt(), (branch) => branch.gtrid)) list.push(doubt_problem(gtrid, branches));
  for (const wait of state.waits) if (wait.waits_ms >= LONG_MS) list.push(wait_problem(wait));
  return list.sort((a, b) => !!b.bad - !!a.bad);
}

function show_problem(problem) {
  return make("section", { class: `problem ${problem.bad ? "bad" : ""}`, tabindex: 0, "data-gtrid": problem.gtrid },
    make("strong", {}, problem.title), make("p", {}, problem.text), problem.hint && make("p", { class: "soft" }, problem.hint),
    problem.commands.map(command));
}

/* --- pages ------------------------------------------------------------------------------------- */

function replica_state(replica) {
  if (!("applied_slot" in replica)) return badge("does not answer", "bad");
  return badge(replica.state, replica.leading || replica.state === "following" ? "good" : "warn");
}

const tile = (value, label) => make("div", { class: "tile" }, make("b", {}, value), label);

function show_cluster() {
  const { status } = state, found = problems(), accepted = warnings(true);
  const replicas = status.replicas || [];
  return [
    make("h1", {}, found.length ? plural(found.length, "problem") : accepted.length ? plural(accepted.length, "accepted warning") : "All is well"),
    found.length ? found.map(show_problem)
      : make("p", { class: "well" }, "A leader serves the group, all databases are reached, and nothing is in doubt."),
    accepted.map((one) => make("p", { class: "soft" }, `Accepted: ${one.title}. ${one.text}`)),
    make("div", { class: "tiles" },
      tile(status.sessions ?? "–", "applications' sessions"), tile(state.open.length, "open transactions"),
      tile(state.transactions.length, "being committed"), tile(new Set(in_doubt().map((branch) => branch.gtrid)).size, "in doubt"),
      tile(state.waits.length, "lock waits")),
    make("h2", {}, "Databases"),
    table(status.rms || [], [
      ["name", (rm) => rm.rm], ["state", (rm) => badge(rm.state, rm.state === "up" ? "good" : rm.up ? "warn" : "bad")],
      ["agent", (rm) => rm.agent], ["endpoint", (rm) => rm.endpoint, "id"],
      ["standby agents", (rm) => rm.standby.filter((agent) => !agent.misconfigured).map((agent) => agent.agent).join(", ")]], "No agent has registered a database yet: start txagent."),
    make("h2", {}, "Replicas of the coordinator"),
    table(replicas, [
      ["replica", (replica) => String(replica.replica), "number"], ["state", replica_state],
      ["behind by", (replica) => (replica.lag === undefined ? "" : plural(replica.lag, "record")), "number"],
      ["version", (replica) => replica.version || ""], ["endpoint", (replica) => replica.endpoint, "id"]], ""),
    make("p", { class: "soft" }, `Cluster ${status.cluster || "?"}`),
  ];
}

function show_transactions() {
  const waits = (transaction) => (transaction.branches || []).filter((branch) => branch.waits)
    .map((branch) => `${branch.rm}: ${branch.waits}`).join("; ");
  return [
    make("h1", {}, "Transactions"),
    make("h2", {}, `Open (${state.open.length})`),
    make("p", { class: "soft" }, "Their commit was not requested yet. They hold locks."),
    table(state.open, [
      ["transaction", (one) => link(one.gtrid)], ["application", (one) => [one.client, one.label && make("div", { class: "soft" }, one.label)]], ["age", (one) => duration(one.age_ms), "number"],
      ["statements", (one) => String(one.statements), "number"], ["waits for", (one) => one.waits]], "None."),
    make("h2", {}, `Being committed or rolled back (${state.transactions.length})`),
    table(state.transactions, [
      ["transaction", (one) => link(one.gtrid)], ["application", (one) => [one.client, one.label && make("div", { class: "soft" }, one.label)]], ["age", (one) => duration(one.age_ms), "number"],
      ["state", (one) => badge(one.state)], ["waits for", waits]], "None."),
  ];
}

function show_doubt() {
  const found = Map.groupBy(in_doubt(), (branch) => branch.gtrid), others = operator_problems();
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

const BOX = { width: 250, height: 46, across: 150, down: 16 };

/* A node for each transaction, and for each session that is not in one. */
function graph() {
  const nodes = new Map();
  const node = (gtrid, client, is) => {
    const key = gtrid || is || "a prepared branch";
    if (!nodes.has(key)) nodes.set(key, { key, gtrid, title: gtrid || "another session", text: client || is || "a prepared branch", after: [], column: 0 });
    return nodes.get(key);
  };
  const edges = state.waits.map((wait) => ({ wait, from: node(wait.waiter, wait.client, wait.waiter_is), to: node(wait.blocker, wait.blocker_client, wait.blocker_is) }));
  for (const edge of edges) edge.from.after.push(edge.to);
  for (let i = 0; i < nodes.size; i++) // whoever has the lock stands right of those who wait; a cycle ends this
    for (const { from, to } of edges) if (to.column <= from.column && from.column < nodes.size) to.column = from.column + 1;
  const columns = [...new Set([...nodes.values()].map((one) => one.column))].sort((a, b) => a - b), filled = [];
  for (const one of nodes.values()) {
    one.column = columns.indexOf(one.column);
    one.row = filled[one.column] = (filled[one.column] ?? -1) + 1;
    one.x = 1 + one.column * (BOX.width + BOX.across);
    one.y = 1 + one.row * (BOX.height + BOX.down);
  }
  return { nodes: [...nodes.values()], edges, columns: columns.length, rows: Math.max(0, ...filled.map((n) => n + 1)) };
}

function draw_node(node) {
  const box = draw("g", { transform: `translate(${node.x} ${node.y})` },
    draw("rect", { class: `node ${node.after.length ? "" : "holds"}`, width: BOX.width, height: BOX.height, rx: 6 }),
    draw("text", { x: 10, y: 19 }, cut(node.title.replace(/^txc-[^.]*\./, "…"), 30)),
    draw("text", { x: 10, y: 36, class: "soft" }, cut(node.text, 36)), draw("title", {}, `${node.title}\n${node.text}`));
  return node.gtrid ? draw("a", { href: `#tx/${node.gtrid}` }, box) : box;
}

function draw_edge({ wait, from, to }) {
  const x = from.x + BOX.width, y = from.y + BOX.height / 2, end = to.y + BOX.height / 2, half = (to.x - x) / 2;
  return draw("g", {}, draw("path", { d: `M${x} ${y} C${x + half} ${y} ${to.x - half} ${end} ${to.x - 2} ${end}`, "marker-end": "url(#arrow)" }),
    draw("text", { x: x + half, y: (y + end) / 2 - 6, class: "soft", "text-anchor": "middle" }, `${cut(wait.rm, 12)}, ${duration(wait.waits_ms)}`));
}

function show_waits() {
  const { nodes, edges, columns, rows } = graph();
  const size = { width: columns * (BOX.width + BOX.across) - BOX.across + 2, height: rows * (BOX.height + BOX.down) };
  const arrow = draw("marker", { id: "arrow", viewBox: "0 0 8 8", refX: 7, refY: 4, markerWidth: 7, markerHeight: 7, orient: "auto" },
    draw("path", { d: "M0 0 L8 4 L0 8" }));
  return [
    make("h1", {}, state.waits.length ? `${plural(state.waits.length, "wait")} for locks` : "Nobody waits for a lock"),
    state.silent.map((agent) => make("p", {}, `Not known: the databases of ${agent.agent}, which does not answer.`)),
    edges.length > 0 && make("p", { class: "soft" }, "An arrow leads to whoever has the lock. Outlined in red: waits for nobody, so the others go on when it ends."),
    edges.length > 0 && make("div", { class: "scroll drawing" },
      draw("svg", { ...size, role: "img", "aria-label": "Who waits for whom" }, draw("defs", {}, arrow), edges.map(draw_edge), nodes.map(draw_node))),
    edges.length > 0 && make("h2", {}, "In words"),
    edges.length > 0 && table(state.waits, [
      ["database", (wait) => wait.rm], ["for", (wait) => duration(wait.waits_ms), "number"],
      ["waits", (wait) => [wait.waiter && link(wait.waiter), " ", wait.client, " ", wait.waiter_is]],
      ["has the lock", (wait) => [wait.blocker && link(wait.blocker), " ", wait.blocker_client, " ", wait.blocker_is || "a prepared branch"]]], ""),
    nodes.filter((node) => node.gtrid && !node.after.length).map((node) => command(`txctl show ${node.gtrid}`)),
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
  const known = running || (shown && shown.gtrid === gtrid ? shown : null), blocked = waits_for(gtrid);
  const doubt = in_doubt().filter((branch) => branch.gtrid === gtrid);
  if (!running && !branches.length) ask_outcome(gtrid);
  return [
    make("h1", { class: "id" }, gtrid),
    make("p", {}, known ? [badge(known.outcome === "pending" ? known.state : known.outcome), " ", known.client && `of ${known.client}`, " ", `(${known.mode})`]
      : open ? [badge("open"), ` of ${open.client || "an application that is gone"}: its commit was not requested yet`]
        : branches.length ? [badge("in doubt", "warn"), " only its agents know it"] : "Neither the coordinator nor an agent knows it: it was never asked to commit, or its outcome is no longer kept."),
    (known || open || branches[0])?.label && make("p", { class: "soft" }, (known || open || branches[0]).label),
    doubt.length > 0 && show_problem(doubt_problem(gtrid, doubt)),
    branches.length > 0 && [make("h2", {}, "Timeline"), timeline(branches, running)],
    branches.length > 0 && [make("h2", {}, "Branches"), table(branches, [
      ["database", (branch) => branch.rm], ["state", (branch) => badge(branch.state)], ["for", (branch) => duration(branch.waits_ms), "number"],
      ["statements", (branch) => String(branch.statements ?? ""), "number"], ["session", (branch) => String(branch.session || ""), "number"], ["waits for", (branch) => branch.error || branch.waits]], "")],
    !branches.length && known && known.branches.length > 0 && [make("h2", {}, "Branches"), table(known.branches, [
      ["database", (branch) => branch.rm], ["state", (branch) => badge(branch.state)], ["heuristic", (branch) => branch.heur]], "")],
    blocked.length > 0 && [make("h2", {}, "Others wait for its locks"), table(blocked, [
      ["database", (wait) => wait.rm], ["for", (wait) => duration(wait.waits_ms), "number"],
      ["waits", (wait) => [wait.waiter && link(wait.waiter), " ", wait.client, " ", wait.waiter_is]]], "")],
    command(`txctl show ${gtrid}`),
  ];
}

/* The address of the page may have a user name or a password, which fetch refuses. */
const ask = (path) => fetch(new URL(path, location.origin + location.pathname));

/* Of one that has ended. */
async function ask_outcome(gtrid) {
  if (shown && shown.gtrid === gtrid) return;
  shown = { gtrid, outcome: "pending", state: "asking", mode: "", branches: [] };
  try {
    const answer = await (await ask(`api/transactions/${encodeURIComponent(gtrid)}`)).json();
    shown = answer.transactions ? answer.transactions[0] : { ...shown, state: "not known" };
  } catch { shown = null; }
  show();
}

/* --- showing ------------------------------------------------------------------------------------- */

const PAGES = { cluster: show_cluster, transactions: show_transactions, doubt: show_doubt, waits: show_waits };

/* What was focused before is focused again, although it is made anew. */
function keep_focus(change) {
  const page = document.getElementById("page"), all = () => [...page.querySelectorAll("[tabindex], a, button")];
  const place = all().indexOf(document.activeElement);
  change(page);
  if (place >= 0) (all()[place] || page).focus({ preventScroll: true });
}

function show() {
  if (!state) return;
  const [name, gtrid] = decodeURIComponent(location.hash.slice(1)).split("/"), doubt = new Set(in_doubt().map((branch) => branch.gtrid)).size;
  keep_focus((page) => page.replaceChildren(...(gtrid ? show_transaction(gtrid) : (PAGES[name] || show_cluster)()).flat(3).filter(Boolean)));
  for (const item of document.querySelectorAll("nav a")) {
    const here = item.hash.slice(1) === (PAGES[name] ? name : gtrid ? "transactions" : "cluster");
    item.toggleAttribute("aria-current", here);
    item.querySelector(".count")?.remove();
    if (item.hash === "#doubt" && doubt) item.append(make("span", { class: "count" }, String(doubt)));
  }
}

async function refresh() {
  try {
    const answer = await ask("api/cluster");
    if (!answer.ok) throw new Error(await answer.text());
    state = await answer.json();
    trouble = "";
    if (!getSelection().toString()) show(); // a selection is about to be copied
  } catch (error) { trouble = `txgate does not answer: ${error.message}`; }
  const updated = document.getElementById("updated");
  updated.textContent = trouble || `as of ${new Date().toLocaleTimeString()}`;
  updated.classList.toggle("bad", !!trouble);
  document.body.dataset.ready = state ? "yes" : "no";
  setTimeout(refresh, EVERY_MS);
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
  if (page) page.click();
  else if (event.key === "j") move(1);
  else if (event.key === "k") move(-1);
  else if (event.key === "c") focused.querySelector("[data-command]")?.click();
  else if (event.key === "Escape") history.back();
  else if (event.key === "Enter" && focused.dataset.gtrid) location.hash = `tx/${focused.dataset.gtrid}`;
});

addEventListener("hashchange", () => { show(); document.getElementById("page").focus(); });
refresh();
