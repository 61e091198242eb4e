# SPDX-License-Identifier: Apache-2.0
"""The Go package.  The cases themselves are the Go tests of this directory.

--rounds says how many orders are booked under faults (default: 400).
"""
import collections
import itertools
import json
import os
import re
import subprocess
import time
from pathlib import Path

import pytest

import examples
import golang
from cluster import Cluster, Process, balances, poll
from enlisted import accounts
from former_primary import former_mariadb, former_postgres
from pooler import Pooler
from shop import TOP, Gateway

pytestmark = pytest.mark.damages

HERE = Path(__file__).parent
PACKAGE, EXAMPLE, GUIDE = Path(TOP, "clients/go"), Path(TOP, "doc/examples/transfer.go"), Path(TOP, "doc/guide/go.md")


def run(*command, **options):
    done = subprocess.run(command, text=True, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, check=False, **options)
    assert done.returncode == 0, done.stdout
    return done.stdout


@pytest.fixture(scope="module")
def go_tests(tmp_path_factory):
    return str(golang.build(tmp_path_factory.mktemp("go") / "tests.test", *HERE.glob("*.go")))


def other_keyring(cluster: Cluster) -> str:
    return cluster.write("other.keyring", cluster.tool("txctl", "key", "new", "client", "other",
                                                       cluster.path("other.key"), "--rm", "bank_pg")[1])


@pytest.fixture(scope="module")
def cluster():
    with Cluster(agents=("both",), settings={"lease": "8s"}) as cluster:
        cluster.start_databases(rows=10)
        accounts(cluster)
        table = "CREATE TABLE booked (n int); CREATE INDEX booked_n ON booked (n)"
        cluster.postgres.psql("-c", f"{table}; GRANT ALL ON booked TO app")
        cluster.mariadb.sql(f"{table}; GRANT CREATE TEMPORARY TABLES ON bank.* TO app@localhost")
        cluster.mariadb.sql("DELIMITER //\nCREATE PROCEDURE two_results() BEGIN SELECT 1; SELECT 2 AS b, 3; END //\n"
                            "GRANT EXECUTE ON PROCEDURE two_results TO app@localhost")
        former_my, former_pg = former_mariadb(cluster), former_postgres(cluster)
        pooler = Pooler(cluster, "transaction", 2)
        cluster.others.append(pooler.process)
        cluster.start_daemons()
        cluster.gate = Gateway(cluster).start()
        cluster.variables |= cluster.gate.environment() | {
            "OTHER_TXGATE": Gateway(cluster, name="other_txgate", keys=cluster.gate).start().url,
            "OTHER_KEYRING": other_keyring(cluster),
            "TXGATE_COMMAND": json.dumps([cluster.program("src/txgate/.libs/txgate"), "--coordinator", cluster.endpoint,
                                          "--keyring", cluster.gate.keyring]),
            "PG_DSN": cluster.postgres.conninfo("app"), "PG_ADMIN_DSN": cluster.postgres.conninfo(),
            "PG_POOLED_DSN": f"{pooler.conninfo('app')} sslmode=disable", "PG_FORMER_DSN": former_pg.conninfo("app"),
            "PG_POOLER": pooler.conninfo("app").replace("dbname=bank", "dbname=pgbouncer sslmode=disable"),
            "MYSQL_FORMER_DSN": f"app@tcp(127.0.0.1:{former_my})/bank",
            "PG_LOG": os.path.join(os.path.dirname(cluster.postgres.folder), "postgres.log"),
            "MYSQL_DSN": f"app@unix({cluster.mariadb.socket})/bank",
            "MYSQL_ADMIN_DSN": f"root@unix({cluster.mariadb.socket})/bank"}
        yield cluster


@pytest.mark.slow
def test_gofmt_and_go_vet_find_nothing():
    assert run("gofmt", "-d", PACKAGE, HERE, EXAMPLE) == ""
    for directory, target in (PACKAGE, "."), (HERE, "."), (golang.MODULE, EXAMPLE):
        golang.go(directory, "vet", target)


def test_a_module_imports_the_package_from_a_checkout(tmp_path):
    (tmp_path / "main.go").write_text('package main; import "txcoord"; func main() { _ = txcoord.Client{}.Run }')
    edit = "mod edit -require txcoord@v0.0.0 -replace txcoord="
    for arguments in (["mod", "init", "shop"], [*edit.split()[:-1], f"txcoord={PACKAGE}"], ["build"]):
        golang.go(tmp_path, *arguments)


@pytest.mark.slow
def test_the_transfer_of_the_guide_runs(cluster, tmp_path):
    function = re.search(r"^func transfer.*?^}\n", EXAMPLE.read_text(), re.M | re.S)[0]
    assert function.expandtabs(4) in GUIDE.read_text(encoding="utf-8")
    program = golang.build(tmp_path / "transfer", EXAMPLE)
    pg, my = balances(cluster)
    assert run(program, "5", env=cluster.environment()) == "moved 5\n"
    with pytest.raises(AssertionError, match="check constraint"):
        run(program, "9000000", env=cluster.environment())
    assert balances(cluster) == (pg - 5, my + 5)
    assert examples.blocks("doc/guide/go.md", "go")[0] in EXAMPLE.read_text().expandtabs(4)
    transfer = examples.runner(cluster, program, "5")
    examples.check_refusals(cluster, transfer)
    examples.check_unknown_outcome(cluster, transfer, gate=cluster.gate)


def run_cases(go_tests, cluster, chooses):
    for database in (cluster.postgres, cluster.mariadb):  # Each process numbers its orders from 1.
        database.rows("DELETE FROM booked WHERE n > 0")
    names = [name for name in run(go_tests, "-test.list=.").split() if chooses(name)]
    print(run(go_tests, "-test.v", "-test.parallel=8", "-test.timeout=8m", f"-test.run=^({'|'.join(names)})$",
              env=cluster.environment()))


def test_the_rules(go_tests, cluster):
    others = "TestOrders", "TestGateways", "TestPlans", "TestSlow"
    run_cases(go_tests, cluster, lambda name: not name.startswith(others))


def test_plans(go_tests, cluster):
    run_cases(go_tests, cluster, lambda name: name.startswith("TestPlans"))


def test_several_gateways(go_tests, cluster):
    run_cases(go_tests, cluster, lambda name: name.startswith("TestGateways"))


@pytest.mark.slow
def test_slow_losses_of_gateways(go_tests: str, cluster: Cluster) -> None:
    run_cases(go_tests, cluster, lambda name: name.startswith("TestSlow"))


@pytest.mark.slow
@pytest.mark.timeout(2400)
@pytest.mark.hunt(minutes=4, rounds=5000)
def test_each_order_is_booked_once_despite_lost_answers_cancellations_and_kills(go_tests, cluster, rounds, seed):
    orders = rounds or 400
    step = min(orders // 8, 200)  # orders between two kills
    log, limit = Path(cluster.write("orders", "")), cluster.write("limit", "")
    kills, began = collections.Counter(), time.monotonic()

    def start_program():
        variables = {"ORDERS": str(orders), "ORDER_LOG": str(log), "LIMIT": limit,
                     "SEED": str(seed + kills["program"])}
        cluster.others.append(Process([go_tests, "-test.v", "-test.run=^TestOrders$"], cluster.path("program.log"),
                                      env=cluster.environment() | variables))
        return cluster.others[-1]

    def has_booked(count):
        return not program.running() or log.read_text(encoding="ascii").count(" booked\n") >= count

    program = start_program()
    victims = ["program", "agent_both", "postgres", "mariadb", "txcoord", "txgate"]
    for count, victim in zip(range(step, orders - step, step), itertools.cycle(victims)):
        os.truncate(limit, count + step)  # The program must not finish its orders before the last kill.
        poll(lambda: has_booked(count), 300, f"{count} orders are booked")
        if not program.running():
            break
        kills[victim] += 1
        if victim == "program":
            program.kill()
            program = start_program()
        elif victim == "txgate":
            cluster.gate.kill()
            cluster.gate.start()
        else:
            (cluster.processes.get(victim) or getattr(cluster, victim)).kill()
            cluster.restart(victim)
    os.truncate(limit, orders)
    assert program.child.wait(300) == 0, cluster.tail("program", 40)

    poll(lambda: cluster.postgres.prepared() + cluster.mariadb.prepared() == 0, 120, "nothing is prepared")
    for database in (cluster.postgres, cluster.mariadb):
        assert database.rows("SELECT count(*), count(DISTINCT n) FROM booked WHERE n < 0") == [[str(orders)] * 2]
    events = collections.Counter(re.findall(r" ([a-z_]+)$", log.read_text(encoding="ascii"), re.M))
    assert events["lost_answer"] and events["cancelled"] and set(kills) == set(victims)
    print(f"\n    {time.monotonic() - began:.0f} s; {dict(events)}; kills: {dict(kills)}")
    for reason, count in collections.Counter(re.findall(r"order -\d+: (.*)", cluster.tail("program", 10000))).items():
        print(f"    {count} failed: {reason}")
