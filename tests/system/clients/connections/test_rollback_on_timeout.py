# SPDX-License-Identifier: Apache-2.0
"""With innodb_rollback_on_timeout, a lock time-out drops the savepoints, as a deadlock does."""
import pytest

from puppets import DATABASES, GO, stage

pytestmark = pytest.mark.slow


@pytest.fixture(scope="module")
def cluster():
    with stage(postgres=["fsync=off"], mariadb=["--innodb-rollback-on-timeout"]) as cluster:
        cluster.other["my"].run("BEGIN", "SELECT id FROM held FOR UPDATE")
        yield cluster
        cluster.other["my"].run("ROLLBACK")


@pytest.mark.parametrize("client", ["jdbc", *GO])
def test_the_time_out_stays_the_reason(puppet):
    for database in DATABASES:
        puppet.open(database)
    puppet.locally("my", "SET innodb_lock_wait_timeout = 1")
    puppet.must("begin")
    puppet.must("enlist my")
    puppet.must("exec my SAVEPOINT a")
    assert puppet.sql("my", "SELECT id FROM held FOR UPDATE") == "error 1205"
    assert puppet.sql("my", "ROLLBACK TO a") == "error 1205"
    assert puppet.ask("commit") == "retry"
