"""Spring's JtaTransactionManager with HikariCP, JdbcTemplate and EclipseLink, on PostgreSQL and MariaDB."""
import subprocess

import examples
import jvm
import pytest
from cluster import balances
from paths import TOP

CLASSES = ["SpringTest", "JpaTest"]


@pytest.fixture(scope="module", name="cluster")
def running_cluster():
    with jvm.jdbc_cluster(rows=3) as cluster:
        cluster.start_daemons()
        yield cluster


def renamed(path, directory):
    """The class path for jakarta.transaction.  Debian lacks this API, so the API and its users are renamed."""
    example = directory / "example.jar"
    subprocess.run([jvm.tool("jar"), "--create", "--file", example, "-C", path[0], "."], check=True)
    users = [example, *jvm.jars(jvm.JTA, "spring3-transaction")]
    copies = [f"{directory}/jakarta{number}.jar" for number in range(len(users))]
    pairs = [name for pair in zip(users, copies) for name in pair]
    subprocess.run([jvm.tool("java"), *jvm.QUICK, f"{TOP}/contrib/java/Jakarta.java", *pairs], check=True)
    return [*copies, jvm.built("txcoord-jakarta"), *(jar for jar in path[1:] if jar not in [*users, jvm.built()])]


@pytest.mark.parametrize("api", ["javax", "jakarta"])
def test_the_example(cluster, tmp_path, api):
    path = jvm.javac(tmp_path / "classes", [f"{TOP}/doc/examples/SpringTransfer.java"], *jvm.JDBC, *jvm.SPRING)
    if api == "jakarta":
        path = renamed(path, tmp_path)
    properties = {name: cluster.properties[f"test.{name}"] for name in ("coordinator", "postgres", "mariadb")}

    def transfer(amount):
        command = jvm.java(path, "SpringTransfer", "1", str(amount), properties=properties)
        return subprocess.run(command, capture_output=True, text=True, check=False)

    postgres, mariadb = balances(cluster)
    good = transfer(5)
    assert (good.returncode, good.stdout) == (0, "committed\n"), good.stderr
    assert "DataIntegrityViolationException" in transfer(postgres).stderr
    assert balances(cluster) == (postgres - 5, mariadb + 5)
    if api == "javax":
        run = examples.runner(cluster, *jvm.java(path, "SpringTransfer", "1", "5", properties=properties))
        examples.check_refusals(cluster, run)
        examples.check_unknown_outcome(cluster, run)


def test_the_plain_jta_of_the_guide(cluster, tmp_path):
    block, = [block for block in examples.blocks("doc/java.md", "java") if "UPDATE acct" in block]
    (tmp_path / "Guide.java").write_text(f"""
        import java.sql.*; import javax.sql.DataSource; import txcoord.*;
        public class Guide {{
            public static void main(String[] arguments) throws Exception {{
                var postgresPool = new org.postgresql.ds.PGSimpleDataSource();
                postgresPool.setUrl(System.getProperty("test.postgres"));
                var mariadbPool = new org.mariadb.jdbc.MariaDbDataSource(System.getProperty("test.mariadb"));
                {block.replace("ipc:///run/txcoord/socket", cluster.endpoint)}
            }}
        }}""")
    path = jvm.javac(tmp_path, [tmp_path / "Guide.java"], *jvm.JDBC)
    run = examples.runner(cluster, *jvm.java(path, "Guide", properties=cluster.properties))
    examples.check_commit(cluster, run)
    examples.check_refusals(cluster, run)
    examples.check_unknown_outcome(cluster, run)


def test_spring_and_jpa(cluster, tmp_path):
    sources = [f"{jvm.TESTS}/txcoord/{name}.java" for name in CLASSES]
    path = jvm.javac(tmp_path, sources, *jvm.JUNIT, *jvm.JDBC, *jvm.SPRING, *jvm.JPA)
    jvm.junit(path, CLASSES, {**cluster.properties, "test.coordinator.pid": cluster.processes["txcoord"].pid})
