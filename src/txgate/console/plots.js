// SPDX-License-Identifier: Apache-2.0
/* The plots of commits, rollbacks and latency. */
import { draw, make } from "./dom.js";
import { clock, duration, figure, sum } from "./format.js";
import { is_stale, state } from "./session.js";

const PLOT = { columns: 60, top: 6, bottom: 104, left: 9, width: 91 }; // left and width are percentages
const SPANS_MIN = [2, 4, 10]; // each is a whole number of steps for each column
const steps = new Map(); // by their time
let steps_cluster; // the cluster to which they belong

/* A replica that dies takes its latencies with it, and a restart can lose the counts.  So the page keeps each
 * step that it has seen.  The last step is left out, because it is not over yet. */
export function keep_steps() {
  if (!state?.activity) return;
  if (steps_cluster !== state.status.cluster) steps.clear();
  steps_cluster = state.status.cluster;

  const { steps: latest, now_ms, step_ms } = state.activity;
  for (const step of latest.filter((one) => one.time_ms + step_ms <= now_ms)) {
    const seen = steps.get(step.time_ms) || step,
      { latencies, latency_sum_ms } = measured([seen]) > measured([step]) ? seen : step;
    steps.set(step.time_ms, {
      time_ms: step.time_ms,
      latencies,
      latency_sum_ms,
      commits: Math.max(step.commits, seen.commits),
      rollbacks: Math.max(step.rollbacks, seen.rollbacks),
    });
  }
  for (const time_ms of steps.keys()) if (time_ms < now_ms - SPANS_MIN.at(-1) * 60000) steps.delete(time_ms);
}

const measured = (some) => sum(some, (step) => sum(step.latencies, (count) => count));
const per_second = (some, key) => (sum(some, (step) => step[key]) * 1000) / (some.length * state.activity.step_ms);
const mean_ms = (some) => sum(some, (step) => step.latency_sum_ms) / measured(some);

/* Estimates a percentile of the latency, as if the commits were spread evenly within each bucket. */
function percentile_ms(some, share) {
  const bounds = state.activity.latency_bounds_ms;
  let rest = measured(some) * share;
  for (let i = 0; i < bounds.length; i++) {
    const count = sum(some, (step) => step.latencies[i]),
      lower = bounds[i - 1] || 0;
    if (count >= rest) return lower + ((bounds[i] - lower) * rest) / count;
    rest -= count;
  }
  return bounds.at(-1);
}

/* Divides the shortest span that holds all known steps into columns.  Their borders do not move with time. */
function time_columns() {
  const { now_ms, step_ms } = state.activity,
    known_ms = now_ms - Math.min(now_ms, ...steps.keys());
  const minutes = SPANS_MIN.find((span) => known_ms <= span * 60000 * 1.25) || SPANS_MIN.at(-1),
    width_ms = (minutes * 60000) / PLOT.columns;
  const grouped = Map.groupBy(steps.values(), (step) => Math.floor(step.time_ms / width_ms));
  const first = Math.floor((now_ms - step_ms) / width_ms) - PLOT.columns + 1;
  return {
    minutes,
    columns: Array.from({ length: PLOT.columns }, (_, i) => ({
      time_ms: (first + i) * width_ms,
      steps: grouped.get(first + i) || [],
    })),
  };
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
  const x = (i) => `${PLOT.left + (i * PLOT.width) / PLOT.columns}%`,
    width = (n) => `${(n * PLOT.width) / PLOT.columns}%`;
  const y = (value) => PLOT.bottom - (value > 0 ? Math.max(1.5, (value / top) * (PLOT.bottom - PLOT.top)) : 0);
  const bar = (i, value, kind, share) =>
    draw("rect", { class: kind, x: x(i), width: width(share), y: y(value), height: PLOT.bottom - y(value), rx: 1 });
  const label = (at, level, anchor, text) =>
    draw("text", { class: "soft", x: at, y: level, "text-anchor": anchor }, text);
  const unknown = []; // runs of columns without a value
  values.forEach((one, i) => {
    if (one) return;
    if (i === 0 || values[i - 1]) unknown.push({ from: i, count: 0 });
    unknown.at(-1).count++;
  });
  return draw(
    "svg",
    { role: "img", "aria-label": `${name} of the last ${minutes} minutes` },
    unknown.map(({ from, count }) =>
      draw("rect", { class: "unknown", x: x(from), width: width(count), y: PLOT.top, height: PLOT.bottom - PLOT.top }),
    ),
    [0, top / 2, top].map((value) => [
      draw("line", { x1: x(0), x2: "100%", y1: y(value), y2: y(value) }),
      label(x(-1), y(value) + 3.5, "end", value.toLocaleString("en", { notation: "compact" })),
    ]),
    unknown.map(
      ({ from, count }) => count >= 15 && label(x(from + count / 2), y(top * 0.75) + 3.5, "middle", "no data"),
    ),
    values.map(
      (one, i) =>
        one &&
        draw(
          "g",
          { class: "column" },
          draw("title", {}, `${clock(columns[i].time_ms)}: ${one.text}`),
          one.tail > 0 && bar(i, one.tail, "tail", 0.76),
          bar(i, one.value, "value", 0.76),
          bar(i, top, "hover", 1),
        ),
    ),
    label(x(0), PLOT.bottom + 16, "start", `${minutes} min earlier`),
    label("100%", PLOT.bottom + 16, "end", clock(state.activity.now_ms)),
  );
}

export function show_plots() {
  const time = time_columns(),
    all = time.columns.flatMap((column) => column.steps);

  // The large figures are those of the last ten seconds that are over.
  const lately = is_stale() ? [] : all.filter((step) => step.time_ms >= state.activity.now_ms - 12000);
  const known = duration(all.length * state.activity.step_ms).replace(" 0 s", "");
  const card = (name, note, value, unit, read) =>
    make(
      "figure",
      { class: `card plot ${name.toLowerCase()}` },
      make("figcaption", {}, name, make("span", { class: "soft" }, note)),
      make("div", { class: "soft" }, make("b", {}, value), " ", unit),
      draw_plot(name, time, read),
    );
  const rate = (name, key) =>
    card(
      name,
      all.length > 0 && `${sum(all, (step) => step[key]).toLocaleString("en")} in ${known}`,
      lately.length ? figure(per_second(lately, key)) : "–",
      "per second",
      (some) => ({ value: per_second(some, key), text: `${figure(per_second(some, key))} per second` }),
    );
  const latency = (some) =>
    measured(some) > 0 && {
      value: mean_ms(some),
      tail: percentile_ms(some, 0.95),
      text: `mean ${figure(mean_ms(some))} ms, 95 % within about ${figure(percentile_ms(some, 0.95))} ms`,
    };
  const now = latency(lately);
  return make(
    "div",
    { class: "plots", "data-key": "plots" },
    rate("Commits", "commits"),
    rate("Rollbacks", "rollbacks"),
    card(
      "Latency",
      now ? `95th percentile ≈ ${Math.ceil(now.tail)} ms` : "",
      now ? figure(now.value) : "–",
      "ms until a commit is decided",
      (some) => latency(some) || (some.every((step) => !step.commits) && { value: 0, text: "no commit" }),
    ),
  );
}
