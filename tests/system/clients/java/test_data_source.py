# SPDX-License-Identifier: Apache-2.0
"""Runs the JUnit tests of the wrapper for JDBC pools.

The wrapper uses internal parts of the drivers, so each new version of a driver needs this test.  TXC_DRIVERS can be a
class path with other drivers or pools.  With TXC_SCHEME=mysql, the URLs are those of MySQL's Connector/J.
"""
import os

import jvm
from databases import free_port
from former_primary import former_mariadb, former_postgres
from pooler import Pooler

CLASSES = ["DataSourceTest", "PoolsTest", "InterruptTest", "LocalTest", "GuardTest", "IsolationTest", "ServersTest",
           "CallsTest", "HandlesTest"]


def test_pools_of_postgresql_and_mariadb(tmp_path):
    path = jvm.javac(tmp_path, [f"{jvm.TESTS}/txcoord/{name}.java" for name in CLASSES], *jvm.JDBC, *jvm.POOLS,
                     *jvm.JUNIT)
    if drivers := os.environ.get("TXC_DRIVERS"):
        path = [drivers, *(entry for entry in path if entry not in jvm.jars("postgresql", "mariadb-java-client"))]
    scheme = os.environ.get("TXC_SCHEME", "mariadb")
    with jvm.jdbc_cluster() as cluster:
        former_my, former_pg, pooler = former_mariadb(cluster), free_port(), Pooler(cluster, "transaction", 2)
        former_postgres(cluster, former_pg)
        cluster.others.append(pooler.process)
        cluster.properties |= {
            "test.postgres.former": f"jdbc:postgresql://127.0.0.1:{former_pg}/bank?user=app",
            "test.mariadb.former": f"jdbc:mariadb://127.0.0.1:{former_my}/bank?user=app&sslMode=disable",
            "test.pooler": pooler.conninfo("app").replace("dbname=bank", "dbname=pgbouncer"),
            "test.pooled": f"jdbc:postgresql://127.0.0.1:{pooler.port}/bank?user=app&prepareThreshold=0"}
        cluster.start_daemons()
        properties = cluster.properties
        if scheme == "mysql":
            properties = {name: value.replace("jdbc:mariadb:", "jdbc:mysql:").replace("=disable", "=DISABLED")
                          for name, value in properties.items()}
        jvm.junit(path, CLASSES, properties)
