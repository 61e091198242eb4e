# SPDX-License-Identifier: Apache-2.0
"""The package for Node.js.  The cases themselves are the files *.cases.ts of this directory."""
import subprocess

import pytest

import examples
import nodejs
from cases import slow_except
from cluster import balances, poll
from ecosystem import call
from programs import from_conda, run_tests

pytestmark = pytest.mark.damages

CASES = sorted(path.name for path in nodejs.TESTS.glob("*.cases.ts"))
SLOW = "gateways", "orms", "entities", "prisma", "mikroorm"
IN_THE_GATE = [case for case in CASES if case.removesuffix(".cases.ts") not in SLOW]


@pytest.mark.parametrize("cases", slow_except(CASES, *IN_THE_GATE))
def test_the_cases(cluster, project, cases, seed, rounds):
    """The process must also end by itself, which shows that the package leaves no timer and no socket behind."""
    done = subprocess.run(["node", "--test-reporter=spec", cases], cwd=project, timeout=240, check=False,
                          env=cluster.environment() | {"SEED": str(seed), "ROUNDS": str(rounds or "")})
    assert done.returncode == 0
    poll(lambda: cluster.postgres.prepared() + cluster.mariadb.prepared() == 0, 30, "nothing is prepared")


def test_the_first_program_of_the_guide_moves_money(cluster, project):
    (project / "transfer.js").write_text(examples.blocks("doc/guide/node.md", "js")[0])
    pg, my = balances(cluster)
    call("node", "transfer.js", cwd=project, **cluster.gate.environment(),
         PG_URL=f"postgres://app@127.0.0.1:{cluster.variables['PG_PORT']}/bank",
         MYSQL_URL=f"mysql://app@127.0.0.1:{cluster.variables['MY_PORT']}/bank")
    assert balances(cluster) == (pg - 5, my + 5)


@pytest.mark.environment
def test_the_orms_with_mysql():
    cases = "test_the_cases and (orms or prisma or mikroorm or mariadb or entities or batches)"
    run_tests(__file__, "-m", "not environment", "-k", cases, TXC_MYSQLD=f"{from_conda('mysql-server=8.4')}/bin/mysqld")
