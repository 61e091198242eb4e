# SPDX-License-Identifier: Apache-2.0
"""What the matrices of faults share.

A cell of a matrix is one test: one fault under the bank's load, and the check.  Most faults can happen in several
variants, for example with another commit protocol or another kind of connection.  The simulator tries the combinations
of the protocols, so a run on real servers has each fault only once, in a variant that the seed chooses.
"""
import collections
import contextlib
import fnmatch
import functools
import os
import random
import subprocess

from bank import ACCOUNTS, BALANCE
from cluster import Cluster
from enlisted import bank_for

THREADS = 8
SMALL_LOG = "    segment_size = 1M\n    checkpoint_size = 256K"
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


def each_fault_once(metafunc, names, cells):
    """Gives a test one cell for each fault.  Call this in pytest_generate_tests.

    names: the test's parameters.  cells: pairs of a fault's name and a pytest.param.  The chosen cells keep their
    order, so that those of a variant can share a cluster.
    """
    variants = collections.defaultdict(list)
    for index, (fault, _) in enumerate(cells):
        variants[fault].append(index)

    seed = metafunc.config.getoption("seed")
    chosen = sorted(random.Random(f"{seed} {fault}").choice(indexes) for fault, indexes in variants.items())
    metafunc.parametrize(names, [cells[index][1] for index in chosen])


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
