# SPDX-License-Identifier: Apache-2.0
"""The benchmark behind the documentation: one run writes two pages, their plots, and the README's figures.

parts.py measures.  This file has the text, and needs nothing but the rows of the JSON file.
"""
import html
import json
import math
import os
import re
import textwrap

import parts
from bench import ROWS
from cluster import Failure

TOP = os.path.dirname(os.path.dirname(os.path.dirname(os.path.abspath(__file__))))
BANNER = "<!-- tests/bench/report.py writes this page. Change the text there. -->"
README_BLOCK = re.compile(r"(<!-- by tests/bench/run report -->\n).*?(<!-- end -->\n)", re.DOTALL)

# Each load has a label, and an explanation for the page.  "naive" stands for the faster mode of naive_2pc.
LOADS = {
    "plain": ("Two plain commits (not atomic)",
              "`COMMIT` in one database, then in the other. A crash between them leaves half a transfer."),
    "naive": ("Two-phase commit by hand (no recovery)",
              "the program `naive_2pc` sends `PREPARE TRANSACTION` and `XA` itself, to both databases at once or in "
              "turn, whichever is faster. No decision is logged, so nobody can finish a transfer after a crash."),
    "enlisted": ("txcoord, own connections", "the program runs the SQL on its own connections, "
                 "as an ORM does ([connections.md](../guide/connections.md))."),
    "enlisted/3": ("txcoord, own connections, 3 replicas",
                   "the same with three replicas of the coordinator, on the same cores and disk."),
    "transfers/threads": ("txcoord, statement by statement",
                          "the agent runs one statement after the other, and then the program commits."),
    "transfers/oneshot": ("txcoord, one shot",
                          "one call has both statements and the commit ([oneshot.md](../guide/oneshot.md)). "
                          "It has the option `parallel`, and so have the batches."),
    "transfers/oneshot/3": ("txcoord, one shot, 3 replicas", "the same with three replicas of the coordinator."),
    "transfers/batch": ("txcoord, batches", "one-shot transfers that wait at the same time share one global "
                        "transaction. **The plain commits and `naive_2pc` do not batch.** A program that merges its "
                        "transfers by hand gains in the same way."),
}

# Each way is compared with plain commits that send their statements in the same way.
WAYS = {"by_hand": ("Two-phase commit by hand, without recovery", "plain"),
        "crossing": ("Own connections, txcoord only where two databases change", "plain"),
        "crossing_go": ("The same in Go, through txgate (against plain commits in Go)", "plain_go"),
        "enlisted": ("Own connections, txcoord for every transaction", "plain"),
        "lists": ("Agents run the SQL in lists (against plain SQL in lists)", "plain_lists"),
        "agents": ("Agents run the SQL statement by statement", "plain")}
OUR_WAYS = ("crossing", "crossing_go", "enlisted", "lists", "agents")
PROCESSOR_TIMES = ("Program's CPU time", "Agent's CPU time", "Coordinator's CPU time")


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
            modes = [row for row in self.rows if row["name"].startswith(f"{name}/") and
                     clients in (None, row["clients"])]
            return max(modes, key=lambda row: row["ours"])
        (row,) = (row for row in self.rows if row["name"] == name and clients in (None, row.get("clients")))
        return row

    def numbers(self, prefix):
        """Returns the numbers that follow this prefix in the names of rows."""
        return sorted({int(row["name"].split("/")[1]) for row in self.rows if row["name"].startswith(prefix)})

    def orders(self, way):
        """Returns the rows of the order-entry load, one for each case."""
        return [row for row in self.rows if row["name"] == f"orders/{way}"]

    def shares(self, way):
        """Returns the median, lowest and highest throughput of each case, in per cent of the way's baseline."""
        return [[100 * ratio for ratio in row["ratios"][WAYS[way][1]]] for row in self.orders(way)]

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


def per_cent(shares):
    return "{:.0f} % ({:.0f} to {:.0f})".format(*shares)


def times(row):
    return [f"{row['p50_ms']:.2f} ms", f"{row['p99_ms']:.2f} ms"]


def microseconds(row):
    return [f"{row[f'{role}_us']:,.0f} µs" for role in ("program", "agent", "coordinator")]


def mebibytes(row):
    return [f"{row[f'{role}_mib']:,.0f} MiB" for role in ("program", "agent", "coordinator")]


# --- the sections of the page -----------------------------------------------------------------------------------------


def application(figures):
    def case(row):
        if row["binlog"]:
            return "Production"
        if row["round_trip_ms"]:
            return f"Round trip of {row['round_trip_ms']:g} ms"
        return "Minimal" if row["cross_percent"] == 10 else f"{min(row['cross_percent'], 88)} % span both"

    def rates(label, way):
        return [label, *(f"{row['tps']:,.0f}" for row in figures.orders(way))]

    plain, killed = figures.orders("plain"), figures.row("kills/plain")
    return [wrap("This page shows what an atomic commit costs, first for a whole application and then for the smallest "
                 f"transaction. All figures were measured on {figures.date}, on {figures.machine}. The rounds are "
                 "short, so a difference of a fifth can be noise. [Sizing](sizing.md) says how the cost grows."),
            "## An application",
            wrap("The application is an order-entry load after the five transactions of TPC-C, with "
                 f"{counted(plain[0]['clients'])}. Half of its warehouses are in PostgreSQL and half in MariaDB, and "
                 "10 % of its transactions span both databases. These are not TPC results: the tables are smaller, and "
                 "the clients never pause."),
            "![The throughput of each way, in per cent of plain commits](../images/benchmarks.svg)",
            wrap("The table gives the throughput in per cent of plain commits, which are not atomic: the median of the "
                 "rounds, and their range. In the column **Production**, the coordinator has "
                 f"{plain[0]['replicas']} replicas, and MariaDB a binary log with `sync_binlog = 1`. **Minimal** has "
                 "one replica and no binary log. Each further column differs from that one in the condition that it "
                 "names."),
            table(["How it commits", *map(case, plain)],
                  [rates("Plain commits a second", "plain"), rates("Plain commits a second, in lists", "plain_lists"),
                   rates("Plain commits a second, in Go", "plain_go"),
                   *([label, *map(per_cent, figures.shares(way))] for way, (label, _) in WAYS.items())]),
            bullets(["**The cheapest way** is to keep your own connections, and to use txcoord [only for transactions "
                     "that span databases](../guide/connections.md#use-txcoord-only-where-a-transaction-spans-"
                     "databases).",
                     "**Through agents, use [lists](../guide/lists.md).** A new order has 45 statements on average, "
                     "and needs two lists. For plain commits, a list is a pipeline of libpq, or one request to MariaDB "
                     "with several statements.",
                     "Two-phase commit by hand prepares only the transactions that span both databases. It has no log, "
                     "so it cannot recover.",
                     "All processes share the cores, so txcoord's processor time is taken from the databases. With the "
                     "round trip between the program, the coordinator and each database, waiting counts for more.",
                     "The agents delete the markers of a round's last second during the next round, which favours "
                     "txcoord a little."]),
            wrap(f"To show what the cost buys, the program was killed {killed['kills']} times in each way, while 88 % "
                 f"of its transactions spanned both databases. After plain commits, the databases disagreed on "
                 f"{killed['wrong']} customers and items of the stock. With txcoord, all consistency conditions held. "
                 "`test_order_entry.py` also kills the agents, the leader and the databases.")]


def overview(figures):
    counts = figures.counts("plain")

    def line(load):
        rates = [f"{rate(figures.row(load, n))} "
                 f"({100 * figures.row(load, n)['ours'] / figures.row('plain', n)['ours']:.0f} %)" for n in counts]
        return [LOADS[load][0], *times(figures.row(load, counts[0])), *rates]

    return ["## The smallest transaction",
            wrap("A **transfer** is one `UPDATE` in PostgreSQL and one in MariaDB. The commit is most of its work. "
                 "Percentages compare with two plain commits."),
            table(["How it commits", f"Median time, {counted(counts[0])}", "99th percentile",
                   *(f"Transfers/s, {counted(n)}" for n in counts)],
                  map(line, LOADS)),
            bullets(f"**{label}**: {text}" for label, text in LOADS.values())]


def processor_time(figures):
    n = parts.middle(figures.counts("plain"))
    logged = figures.row("transfers/oneshot", n)["log_bytes"]
    return ["## For each transaction",
            wrap(f"**Measured** for one transfer with {counted(n)}. Processor time includes the kernel's share and the "
                 "sweep of the markers, but not the databases. The coordinator's time is the sum of all replicas. The "
                 "bytes are the entries in the log of one replica, without headers and padding."),
            table(["How it commits", *PROCESSOR_TIMES, "Log bytes"],
                  ([label, *microseconds(figures.row(load, n)), f"{figures.row(load, n)['log_bytes']:.0f}"]
                   for load, (label, _) in LOADS.items() if label.startswith("txcoord"))),
            "**Calculated** for 500 one-shot transfers a second:",
            bullets([f"The agent takes {figures.row('transfers/oneshot', n)['agent_us'] * 500 / 1e6:.2f} cores.",
                     f"Each replica logs {logged * 500 / 1000:.0f} kB a second. The log reuses its files, and takes at "
                     "most 1 GiB by default.",
                     "Each replica keeps an hour of outcomes in 115 MB of memory, with 32 bytes for each branch.",
                     "An agent needs one connection for each branch that it runs. If a transaction lasts 20 ms, these "
                     "are 10 in each database on average. Branches on a program's own connections need none. "
                     "Allow for the peak, also in `max_prepared_transactions`."])]


def hot_rows(figures):
    labels = {"hot/naive": LOADS["naive"][0], "hot/ordered": "txcoord, one shot, ordered",
              "transfers/hot": "txcoord, batches, ordered"}
    return ["## One hot row",
            wrap(f"Here {counted(figures.row('transfers/hot')['clients'])} change the same row in each database, "
                 "so each transaction waits for the commit of the one before. An ordered transaction takes its "
                 "databases in turn, which avoids deadlocks between them. A batch locks the rows once for all its "
                 "calls. `naive_2pc` does not batch."),
            table(["How it commits", "Transfers/s", "Median time", "99th percentile"],
                  ([label, rate(figures.row(name)), *times(figures.row(name))] for name, label in labels.items()))]


def distance(figures):
    loads = {"plain": "plain", "naive": "naive", "enlisted": "enlisted", "threads": "transfers/threads",
             "oneshot": "transfers/oneshot"}
    delays = figures.numbers("distance/")
    return ["## The network",
            wrap("**Measured** with one client. The program, the coordinator and each database count as "
                 "separate hosts, and each database has its agent beside it. A relay delays every message between two "
                 "hosts. The number of round trips decides here, and an agent saves most of them."),
            table(["Median time of a transfer", *(f"{delay} ms each way" for delay in delays)],
                  ([LOADS[load][0], *(times(figures.row(f"distance/{delay}/{name}"))[0] for delay in delays)]
                   for name, load in loads.items())),
            wrap("**Calculated**: replicas on further hosts add one round trip. A commit also waits for three fsyncs "
                 "in a row. A row stays locked for most of this time, so a transaction of 100 ms can change the same "
                 "row about 10 times a second.")]


def snapshots(figures):
    def line(readers):
        row = figures.row(f"snapshots/{readers}")
        total = {key: sum(one[key] for one in row["rounds"])
                 for key in ("elapsed_s", "snapshots", "pauses", "paused_ms")}
        waited_ms = sum(one["snapshots"] * one["snapshot_ms"] for one in row["rounds"])
        share = total["paused_ms"] / total["elapsed_s"] / 10
        return [{"0": "none", "hostile": "hostile"}.get(readers, f"{readers} a second"),
                f"{total['snapshots'] / total['elapsed_s']:.1f}",
                f"{waited_ms / total['snapshots']:.1f} ms" if total["snapshots"] else "",
                f"{share:.1f} %",
                f"{total['paused_ms'] / total['pauses']:.1f} ms" if total["pauses"] else "",
                f"{max(one['longest_pause_ms'] for one in row['rounds'])} ms" if total["pauses"] else "",
                f"{rate(row)} ({row['range'][0]:,.0f} to {row['range'][1]:,.0f})"]

    return ["## Snapshots",
            wrap("A snapshot of several databases needs a moment in which no commit runs, so the leader pauses commits "
                 f"for it. Here {counted(figures.row('snapshots/0')['clients'])} make one-shot transfers as fast as "
                 "they can, while readers take snapshots of both databases. The hostile reader stays silent in each "
                 "pause, and asks for the next one at once. The leader counts the pauses in whole milliseconds. "
                 f"Their limit, `snapshot/pause`, is {parts.PAUSE_LIMIT_MS} ms. A pause lasts longer only if the "
                 "leader does not get the processor in time."),
            table(["Readers", "Snapshots/s", "Mean time of a snapshot", "Share of time paused", "Mean pause",
                   "Longest pause", "Transfers/s (slowest to fastest round)"], map(line, parts.READERS))]


def growth(figures):
    def served(count):
        idle, busy = figures.row(f"idle/{count}"), figures.row(f"served/{count}")
        return [str(count), str(idle["connections"]), f"{idle['core_percent']:.1f} %", f"{idle['agent_mib']:.0f} MiB",
                rate(busy)]

    def changed(count):
        row = figures.row(f"databases/{count}")
        return [str(count), rate(row), *microseconds(row), f"{row['log_bytes']:.0f}", mebibytes(row)[1]]

    crowds = [(label, figures.row(f"clients/{kind}", n))
              for kind, label in (("oneshot", "One shot"), ("batch", "Batches"))
              for n in figures.counts(f"clients/{kind}")]
    return ["## For each database",
            wrap("**Measured** with one agent and its default times. Half of the databases are in one PostgreSQL "
                 "server, and half in one MariaDB server. The agent is first idle. Then "
                 f"{counted(parts.middle(figures.counts('plain')))} make one-shot transfers between two of them."),
            table(["Databases", "Connections when idle", "Share of a core when idle", "Memory when idle",
                   "Transfers/s"], map(served, figures.numbers("served/")), 0),
            wrap(f"One transaction can have {parts.BRANCHES_MAX} databases. Here it changes one row in each:"),
            table(["Databases", "Transactions/s", *PROCESSOR_TIMES, "Log bytes", "Agent's memory"],
                  map(changed, figures.numbers("databases/")), 0),
            "## More clients",
            wrap("**Measured.** The clients are threads of one program. The agent has 64 connections to each database, "
                 "and further branches wait for one. "
                 "Memory is the peak of the resident size in a run of seconds, so it lacks the hour of outcomes."),
            table(["Load", "Clients", "Transfers/s", "Median time", "99th percentile", "Program's memory",
                   "Agent's memory", "Coordinator's memory"],
                  ([label, f"{row['clients']:,}", rate(row), *times(row), *mebibytes(row)] for label, row in crowds))]


def overload(figures):
    rows = [row for row in figures.rows if row["name"].startswith("overload/")]
    return ["## Overload",
            wrap("**Measured.** One-shot transfers arrive at random times, whether the earlier ones have ended or not. "
                 f"Their time-out is {rows[0]['timeout_s']:g} s, and a commit counts only if it comes within this "
                 f"time. In the first rows, each transfer sleeps for {rows[0]['sleep_s']:g} s in PostgreSQL, so the "
                 "agent's 64 connections are the limit. In the others, the processor is. Each load lasts for three "
                 "time-outs, and then falls to half of the capacity."),
            "![Commits a second at 0.5 to 10 times the capacity](../images/overload.svg)",
            table(["Limit", "Arrivals/s", "Times the capacity", "Commits/s", "Median time",
                   "Median time, one time-out after the load", "Agent's memory"],
                  ([row["name"].split("/")[1], f"{row['factor'] * row['capacity']:,.0f}", f"{row['factor']:g}",
                    rate(row), f"{row['p50_ms']:,.0f} ms", f"{row['later_ms']:,.0f} ms", f"{row['agent_mib']:.0f} MiB"]
                   for row in rows)),
            wrap("The other calls fail with `EOVERLOAD` after [half of their time-out](../guide/waiting.md), or at "
                 "once with `ELIMIT` while their client has used up `max_transactions`. A refused call also takes "
                 "processor time, in the program and in the agent. So where the processor is the limit, overload "
                 "lowers the rate of commits.")]


def overload_plot(figures):
    """Returns an SVG with a line for each limit: the commits as a share of their peak, over a logarithmic axis."""
    def x(factor):
        return round(160 + 360 * math.log10(factor))

    def y(share):
        return round(210 - 170 * share)

    def line(limit, colour):
        rows = [row for row in figures.rows if row["name"] == f"overload/{limit}"]
        peak = max(row["ours"] for row in rows) or 1
        points = [(x(row["factor"]), y(row["ours"] / peak)) for row in rows]
        path = "L".join(f"{left} {top}" for left, top in points)
        return (f'<path d="M{path}" fill="none" stroke="{colour}" stroke-width="3"/>'
                f'<text x="530" y="{points[-1][1] + 4}" fill="{colour}">limit: {limit}</text>')

    return "\n".join([
        '<svg xmlns="http://www.w3.org/2000/svg" width="660" height="260" viewBox="0 0 660 260" '
        'font-family="Helvetica, Arial, sans-serif" font-size="13" fill="#1f2328">',
        '<rect width="660" height="260" fill="#fff"/>',
        '<text x="52" y="22" font-weight="bold" font-size="15">Commits a second, as a share of their peak</text>',
        *(f'<path d="M52 {y(n / 5)}H520" stroke="#d1d9e0"/><text x="22" y="{y(n / 5) + 4}">{n / 5:.1f}</text>'
          for n in range(6)),
        *(f'<text x="{x(factor)}" y="228" text-anchor="middle">{factor:g}</text>' for factor in parts.OVERLOADS),
        '<text x="286" y="250" text-anchor="middle">arrivals, in times the capacity</text>',
        line("connections", "#4c8fd6"), line("processor", "#cf222e"), "</svg>\n"])


def ceilings(figures):
    n = figures.counts("plain")[-1]
    thread_us = figures.row("transfers/oneshot", n)["agent_thread_us"]
    return ["## The ceilings of one agent and one leader",
            wrap("The loads above share their cores with both databases. With more cores, "
                 "one thread in each daemon becomes the limit."),
            bullets([f"**One agent** handles all messages and all branches of PostgreSQL on one thread. "
                     f"With {counted(n)}, its busiest thread "
                     f"takes {thread_us:,.0f} µs for a one-shot transfer. So with a core of its own, it ends at about "
                     f"{round(1e6 / thread_us, -2):,.0f} transfers a second. This rate is **calculated**.",
                     "**One leader** decides all transactions of its cluster on one thread, and never sees their SQL. "
                     f"Without databases, and with {figures.row('leader/1')['clients']:,} transactions of one program "
                     f"in flight, it has decided {rate(figures.row('leader/1'))} a second alone, "
                     f"and {rate(figures.row('leader/3'))} with three replicas on the same cores (**measured**). These "
                     "transactions share messages and fsyncs. Many programs with one transaction each reach less."]),
            "An installation grows past these ceilings in this order:",
            "\n".join(wrap(f"{number}. {text}", "   ") for number, text in enumerate([
                "**Use batches** where the transactions allow it. A batch is one transaction for the agent, "
                "the leader and the databases.",
                "**Give each database its own agent**, on the database's host. A cluster can have 256 agents, "
                "and an agent 255 resource managers. A standby agent takes no load: only one agent serves a resource "
                "manager.",
                "**Move the SQL out of the agent**, if one database is too much for one agent. "
                "A program that enlists its own connections runs, prepares and commits its branches itself.",
                "**Run several clusters**, each with databases of its own, if the leader is the limit. "
                "More replicas do not help, because each one writes every decision. A transaction cannot span two "
                "clusters."], 1)),
            wrap("Long before the leader's ceiling, a high rate shortens the time for which the coordinator remembers "
                 "outcomes. By default it keeps an hour at 900 transfers a second. `keep` in `txcoord.cfg(5)` says how "
                 "to keep more.")]


def conditions(figures):
    facts = figures.row("machine")
    pg, my = facts["postgresql"], facts["mariadb"]
    rounds = " or ".join(dict.fromkeys(f"{run['n_rounds']} of {run['seconds']:g} s" for run in figures.runs))
    return ["## Conditions", bullets([
        f"**Machine**: {figures.machine} ({facts['processor']}), load average {figures.runs[0]['load_average']:.1f} "
        "before the run. Clients, databases and daemons share it, so no message crosses a real network. "
        "No connection is encrypted.", f"**Disk**: {facts['file_system']}; an fsync takes {facts['fsync_ms']:.2f} ms.",
        f"**Software**: {facts['txcoord']}, with commit markers. PostgreSQL {pg['server_version']} with "
        f"`fsync={pg['fsync']}` and `synchronous_commit={pg['synchronous_commit']}`. MariaDB {my['version']} with "
        f"`innodb_flush_log_at_trx_commit={my['innodb_flush_log_at_trx_commit']}` and `log_bin={my['log_bin']}`.",
        "**Agent**: one for all databases, except between hosts. For transfers, it sweeps markers every "
        f"{parts.SWEEP_MS} ms instead of every second, so that a short round pays for its own markers.",
        f"**Transfers**: C programs choose random rows among {ROWS:,}. Each client begins its next transfer when the "
        "last one has ended. No load checks the number of changed rows. txcoord's clients are threads, "
        "and those of `naive_2pc` are processes.",
        f"**Rounds**: {rounds} for each figure, each after a warm-up. The loads of a table take turns, "
        "and the figures are medians.",
        f"**Failures**: {sum(row.get('aborts', 0) for row in figures.rows):,} transfers were rolled back. "
        "After each load, the total of all accounts was unchanged, and the databases had booked exactly the amounts "
        "that txcoord had reported as committed."])]


def page(figures):
    sections = (application, overview, hot_rows, snapshots, conditions)
    return "\n\n".join([
        "# Benchmarks",
        BANNER,
        *(block for section in sections for block in section(figures)),
        "## Measure it on your machine",
        "Run this in the build directory of a source tree. It takes about 30 minutes, and writes this page anew:",
        "    make bench\n    ../tests/bench/run report",
        wrap("The file `report.json` then has every round. `--parts hot` measures only one part again, "
             "and `--parts none` only writes the page. `tests/bench/run --list` names the other benchmarks: HTTP, Go, "
             "encryption, the commit protocols, failover, a profile, budgets of instructions, "
             "and the log and the key-value store "
             "against etcd.")]) + "\n"


def sizing_page(figures):
    return "\n\n".join([
        "# Sizing",
        BANNER,
        wrap("This page says what txcoord needs for your load, and how far one cluster carries. A **transfer** is one "
             f"`UPDATE` in each of two databases. The measurements are from {figures.machine} ({figures.date}). "
             "[Benchmarks](benchmarks.md) explains the ways to commit, and has the other conditions. The databases "
             "usually reach their limit first: plan with the share of their plain rate that this other page gives for "
             "your kind of load."),
        *(block for section in (processor_time, distance, growth, overload, ceilings)
          for block in section(figures))]) + "\n"


def readme_lines(figures):
    production = figures.orders("plain")[0]
    few = figures.counts("plain")[0]
    own, plain = (times(figures.row(name, few))[0] for name in ("enlisted/3", "plain"))
    return "\n\n".join([
        wrap("The table gives the throughput of a shop in per cent of plain commits, which are not atomic. 10 % of its "
             f"transactions span both databases. The coordinator has {production['replicas']} replicas and MariaDB a "
             f"binary log, and everything shares {figures.machine}."),
        table(["How the shop uses txcoord", "Throughput (range of the rounds)"],
              ([WAYS[way][0], per_cent(figures.shares(way)[0])] for way in OUR_WAYS)),
        wrap(f"A transfer of only two statements takes {own} on own connections, instead of {plain} with two plain "
             "commits (3 replicas, no binary log). [Benchmarks](doc/operations/benchmarks.md) has the conditions.")
    ]) + "\n"


def plot(figures):
    """Returns an SVG with a bar for each way to run the order-entry load, in the case of production."""
    bars = [("Plain commits (not atomic)", 100), *((WAYS[way][0], figures.shares(way)[0][0]) for way in OUR_WAYS)]
    width, height, left, top, step = 800, 252, 390, 44, 32

    def bar(row, label, share):
        length, y = 3.4 * min(share, 105), top + step * row
        return (f'<text x="{left - 10}" y="{y + 21}" text-anchor="end">{html.escape(label)}</text>'
                f'<rect x="{left}" y="{y + 6}" width="{length:.1f}" height="20" fill="#4c8fd6"/>'
                f'<text x="{left + length + 6:.0f}" y="{y + 21}">{share:.0f} %</text>')

    return "\n".join([
        f'<svg xmlns="http://www.w3.org/2000/svg" width="{width}" height="{height}" viewBox="0 0 {width} {height}" '
        'font-family="Helvetica, Arial, sans-serif" font-size="13" fill="#1f2328">',
        f'<rect width="{width}" height="{height}" fill="#fff"/>',
        f'<text x="{left}" y="28" font-weight="bold" font-size="15">Throughput, as production runs</text>',
        *(bar(row, *one) for row, one in enumerate(bars)),
        f'<path d="M{left} {top}v{step * len(bars)}" stroke="#8c959f"/>', "</svg>\n"])


def write(figures, output):
    with open(os.path.join(TOP, "README.md"), encoding="utf-8") as file:
        readme, found = README_BLOCK.subn(lambda block: block.group(1) + readme_lines(figures) + block.group(2),
                                          file.read())
    if found != 1:
        raise Failure("README.md lacks the comments that enclose its figures: see README_BLOCK in report.py")
    files = {"README.md": readme, "doc/operations/benchmarks.md": page(figures),
             "doc/operations/sizing.md": sizing_page(figures), "doc/images/benchmarks.svg": plot(figures),
             "doc/images/overload.svg": overload_plot(figures)}
    for name, content in files.items():
        os.makedirs(os.path.dirname(os.path.join(output, name)), exist_ok=True)
        with open(os.path.join(output, name), "w", encoding="utf-8") as file:
            file.write(content)
        print(f"wrote {os.path.join(output, name)}")


def report(options):
    """writes the pages on benchmarks and sizing, and the README's figures"""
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
        raise Failure(f"no page was written, because {path} lacks some parts: run this again with --parts "
                      f"{','.join(missing)}")
    write(Figures(rows), options.output or TOP)
