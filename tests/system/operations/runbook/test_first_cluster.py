# SPDX-License-Identifier: Apache-2.0
"""agent/cluster = first: the databases keep the agents from following a cluster that has lost all its logs."""
import os
import shutil

from cluster import Cluster, balances, poll
from processes import Process

REASON = "has worked for another cluster"


def prepared(cluster):
    return len(cluster.postgres.rows("SELECT gid FROM pg_prepared_xacts")), len(cluster.mariadb.rows("XA RECOVER"))


def await_refusal(cluster):
    for kind in cluster.agents:
        poll(lambda kind=kind: REASON in (cluster.ask_agent(kind, "status").get("not_ready") or ""), 60,
             f"the agent of {kind} refuses the cluster")


def test_a_decided_transaction_waits_for_its_log():
    with Cluster(settings={"agent": "    cluster = first"}) as cluster:
        cluster.start_databases()
        cluster.start_daemons()
        first, second = balances(cluster)
        cluster.group.start(1, "--crash-at", "send.before.PHASE2_COMMIT")
        cluster.wait_ready()
        statements = ("\\begin", "@bank_pg UPDATE acct SET bal = bal - 1 WHERE id = 1",
                      "@bank_my UPDATE acct SET bal = bal + 1 WHERE id = 1", "\\commit")
        client = Process([cluster.program("txsql"), "-C", cluster.endpoint, *(f"-c{one}" for one in statements)],
                         cluster.path("txsql.log"), env=cluster.environment())
        cluster.others.append(client)
        poll(lambda: not cluster.group.process(1).running(), 60, "the commit is decided")
        client.kill()

        log = cluster.group.log(1)
        os.rename(log, f"{log}.lost")
        cluster.group.formatted.clear()
        cluster.group.start(1)
        await_refusal(cluster)
        for kind in cluster.agents:
            cluster.restart(f"agent_{kind}")
        await_refusal(cluster)
        poll(lambda: REASON in cluster.txctl("status")[1], 60, "txctl status has the reason")
        assert cluster.txsql("@bank_pg SELECT 1")[0] != 0
        assert prepared(cluster) == (1, 1)

        cluster.group.kill(1)
        shutil.rmtree(log)
        os.rename(f"{log}.lost", log)
        cluster.group.start(1)
        poll(lambda: balances(cluster) == (first - 1, second + 1), 60, "the transaction commits in both databases")

        # Now only the cursors show the former cluster.
        cluster.group.kill(1)
        shutil.rmtree(log)
        cluster.group.formatted.clear()
        cluster.group.start(1)
        await_refusal(cluster)
