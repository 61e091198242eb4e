# SPDX-License-Identifier: Apache-2.0
"""Over TCP, an agent and PostgreSQL tell a peer that does not read from one whose machine has gone."""
import subprocess
import time

import pytest

import network
import txcoord
from cluster import Cluster

LIMIT_S = 1  # of tcp_user_timeout, at both ends
PAUSE_S = 4 * LIMIT_S


class OverTcp(Cluster):
    def agent_config(self, kind):
        limit = f"tcp_user_timeout={LIMIT_S * 1000}"
        return super().agent_config(kind).replace(f"host={self.postgres.folder}",
                                                  f"host=127.0.0.1 {limit} options='-c {limit}'")


@pytest.fixture(scope="module")
def host():
    if lack := network.missing():
        pytest.skip(f"this test needs {lack}")
    host = network.Network(1)
    try:
        yield host
    finally:
        host.remove()


@pytest.fixture(scope="module")
def cluster(host):
    with OverTcp(agents=("pg",), settings={"lease": "60s"}) as cluster:
        with host.entered(1):  # This network is the test's own, so the server can have its usual port.
            cluster.start_databases(rows=1)
            cluster.postgres.stop()
            cluster.postgres.settings.append("listen_addresses=127.0.0.1")
            cluster.postgres.start()
            cluster.start_daemons()
        cluster.postgres.psql("-c", f"""CREATE TABLE slow (line text); GRANT ALL ON slow TO txagent;
            CREATE FUNCTION pause() RETURNS trigger LANGUAGE plpgsql AS
                'BEGIN PERFORM pg_sleep({PAUSE_S}); RETURN NULL; END';
            CREATE TRIGGER pause BEFORE INSERT ON slow EXECUTE FUNCTION pause()""")
        yield cluster


@pytest.fixture
def tx(cluster):
    with txcoord.Client(cluster.endpoint) as client:
        tx = client.begin(timeout=300)
        yield tx
        tx.close()


def test_a_copy_outlives_a_server_that_does_not_read(tx):
    assert tx.copy_in("bank_pg", "COPY slow FROM STDIN", ["x" * 65535 + "\n"] * 200) == 200
    tx.commit()


def test_a_result_outlives_a_program_that_does_not_read(tx):
    rows = tx.query("bank_pg", "SELECT repeat('x', 10000) FROM generate_series(1, 5000)")
    next(rows)
    time.sleep(PAUSE_S)  # This pause is the subject of the test.
    assert sum(1 for _ in rows) == 4999
    tx.commit()


def test_a_statement_that_nobody_acknowledges_ends_its_connection(host, tx):
    port = tx.execute("bank_pg", "SELECT inet_client_port()").scalar()
    subprocess.run([*host.inside(1), "nft", f"add rule inet fault in tcp sport {port} drop"], check=True)
    with pytest.raises(txcoord.Error) as failure:
        tx.execute("bank_pg", "SELECT 1")
    assert failure.value.code.name == "ERMFAIL" and failure.value.retryable
