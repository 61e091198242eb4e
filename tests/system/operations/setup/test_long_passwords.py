# SPDX-License-Identifier: Apache-2.0
"""A token of a cloud's login service takes the place of a password, and has thousands of bytes."""
import os
import secrets
from pathlib import Path

import pytest

from cluster import Cluster
from databases import set_up

LIMIT = 16384  # bytes, as txagent.cfg(5) says


@pytest.fixture(scope="module")
def cluster():
    with Cluster() as cluster:
        cluster.start_databases(rows=1)
        Path(cluster.postgres.data, "pg_hba.conf").write_text("local all postgres trust\nlocal all all password\n")
        cluster.postgres.psql("-c", "SELECT pg_reload_conf()")
        cluster.start_coordinator()
        yield cluster


@pytest.mark.parametrize("size", [1500, LIMIT])
def test_setup_and_agents_use_the_whole_password(cluster, size):
    user, password = f"agent{size}", secrets.token_hex(size // 2)
    for name in user, f"{user}_recovery":
        os.chmod(cluster.write(f"{name}.password", password + "\r\n"), 0o600)
    for kind, server in ("pg", cluster.postgres), ("my", cluster.mariadb):
        section = set_up(server.url(), work=user, recovery=f"{user}_recovery", passwords=cluster.folder,
                         rm=f"bank_{kind}").stdout
        cluster.sections[kind] = section.removeprefix("rm\n")
        cluster.start_agent(kind)
    cluster.wait_ready(30)

    # If the setup and the agent had both cut the password, they would still agree.
    cluster.postgres.psql("-c", "SELECT", database=f"bank user={user} password={password}")
    assert cluster.mariadb.sql(f"SELECT Password = PASSWORD('{password}') FROM mysql.user WHERE User = '{user}'") == "1"
