# SPDX-License-Identifier: Apache-2.0
"""SERIALIZABLE holds through a restart of MariaDB, also for what a branch has read in another database there."""
import contextlib

import pymysql
import pytest

import txcoord
from cluster import Cluster, poll
from programs import from_conda, run_tests

WITHDRAW = "UPDATE savings SET amount = amount - 100"


class TwoDatabases(Cluster):
    def agent_config(self, kind):
        config = super().agent_config(kind)
        return config + config.split("\nrm\n")[1].replace("bank_my", "two_my").replace("= bank\n", "= two\n")


@pytest.fixture
def cluster():
    with TwoDatabases(agents=("my",), settings={"connections": 4, "lease": "60s"}) as cluster:
        cluster.start_databases(rows=1)
        cluster.mariadb.sql("""CREATE DATABASE two; CREATE TABLE two.savings (id INT PRIMARY KEY, amount INT);
            INSERT INTO two.savings VALUES (1, 100); CREATE USER app@localhost; GRANT SELECT ON two.* TO app@localhost;
            GRANT SELECT ON bank.* TO app@localhost""")
        cluster.mariadb.install("two")
        cluster.mariadb.install(app="app")
        cluster.start_daemons()
        yield cluster


def test_no_writer_passes_a_neighbour_that_has_lost_its_locks_in_a_restart(cluster):
    def commits(sql, isolation):
        with contextlib.suppress(txcoord.Error):
            with client.begin(isolation=isolation) as tx:
                tx.execute("two_my", sql)
            return True
        return False

    with txcoord.Client(cluster.endpoint) as client:
        with contextlib.closing(client.begin(isolation="serializable", timeout=300)) as root:
            with client.join(root.export()) as reader:
                connection = pymysql.connect(unix_socket=cluster.mariadb.socket, user="app", database="bank")
                reader.enlist("bank_my", connection)
                connection.cursor().execute("SELECT amount FROM two.savings")
            root.reattach(reader.receipt)

            cluster.mariadb.kill()
            cluster.mariadb.start()
            poll(lambda: commits("SELECT 1", "read committed"), 60, "the agent is back")
            with pytest.raises(txcoord.Error, match="from before its restart") as failure:
                with client.begin(isolation="serializable") as writer:
                    writer.execute("two_my", WITHDRAW)
            assert failure.value.retryable

        poll(lambda: commits(WITHDRAW, "serializable"), 60, "the reader has ended")
        poll(lambda: cluster.mariadb.prepared() == 0, 60, "no branch is left")


@pytest.mark.environment
def test_this_with_mysql():
    run_tests(__file__, "-m", "not environment", TXC_MYSQLD=f"{from_conda('mysql-server=8.4')}/bin/mysqld")
