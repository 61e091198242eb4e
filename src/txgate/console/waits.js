// SPDX-License-Identifier: Apache-2.0
/* The page of lock waits: who waits for whom, as a graph and as a table. */
import { badge, command, draw, heading, link, make, page_of, soft, table } from "./dom.js";
import { cut, duration, plural, short, sum } from "./format.js";
import {
  colour,
  database,
  is_complete,
  label_of,
  show_command,
  show_gaps,
  wait_key,
  without_session,
} from "./problems.js";
import { state } from "./session.js";

const BOX = { width: 196, height: 68, across: 152, down: 18, top: 18 };

/* Each node stands level with those that wait for it, as far as the nodes above it leave room. */
function place(nodes) {
  const columns = [...new Set(nodes.map((node) => node.depth))]
    .sort((a, b) => b - a)
    .map((depth) => nodes.filter((node) => node.depth === depth));
  for (const column of columns.toReversed()) {
    // those that wait for the same node become neighbours
    column.sort((a, b) => (a.blockers[0]?.rank ?? 0) - (b.blockers[0]?.rank ?? 0));
    column.forEach((node, rank) => {
      node.rank = rank;
    });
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
  const node = (gtrid, client, number, detail, wait) => {
    const session = number ? `session ${number}` : without_session(wait),
      key = gtrid || `${wait.rm} ${session}`;
    const lines = gtrid
      ? [label_of(gtrid) || "transaction", client, short(gtrid)]
      : [session, number ? "no global transaction known" : "", detail];
    if (!nodes.has(key)) nodes.set(key, { gtrid, lines, blockers: [], waiters: [], depth: 0, is_known: false });
    return nodes.get(key);
  };
  const edges = state.waits.map((wait) => ({
    wait,
    from: node(wait.waiter, wait.client, wait.waiter_session, wait.waiter_detail, wait),
    to: node(wait.blocker, wait.blocker_client, wait.blocker_session, wait.blocker_detail, wait),
  }));
  for (const { wait, from, to } of edges) {
    if (!wait.guess) to.is_known = true;
    from.blockers.push(to);
    to.waiters.push(from);
  }
  for (let i = 0; i < nodes.size; i++)
    // the limit of the depth ends a cycle
    for (const { from, to } of edges) if (from.depth <= to.depth && to.depth < nodes.size) from.depth = to.depth + 1;
  place([...nodes.values()]);
  return { nodes: [...nodes.values()], edges };
}

function draw_node({ gtrid, lines, blockers, is_known, x, y }) {
  const box = draw(
    "g",
    { class: `node ${blockers.length ? "" : is_known ? "root" : "guess"}`, transform: `translate(${x} ${y})` },
    draw("title", {}, [gtrid, ...lines].join("\n").trim()),
    draw("rect", { width: BOX.width, height: BOX.height, rx: 8 }),
    !blockers.length && draw("text", { x: 2, y: -7, class: "tag" }, is_known ? "ROOT BLOCKER" : "MAY BLOCK"),
    draw("text", { x: 12, y: 22, class: "title" }, cut(lines[0], 20)),
    draw("text", { x: 12, y: 40, class: "soft" }, cut(lines[1], 27)),
    draw("text", { x: 12, y: 56, class: "soft id" }, cut(lines[2], 27)),
  );
  return gtrid ? draw("a", { href: page_of(gtrid), "data-key": gtrid }, box) : box;
}

/* An arrow leaves its node with a tag that names the database.  Each arrow has its own place at both nodes. */
function draw_edge(edge, _, edges) {
  const { wait, from, to } = edge,
    TAG = 96;
  const level = (node, end, spacing) => {
    const all = edges.filter((one) => one[end] === node).sort((a, b) => a.from.y - b.from.y || a.to.y - b.to.y);
    return (
      node.y + BOX.height / 2 + (all.indexOf(edge) - (all.length - 1) / 2) * Math.min(spacing, BOX.height / all.length)
    );
  };
  const x = from.x + BOX.width,
    y = level(from, "from", 34),
    end = level(to, "to", 14),
    bend = x + 8 + TAG,
    tip = to.x - 2;
  return draw(
    "g",
    { class: `edge ${colour(wait.rm)} ${wait.guess ? "guess" : ""}` },
    draw("title", {}, `${wait.rm}: ${wait.waiter_is}`),
    draw("path", { d: `M${x} ${y} H${bend} C${bend + 24} ${y} ${tip - 30} ${end} ${tip - 7} ${end}` }),
    draw("polygon", { points: `${tip},${end} ${tip - 8},${end - 4.5} ${tip - 8},${end + 4.5}` }),
    draw("rect", { x: x + 8, y: y - 11, width: TAG, height: 22, rx: 11 }),
    draw(
      "text",
      { x: x + 8 + TAG / 2, y: y + 4, "text-anchor": "middle" },
      draw("tspan", { class: "rm" }, cut(wait.rm, 8)),
      ` ${duration(wait.waits_ms).replace(/(min|h|d) .*/, "$1")}`,
    ),
  );
}

const party = (gtrid, client, is) => [gtrid && [label_of(gtrid), " ", link(gtrid), " ", client], soft(is)];

const is_root = (wait) =>
  !state.waits.some((one) =>
    wait.blocker ? one.waiter === wait.blocker : one.rm === wait.rm && one.waiter_session === wait.blocker_session,
  );

/* The remedy is that of txctl waits, which ends with its command. */
const remedy = (wait) =>
  wait.remedy && [make("p", {}, `Remedy: ${wait.remedy}`), wait.command && command(wait.command)];

export const wait_table = (waits) =>
  table(waits, wait_key, [
    ["database", (wait) => database(wait.rm), "word"],
    ["for", (wait) => duration(wait.waits_ms), "number"],
    ["waits", (wait) => party(wait.waiter, wait.client, wait.waiter_is)],
    [
      "has the lock",
      (wait) => [
        wait.guess && wait.blocker_is && [badge("a guess", "warn"), " "],
        !wait.guess && is_root(wait) && [badge("root blocker", "bad"), " "],
        party(wait.blocker, wait.blocker_client, wait.blocker_is || without_session(wait)),
        wait.guess && make("p", {}, `${wait.guess}.`),
        remedy(wait),
      ],
    ],
  ]);

const queue_table = () =>
  table(state.queues, (queue) => queue.rm, [
    ["database", (queue) => database(queue.rm), "word"],
    ["waiting", (queue) => String(queue.waiting), "number"],
    ["connections", (queue) => String(queue.places), "number"],
    [
      "the oldest",
      (queue) =>
        queue.oldest.map((one) =>
          make("p", { "data-key": one.gtrid }, link(one.gtrid), ` ${one.label} for ${duration(one.waits_ms)}`),
        ),
    ],
  ]);

function show_graph({ nodes, edges }) {
  const width = Math.max(...nodes.map((node) => node.x)) + BOX.width + 1,
    height = Math.max(...nodes.map((node) => node.y)) + BOX.height + 8;
  return make(
    "div",
    { class: "scroll drawing graph", "data-key": "graph" },
    draw(
      "svg",
      { width, height, role: "img", "aria-label": "Who waits for whom" },
      edges.map(draw_edge),
      nodes.map(draw_node),
    ),
  );
}

export function show_waits() {
  const drawing = graph(),
    count = state.waits.length,
    rms = new Set(state.waits.map((wait) => wait.rm)).size;
  const otherwise = is_complete("waits")
    ? "Nobody waits for a lock in a database"
    : "Not all waits for locks are known";
  return {
    title: count ? `${plural(count, "wait")} for locks in ${plural(rms, "database")}` : otherwise,
    body: [
      soft(
        count
          ? "A root blocker waits for no lock itself. The others can go on when it ends."
          : "When transactions wait for each other, this page draws them as one graph across all databases.",
      ),
      show_gaps("waits"),
      count > 0 && [show_graph(drawing), heading("Statements"), wait_table(state.waits)],
      drawing.nodes
        .filter((node) => node.gtrid && !node.blockers.length)
        .map((node) => command(show_command(node.gtrid))),
      state.queues.length > 0 && [heading("Waiting for a connection of an agent"), queue_table()],
    ],
  };
}
