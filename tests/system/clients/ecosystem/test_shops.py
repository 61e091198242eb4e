# SPDX-License-Identifier: Apache-2.0
"""The three shops, built from the packages: their own tests, and 2,000 orders each while processes are killed."""
import collections
import concurrent.futures
import contextlib
import http.client
import itertools
import os
import select
import socket

import pytest

import ecosystem
import golang
import jvm
from customers import BALANCE, check_answers, place
from databases import free_port
from dev import PASSWORD, Dev, two_servers
from ecosystem import EXAMPLES, TESTS, call
from former_primary import former_postgres
from processes import Failure, Process, poll
from programs import run_tests
from shop import Gateway, listens

pytestmark = [pytest.mark.environment("ecosystem"), pytest.mark.timing]

ORDERS = 2000
VICTIMS = ["program", "agent", "leader"] * 3

# nginx keeps idle connections to txgate for its default of 60 s.
NGINX = """daemon off; master_process off; pid nginx.pid; error_log stderr; events {{}}
http {{
    access_log access.log;
    upstream txgate {{ server 127.0.0.1:{gate}; keepalive 16; }}
    server {{
        listen 127.0.0.1:{port};
        location /v1/ {{
            proxy_pass http://txgate;
            proxy_http_version 1.1;
            proxy_set_header Host $http_host;
            proxy_set_header Connection "";
        }}
    }}
}}"""


@pytest.fixture(scope="module")
def venv(tmp_path_factory):
    return ecosystem.python_environment(tmp_path_factory.mktemp("venv"))


@pytest.fixture
def cluster():
    """Three replicas, and one agent for the shops' two databases."""
    with jvm.jdbc_cluster(rows=1, replicas=3, agents=("both",)) as cluster:
        cluster.postgres.psql("-f", EXAMPLES / "shop.sql", "-c", "GRANT ALL ON orders TO app")
        cluster.mariadb.sql((EXAMPLES / "billing.sql").read_text())
        sections = cluster.agent_config("both").partition("\nrm\n")[2]
        cluster.sections["both"] = sections.replace("bank_pg", "shop").replace("bank_my", "billing")
        cluster.start_daemons()
        cluster.pg_address, cluster.my_address = (cluster.properties[f"test.{name}"].split("/")[2]
                                                  for name in ("postgres", "mariadb"))
        yield cluster


@contextlib.contextmanager
def developers_servers():
    """A developer's test databases, which must stay as they are."""
    with two_servers() as servers:
        servers.pg((EXAMPLES / "shop.sql").read_text())
        servers.my((EXAMPLES / "billing.sql").read_text())
        before = servers.inventory()
        yield servers
        assert servers.inventory() == before


def spawn(cluster, name, command, **variables):
    cluster.others.append(Process(list(map(str, command)), cluster.path(f"{name}.log"),
                                  env=ecosystem.environment(**variables)))
    return cluster.others[-1]


# --- the load and its checker


def check_money(cluster):
    poll(lambda: cluster.postgres.prepared() + cluster.mariadb.prepared() == 0, 120, "nothing is prepared")
    ordered = cluster.postgres.rows("SELECT customer, sum(price) FROM orders GROUP BY 1 ORDER BY 1")
    paid = cluster.mariadb.rows(f"SELECT id, {BALANCE} - balance FROM wallets WHERE balance <> {BALANCE} ORDER BY 1")
    assert ordered == paid, "an order is torn or doubled"


def take_orders(cluster, port, command, **variables):
    def start():
        program = spawn(cluster, "shop", command, PORT=str(port), TXCOORD=cluster.endpoint, **variables)
        poll(lambda: listens(port) or not program.running(), 120, "the shop listens")
        assert program.running(), cluster.tail("shop", 40)
        return program

    program, futures, step = start(), {}, ORDERS * 11 // 10 // (len(VICTIMS) + 1)
    with concurrent.futures.ThreadPoolExecutor(8) as customers, contextlib.ExitStack() as stack:
        stack.callback(customers.shutdown, cancel_futures=True)
        for victim in [*VICTIMS, None]:
            first = len(futures)
            futures |= {number: customers.submit(place, port, number) for number in range(first, first + step)}
            name = cluster.group.name(cluster.group.leader()) if victim == "leader" else "agent_both"
            futures[first + step // 2].result()  # The other half of these orders is under way during the kill.
            if victim == "program":
                program.kill()
                program = start()
            elif victim:
                cluster.restart(name)  # This kills the process first.
        answers = {number: future.result() for number, future in futures.items()}
    check_money(cluster)
    check_answers(cluster, answers)
    assert cluster.postgres.rows("SELECT count(*) FROM orders") == [[str(ORDERS)]]
    print("\n    answers:", dict(collections.Counter(itertools.chain(*answers.values()))))

    cluster.postgres.psql("-c", "DELETE FROM orders WHERE id = 1")  # Both checkers must notice this.
    pytest.raises(AssertionError, check_money, cluster).match("torn")
    pytest.raises(AssertionError, check_answers, cluster, answers).match("false answer")


# --- Java


def test_the_java_shop(tmp_path, request):
    ecosystem.install_jars()
    project = ecosystem.copy(EXAMPLES / "shop-java", tmp_path)
    with developers_servers() as servers:
        said = ecosystem.mvn(project, "package", f"-Dtxcoord.databases={servers.pg_url} {servers.my_url}",
                             SHOP_URL=f"jdbc:postgresql://127.0.0.1:{servers.pg_port}/shop?user=postgres",
                             SHOP_PASSWORD=PASSWORD,
                             BILLING_URL=f"jdbc:mariadb://127.0.0.1:{servers.my_port}/billing"
                                         "?sslMode=disable&user=admin",
                             BILLING_PASSWORD=PASSWORD)
    assert "Tests run: 1, Failures: 0, Errors: 0" in said
    cluster = request.getfixturevalue("cluster")
    command = [jvm.tool("java"), *jvm.QUICK, f"-Djava.io.tmpdir={tmp_path}", "-jar", project / "target/shop-1.jar"]
    take_orders(cluster, free_port(), command, SHOP_URL=cluster.properties["test.postgres"],
                BILLING_URL=cluster.properties["test.mariadb"])
    assert not list(tmp_path.glob("txcoord*")), "a killed JVM leaves no copy of the library"


def test_java_on_another_platform(tmp_path):
    ecosystem.install_jars()
    (tmp_path / "Start.java").write_text("""class Start { public static void main(String[] arguments) throws Exception {
        System.setProperty("os.arch", "sparc");
        new txcoord.TxcTransactionManager("ipc:///nobody");
    }}""")
    path = ecosystem.class_path(ecosystem.copy(EXAMPLES / "shop-java", tmp_path))
    with pytest.raises(Failure, match="runs on Linux-sparc.*supports Linux with 64 bits"):
        call(*jvm.java(path, tmp_path / "Start.java"))


# --- Go


@pytest.fixture
def behind_nginx(cluster):
    """The variables of a Go program."""
    gate, port = Gateway(cluster), free_port()
    key = gate.new_key("client", "go", "--rm", "shop,billing")
    gate.start()
    config = cluster.write("nginx.conf", NGINX.format(gate=gate.port, port=port))
    spawn(cluster, "nginx", ["nginx", "-p", cluster.folder, "-c", config])
    poll(lambda: listens(port), 30, "nginx listens")
    yield {"TXGATE": f"http://127.0.0.1:{port}", "TXGATE_KEY": key,
           "SHOP_URL": f"postgres://app@{cluster.pg_address}/bank",
           "BILLING_URL": f"app@tcp({cluster.my_address})/bank"}
    assert "/commit" in cluster.tail("access", 10000), "the commits have passed nginx"


def test_the_go_shop(cluster, behind_nginx, tmp_path):
    project = golang.project(EXAMPLES / "shop-go", tmp_path)
    golang.go(project, "build")
    take_orders(cluster, free_port(), [project / "shop"], **behind_nginx)


def test_gorm_sqlx_sqlc_and_pgx(cluster, behind_nginx, tmp_path):
    table = (TESTS / "adapters/schema.sql").read_text()
    cluster.postgres.psql("-c", f"{table} GRANT ALL ON items TO app")
    cluster.mariadb.sql(table)
    project = golang.project(TESTS / "adapters", tmp_path)
    former = former_postgres(cluster)
    for wrapper in "", "on":
        print(golang.go(project, "test", "-count=1", OTELSQL=wrapper, FORMER_PRIMARY=former.folder, **behind_nginx))


def test_txgate_keeps_an_idle_connection_longer_than_a_balancer(cluster):
    gate = Gateway(cluster).start()
    with contextlib.closing(http.client.HTTPConnection("127.0.0.1", gate.port)) as trusted, \
            socket.create_connection(("127.0.0.1", gate.port), timeout=10) as stranger:
        trusted.request("POST", "/v1/transactions", "{}",
                        {"Authorization": f"Bearer {gate.key}", "Content-Type": "application/json"})
        trusted.getresponse().read()
        assert not select.select([trusted.sock], [], [], 65)[0], "the connection stays open"
        assert stranger.recv(1) == b"", "a connection without a key is closed"


def test_the_go_modules_build_under_another_path(tmp_path):
    call(f"{ecosystem.TOP}/clients/go/export", tmp_path, "example.com/team/txcoord")
    for module in "", "/txgorm", "/txotel", "/txpgx":
        assert golang.go(f"{tmp_path}{module}", "list", "-m").strip() == f"example.com/team/txcoord{module}"
        golang.go(f"{tmp_path}{module}", "build")


# --- Python


def test_the_python_shop(venv, tmp_path, request):
    project = ecosystem.copy(EXAMPLES / "shop-python", tmp_path)
    with developers_servers() as servers:
        call(venv / "pytest", "-o", f"txcoord_databases=shop={servers.pg_url} billing={servers.my_url}", cwd=project,
             SHOP_URL=servers.pg_url.replace(":", "+asyncpg:", 1),
             BILLING_URL=servers.my_url.replace(":", "+aiomysql:", 1))
    cluster, port = request.getfixturevalue("cluster"), free_port()
    take_orders(cluster, port,
                [venv / "uvicorn", f"--app-dir={project}", f"--port={port}", "--no-access-log", "shop:app"],
                SHOP_URL=f"postgresql+asyncpg://app@{cluster.pg_address}/bank",
                BILLING_URL=f"mysql+aiomysql://app@{cluster.my_address}/bank")


def test_txcoord_dev_from_pip(venv, tmp_path):
    with two_servers() as servers, \
            Dev([venv / "txcoord", "dev", "--yes", servers.pg_url, servers.my_url], tmp_path,
                ecosystem.environment()) as dev:
        assert "healthy" in call(venv / "txctl", "status", TXCOORD=dev.ready().endpoint)
        for pid in dev.daemons.values():
            with open(f"/proc/{pid}/maps", encoding="utf-8") as maps:
                assert os.environ["TXC_BUILD"] not in maps.read()


def test_pytest_and_django_from_pip(venv):
    run_tests("system/clients/python/test_users_tests.py", TXC_USERS_PYTHON=str(venv / "python"))


def test_the_forked_workers_of_celery(venv, cluster):
    port = free_port()
    spawn(cluster, "redis", ["redis-server", "--bind", "127.0.0.1", "--port", port, "--save", ""])
    poll(lambda: listens(port), 30, "Redis listens")
    variables = {"REDIS": f"redis://127.0.0.1:{port}", "TXCOORD": cluster.endpoint, "PYTHONPATH": str(TESTS),
                 "SHOP_URL": f"postgresql+psycopg://app@{cluster.pg_address}/bank",
                 "BILLING_URL": f"mysql+pymysql://app@{cluster.my_address}/bank"}
    worker = spawn(cluster, "celery", [venv / "celery", "--app=celery_orders", "worker", "--concurrency=3",
                                       "--max-tasks-per-child=20"], **variables)
    try:
        assert int(call(venv / "python", "-c", "import celery_orders; celery_orders.send(200)",
                        **variables).split()[-1]) >= 10
    finally:
        worker.child.terminate()  # Celery then ends its children.
        worker.child.wait(60)
    check_money(cluster)
    assert cluster.postgres.rows("SELECT count(*) FROM orders") == [["200"]]
