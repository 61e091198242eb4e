# SPDX-License-Identifier: Apache-2.0
"""Spring's JtaTransactionManager with HikariCP, JdbcTemplate and EclipseLink, on PostgreSQL and MariaDB."""
import examples
import jvm
import pytest

pytestmark = [pytest.mark.slow, pytest.mark.damages]

CLASSES = ["SpringTest", "JpaTest"]


@pytest.fixture(scope="module", name="cluster")
def running_cluster():
    with jvm.jdbc_cluster(rows=3) as cluster:
        cluster.start_daemons()
        yield cluster


def test_the_plain_jta_of_the_guide(cluster, tmp_path):
    program, = [block for block in examples.blocks("doc/guide/java.md", "java") if "class Transfer" in block]
    (tmp_path / "Transfer.java").write_text(program)
    path = jvm.javac(tmp_path, [tmp_path / "Transfer.java"], *jvm.JDBC)
    run = examples.runner(cluster, *jvm.java(path, "Transfer"), TXCOORD=cluster.endpoint,
                          PG_URL=cluster.properties["test.postgres"], MY_URL=cluster.properties["test.mariadb"])
    examples.check_commit(cluster, run)
    examples.check_refusals(cluster, run)
    examples.check_unknown_outcome(cluster, run)


def test_spring_and_jpa(cluster, tmp_path):
    sources = [f"{jvm.TESTS}/txcoord/{name}.java" for name in CLASSES]
    path = jvm.javac(tmp_path, sources, *jvm.JUNIT, *jvm.JDBC, *jvm.SPRING, *jvm.JPA)
    jvm.junit(path, CLASSES, {**cluster.properties, "test.coordinator.pid": cluster.processes["txcoord"].pid})
