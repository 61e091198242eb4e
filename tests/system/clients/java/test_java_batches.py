# SPDX-License-Identifier: Apache-2.0
"""Runs the JUnit tests of batches for the plain manager, on PostgreSQL and MariaDB."""
import jvm
from cluster import poll

CLASSES = ["BatchAnswersTest", "BatchTimesTest", "BatchAloneTest"]


def test_batches(tmp_path):
    path = jvm.javac(tmp_path, [f"{jvm.TESTS}/txcoord/{name}.java" for name in CLASSES], *jvm.JUNIT, *jvm.JDBC)
    with jvm.jdbc_cluster(rows=3, agents=("both", "xa"), settings={"lease": "20s"}) as cluster:
        cluster.sections["xa"] = jvm.purse(cluster, "a")
        cluster.postgres.psql("-c", "CREATE TABLE item (id int UNIQUE INITIALLY DEFERRED); GRANT ALL ON item TO app")
        cluster.start_daemons()
        poll(lambda: [rm["up"] for rm in cluster.rms().values()] == [True] * 3, 60, "all resource managers are up")
        # With one carrier, a virtual thread that waits in the library would stop all others.
        jvm.junit(path, CLASSES, {**cluster.properties, "test.purses": cluster.folder,
                                  "jdk.virtualThreadScheduler.parallelism": 1,
                                  "jdk.virtualThreadScheduler.maxPoolSize": 1})
