"""The benchmark behind the documentation: one run writes doc/benchmarks.md, its plot, and the figures of README.md."""
import datetime
import html
import os
import platform
import re
import statistics
import subprocess
import textwrap
import time

from bench import ROWS, Bench, bench_tables, check_total, filesystem, own_accounts
from cluster import Failure
from groups import bank_cluster

TOP = os.path.dirname(os.path.dirname(os.path.dirname(os.path.abspath(__file__))))
CLIENTS, SECONDS, ROUNDS = (1, 16, 64), 1.5, 5
PAUSE = 0.3  # seconds between two loads, so that one does not pay for the writes of the other

# Each load has a label, and an explanation for the page.  The first one is the baseline.
LOADS = {
    "plain": ("Two plain commits (not atomic)", "`COMMIT` in one database, then in the other. A crash between them leaves half a transfer."),
    "by_hand": ("Two-phase commit by hand (no recovery)", "`PREPARE TRANSACTION` and `XA`, in both databases at once. "
                "No decision is logged, so nobody can finish a transfer after a crash."),
    "own": ("txcoord, own connections", "the program runs the SQL on its own connections, as an ORM does ([connections.md](connections.md))."),
    "own_three": ("txcoord, own connections, 3 replicas", "the same with three replicas of the coordinator, on the same cores and disk."),
    "agent": ("txcoord, SQL through the agent", "the agent runs one statement after the other."),
    "together": ("txcoord, both statements at once", "the agent runs both at the same time, each marked as the last one in its "
                 "database ([c.md](c.md#faster))."),
}
README_BLOCK = re.compile(r"(<!-- by tests/bench/run report -->\n).*?(<!-- end -->\n)", re.DOTALL)


def measure(one, three, options):
    """Returns {load: {clients: [result of each round]}}.  Each round has all loads, so a slow minute hits all of them."""
    loads = {"plain": lambda clients: one.naive("plain", clients), "by_hand": lambda clients: one.naive("par", clients),
             "own": lambda clients: one.ours("enlisted", clients), "own_three": lambda clients: three.ours("enlisted", clients),
             "agent": lambda clients: one.ours("threads", clients), "together": lambda clients: one.ours("together", clients)}
    runs = {load: {clients: [] for clients in options.clients} for load in LOADS}
    for number in range(1, options.rounds + 1):
        for clients in options.clients:
            for load in LOADS:
                runs[load][clients].append(loads[load](clients))
                time.sleep(min(PAUSE, options.seconds))
            print(f"round {number} of {options.rounds}, {counted(clients):10}:",
                  "  ".join(f"{load} {runs[load][clients][-1]['tps']:.0f}/s" for load in LOADS), flush=True)
    return runs


def summarize(rounds):
    rates = [one["tps"] for one in rounds]
    if not min(rates):
        raise Failure(f"the load '{rounds[0]['kind']}' has committed nothing in one round")
    return {"tps": statistics.median(rates), "low": min(rates), "high": max(rates), "aborts": sum(one["aborts"] for one in rounds),
            "p50": statistics.median(one["p50"] for one in rounds), "p99": statistics.median(one["p99"] for one in rounds)}


def fsync_ms(path):
    """Returns the median time of a small write with its fsync, on which every figure depends."""
    times = []
    with open(path, "wb", buffering=0) as file:
        for _ in range(51):
            began = time.perf_counter()
            os.pwrite(file.fileno(), b"x" * 4096, 0)
            os.fdatasync(file.fileno())
            times.append(time.perf_counter() - began)
    return 1000 * statistics.median(times)


def conditions(cluster, options, load_average):
    with open("/proc/cpuinfo", encoding="utf-8") as file:
        cpuinfo = file.read()
    model = re.search(r"^model name\s*: (.*)", cpuinfo, re.MULTILINE)
    pg = {name: cluster.postgres.psql("-c", f"SHOW {name}", database="bench").split()[0]
          for name in ("server_version", "fsync", "synchronous_commit")}
    version, flush, binlog = cluster.mariadb.sql("SELECT @@version, @@innodb_flush_log_at_trx_commit, @@log_bin", database=None).split()
    ours = subprocess.check_output([cluster.program("txcoord"), "--version"], text=True, env=cluster.environment()).splitlines()[0]
    machine = f"one {'virtual ' if ' hypervisor' in cpuinfo else ''}machine with {len(os.sched_getaffinity(0))} cores"
    return {"date": datetime.date.today().isoformat(), "machine": machine, "list": [
        f"**Machine**: {machine} ({model.group(1) if model else platform.machine()}), load average {load_average:.1f} before the run. "
        "Clients, databases and daemons share it, so no message crosses a network.",
        f"**Disk**: {filesystem(cluster.folder)}; an fsync takes {fsync_ms(cluster.path('fsync')):.2f} ms.",
        f"**Software**: {ours}, with commit markers. PostgreSQL {pg['server_version']} with `fsync={pg['fsync']}` and "
        f"`synchronous_commit={pg['synchronous_commit']}`. MariaDB {version.split('-')[0]} with "
        f"`innodb_flush_log_at_trx_commit={flush}` and `log_bin={binlog}`.",
        f"**Load**: C programs choose random rows among {ROWS:,}. Each client begins its next transfer when the last one has ended.",
        f"**Rounds**: {options.rounds} of {options.seconds:g} s for each figure. The loads take turns, and the figures are medians."]}


def counted(clients):
    return f"{clients} client{'s' if clients > 1 else ''}"


def wrap(text, indent=""):
    return textwrap.fill(text, 120, subsequent_indent=indent, break_long_words=False, break_on_hyphens=False)


def bullets(items):
    return "\n".join(wrap(f"- {item}", "  ") for item in items)


def page(figures, facts):
    counts = list(figures["plain"])
    few = counts[0]
    table = [f"| How it commits | Median time, {counted(few)} | 99th percentile | " + " | ".join(f"Transfers/s, {counted(n)}" for n in counts) + " |",
             "|---|" + "---:|" * (2 + len(counts))]
    for load, (label, _) in LOADS.items():
        row = figures[load]
        rates = [f"{row[n]['tps']:,.0f} ({100 * row[n]['tps'] / figures['plain'][n]['tps']:.0f} %)" for n in counts]
        table.append(f"| {label} | {row[few]['p50']:.2f} ms | {row[few]['p99']:.2f} ms | {' | '.join(rates)} |")
    aborts = sum(cell["aborts"] for row in figures.values() for cell in row.values())
    return "\n\n".join([
        "# Benchmarks",
        "<!-- tests/bench/report.py writes this page. Change the text there. -->",
        wrap("What does an atomic commit cost? A **transfer** is one `UPDATE` in PostgreSQL and one in MariaDB. All figures are from "
             f"one run on {facts['date']}. Percentages compare with two plain commits."),
        "\n".join(table),
        "![Transfers a second for each way to commit](images/benchmarks.svg)",
        bullets(f"**{label}**: {text}" for label, text in LOADS.values()),
        "## Conditions",
        bullets([*facts["list"], f"**Failures**: {aborts:,} transfers were rolled back. The total of all accounts was unchanged at the end."]),
        "## Measure it on your machine",
        "Run this in the build directory of a source tree. It takes less than five minutes, and writes this page anew:",
        "    make bench\n    ../tests/bench/run report",
        wrap("`tests/bench/run --list` names the other benchmarks: HTTP, encryption, the commit protocols, failover, and the log and "
             "the key-value store against etcd.")]) + "\n"


def readme_lines(figures, facts):
    few, many = min(figures["own"]), max(figures["own"])
    own, plain = figures["own"], figures["plain"]
    return bullets([f"**Time**: a transfer on the program's own connections takes {own[few]['p50']:.2f} ms, and two plain commits take "
                    f"{plain[few]['p50']:.2f} ms. With {counted(many)}: {own[many]['tps']:,.0f} and {plain[many]['tps']:,.0f} a second "
                    f"(C clients and both databases on {facts['machine']}, {facts['date']}: [benchmarks](doc/benchmarks.md))."]) + "\n"


def plot(figures, facts):
    """Returns an SVG with one panel of bars for each number of clients.  All panels have the same scale."""
    counts = list(figures["plain"])
    left, panel, bar, top, step = 300, 200, 140, 66, 28
    width, bottom = left + panel * len(counts), top + step * len(LOADS)
    scale = bar / max(cell["high"] for row in figures.values() for cell in row.values())

    def text(x, y, words, style=""):
        return f'<text x="{x:.1f}" y="{y}" {style}>{html.escape(words)}</text>'

    parts = [f'<rect width="{width}" height="{bottom + 34}" fill="#fff"/>',
             text(12, 24, "Transfers a second (more is better)", 'font-size="16" font-weight="bold"'),
             text(12, bottom + 22, f"Bars: medians. Lines: slowest to fastest round. Measured on {facts['machine']}, {facts['date']}.",
                  'fill="#59636e" font-size="12"')]
    parts += [text(left - 10, top + step * row + 18, label, 'text-anchor="end"') for row, (label, _) in enumerate(LOADS.values())]
    for column, clients in enumerate(counts):
        x = left + panel * column
        parts += [text(x, top - 8, counted(clients), 'font-weight="bold"'), f'<path d="M{x} {top}V{bottom}" stroke="#8c959f"/>']
        for row, (load, (label, _)) in enumerate(LOADS.items()):
            cell, y = figures[load][clients], top + step * row
            colour = "#4c8fd6" if label.startswith("txcoord") else "#b6bec7"
            parts += [f'<rect x="{x}" y="{y + 5}" width="{cell["tps"] * scale:.1f}" height="18" fill="{colour}"/>',
                      f'<path d="M{x + cell["low"] * scale:.1f} {y + 14}H{x + cell["high"] * scale:.1f}" stroke="#1f2328"/>',
                      text(x + cell["high"] * scale + 6, y + 18, f"{cell['tps']:,.0f}")]
    return "\n".join([f'<svg xmlns="http://www.w3.org/2000/svg" width="{width}" height="{bottom + 34}" viewBox="0 0 {width} {bottom + 34}" '
                      'font-family="Helvetica, Arial, sans-serif" font-size="13" fill="#1f2328">', *parts, "</svg>\n"])


def write(figures, facts, output):
    with open(os.path.join(TOP, "README.md"), encoding="utf-8") as file:
        readme, found = README_BLOCK.subn(lambda block: block.group(1) + readme_lines(figures, facts) + block.group(2), file.read())
    if found != 1:
        raise Failure("README.md lacks the comments that enclose its figures: see README_BLOCK in report.py")
    os.makedirs(os.path.join(output, "doc", "images"), exist_ok=True)
    for name, content in {"README.md": readme, "doc/benchmarks.md": page(figures, facts), "doc/images/benchmarks.svg": plot(figures, facts)}.items():
        with open(os.path.join(output, name), "w", encoding="utf-8") as file:
            file.write(content)
        print(f"wrote {os.path.join(output, name)}")


def report(options):
    """txcoord against two plain commits; writes doc/benchmarks.md, its plot and the figures of README.md"""
    options.clients = sorted(options.clients or CLIENTS)
    load_average = os.getloadavg()[0]
    with bank_cluster(options, 1) as one, bank_cluster(options, 3) as three:
        for cluster in (one, three):
            cluster.start_databases(rows=10)
            bench_tables(cluster)
            own_accounts(cluster)
            cluster.start_daemons()
        facts = conditions(one, options, load_average)
        runs = measure(Bench(one, options), Bench(three, options), options)
        check_total(one)
        check_total(three)
    figures = {load: {clients: summarize(rounds) for clients, rounds in row.items()} for load, row in runs.items()}
    write(figures, facts, options.output or TOP)
    return [{"name": load, "clients": clients, **cell} for load, row in figures.items() for clients, cell in row.items()]
