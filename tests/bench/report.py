"""The benchmark behind the documentation: one run writes doc/benchmarks.md, its plot, and the figures of README.md.

parts.py measures.  This file has the text, and needs nothing but the rows of the JSON file.
"""
import html
import json
import os
import re
import textwrap

import parts
from bench import ROWS
from cluster import Failure

TOP = os.path.dirname(os.path.dirname(os.path.dirname(os.path.abspath(__file__))))
README_BLOCK = re.compile(r"(<!-- by tests/bench/run report -->\n).*?(<!-- end -->\n)", re.DOTALL)

# Each load has a label, and an explanation for the page.  "naive" stands for the faster mode of naive_2pc.
LOADS = {
    "plain": ("Two plain commits (not atomic)", "`COMMIT` in one database, then in the other. A crash between them leaves half a transfer."),
    "naive": ("Two-phase commit by hand (no recovery)", "the program `naive_2pc` sends `PREPARE TRANSACTION` and `XA` itself, to both "
              "databases at once or in turn, whichever is faster. No decision is logged, so nobody can finish a transfer after a crash."),
    "enlisted": ("txcoord, own connections", "the program runs the SQL on its own connections, as an ORM does ([connections.md](connections.md))."),
    "enlisted/3": ("txcoord, own connections, 3 replicas", "the same with three replicas of the coordinator, on the same cores and disk."),
    "transfers/threads": ("txcoord, statement by statement", "the agent runs one statement after the other, and then the program commits."),
    "transfers/oneshot": ("txcoord, one shot", "one call has both statements and the commit ([oneshot.md](oneshot.md))."),
    "transfers/oneshot/3": ("txcoord, one shot, 3 replicas", "the same with three replicas of the coordinator."),
    "transfers/batch": ("txcoord, batches", "one-shot transfers that wait at the same time share one global transaction. **The plain commits "
                        "and `naive_2pc` do not batch.** A program that merges its transfers by hand gains in the same way."),
}

# The least ratios that the project aims at, by the number of clients.
AIMS = {
    "transfers/oneshot": ("One shot", "`naive_2pc`", {1: 0.62, 16: 0.85, 64: 1.0}),
    "transfers/oneshot/3": ("One shot, 3 replicas", "`naive_2pc`", {1: 0.52, 16: 0.72, 64: 0.9}),
    "transfers/batch": ("Batches", "`naive_2pc`, which does not batch", {1: 0.6, 16: 2, 64: 3}),
    "transfers/hot": ("Batches, all on one row", "`naive_2pc`, which does not batch", {16: 2}),
    "enlisted": ("Own connections", "the floor", {1: 0.85, 16: 0.9, 64: 0.9}),
    "distance/oneshot": (f"One shot, {parts.DELAY_MS} ms between hosts", "`naive_2pc` over the same links", {1: 2}),
}
AGENT_AIM_CLIENTS, AGENT_AIM_US = 16, 250
PAUSE_AIMS = {"10": 5, "hostile": 25}  # the highest percentage of the time in which commits pause, by the kind of readers


class Figures:
    """The rows of the JSON file."""

    def __init__(self, rows):
        self.rows = rows
        self.runs = [self.row(f"run/{part}") for part in parts.PARTS]
        self.date = " and ".join(sorted({run["date"] for run in self.runs}))
        facts = self.row("machine")
        self.machine = f"one {'virtual ' if facts['virtual'] else ''}machine with {facts['cores']} cores"

    def row(self, name, clients=None):
        """Without clients, the name must have only one row."""
        if name.endswith("naive"):
            modes = [row for row in self.rows if row["name"].startswith(f"{name}/") and clients in (None, row["clients"])]
            return max(modes, key=lambda row: row["ours"])
        (row,) = (row for row in self.rows if row["name"] == name and clients in (None, row.get("clients")))
        return row

    def counts(self, name):
        return sorted(row["clients"] for row in self.rows if row["name"] == name)


def counted(clients):
    return f"{clients:,} client{'s' if clients > 1 else ''}"


def wrap(text, indent=""):
    return textwrap.fill(text, 120, subsequent_indent=indent, break_long_words=False, break_on_hyphens=False)


def bullets(items):
    return "\n".join(wrap(f"- {item}", "  ") for item in items)


def table(head, lines, texts=1):
    """texts: the number of columns at the left that are not figures."""
    rule = "|" + "---|" * texts + "---:|" * (len(head) - texts)
    first, *others = (f"| {' | '.join(cells)} |" for cells in (head, *lines))
    return "\n".join([first, rule, *others])


def rate(row):
    return f"{row['ours']:,.0f}"


def times(row):
    return [f"{row['p50_ms']:.2f} ms", f"{row['p99_ms']:.2f} ms"]


def microseconds(row):
    return [f"{row[f'{role}_us']:,.0f} µs" for role in ("program", "agent", "coordinator")]


def mebibytes(row):
    return [f"{row[f'{role}_mib']:,.0f} MiB" for role in ("program", "agent", "coordinator")]


# --- the sections of the page --------------------------------------------------------------------------------------------


def overview(figures):
    counts = figures.counts("plain")

    def line(load):
        rates = [f"{rate(figures.row(load, n))} ({100 * figures.row(load, n)['ours'] / figures.row('plain', n)['ours']:.0f} %)" for n in counts]
        return [LOADS[load][0], *times(figures.row(load, counts[0])), *rates]

    return [wrap("What does an atomic commit cost? A **transfer** is one `UPDATE` in PostgreSQL and one in MariaDB. All figures were "
                 f"measured on {figures.date}, on {figures.machine}. Percentages compare with two plain commits."),
            table(["How it commits", f"Median time, {counted(counts[0])}", "99th percentile", *(f"Transfers/s, {counted(n)}" for n in counts)],
                  map(line, LOADS)),
            "![Transfers a second for each way to commit](images/benchmarks.svg)",
            bullets(f"**{label}**: {text}" for label, text in LOADS.values())]


def ratios(figures):
    counts = sorted({n for name in AIMS for n in figures.counts(name)})

    def cell(name, aims, n):
        if n not in figures.counts(name):
            return ""
        ratio = round(figures.row(name, n)["ratio"], 2)
        return f"{ratio:.2f}" + (f" ({'aim' if ratio >= aims[n] else '**missed**:'} {aims[n]:g})" if n in aims else "")

    return table(["Load", "Against", *map(counted, counts)],
                 ([label, against, *(cell(name, aims, n) for n in counts)] for name, (label, against, aims) in AIMS.items()), 2)


def aims(figures):
    floor = ", ".join(f"{rate(figures.row('floor', n))} with {counted(n)}" for n in figures.counts("floor"))
    return ["## Against two-phase commit by hand",
            "Each figure is txcoord's rate divided by that of the other program. The project's aims are in parentheses.",
            ratios(figures),
            wrap("The **floor** is the least that any coordinator of a program's own connections must do. It is `naive_2pc` with a marker "
                 "in each branch, and with one message to a process that writes the decision to disk. It neither deletes its markers nor "
                 f"recovers. Its transfers a second: {floor}.")]


def processor_time(figures):
    n = parts.middle(figures.counts("plain"))
    used = figures.row("transfers/oneshot", n)["agent_us"]
    aim = f" The aim for the agent is at most {AGENT_AIM_US} µs in one shot{'' if used <= AGENT_AIM_US else ', which was **missed**'}."
    return ["## Processor time",
            wrap(f"This is the time for one transfer with {counted(n)}, with the kernel's share and the sweep of the markers. The "
                 "coordinator's time is the sum of all replicas." + (aim if n == AGENT_AIM_CLIENTS else "")),
            table(["How it commits", "Program", "Agent", "Coordinator"],
                  ([label, *microseconds(figures.row(load, n))] for load, (label, _) in LOADS.items() if label.startswith("txcoord")))]


def hot_rows(figures):
    labels = {"hot/naive": LOADS["naive"][0], "hot/ordered": "txcoord, one shot, ordered", "transfers/hot": "txcoord, batches, ordered"}
    return ["## One hot row",
            wrap(f"Here {counted(figures.row('transfers/hot')['clients'])} change the same row in each database, so each transaction waits "
                 "for the commit of the one before. An ordered transaction takes its databases in turn, which avoids deadlocks between "
                 "them. A batch locks the rows once for all its members. `naive_2pc` does not batch."),
            table(["How it commits", "Transfers/s", "Median time", "99th percentile"],
                  ([label, rate(figures.row(name)), *times(figures.row(name))] for name, label in labels.items()))]


def distance(figures):
    loads = {"plain": "plain", "naive": "naive", "enlisted": "enlisted", "threads": "transfers/threads", "oneshot": "transfers/oneshot"}
    return ["## Between hosts",
            wrap("Here the program, the coordinator and each database count as separate hosts, and each database has its agent beside it. "
                 f"A relay delays every message between two hosts by {figures.row('distance/link')['one_way_ms']:.2f} ms, as measured. "
                 "With one client, the number of round trips decides."),
            table(["How it commits", "Transfers/s", "Median time", "99th percentile"],
                  ([LOADS[load][0], rate(figures.row(f"distance/{name}")), *times(figures.row(f"distance/{name}"))]
                   for name, load in loads.items()))]


def snapshots(figures):
    def line(readers):
        row = figures.row(f"snapshots/{readers}")
        total = {key: sum(one[key] for one in row["rounds"]) for key in ("elapsed_s", "snapshots", "pauses", "paused_ms")}
        waited_ms = sum(one["snapshots"] * one["snapshot_ms"] for one in row["rounds"])
        share, aim = round(total["paused_ms"] / total["elapsed_s"] / 10, 1), PAUSE_AIMS.get(readers)
        return [{"0": "none", "hostile": "hostile"}.get(readers, f"{readers} a second"),
                f"{total['snapshots'] / total['elapsed_s']:.1f}",
                f"{waited_ms / total['snapshots']:.1f} ms" if total["snapshots"] else "",
                f"{share:.1f} %" + (f" ({'aim' if share <= aim else '**missed**:'} {aim} %)" if aim else ""),
                f"{total['paused_ms'] / total['pauses']:.1f} ms" if total["pauses"] else "",
                f"{max(one['longest_pause_ms'] for one in row['rounds'])} ms" if total["pauses"] else "",
                f"{rate(row)} ({row['range'][0]:,.0f} to {row['range'][1]:,.0f})"]

    return ["## Snapshots",
            wrap("A snapshot of several databases needs a moment in which no commit runs, so the leader pauses commits for it. Here "
                 f"{counted(figures.row('snapshots/0')['clients'])} make one-shot transfers as fast as they can, while readers take snapshots "
                 "of both databases. The hostile reader stays silent in each pause, and asks for the next one at once. The leader counts "
                 f"the pauses in whole milliseconds. Their limit, `snapshot/pause`, is {parts.PAUSE_LIMIT_MS} ms. A pause lasts longer only if the "
                 "leader does not get the processor in time."),
            table(["Readers", "Snapshots/s", "Mean time of a snapshot", "Share of time paused", "Mean pause", "Longest pause",
                   "Transfers/s (slowest to fastest round)"], map(line, parts.READERS))]


def growth(figures):
    names = list(dict.fromkeys(row["name"] for row in figures.rows if row["name"].startswith("databases/")))
    few, many = figures.counts(names[0])[0], figures.counts(names[0])[-1]
    crowds = [(label, figures.row(f"clients/{kind}", n)) for kind, label in (("oneshot", "One shot"), ("batch", "Batches"))
              for n in figures.counts(f"clients/{kind}")]
    return ["## More databases",
            wrap("A one-shot transaction changes one row in each database. Half of the databases are in one PostgreSQL server, and half "
                 "in one MariaDB server. One agent serves all of them, also those that a load does not use. Processor time is for one "
                 f"transaction. It and the peak of memory are with {counted(many)}."),
            table(["Databases", f"Median time, {counted(few)}", f"Transactions/s, {counted(many)}", "Program's time", "Agent's time",
                   "Coordinator's time", "Agent's memory"],
                  ([name.partition("/")[2], times(figures.row(name, few))[0], rate(figures.row(name, many)),
                    *microseconds(figures.row(name, many)), mebibytes(figures.row(name, many))[1]] for name in names), 0),
            "## More clients",
            wrap("The clients are threads of one program. The agent has 64 connections to each database, and its `max_branches` is raised, "
                 "so that further branches wait for a connection. With the default, they are refused. PostgreSQL's "
                 "`max_prepared_transactions` is raised with it. Memory is the peak of the resident size. The coordinator's memory also grows with the outcomes that it keeps, by 32 bytes for each branch."),
            table(["Load", "Clients", "Transfers/s", "Median time", "99th percentile", "Program's memory", "Agent's memory",
                   "Coordinator's memory"],
                  ([label, f"{row['clients']:,}", rate(row), *times(row), *mebibytes(row)] for label, row in crowds))]


def ceilings(figures):
    n = figures.counts("plain")[-1]
    thread_us = figures.row("transfers/oneshot", n)["agent_thread_us"]
    return ["## The ceilings of one agent and one leader",
            wrap("The loads above share their cores with both databases. With more cores, one thread in each daemon becomes the limit."),
            bullets([f"**One agent** handles all messages and all branches of PostgreSQL on one thread. "
                     f"With {counted(n)}, its busiest thread "
                     f"takes {thread_us:,.0f} µs for a one-shot transfer. So with a core of its own, it ends at about "
                     f"{round(1e6 / thread_us, -2):,.0f} transfers a second. This is an estimate, not a measured rate.",
                     "**One leader** decides all transactions of its cluster on one thread, and never sees their SQL. Without databases, and "
                     f"with {figures.row('leader/1')['clients']:,} transactions of one program in flight, it has decided "
                     f"{rate(figures.row('leader/1'))} a second alone, and {rate(figures.row('leader/3'))} with three replicas on the same "
                     "cores. These transactions share messages and fsyncs. Many programs with one transaction each reach less."]),
            "An installation grows past these ceilings in this order:",
            "\n".join(wrap(f"{number}. {text}", "   ") for number, text in enumerate([
                "**Use batches** where the transactions allow it. A batch is one transaction for the agent, the leader and the databases.",
                "**Give each database its own agent**, on the database's host. A cluster can have 256 agents, and an agent 64 resource "
                "managers. A standby agent takes no load: only one agent serves a resource manager.",
                "**Move the SQL out of the agent**, if one database is too much for one agent. A program that enlists its own connections "
                "runs, prepares and commits its branches itself.",
                "**Run several clusters**, each with databases of its own, if the leader is the limit. More replicas do not help, because "
                "each one writes every decision. A transaction cannot span two clusters."], 1)),
            wrap("Long before the leader's ceiling, a high rate shortens the time for which the coordinator remembers outcomes. By default "
                 "it keeps an hour at 900 transfers a second. `keep` in `txcoord.cfg(5)` says how to keep more.")]


def conditions(figures):
    facts = figures.row("machine")
    pg, my = facts["postgresql"], facts["mariadb"]
    rounds = " or ".join(dict.fromkeys(f"{run['n_rounds']} of {run['seconds']:g} s" for run in figures.runs))
    return ["## Conditions", bullets([
        f"**Machine**: {figures.machine} ({facts['processor']}), load average {figures.runs[0]['load_average']:.1f} before the run. "
        "Clients, databases and daemons share it, so no message crosses a real network. No connection is encrypted.",
        f"**Disk**: {facts['file_system']}; an fsync takes {facts['fsync_ms']:.2f} ms.",
        f"**Software**: {facts['txcoord']}, with commit markers. PostgreSQL {pg['server_version']} with `fsync={pg['fsync']}` and "
        f"`synchronous_commit={pg['synchronous_commit']}`. MariaDB {my['version']} with "
        f"`innodb_flush_log_at_trx_commit={my['innodb_flush_log_at_trx_commit']}` and `log_bin={my['log_bin']}`.",
        f"**Agent**: one for all databases, except between hosts. It sweeps markers every {parts.SWEEP_MS} ms instead of every second, so "
        "that a short round pays for its own markers.",
        f"**Load**: C programs choose random rows among {ROWS:,}. Each client begins its next transfer when the last one has ended. "
        "No load checks the number of changed rows. txcoord's clients are threads, and those of `naive_2pc` are processes.",
        f"**Rounds**: {rounds} for each figure, each after a warm-up. The loads of a table take turns, and the figures are medians.",
        f"**Failures**: {sum(row.get('aborts', 0) for row in figures.rows):,} transfers were rolled back. After each load, the total of all "
        "accounts was unchanged, and the databases had booked exactly the amounts that txcoord had reported as committed."])]


def page(figures):
    sections = (overview, aims, processor_time, hot_rows, distance, snapshots, growth, ceilings, conditions)
    return "\n\n".join([
        "# Benchmarks",
        "<!-- tests/bench/report.py writes this page. Change the text there. -->",
        *(block for section in sections for block in section(figures)),
        "## Measure it on your machine",
        "Run this in the build directory of a source tree. It takes about ten minutes, and writes this page anew:",
        "    make bench\n    ../tests/bench/run report",
        wrap("The file `report.json` then has every round. `--parts hot` measures only one part again, and `--parts none` only writes the "
             "page. `tests/bench/run --list` names the other benchmarks: HTTP, encryption, the commit protocols, failover, a profile, and "
             "the log and the key-value store against etcd.")]) + "\n"


def readme_lines(figures):
    few, many = figures.counts("plain")[0], figures.counts("plain")[-1]
    own, oneshot, batch, plain = (lambda n, name=name: figures.row(name, n) for name in ("enlisted", "transfers/oneshot", "transfers/batch", "plain"))
    return bullets([f"**Time**: a transfer takes {times(own(few))[0]} on the program's own connections and {times(oneshot(few))[0]} in one "
                    f"shot. Two plain commits take {times(plain(few))[0]}. With {counted(many)}: {rate(own(many))}, {rate(oneshot(many))} and "
                    f"{rate(plain(many))} a second, and {rate(batch(many))} in batches (C clients and both databases on {figures.machine}, "
                    f"{figures.date}: [benchmarks](doc/benchmarks.md))."]) + "\n"


def plot(figures):
    """Returns an SVG with one panel of bars for each number of clients.  All panels have the same scale."""
    counts = figures.counts("plain")
    left, panel, bar, top, step = 300, 200, 140, 66, 28
    width, bottom = left + panel * len(counts), top + step * len(LOADS)
    scale = bar / max(figures.row(load, n)["range"][1] for load in LOADS for n in counts)

    def text(x, y, words, style=""):
        return f'<text x="{x:.1f}" y="{y}" {style}>{html.escape(words)}</text>'

    parts = [f'<rect width="{width}" height="{bottom + 34}" fill="#fff"/>',
             text(12, 24, "Transfers a second (more is better)", 'font-size="16" font-weight="bold"'),
             text(12, bottom + 22, f"Bars: medians. Lines: slowest to fastest round. Measured on {figures.machine}, {figures.date}.",
                  'fill="#59636e" font-size="12"')]
    parts += [text(left - 10, top + step * row + 18, label, 'text-anchor="end"') for row, (label, _) in enumerate(LOADS.values())]
    for column, clients in enumerate(counts):
        x = left + panel * column
        parts += [text(x, top - 8, counted(clients), 'font-weight="bold"'), f'<path d="M{x} {top}V{bottom}" stroke="#8c959f"/>']
        for row, (load, (label, _)) in enumerate(LOADS.items()):
            cell, y = figures.row(load, clients), top + step * row
            low, high = cell["range"]
            colour = "#4c8fd6" if label.startswith("txcoord") else "#b6bec7"
            parts += [f'<rect x="{x}" y="{y + 5}" width="{cell["ours"] * scale:.1f}" height="18" fill="{colour}"/>',
                      f'<path d="M{x + low * scale:.1f} {y + 14}H{x + high * scale:.1f}" stroke="#1f2328"/>',
                      text(x + high * scale + 6, y + 18, f"{cell['ours']:,.0f}")]
    return "\n".join([f'<svg xmlns="http://www.w3.org/2000/svg" width="{width}" height="{bottom + 34}" viewBox="0 0 {width} {bottom + 34}" '
                      'font-family="Helvetica, Arial, sans-serif" font-size="13" fill="#1f2328">', *parts, "</svg>\n"])


def write(figures, output):
    with open(os.path.join(TOP, "README.md"), encoding="utf-8") as file:
        readme, found = README_BLOCK.subn(lambda block: block.group(1) + readme_lines(figures) + block.group(2), file.read())
    if found != 1:
        raise Failure("README.md lacks the comments that enclose its figures: see README_BLOCK in report.py")
    os.makedirs(os.path.join(output, "doc", "images"), exist_ok=True)
    for name, content in {"README.md": readme, "doc/benchmarks.md": page(figures), "doc/images/benchmarks.svg": plot(figures)}.items():
        with open(os.path.join(output, name), "w", encoding="utf-8") as file:
            file.write(content)
        print(f"wrote {os.path.join(output, name)}")


def report(options):
    """all figures of doc/benchmarks.md; writes this page, its plot and the figures of README.md"""
    options.clients = options.clients or parts.CLIENTS
    path = options.json or os.path.join(options.build, "report.json")
    rows = []
    if options.parts and os.path.exists(path):
        with open(path, encoding="utf-8") as file:
            rows = json.load(file)
    for part in parts.PARTS:
        if part not in (options.parts or parts.PARTS):
            continue
        try:
            rows = [row for row in rows if row["part"] != part] + parts.measure(part, options)
        except Failure as failure:
            print(f"the part {part} has failed: {failure}", flush=True)  # The other parts need not wait for its repair.
            rows = [row for row in rows if row["part"] != part]
        with open(path, "w", encoding="utf-8") as file:
            json.dump(rows, file, indent=1)
    missing = [part for part in parts.PARTS if not any(row["part"] == part for row in rows)]
    if missing:
        raise Failure(f"no page was written, because {path} lacks some parts: run this again with --parts {','.join(missing)}")
    figures = Figures(rows)
    write(figures, options.output or TOP)
    print(ratios(figures))
