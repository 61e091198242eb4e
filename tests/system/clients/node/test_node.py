# SPDX-License-Identifier: Apache-2.0
"""The package for Node.js.  The cases themselves are the files *.cases.ts of this directory."""
import subprocess

import pytest

import nodejs
from cluster import poll

pytestmark = pytest.mark.damages


@pytest.mark.parametrize("cases", sorted(path.name for path in nodejs.TESTS.glob("*.cases.ts")))
def test_the_cases(cluster, project, cases, seed, rounds):
    """The process must also end by itself, which shows that the package leaves no timer and no socket behind."""
    done = subprocess.run(["node", "--test-reporter=spec", cases], cwd=project, timeout=240, check=False,
                          env=cluster.environment() | {"SEED": str(seed), "ROUNDS": str(rounds or "")})
    assert done.returncode == 0
    poll(lambda: cluster.postgres.prepared() + cluster.mariadb.prepared() == 0, 30, "nothing is prepared")
