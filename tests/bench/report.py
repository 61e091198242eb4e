# SPDX-License-Identifier: Apache-2.0
"""Writes measured figures into the page on performance, its plots, and README.md.

parts.py measures.  The text of the page is edited in the page itself.  A function of BLOCKS writes only the lines
between two comments there, and only if its part was measured, so all other figures keep their values and their date.
"""
import html
import json
import math
import os
import re
import statistics
import textwrap
from pathlib import Path

import interfaces
import jta
import parts
from cluster import Failure
from paths import TOP

PAGE = "doc/operations/performance.md"
BLOCK = re.compile(r"(<!-- by tests/bench/run report(?:: (\w+))? -->\n).*?(<!-- end -->\n)", re.DOTALL)

# "naive" stands for the faster mode of naive_2pc.
LOADS = {"plain": "Two plain commits (not atomic)",
         "naive": "Two-phase commit by hand (no recovery)",
         "enlisted": "txcoord, own connections",
         "enlisted/3": "txcoord, own connections, 3 replicas",
         "transfers/threads": "txcoord, statement by statement",
         "transfers/oneshot": "txcoord, one shot",
         "transfers/oneshot/3": "txcoord, one shot, 3 replicas",
         "transfers/batch": "txcoord, batches"}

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
    """The rows of one part.  The first one says when and how it was measured."""

    def __init__(self, rows):
        self.run, *self.rows = rows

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
    first, *others = (f"| {' | '.join([*cells, *[''] * (len(head) - len(cells))])} |" for cells in (head, *lines))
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


def ratio(figures):
    return "{:.2f} ({:.2f} to {:.2f})".format(*figures)


def stamp(figures):
    run = figures.run
    rounds = "" if run["part"] in ("kills", "overload") else f", in {run['n_rounds']} rounds of {run['seconds']:g} s"
    return f"*The part `{run['part']}`, measured on {run['date']} with {run['cores']} cores{rounds}.*"


# --- the blocks of the page -------------------------------------------------------------------------------------------


def case(row):
    """Returns the heading of a row of the order-entry load."""
    if row["binlog"]:
        return "Production"
    if row["round_trip_ms"]:
        return f"Round trip of {row['round_trip_ms']:g} ms"
    return "Minimal" if row["cross_percent"] == 10 else f"{min(row['cross_percent'], 88)} % span both"


def application(figures):
    def rates(label, way):
        return [label, *(f"{row['tps']:,.0f}" for row in figures.orders(way))]

    plain = figures.orders("plain")
    return [table(["How it commits", *map(case, plain)],
                  [rates("Plain commits a second", "plain"), rates("Plain commits a second, in lists", "plain_lists"),
                   rates("Plain commits a second, in Go", "plain_go"),
                   *([label, *map(per_cent, figures.shares(way))] for way, (label, _) in WAYS.items())])]


def kills(figures):
    killed = figures.row("kills/plain")
    return [wrap(f"The program was killed {killed['kills']} times in each way, while 88 % of its transactions spanned "
                 f"both databases. After plain commits, the databases disagreed on {killed['wrong']} customers and "
                 "items of the stock. With txcoord, all consistency conditions held.")]


def matrix(rows, key="ratio"):
    """Returns a table with a line for each interface.  key: "ratio_before" gives that of the other build."""
    def cell(name, feature):
        return " / ".join(f"{100 * row[key][0]:.0f}" for row in rows
                          if (row["interface"], row["feature"]) == (name, feature) and row[key])

    return table(["Interface", *interfaces.FEATURES],
                 ([interfaces.INTERFACES[name].label, *(cell(name, feature) for feature in interfaces.FEATURES)]
                  for name in dict.fromkeys(row["interface"] for row in rows)))


def each_interface(figures):
    width = statistics.median((high - low) / median for median, low, high in (row["ratio"] for row in figures.rows))
    return [matrix(figures.rows),
            f"In a typical cell, the best and the worst round differ by {100 * width:.0f} % of the median.",
            table(["Feature", "A transaction", "Small N", "Large N"],
                  ([name, feature.text, *(f"{size:,}" for size in feature.sizes)]
                   for name, feature in interfaces.FEATURES.items()), 2)]


def peers(figures):
    def line(row):
        us = row["processor_us"]
        return [row["name"].removeprefix("jta/"), str(row["clients"]), f"{row['tps']:,.0f}",
                ratio([row["ratio"], *row["ratio_range"]]), f"{row['p50']:.1f} ms", f"{row['p99']:.1f} ms",
                *(f"{us[name]:,.0f}" for name in ("JVM", "PostgreSQL", "MariaDB")),
                f"{us['txcoord'] + us['txagent']:,.0f}" if row["name"] == "jta/txcoord" else ""]

    return [table(["Manager", "Threads", "Orders/s", "Ratio to the faster peer", "Median time", "99th percentile",
                   "JVM", "PostgreSQL", "MariaDB", "Daemons"],
                  (line(row) for row in figures.rows if row.get("crossing") == 1))]


def some_global(figures):
    rows = {(row["name"], row["crossing"], row["clients"]): row for row in figures.rows if "crossing" in row}

    def cell(row):
        return ratio([row["ratio"], *row["ratio_range"]]) if row else ""

    return [table(["Orders that span both", "Threads", "Without a manager, orders/s", *jta.MANAGERS],
                  ([f"{100 * crossing:.0f} %", str(threads), f"{rows[name, crossing, threads]['tps']:,.0f}",
                    *(cell(rows.get((f"jta/{manager}", crossing, threads))) for manager in jta.MANAGERS)]
                   for name, crossing, threads in sorted(rows) if name == "jta/none"), 0)]


def killed_jvms(figures):
    def line(manager):
        row = figures.row(f"jta/{manager}/killed")
        return [manager, *(str(row[key]) for key in ("prepared_at_kill", "prepared", "half_done"))]

    return [table(["Manager", "Prepared branches after the kill", f"{jta.WATCHED_SECONDS} s later",
                   "Orders in only one database"], map(line, jta.MANAGERS))]


def overview(figures):
    counts = figures.counts("plain")

    def line(load):
        rates = [f"{rate(figures.row(load, n))} "
                 f"({100 * figures.row(load, n)['ours'] / figures.row('plain', n)['ours']:.0f} %)" for n in counts]
        return [LOADS[load], *times(figures.row(load, counts[0])), *rates]

    return [table(["How it commits", f"Median time, {counted(counts[0])}", "99th percentile",
                   *(f"Transfers/s, {counted(n)}" for n in counts)], map(line, LOADS))]


def processor_time(figures):
    n = parts.middle(figures.counts("plain"))
    return [table([f"One transfer, with {counted(n)}", *PROCESSOR_TIMES, "Log bytes"],
                  ([label, *microseconds(figures.row(load, n)), f"{figures.row(load, n)['log_bytes']:.0f}"]
                   for load, label in LOADS.items() if label.startswith("txcoord")))]


def hot_rows(figures):
    labels = {"hot/naive": LOADS["naive"], "hot/ordered": "txcoord, one shot, ordered",
              "transfers/hot": "txcoord, batches, ordered"}
    return [table([f"How {counted(figures.row('transfers/hot')['clients'])} commit", "Transfers/s", "Median time",
                   "99th percentile"],
                  ([label, rate(figures.row(name)), *times(figures.row(name))] for name, label in labels.items()))]


def distance(figures):
    loads = {"plain": "plain", "naive": "naive", "enlisted": "enlisted", "threads": "transfers/threads",
             "oneshot": "transfers/oneshot"}
    delays = figures.numbers("distance/")
    return [table(["Median time of a transfer", *(f"{delay} ms each way" for delay in delays)],
                  ([LOADS[load], *(times(figures.row(f"distance/{delay}/{name}"))[0] for delay in delays)]
                   for name, load in loads.items()))]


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

    return [table(["Readers", "Snapshots/s", "Mean time of a snapshot", "Share of time paused", "Mean pause",
                   "Longest pause", "Transfers/s (slowest to fastest round)"], map(line, parts.READERS))]


def databases(figures):
    def served(count):
        idle, busy = figures.row(f"idle/{count}"), figures.row(f"served/{count}")
        return [str(count), str(idle["connections"]), f"{idle['core_percent']:.1f} %", f"{idle['agent_mib']:.0f} MiB",
                rate(busy)]

    def changed(count):
        row = figures.row(f"databases/{count}")
        return [str(count), rate(row), *microseconds(row), f"{row['log_bytes']:.0f}", mebibytes(row)[1]]

    return [table(["Databases", "Connections when idle", "Share of a core when idle", "Memory when idle",
                   "Transfers/s"], map(served, figures.numbers("served/")), 0),
            wrap(f"One transaction can have {parts.BRANCHES_MAX} databases. Here it changes one row in each:"),
            table(["Databases", "Transactions/s", *PROCESSOR_TIMES, "Log bytes", "Agent's memory"],
                  map(changed, figures.numbers("databases/")), 0)]


def more_clients(figures):
    crowds = [(label, figures.row(f"clients/{kind}", n))
              for kind, label in (("oneshot", "One shot"), ("batch", "Batches"))
              for n in figures.counts(f"clients/{kind}")]
    return [table(["Load", "Clients", "Transfers/s", "Median time", "99th percentile", "Program's memory",
                   "Agent's memory", "Coordinator's memory"],
                  ([label, f"{row['clients']:,}", rate(row), *times(row), *mebibytes(row)] for label, row in crowds))]


def overload(figures):
    rows = figures.rows
    return [wrap(f"The time-out is {rows[0]['timeout_s']:g} s, and the sleep {rows[0]['sleep_s']:g} s."),
            table(["Limit", "Arrivals/s", "Times the capacity", "Commits/s", "Median time",
                   "Median time, one time-out after the load", "Agent's memory"],
                  ([row["name"].split("/")[1], f"{row['factor'] * row['capacity']:,.0f}", f"{row['factor']:g}",
                    rate(row), f"{row['p50_ms']:,.0f} ms", f"{row['later_ms']:,.0f} ms", f"{row['agent_mib']:.0f} MiB"]
                   for row in rows))]


def agent_ceiling(figures):
    n = figures.counts("plain")[-1]
    thread_us = figures.row("transfers/oneshot", n)["agent_thread_us"]
    return [wrap(f"With {counted(n)}, the agent's busiest thread takes {thread_us:,.0f} µs for a one-shot transfer. So "
                 f"with a core of its own, it would end at about {round(1e6 / thread_us, -2):,.0f} transfers a "
                 "second.")]


def leader_ceiling(figures):
    return [wrap(f"Without databases, and with {figures.row('leader/1')['clients']:,} transactions of one program in "
                 f"flight, it has decided {rate(figures.row('leader/1'))} a second alone, and "
                 f"{rate(figures.row('leader/3'))} with three replicas on the same cores.")]


def conditions(figures):
    facts = figures.row("machine")
    pg, my = facts["postgresql"], facts["mariadb"]
    return [bullets([
        f"**Machine**: one {'virtual ' if facts['virtual'] else ''}machine ({facts['processor']}), with a load average "
        f"of {figures.run['load_average']:.1f} before the run.",
        f"**Disk**: {facts['file_system']}; an fsync takes {facts['fsync_ms']:.2f} ms.",
        f"**Software**: {facts['txcoord']}, with commit markers. PostgreSQL {pg['server_version']} with "
        f"`fsync={pg['fsync']}` and `synchronous_commit={pg['synchronous_commit']}`. MariaDB {my['version']} with "
        f"`innodb_flush_log_at_trx_commit={my['innodb_flush_log_at_trx_commit']}` and `log_bin={my['log_bin']}`.",
        f"**Failures**: {sum(row.get('aborts', 0) for row in figures.rows):,} transfers were rolled back."])]


def readme_lines(figures):
    plain = figures.orders("plain")
    shown = [0, *(index for index, row in enumerate(plain) if row["cross_percent"] > 10)]
    return [wrap("The table gives the throughput of a shop in per cent of plain commits, which are not atomic, and the "
                 f"range of the rounds. Everything shares {figures.run['cores']} cores. In production, 10 % of the "
                 f"transactions span both databases, the coordinator has {plain[0]['replicas']} replicas, and MariaDB "
                 "has a binary log. The other load has one replica and no binary log."),
            table(["How the shop uses txcoord", *(case(plain[index]) for index in shown)],
                  ([WAYS[way][0], *(per_cent(figures.shares(way)[index]) for index in shown)] for way in OUR_WAYS))]


# --- the plots --------------------------------------------------------------------------------------------------------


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


# --- the files --------------------------------------------------------------------------------------------------------

# The name in a block's first comment, the block's part, and its function.  README.md has one block, without a name.
BLOCKS = {"application": ("application", application), "kills": ("kills", kills),
          "interfaces": ("interfaces", each_interface), "peers": ("peers", peers),
          "local_peers": ("local_peers", peers), "some_global": ("local_peers", some_global),
          "killed_jvms": ("local_peers", killed_jvms), "transfers": ("transfers", overview),
          "processor_time": ("transfers", processor_time), "agent": ("transfers", agent_ceiling),
          "conditions": ("transfers", conditions), "hot": ("hot", hot_rows), "snapshots": ("snapshots", snapshots),
          "distance": ("distance", distance), "databases": ("databases", databases),
          "clients": ("clients", more_clients), "overload": ("overload", overload),
          "leader": ("leader", leader_ceiling), None: ("application", readme_lines)}
PLOTS = {"doc/images/benchmarks.svg": ("application", plot), "doc/images/overload.svg": ("overload", overload_plot)}


def read_pages(output):
    """Takes the pages of an earlier run in this directory, or else those of the source tree."""
    pages = {name: Path(output if Path(output, name).exists() else TOP, name).read_text("utf-8")
             for name in (PAGE, "README.md")}
    found = [block[2] for text in pages.values() for block in BLOCK.finditer(text)]
    if wrong := [name or "README.md" for name in {*found, *BLOCKS} if found.count(name) != 1 or name not in BLOCKS]:
        raise Failure(f"the pages need each of BLOCKS in report.py once, but differ in: {', '.join(sorted(wrong))}")
    return pages


def write(part, rows, output):
    figures = Figures([row for row in rows if row["part"] == part])

    def renewed(block):
        its_part, function = BLOCKS[block[2]]
        if its_part != part:
            return block[0]
        paragraphs = [*function(figures), *([stamp(figures)] if block[2] else [])]
        return block[1] + "\n" + "\n\n".join(paragraphs) + "\n\n" + block[3]

    files = {name: BLOCK.sub(renewed, text) for name, text in read_pages(output).items()}
    files |= {name: function(figures) for name, (its_part, function) in PLOTS.items() if its_part == part}
    for name, content in files.items():
        Path(output, name).parent.mkdir(parents=True, exist_ok=True)
        Path(output, name).write_text(content, "utf-8")
    print(f"wrote the part {part} into {Path(output, PAGE)}", flush=True)


def report(options):
    """measures the figures of the page on performance and of README.md, and writes them there"""
    options.clients = options.clients or parts.CLIENTS
    output, path = options.output or TOP, Path(options.json or os.path.join(options.build, "report.json"))
    read_pages(output)  # A damaged page shows before a long measurement.
    rows = json.loads(path.read_text("utf-8")) if options.parts and path.exists() else []
    if options.parts == ["none"]:
        if not rows:
            raise Failure(f"{path} has no figures: name the parts to measure")
        for part in dict.fromkeys(row["part"] for row in rows):
            write(part, rows, output)
        return

    failed = []
    for part in parts.PARTS:
        if part not in (options.parts or parts.PARTS):
            continue
        try:
            rows = [row for row in rows if row["part"] != part] + parts.measure(part, options)
        except Failure as failure:
            print(f"the part {part} has failed: {failure}", flush=True)  # The other parts need not wait for its repair.
            failed.append(part)
            continue
        path.write_text(json.dumps(rows, indent=1), "utf-8")
        write(part, rows, output)
    if failed:
        raise Failure(f"some parts keep their former figures: run this again with --parts {','.join(failed)}")
