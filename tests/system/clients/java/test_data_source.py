# SPDX-License-Identifier: Apache-2.0
"""Runs the JUnit tests of the wrapper for JDBC pools.

The wrapper uses internal parts of the drivers, so each new version of a driver needs this test.  TXC_DRIVERS can be a
class path with other drivers or pools than Debian's.  With TXC_SCHEME=mysql, the URLs are those of MySQL's Connector/J.
"""
import os

import jvm

CLASSES = ["DataSourceTest", "PoolsTest", "InterruptTest", "LocalTest"]


def test_pools_of_postgresql_and_mariadb(tmp_path):
    path = jvm.javac(tmp_path, [f"{jvm.TESTS}/txcoord/{name}.java" for name in CLASSES], *jvm.JDBC, *jvm.POOLS,
                     *jvm.JUNIT)
    if drivers := os.environ.get("TXC_DRIVERS"):
        path = [drivers, *(entry for entry in path if entry not in jvm.jars("postgresql", "mariadb-java-client"))]
    scheme = os.environ.get("TXC_SCHEME", "mariadb")
    with jvm.jdbc_cluster() as cluster:
        cluster.start_daemons()
        properties = {name: value.replace("jdbc:mariadb:", f"jdbc:{scheme}:")
                      for name, value in cluster.properties.items()}
        jvm.junit(path, CLASSES, properties)
