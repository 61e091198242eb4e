# SPDX-License-Identifier: Apache-2.0
"""Runs the projects "starter", "calls" and "batches" with Spring Boot 3 and 4, on PostgreSQL, MariaDB and Artemis."""
import os
import re

import pytest

import ecosystem
import jvm
from databases import free_port
from ecosystem import TESTS

pytestmark = [pytest.mark.environment("ecosystem")]

OPTIONAL = ("jpa|hibernate|jakarta.persistence|spring-orm|-data-|jms|artemis|flyway|actuator|health"
            "|mybatis|dynamic|jooq")
ARG_LINE = f"-DargLine={jvm.NATIVE_ACCESS} {' '.join(jvm.QUICK)}"
FOR_BOOT_3 = {"mybatis-spring": "3.0.5", "circuitbreaker-resilience4j": "3.3.0", "jetty-reactive-httpclient": "4.0.13"}
FLYWAY_STARTER = r"<groupId>[^<]*</groupId>\s*<artifactId>spring-boot-starter-flyway"


@pytest.fixture(scope="module")
def artemis(tmp_path_factory):
    return ecosystem.class_path(ecosystem.copy(TESTS / "artemis", tmp_path_factory.mktemp("broker")))


def add_broker(cluster, artemis):
    """Starts the broker, configures an agent for it, and returns its URL."""
    url = f"tcp://127.0.0.1:{free_port()}"
    jvm.Jvm(cluster, jvm.java(artemis, "Broker", url))
    settings = cluster.write("broker.properties",
                             "class = org.apache.activemq.artemis.jms.client.ActiveMQXAConnectionFactory\n"
                             f"classpath = {':'.join(artemis)}\nproperty.brokerURL = {url}\n"
                             "timeout = 30s\n")
    os.chmod(settings, 0o600)
    cluster.extra_environment["TXCOORD_JAR"] = jvm.built()
    cluster.sections["java"] = f"""    broker
        plugin = xa
        switch = "{cluster.build}/plugins/xa/.libs/java_xa.so"
        symbol = java_xa
        open_info = "{settings}"
"""
    return url


@pytest.fixture(params=["3.5.16", "4.2.1"])
def version(request):
    return request.param


def project_for(version, name, directory):
    ecosystem.install_jars()
    project = ecosystem.copy(TESTS / name, directory)
    pom = re.sub(r"<version>[^<]*", f"<version>{version}", (project / "pom.xml").read_text(), count=1)
    if version.startswith("3."):
        pom = re.sub(FLYWAY_STARTER, "<groupId>org.flywaydb</groupId><artifactId>flyway-core", pom)
        pom = re.sub(r"(?s)<!-- These are newer.*(?=</properties>)", "", pom)
        for artifact, older in FOR_BOOT_3.items():
            pom = re.sub(rf"({artifact}</artifactId>\s*<version>)[^<]*", rf"\g<1>{older}", pom)
    (project / "pom.xml").write_text(pom)
    return project


@pytest.mark.parametrize("rm, server", [("bank_pg", "postgres"), ("bank_my", "mariadb")])
def test_calls_between_services(version, rm, server, tmp_path):
    project = project_for(version, "calls", tmp_path)
    with jvm.jdbc_cluster(agents=("both",), settings={"lease": "20s"}) as cluster:
        cluster.start_daemons()
        said = ecosystem.mvn(project, "test", ARG_LINE, TXCOORD_ENDPOINT=cluster.endpoint,
                             RM=rm, SPRING_DATASOURCE_URL=cluster.properties[f"test.{server}"],
                             SERVER_PORT=str(free_port()))
        print(re.findall(r"Tests run: [1-9].*", said)[-1])


def test_batches(version, tmp_path):
    project = project_for(version, "batches", tmp_path)
    with jvm.jdbc_cluster(rows=1, agents=("both",), settings={"lease": "20s"}) as cluster:
        cluster.postgres.psql("-f", project / "src/test/resources/tables.sql")
        cluster.start_daemons()
        said = ecosystem.mvn(project, "test", ARG_LINE, TXCOORD_ENDPOINT=cluster.endpoint,
                             POSTGRES=cluster.properties["test.postgres"], MARIADB=cluster.properties["test.mariadb"])
        print(re.findall(r"Tests run: [1-9].*", said)[-1])


@pytest.mark.parametrize("version, proxy", [("3.5.16", ""), ("4.2.1", "p6spy:")])
def test_the_starter(version, proxy, artemis, tmp_path):
    project = project_for(version, "starter", tmp_path)
    with jvm.jdbc_cluster(rows=1, agents=("both", "java"), settings={"lease": "20s"}) as cluster:
        # Flyway finds only txcoord's tables.
        cluster.mariadb.sql("DROP TABLE acct, ledger; GRANT ALL ON bank.* TO app@localhost")
        cluster.postgres.psql("-c", "CREATE TABLE note (name text PRIMARY KEY, likes int);"
                              "CREATE TABLE item (id int UNIQUE INITIALLY DEFERRED); GRANT ALL ON note, item TO app")
        broker = add_broker(cluster, artemis)
        cluster.start_daemons()
        variables = {server.upper(): cluster.properties[f"test.{server}"].replace("jdbc:", f"jdbc:{proxy}")
                     for server in ("postgres", "mariadb")}
        if proxy:
            variables["SPRING_DATASOURCE_DRIVER_CLASS_NAME"] = "com.p6spy.engine.spy.P6SpyDriver"
        said = ecosystem.mvn(project, "test", ARG_LINE, TXCOORD_ENDPOINT=cluster.endpoint,
                             BROKER=broker, COORDINATOR_PID=str(cluster.processes["txcoord"].pid), **variables)
        print(re.findall(r"Tests run: [1-9].*", said)[-1])
        if proxy:
            logged = (project / "spy.log").read_text()
            assert "INSERT INTO item" in logged and not re.search("txcoord[._]mark", logged)

        only_jdbc = [jar for jar in ecosystem.class_path(project) if not re.search(OPTIONAL, os.path.basename(jar))]
        properties = {"txcoord.endpoint": cluster.endpoint, "txcoord.data-sources.dataSource": "bank_pg",
                      "spring.datasource.url": cluster.properties["test.postgres"]}
        assert "level serializable" in ecosystem.call(*jvm.java(only_jdbc, "plain.OnlyJdbc", properties=properties))
