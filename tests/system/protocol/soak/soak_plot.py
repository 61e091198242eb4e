# SPDX-License-Identifier: Apache-2.0
"""Draws a soak: its faults, and below them rate, latency, memory, descriptors, disk and marker rows."""
import collections

from matplotlib.figure import Figure
from matplotlib.ticker import ScalarFormatter

from history import COMMITTED, ROLLED_BACK

BINS = 360
KINDS = ("kill", "lost machine", "pause", "partition", "failover", "rolling restart", "key rotation", "backup", "burst")
LINES = {"txcoord_1": ("replica 1", "#08519c"), "txcoord_2": ("replica 2", "#4292c6"),
         "txcoord_3": ("replica 3", "#9ecae1"),
         "agent_a": ("agent a", "#d94801"), "agent_b": ("agent b", "#fdae6b"), "txgate": ("txgate", "#238b45"),
         "bank_pg": ("PostgreSQL", "#6a51a3"), "bank_my": ("MariaDB", "#c51b7d")}
MEASURES = (("memory", "memory\n(MiB)", 1 << 20), ("descriptors", "open\ndescriptors", 1),
            ("disk", "log and\nmarkers (MiB)", 1 << 20), ("markers", "marker\nrows", 1))


def draw_faults(axes, run, minute):
    for row, kind in enumerate(KINDS):
        bars = [(minute(event["time"]), (event["end"] - event["time"]) / 60) for event in run.events
                if event.get("kind") == kind]
        axes.broken_barh(bars, (row - 0.35, 0.7), color="#444444", linewidth=0.5)
    axes.set_yticks(range(len(KINDS)), KINDS)
    axes.set_ylim(len(KINDS) - 0.4, -0.6)


def draw_transfers(rate, latency, run, minute):
    start, end = run.settings["start"], run.samples[-1]["time"]
    width = max(2, (end - start) / BINS)
    bins = range(int((end - start) / width))
    took = {COMMITTED: collections.defaultdict(list), ROLLED_BACK: collections.defaultdict(list)}
    for transfers in run.transfers.values():
        for one in transfers:
            told = next((operation for operation in one.operations
                         if operation.code in took and operation.name != "read" and
                         (operation.source, operation.thread) == one.owner), None)
            if told:
                took[told.code][int((told.returned / 1e9 - start) / width)].append((told.returned - one.began) / 1e6)
    times = [minute(start + (number + 0.5) * width) for number in bins]
    for code, label, color in ((COMMITTED, "committed", "#08519c"), (ROLLED_BACK, "rolled back", "#d94801")):
        rate.plot(times, [len(took[code][number]) / width for number in bins], label=label, color=color, linewidth=0.9)
    rate.set(ylabel="transfers\na second", ylim=(0, None))
    commits = [sorted(took[COMMITTED][number]) or [float("nan")] for number in bins]
    for share, label, color in ((0.99, "99th percentile", "#9ecae1"), (0.5, "median", "#08519c")):
        latency.plot(times, [values[int(share * len(values))] for values in commits], label=label, color=color,
                     linewidth=0.9)
    latency.set(ylabel="begin to\ncommitted (ms)", yscale="log")
    latency.yaxis.set_major_formatter(ScalarFormatter())


def draw(run, violations, path):
    def minute(time):
        return (time - run.settings["start"]) / 60

    figure = Figure(figsize=(12, 12), layout="constrained")
    faults, rate, latency, *others = panels = figure.subplots(3 + len(MEASURES), sharex=True)
    draw_faults(faults, run, minute)
    draw_transfers(rate, latency, run, minute)
    for axes, (measure, title, unit) in zip(others, MEASURES):
        series = run.series(measure)
        for name, (label, color) in LINES.items():
            if name in series:
                axes.plot([minute(time) for time, _ in series[name]], [value / unit for _, value in series[name]],
                          label=label, color=color, linewidth=0.9)
        axes.set(ylabel=title, ylim=(0, axes.get_ylim()[1] * 1.1))
        if run.stretch():
            axes.axvspan(*map(minute, run.stretch()), color="#f0f0f0", zorder=0)
    for axes in panels:
        axes.spines[["top", "right"]].set_visible(False)
        axes.grid(axis="x", color="#dddddd", linewidth=0.5)
        if axes is not faults:
            axes.legend(loc="center left", bbox_to_anchor=(1, 0.5), frameon=False, fontsize="small")
    panels[-1].set(xlabel="minutes. Growth is judged in the grey stretch, in which no daemon is restarted.",
                   xlim=(0, minute(run.samples[-1]["time"])))
    committed = len(run.databases["ledgers"]["bank_pg"])
    count = sum("kind" in event for event in run.events)
    figure.suptitle(f"txcoord: {committed:,} transfers, {count} faults, {len(violations)} violations")
    figure.savefig(path, dpi=100)
