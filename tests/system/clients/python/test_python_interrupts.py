# SPDX-License-Identifier: Apache-2.0
"""Interrupts, cancels and forks at random points of every public call of txcoord and txcoord.aio.

interrupted_rounds.py has the scenarios and their checks.  --rounds counts the rounds of all kinds together (default:
300).  Each kind disturbs every call at least once.
"""
import os
import subprocess
import sys

import pytest

from cluster import Cluster
from paths import PYTHONPATH

pytestmark = [pytest.mark.slow, pytest.mark.hunt(minutes=5, rounds=3000)]

PROGRAM = os.path.join(os.path.dirname(__file__), "interrupted_rounds.py")
KINDS = ("signals", "forks", "greenlets", "tasks")


@pytest.fixture(scope="module")
def cluster():
    with Cluster(settings={"lease": "60s"}) as cluster:
        cluster.start_databases(rows=2, balance=1000000)
        cluster.postgres.psql("-c", "CREATE ROLE app LOGIN; GRANT SELECT, UPDATE ON acct TO app")
        cluster.mariadb.sql("CREATE USER app@localhost; GRANT SELECT, UPDATE ON bank.* TO app@localhost", database=None)
        cluster.allow_enlisting("app")
        cluster.start_daemons()
        yield cluster


@pytest.mark.timeout(0)  # The program limits the time of each round.
@pytest.mark.parametrize("kind", KINDS)
def test_disturbances_leave_no_hang_no_lock_and_no_false_answer(cluster, kind, rounds, seed):
    with open(cluster.path(f"{kind}.log"), "w", encoding="utf-8") as log:
        done = subprocess.run([sys.executable, PROGRAM, f"--kind={kind}", f"--seed={seed}",
                               f"--rounds={(rounds or 300) // len(KINDS)}",
                               f"--endpoint={cluster.endpoint}", f"--postgres={cluster.postgres.folder}",
                               f"--mariadb={cluster.mariadb.socket}"], env=dict(os.environ, PYTHONPATH=PYTHONPATH),
                              stderr=log, check=False)
    assert done.returncode == 0, f"--seed {seed}\n{cluster.tail(kind, 70)}"
