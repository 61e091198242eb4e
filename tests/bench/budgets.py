# SPDX-License-Identifier: Apache-2.0
"""The costs of a transfer, compared with the figures in budgets.json.

Callgrind counts the instructions and system calls of each process, with its libraries.  The stored figures are those of
Debian 12 on x86-64, with the build of contrib/check.  `run budgets --json tests/bench/budgets.json` renews them.

The figures leave out what an idle daemon does in the same time, such as heartbeats and scans.  Otherwise they would
depend on the speed of the machine, because on a slow one fewer transfers share that work.
"""
import json
import re
import shutil
import subprocess
import time
from pathlib import Path

import idle
from bench import Bench, run_csv
from cluster import Cluster, Failure, poll
from costs import start

STORED = Path(__file__).with_name("budgets.json")
KINDS = ("threads", "oneshot", "enlisted", "threads:3pc")
IDLE_SECONDS = 10
DAEMONS = {"agent": "agent_both", "leader": "txcoord"}
# By so much may a figure exceed its budget.  The system calls depend on the order in which threads wake up.
TOLERANCE = {"instructions": 0.05, "system_calls": 0.2, "requests": 0.1}
# Some periodic work occurs only under load, such as questions for lock waits.  A slower run adds a little of it to each
# transfer.
SLACK = {"instructions": 10000, "system_calls": 5, "requests": 0}


def callgrind(output):
    return ["valgrind", "--quiet", "--tool=callgrind", "--collect-systime=yes", "--compress-strings=no",
            f"--callgrind-out-file={output}"]


class Counted(Cluster):
    """A cluster whose daemons run under Callgrind."""

    def __init__(self, **settings):
        super().__init__(**settings)
        self.dumped = {}  # daemon -> time of its last dump
        self.idle_rates = {}  # daemon -> unit -> count in a second

    def start_daemon(self, name, arguments, program, prefix=()):
        super().start_daemon(name, arguments, program, [*prefix, *callgrind(self.path(f"{name}.counts"))])
        self.dumped[name] = time.monotonic()

    def _dump(self, name, path):
        """Moves all that was counted for a daemon since its last dump into a file.  Returns the seconds since then."""
        subprocess.run(["vgdb", f"--pid={self.processes[name].pid}", "dump"], check=True, capture_output=True)
        before, self.dumped[name] = self.dumped[name], time.monotonic()
        (written,) = Path(self.folder).glob(f"{name}.counts.*")
        shutil.move(written, path)
        return self.dumped[name] - before

    def measure_idle_rates(self, seconds):
        path = Path(self.folder, "idle")
        for name in DAEMONS.values():
            self._dump(name, path)
        time.sleep(seconds)
        for name in DAEMONS.values():
            elapsed = self._dump(name, path)
            self.idle_rates[name] = {unit: total / elapsed for unit, total in totals(path).items()}

    def collect(self, name, path):
        """Returns a daemon's totals since its last dump, less those of an idle daemon.  The profile goes to `path`."""
        elapsed = self._dump(name, path)
        return {unit: total - self.idle_rates[name][unit] * elapsed for unit, total in totals(path).items()}


def totals(path):
    """Reading a clock is a system call only under Valgrind, so those calls are left out."""
    text = path.read_text()
    instructions, system_calls = map(int, re.search(r"^totals: (\d+) (\d+)", text, re.MULTILINE).groups())
    for block in re.findall(r"^fn=(?:clock_gettime|_*gettimeofday|time\b).*\n((?:.+\n)+)", text, re.MULTILINE):
        system_calls -= sum(map(int, re.findall(r"^[-+*\d]+ \d+ (\d+)", block, re.MULTILINE)))
    return {"instructions": instructions, "system_calls": system_calls}


def count(cluster, options, kind, seconds):
    """Runs transfers with one client.  Returns their number, and the totals of each process."""
    files = {role: Path(options.output or cluster.folder, f"{kind}.{role}") for role in ("library", *DAEMONS)}
    result = run_csv([*callgrind(files["library"]), Bench(cluster, options).program("transfers"), "1", str(seconds),
                      cluster.endpoint, kind], cluster.environment())
    poll(lambda: cluster.postgres.psql("-c", "SELECT count(*) FROM txcoord.branch", database="bench") == "0", 60,
         "the markers are swept")
    counts = {role: cluster.collect(name, files[role]) for role, name in DAEMONS.items()}
    return result["all_commits"], {"library": totals(files["library"]), **counts}


def transfers(cluster, options, kind):
    """The difference between a long and a short run leaves out the start and the end of the program."""
    count(cluster, options, kind, 0.01)  # The agent connects, and prepares its statements.
    (few, short), (many, long) = (count(cluster, options, kind, seconds) for seconds in (0.01, options.seconds))
    return [{"name": f"{kind}/{role}",
             **{unit: round((long[role][unit] - short[role][unit]) / (many - few)) for unit in long[role]}}
            for role in long]


def measure(options):
    settings = {"build": options.build, "agents": ("both",), "settings": {"database": "bench", **idle.DEFAULT_TIMES}}
    with Cluster(**settings) as cluster:
        start(cluster)
        rows = [{"name": f"idle/{name}", "requests": round(rate, 1)}
                for name, rate in idle.requests(cluster, 2).items()]
    with Counted(**settings) as cluster:
        start(cluster)
        cluster.measure_idle_rates(IDLE_SECONDS)
        return rows + [row for kind in options.kinds or KINDS for row in transfers(cluster, options, kind)]


def excesses(rows, stored):
    """Prints each figure beside its budget, and returns the names of those that exceed it."""
    found, by_name = [], {row["name"]: row for row in stored}
    for row in rows:
        for unit in sorted(row.keys() & TOLERANCE):
            budget = by_name.get(row["name"], {}).get(unit, 0)
            print(f"{row['name']:26} {unit:13} {row[unit]:9,} (budget: {budget:,})")
            if row[unit] > budget * (1 + TOLERANCE[unit]) + SLACK[unit]:
                found.append(f"{unit} of {row['name']}")
    return found


def budgets(options):
    """instructions and system calls of one transfer, and an idle agent's requests a second, against stored figures"""
    if not shutil.which("valgrind"):
        raise Failure("valgrind is not installed: apt-get install valgrind")
    rows = measure(options)
    exceeded = excesses(rows, json.loads(STORED.read_text()))
    renews = options.json and Path(options.json).resolve() == STORED.resolve()
    if exceeded and not renews:
        raise Failure(f"over budget: {', '.join(exceeded)}. --output DIR keeps the profiles for callgrind_annotate")
    return rows
