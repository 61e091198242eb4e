# SPDX-License-Identifier: Apache-2.0
"""What every benchmark does: alternating candidates, medians, rows; and the tables of the baseline."""
import glob
import json
import os
import re
import statistics
import subprocess
import sys
import time

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "lib"))
from cluster import Failure  # noqa: E402

ROWS, BALANCE = 10000, 1000000
# The agent's default is a sweep each second.  A short round would then often end before it has paid for its markers.
SWEEP_MS = 250
COLUMNS = {"kind": str, "clients": int, "seconds": float, "commits": int, "aborts": int, "tps": float, "p50": float,
           "p99": float,
           "max": float, "all_commits": int, "moved": int, "peak_kib": int}  # naive_2pc lacks the last three


def run_csv(arguments, environment):
    done = subprocess.run(arguments, capture_output=True, text=True, env=environment, check=False)
    if done.returncode:
        raise Failure(f"{' '.join(arguments)}: {done.stderr}")
    if done.stderr:
        print(done.stderr.splitlines()[0], file=sys.stderr)
    return {name: convert(text) for (name, convert), text in zip(COLUMNS.items(), done.stdout.strip().split(","))}


def agents(options):
    """The agents of PostgreSQL and MariaDB: one for both, as on one host, or one each."""
    return ("both",) if options.agents == "one" else ("pg", "my")


class Bench:
    def __init__(self, cluster, options):
        self.cluster = cluster
        self.options = options
        self.rows = []
        self.conninfo = self.socket = None  # the way of naive_2pc to the databases, if it is not the direct one

    def program(self, name):
        real = os.path.join(self.cluster.build, "tests/bench/.libs", name)
        return real if os.path.exists(real) else os.path.join(self.cluster.build, "tests/bench", name)

    def ours(self, kind, clients, rows=ROWS, pairs=1):
        return run_csv([self.program("transfers"), str(clients), str(self.options.seconds), self.cluster.endpoint, kind,
                        str(rows)], self.cluster.environment() | {"BENCH_PAIRS": str(pairs)})

    def naive(self, mode, clients, more=(), rows=ROWS):
        return run_csv([self.program("naive_2pc"), str(clients), str(self.options.seconds),
                        self.conninfo or self.cluster.postgres.conninfo(database="bench"),
                        self.socket or self.cluster.mariadb.socket, str(rows), mode, *more], self.cluster.environment())

    def floor(self, clients):
        """The same with a marker in each branch, and each decision made durable by another process: the least that a
        coordinator must do."""
        self.cluster.postgres.psql("-c", "TRUNCATE floor_marker", database="bench")
        self.cluster.mariadb.sql("TRUNCATE floor_marker", database="bench")
        endpoint = f"ipc://{self.cluster.path('logger.sock')}"
        with subprocess.Popen([self.program("decision_logger"), endpoint, self.cluster.path("decisions")]) as logger:
            try:
                return self.naive("par", clients, [endpoint, "marker"])
            finally:
                logger.terminate()

    def forced_writes(self):
        """Of the replica that leads."""
        group = self.cluster.group
        return group.status(group.leader()).get("log", {}).get("forced", 0)

    def alternate(self, name, clients, candidates, ours):
        """candidates: {label: function}; ours: the label that is set against the best of the others (none: no
        ratio)."""
        return self.alternate_several(clients, candidates, {ours: name})[0]

    def alternate_several(self, clients, candidates, ours):
        """The same; ours: {label: name of its row}, each of them against the best of those that are not in it."""
        results = {label: [] for label in candidates}
        forced = dict.fromkeys(ours, 0)
        for _ in range(self.options.rounds):
            for label, function in candidates.items():
                before = self.forced_writes()
                results[label].append(function())
                if label in ours:
                    forced[label] += self.forced_writes() - before
                time.sleep(1)  # what this one still flushes is not the next one's
        others = [median_tps(runs) for label, runs in results.items() if label not in ours]
        return [self.row(name, clients, results[label], forced[label], max(others, default=None))
                for label, name in ours.items()]

    def row(self, name, clients, runs, forced, baseline):
        tps, commits = median_tps(runs), sum(one["commits"] for one in runs)
        row = {"name": name, "clients": clients, "ours": round(tps, 1),
               "baseline": round(baseline, 1) if baseline else None,
               "ratio": round(tps / baseline, 3) if baseline else None,
               "p50_ms": round(statistics.median(one["p50"] for one in runs), 3),
               "p99_ms": round(statistics.median(one["p99"] for one in runs), 3),
               "aborts": sum(one["aborts"] for one in runs),
               "forced_writes_per_commit": round(forced / commits, 3) if commits else None,
               "range": [round(min(one["tps"] for one in runs), 1), round(max(one["tps"] for one in runs), 1)]}
        self.rows.append(row)
        baseline_text = f"{row['baseline']:9.1f}" if baseline else "        -"
        ratio_text = f"{row['ratio']:6.3f}" if baseline else "     -"
        print(f"{name:24} {clients:4} {row['ours']:9.1f} {baseline_text} {ratio_text} {row['p50_ms']:8.3f} "
              f"{row['p99_ms']:8.3f}  {row['forced_writes_per_commit']}", flush=True)
        return row


def median_tps(runs):
    return statistics.median(one["tps"] for one in runs)


def spread(figures, baseline):
    """Returns the median, the lowest and the highest ratio of the rounds."""
    ratios = [figure / other for figure, other in zip(figures, baseline)]
    return [round(ratio, 3) for ratio in (statistics.median(ratios), min(ratios), max(ratios))]


def filesystem(folder):
    return subprocess.check_output(["findmnt", "--noheadings", "--first-only", "--output", "FSTYPE", "--target",
                                    folder], text=True).strip()


def processor_seconds(pid):
    """Of a process with its threads."""
    return time.clock_gettime(~pid << 3 | 2)  # the clock that clock_getcpuclockid(3) returns


def postgres_seconds(postgres):
    """The processor time of the server and of all its processes, also of those that have ended."""
    ticks = 0
    for file in glob.glob("/proc/[0-9]*/stat"):
        try:
            with open(file, encoding="ascii", errors="replace") as stat:
                fields = stat.read().rpartition(")")[2].split()
        except OSError:
            continue
        if str(postgres.process.pid) in (file.split("/")[2], fields[1]):
            ticks += sum(map(int, fields[11:15]))
    return ticks / os.sysconf("SC_CLK_TCK")


def header(bench):
    cluster = bench.cluster
    if cluster.postgres:
        print("agents: " + ("one for both databases" if len(cluster.agents) == 1 else "one for each database"))
    print(f"file system: {filesystem(cluster.folder)}; cores: {os.cpu_count()}; rounds: {bench.options.rounds} of "
          f"{bench.options.seconds} s")
    if cluster.postgres:
        settings = " ".join(f"{name}={cluster.postgres.psql('-c', f'SHOW {name}', database='bench')}"
                            for name in ("fsync", "synchronous_commit"))
        flush = cluster.mariadb.sql("SELECT @@innodb_flush_log_at_trx_commit, @@log_bin", database=None).split()
        print(f"PostgreSQL: {settings}; MariaDB: innodb_flush_log_at_trx_commit={flush[0]} log_bin={flush[1]}")
    print(f"{'name':24} {'n':>4} {'ours':>9} {'baseline':>9} {'ratio':>6} {'p50 ms':>8} {'p99 ms':>8}  fsyncs/commit")


def bench_tables(cluster, database="bench"):
    """The accounts, and the floor's table of markers, in a database of their own on both sides."""
    marks = ("CREATE TABLE floor_marker (rm bigint, session bigint, n bigint, token bigint, mode char(1) NOT NULL, "
             "state varchar(9) NOT NULL, PRIMARY KEY (rm, session, n, token))")
    cluster.postgres.psql("-c", f"CREATE DATABASE {database}", database="postgres")
    cluster.postgres.install(database)
    cluster.postgres.psql("-c", f"CREATE TABLE acct (id integer PRIMARY KEY, bal bigint NOT NULL); "
                                f"INSERT INTO acct SELECT id, {BALANCE} FROM generate_series(0, {ROWS - 1}) AS id; "
                                f"GRANT SELECT, UPDATE ON acct TO txagent; {marks}", "-c", "VACUUM ANALYZE acct",
                          database=database)
    cluster.mariadb.sql(f"CREATE DATABASE {database}; USE {database}; CREATE TABLE acct (id int PRIMARY KEY, "
                        "bal bigint NOT NULL) ENGINE=InnoDB; INSERT INTO acct SELECT seq, "
                        f"{BALANCE} FROM seq_0_to_{ROWS - 1}; {marks} ENGINE=InnoDB", database=None)
    cluster.mariadb.install(database)


def own_accounts(cluster):
    """For clients with connections of their own."""
    cluster.postgres.psql("-c", "CREATE ROLE app LOGIN; GRANT SELECT, UPDATE ON acct TO app", database="bench")
    cluster.mariadb.sql("CREATE USER app@localhost; GRANT ALL ON bench.* TO app@localhost", database=None)
    cluster.allow_enlisting("app", "bench")
    cluster.variables |= {"BENCH_PG": cluster.postgres.conninfo("app", database="bench"),
                          "BENCH_MY": cluster.mariadb.socket, "BENCH_MY_USER": "app"}


def totals(cluster, database="bench"):
    """The sums of all balances in PostgreSQL and in MariaDB."""
    sql = "SELECT sum(bal) FROM acct"
    return int(cluster.postgres.psql("-c", sql, database=database)), int(cluster.mariadb.sql(sql, database=database))


def check_total(cluster):
    total = sum(totals(cluster))
    if total != 2 * ROWS * BALANCE:
        raise Failure(f"money is not conserved: {total}")
    if cluster.postgres.prepared() or cluster.mariadb.prepared():
        raise Failure("branches were left prepared")


def memory(process):
    """Resident memory now, and at its highest, in MiB."""
    with open(f"/proc/{process.pid}/status", encoding="ascii") as file:
        text = file.read()
    return [int(re.search(name + r":\s+(\d+)", text).group(1)) / 1024 for name in ("VmRSS", "VmHWM")]


def status(cluster):
    code, out, _ = cluster.txctl("--json", "status")
    return json.loads(out) if code in (0, 3) else {}
