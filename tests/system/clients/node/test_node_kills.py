# SPDX-License-Identifier: Apache-2.0
"""Programs in Node.js while they themselves, their gateways and their databases are killed."""
import collections
import subprocess
import time
from pathlib import Path

import pytest

from cluster import balances, poll
from node_orders import Load, check_hooks, check_orders, prepared

pytestmark = pytest.mark.damages

ORMS = ["typeorm", "sequelize", "knex", "kysely", "drizzle", "prisma", "mikroOrm"]


def test_the_rows_of_a_killed_program_are_free_before_its_gateway_would_miss_it(cluster, project):
    with subprocess.Popen(["node", "doomed.ts"], cwd=project, env=cluster.environment(), text=True,
                          stdout=subprocess.PIPE) as program:
        try:
            assert program.stdout.readline() == "prepared\n"
            assert prepared(cluster) == 2
            before = balances(cluster, 50)
        finally:
            program.kill()
    killed = time.monotonic()

    poll(lambda: prepared(cluster) == 0, 60, "the rows are free")
    print(f"\n    free after {time.monotonic() - killed:.2f} s")
    assert "has lost its program" in cluster.tail("txgate", 20)
    assert balances(cluster, 50) == before


@pytest.mark.slow
@pytest.mark.parametrize("orm", ORMS)
def test_an_orm_with_its_default_settings_is_atomic_through_kills(cluster, project, orm, request):
    def start(number):
        load = Load(cluster, project, orm, f"{orm}-{number}")
        request.addfinalizer(load.process.kill)
        load.books_more()
        return load

    killed = start(1)
    killed.stop()
    load = start(2)
    for gate in cluster.gate, cluster.other_gate:
        gate.kill()
        load.books_more()
        gate.start()
    assert set(load.ends().values()) == {"committed", "rejected"}, "no run fails while a gateway is left"

    for name in "postgres", "mariadb":
        getattr(cluster, name).kill()
        cluster.restart(name)
        load.books_more()
    load.process.communicate(timeout=120)
    assert load.process.returncode == 0

    poll(lambda: prepared(cluster) == 0, 120, "nothing is prepared")
    for one in killed, load:
        check_orders(cluster, one)
        check_hooks(cluster, one)
    print(f"\n    {dict(collections.Counter(load.ends().values()))}")

    cluster.mariadb.sql(f"DELETE FROM work WHERE job = '{load.job}' AND step = 1")  # The checker must notice this.
    pytest.raises(AssertionError, check_orders, cluster, load).match("torn")
    with open(f"{load.log}.hooks", "a", encoding="ascii") as hooks:
        print("0 committed", file=hooks)
    pytest.raises(AssertionError, check_hooks, cluster, load).match("false hook")


@pytest.mark.slow
def test_each_call_of_a_service_gets_its_true_hook_once_through_kills_of_the_gateways(cluster, project, request):
    load = Load(cluster, project, "prisma", "served", program="served.ts")
    request.addfinalizer(load.process.kill)
    load.books_more()
    for gate in [cluster.gate, cluster.other_gate] * 2:
        gate.kill()
        load.books_more()
        gate.start()
    calls = int(load.process.communicate(timeout=180)[0])
    poll(lambda: prepared(cluster) == 0, 120, "nothing is prepared")
    print(f"\n    {calls} calls for {dict(collections.Counter(load.ends().values()))}")

    query = f"SELECT step FROM work WHERE job = '{load.job}' ORDER BY step"
    in_pg, in_my = ([int(row[0]) for row in server.rows(query)] for server in (cluster.postgres, cluster.mariadb))
    assert in_pg == in_my and 0 < len(in_my) < calls
    hooks = Path(f"{load.log}.hooks").read_text("ascii").splitlines()
    assert sorted(hooks) == sorted(f"{step} {'committed' if step in in_my else 'rolled_back'}"
                                   for step in range(1, calls + 1))
