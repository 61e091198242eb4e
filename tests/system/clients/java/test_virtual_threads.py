# SPDX-License-Identifier: Apache-2.0
"""1,000 virtual threads commit, and unrelated ones keep running."""
import jvm
import pytest
from cluster import poll

pytestmark = [pytest.mark.slow]

# The test stops the coordinator while 1,000 transactions prepare.  Nobody may give them up in that time.
PATIENT = {"lease": "60s", "scan": "60s", "inquiry": "30s", "heartbeat": "2s"}


def test_virtual_threads(tmp_path):
    path = jvm.javac(tmp_path, [f"{jvm.TESTS}/txcoord/VirtualThreadsTest.java"], *jvm.JUNIT, *jvm.JDBC)
    with jvm.jdbc_cluster(rows=1000, settings=PATIENT, agents=("pg", "my", "xa")) as cluster:
        cluster.sections["xa"] = jvm.purse(cluster, "a") + jvm.purse(cluster, "b")
        cluster.start_daemons()
        poll(lambda: [rm["up"] for rm in cluster.rms().values()] == [True] * 4, 60, "all resource managers are up")
        jvm.junit(path, ["VirtualThreadsTest"],
                  {**cluster.properties, "test.purses": cluster.folder,
                   "test.coordinator.pid": cluster.processes["txcoord"].pid,
                   "jdk.virtualThreadScheduler.parallelism": 1, "jdk.virtualThreadScheduler.maxPoolSize": 1})
