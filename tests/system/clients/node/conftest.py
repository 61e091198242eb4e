# SPDX-License-Identifier: Apache-2.0
"""A cluster with two gateways and the table `work`, and a project with the programs of this directory."""
import re

import pytest

import nodejs
from jvm import jdbc_cluster
from shop import Gateway


@pytest.fixture(scope="session")
def project(tmp_path_factory):
    return nodejs.project(tmp_path_factory.mktemp("node"), *nodejs.TESTS.glob("*.ts"))


@pytest.fixture(scope="module")
def cluster(request):
    """A module can ask for several coordinators with REPLICAS."""
    replicas = getattr(request.module, "REPLICAS", 1)
    settings = {"lease": "8s", "postgres": ["max_connections=300"], "mariadb": ["--max-connections=300"]}
    with jdbc_cluster(rows=100, agents=("both",), settings=settings, replicas=replicas) as cluster:
        table = "CREATE TABLE work (id {} PRIMARY KEY, job varchar(40), step int); CREATE INDEX work_job ON work (job)"
        cluster.postgres.psql("-c", f"{table.format('serial')}; GRANT ALL ON work, work_id_seq TO app")
        cluster.mariadb.sql(table.format("int AUTO_INCREMENT"))
        cluster.start_daemons()
        cluster.gate = Gateway(cluster).start()
        cluster.other_gate = Gateway(cluster, name="other_txgate", keys=cluster.gate).start()

        pg, my = (re.search(r":(\d+)/", cluster.properties[key])[1] for key in ("test.postgres", "test.mariadb"))
        cluster.variables |= cluster.gate.environment() | {"OTHER_TXGATE": cluster.other_gate.url, "PG_PORT": pg,
                                                           "MY_PORT": my}
        cluster.variables["MY_SERVER"] = "mysql" if cluster.mariadb.is_mysql else "mariadb"
        yield cluster
