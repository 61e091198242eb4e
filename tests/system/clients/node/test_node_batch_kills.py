# SPDX-License-Identifier: Apache-2.0
"""Batches in Node.js, with rejections, while each part is killed."""
import collections
import json

import pytest

from cluster import poll
from node_orders import Load, check_hooks, check_orders, prepared

# A function that takes more than 50 ms runs alone.  On an overloaded machine, each one does.
pytestmark = [pytest.mark.damages, pytest.mark.slow, pytest.mark.timing]

REPLICAS = 3


@pytest.mark.parametrize("orm", ["knexOnPool", "prisma", "mikroOrm"])
def test_each_answer_agrees_with_the_rows_and_no_call_is_applied_twice(cluster, project, orm, request):
    def start(number):
        load = Load(cluster, project, orm, f"{orm}-{number}", "batch")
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

    leader = cluster.group.leader()
    cluster.group.kill(leader)
    load.books_more()
    cluster.group.start(leader)

    for name in "postgres", "mariadb":
        getattr(cluster, name).kill()
        cluster.restart(name)
        load.books_more()
    output = load.process.communicate(timeout=120)[0]
    assert load.process.returncode == 0
    counts, ends = json.loads(output.splitlines()[-1]), load.ends()  # Knex also logs there.
    print(f"\n    {dict(collections.Counter(ends.values()))} {counts}")
    assert counts["largest"] > 1 and "rejected" in ends.values()

    poll(lambda: prepared(cluster) == 0, 120, "nothing is prepared")
    for one in killed, load:
        check_orders(cluster, one)
        check_hooks(cluster, one)

    # The checker must notice a rejected order that is booked, and an order that is booked twice.
    step = next(step for step, end in ends.items() if end == "rejected")
    insert = f"INSERT INTO work (job, step) VALUES ('{load.job}', {step})"
    for finding in "false answer", "doubled":
        cluster.postgres.psql("-c", insert)
        cluster.mariadb.sql(insert)
        pytest.raises(AssertionError, check_orders, cluster, load).match(finding)
