# SPDX-License-Identifier: Apache-2.0
"""What the matrices of faults share.

A cell of a matrix is one test: one fault under the bank's load, and the check.
"""
import collections
import contextlib
import fnmatch
import functools
import os
import subprocess

import pytest

from bank import ACCOUNTS, BALANCE
from cluster import Cluster
from enlisted import bank_for
from members import NotHit

THREADS = 8
SMALL_LOG = "    segment_size = 1M\n    checkpoint_size = 256K"
LONG = (pytest.mark.long, pytest.mark.matrices)
MORE_ROUNDS = 6  # of a cell, for faults that have found no prepared branch
MISSES = 2  # rounds of a cell that may miss their crash point, because the machine is busy
CELLS_PER_GROUP = 40  # of the long cells, so that the workers of xdist can share a variant
# Each check reads the whole ledgers, so a cluster is replaced when it has run this many transactions.
TRANSACTIONS_PER_CLUSTER = 10000


def matches(name, patterns):
    return any(fnmatch.fnmatchcase(name, pattern) for pattern in patterns)


def select(names, patterns):
    """Returns the names that match.  A pattern without a match is an error, so that a rename cannot empty a matrix."""
    for pattern in patterns:
        if not any(matches(name, [pattern]) for name in names):
            raise ValueError(f"nothing matches {pattern}")
    return [name for name in names if matches(name, patterns)]


def cases(variant, cells, short, group):
    """Returns pytest's parameters for the cells of one variant of a matrix.

    cells: the arguments of each cell, by its name.  short: patterns of the names that "contrib/check full" runs; the
    suite "matrices" has the others.  group: gives the xdist group for a name.
    """
    chosen = select(cells, short)

    def marks(index, name):
        if name in chosen:
            return [pytest.mark.xdist_group(group(name))]
        return [pytest.mark.xdist_group(f"{group(name)}_{index // CELLS_PER_GROUP}"), *LONG]

    return [pytest.param(variant, *arguments, id=f"{variant}-{name}".replace(" ", "_"), marks=marks(index, name))
            for index, (name, arguments) in enumerate(cells.items())]


def named_cases(names, short):
    """Does the same as cases, for a matrix without variants whose cells are only names."""
    chosen = select(names, short)
    return [pytest.param(name, id=name.replace(" ", "_"), marks=() if name in chosen else LONG) for name in names]


@functools.cache
def crash_points(victim):
    program = "txagent" if victim.startswith("agent") else "txcoord"
    command = [f"{os.environ['TXC_BUILD']}/src/{program}/{program}", "--list-crash-points"]
    # AGENT_KEYS leaves in one frame with DIRECTORY_REPLY, so its points would repeat those.
    return [point for point in subprocess.check_output(command, text=True).split() if "AGENT_KEYS" not in point]


def start_bank(cluster, mode="2pc", load="executed"):
    cluster.start_databases(rows=ACCOUNTS, balance=BALANCE)
    bank = bank_for(cluster, THREADS, mode, load)
    cluster.start_daemons()
    return bank


class Banks:
    """Keeps one cluster running for the cells of a variant.  After a failure, the next cell gets a new cluster."""

    def __init__(self, keep):
        self.keep = keep
        self.stack = contextlib.ExitStack()
        self.variant = self.bank = None

    def cluster(self, **options):
        """Returns a new cluster, which lives until close."""
        return self.stack.enter_context(Cluster(keep=self.keep, **options))

    @contextlib.contextmanager
    def use(self, variant, start):
        """Yields the bank of a variant.  start(banks, variant) makes it, if it is not running yet."""
        try:
            if variant != self.variant or len(self.bank.history.transactions) > TRANSACTIONS_PER_CLUSTER:
                self.close()
                self.bank, self.variant = start(self, variant), variant
            yield self.bank
        except BaseException:
            self.variant = None  # The cluster still runs, so that the report can show its logs.
            raise

    def close(self):
        self.variant = None
        self.stack.close()


def new_row():
    """Returns the figures of a cell, all of which begin at 0."""
    return collections.defaultdict(int)


def count_hit(bank, row):
    """Counts a fault, and the work that it has interrupted."""
    prepared = bank.prepared()
    row["hits"] += 1
    row["hits_with_prepared"] += prepared > 0
    row["prepared"] += prepared
    row["in_flight"] += bank.in_flight()


def conclude(bank, row, pause):
    """Ends the load, and checks the bank.  pause: the seconds from the fault until the cluster worked again."""
    bank.stop_load()
    row["pause_s"] = max(row["pause_s"], round(pause, 2))
    row["clean_s"] = max(row["clean_s"], round(bank.check(row), 2))


def repeat(bank, one_round, rounds, needs_prepared=True):
    """Calls one_round(row) until so many faults have found a prepared branch, and prints the figures."""
    row = new_row()
    while row["hits_with_prepared" if needs_prepared else "hits"] < rounds:
        if row["hits"] == rounds + MORE_ROUNDS:
            raise NotHit(f"only {row['hits_with_prepared']} of {row['hits']} faults have found a prepared branch")
        try:
            one_round(row)
        except NotHit:
            row["missed"] += 1
            if row["missed"] > MISSES:
                raise
            disarm(bank)
    print(dict(row))


def disarm(bank):
    """Restarts all daemons without crash points."""
    bank.stop_load(kill=True)
    for name, process in list(bank.cluster.processes.items()):
        process.kill()
        bank.cluster.restart(name)
    bank.cluster.wait_ready()
