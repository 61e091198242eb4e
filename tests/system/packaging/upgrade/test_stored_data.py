# SPDX-License-Identifier: Apache-2.0
"""A whole installation of an earlier release dies in the middle of a commit.  Today's programs start on its disks.

They find the log, the tables, the markers and the prepared branches as that release has left them.  The agents
refuse the schemas of 0.5 and 0.6, and leave their branches prepared until the setup has run.  The module needs the
history of git.
"""
import os
import sys
from pathlib import Path

import pytest

import enlisted
import txcoord
from cluster import Cluster, Process, await_nothing_in_doubt, balances, poll
from paths import COMMIT_OF_0_5, COMMIT_OF_0_6, COMMIT_OF_0_7, TOP
from releases import build_of

pytestmark = pytest.mark.environment("releases")

BALANCE = 1000
TRANSFER = """
import sys, psycopg2, pymysql, txcoord, txcoord.psycopg2
endpoint, way, conninfo, socket = sys.argv[1:]
connections = {"bank_pg": psycopg2.connect(conninfo, connection_factory=txcoord.psycopg2.Connection),
               "bank_my": pymysql.connect(unix_socket=socket, database="bank", user="app")}
with txcoord.Client(endpoint) as client, client.begin(mode="3pc" if way == "3pc" else "2pc") as tx:
    for rm, amount in ("bank_pg", -1), ("bank_my", 1):
        sql = f"UPDATE acct SET bal = bal + {amount} WHERE id = 1"
        if way == "own":
            tx.enlist(rm, connections[rm])
            connections[rm].cursor().execute(sql)
        else:
            tx.execute(rm, sql)
    print(tx.gtrid, flush=True)
"""

# The way of the program, the daemon that dies first, its crash point, the prepared branches in PostgreSQL and in
# MariaDB at that moment, and whether the commit is already decided.
CRASHES = [("agents", "txcoord", "append.before.COMMIT", (1, 1), False),
           ("agents", "agent_pg", "work.before.COMMIT", (1, 0), True),
           ("agents", "agent_my", "work.before.COMMIT", (0, 1), True),
           ("3pc", "agent_my", "work.before.COMMIT", (0, 1), True),
           ("own", "txcoord", "append.before.COMMIT", (1, 1), False),
           ("own", "txcoord", "send.before.DECISION", (1, 1), True)]


@pytest.fixture(scope="module", params=[COMMIT_OF_0_5, COMMIT_OF_0_6, COMMIT_OF_0_7], ids=["0.5", "0.6", "0.7"])
def old_build(request):
    return build_of(request.param)


def start_transfer(cluster, way, sources):
    variables = {"PYTHONPATH": f"{sources}/clients/python:{sources}/contrib/python",  # 0.5 has the second one.
                 "TXCOORD_LIBRARY": f"{cluster.build}/src/libtxcoord/.libs/libtxcoord.so"}
    command = [sys.executable, "-Bc", TRANSFER, cluster.endpoint, way, cluster.postgres.conninfo("app"),
               cluster.mariadb.socket]
    cluster.others.append(Process(command, cluster.path(f"transfer_{len(cluster.others)}.log"),
                                  env=cluster.environment() | variables))
    return cluster.others[-1]


def gtrid_of(program):
    return Path(program.log).read_text(encoding="utf-8").split()[0]


def transfer(cluster, way, sources):
    program = start_transfer(cluster, way, sources)
    assert program.child.wait(60) == 0, Path(program.log).read_text(encoding="utf-8")
    return gtrid_of(program)


def prepared(cluster):
    return cluster.postgres.prepared(), cluster.mariadb.prepared()


def set_up(cluster):
    cluster.postgres.install()
    cluster.mariadb.install(whole_database=False)


def refuses_the_schema(cluster, kind):
    return any("run txctl setup" in rm["last_error"] for rm in cluster.ask_agent(kind, "status").get("rms", ()))


@pytest.mark.parametrize("is_setup_first", [False, True], ids=["setup_last", "setup_first"])
@pytest.mark.parametrize("way, victim, point, branches, is_decided", CRASHES,
                         ids=["-".join(crash[:3]) for crash in CRASHES])
def test_today_finishes_the_commit(old_build, monkeypatch, way, victim, point, branches, is_decided, is_setup_first):
    monkeypatch.setenv("TXC_BUILD", old_build)
    with Cluster(settings={"whole_database": False}) as cluster:
        cluster.start_databases(rows=2, balance=BALANCE)
        enlisted.accounts(cluster)
        cluster.start_daemons()
        committed = [transfer(cluster, way, old_build)]
        await_nothing_in_doubt(cluster)

        cluster.restart(victim, "--crash-at", point)
        cluster.wait_ready()
        program = start_transfer(cluster, way, old_build)
        poll(lambda: not cluster.processes[victim].running() and prepared(cluster) == branches, 60,
             "the daemon has died, and has left these branches")
        for process in program, *cluster.processes.values(), cluster.postgres, cluster.mariadb:
            process.kill()

        cluster.build = os.environ["TXC_BUILD"] = os.getcwd()
        cluster.postgres.start()
        cluster.mariadb.start()
        if is_setup_first:
            set_up(cluster)
        assert prepared(cluster) == branches
        cluster.group.start_all()
        for kind in cluster.agents:
            cluster.start_agent(kind)
        if not is_setup_first and COMMIT_OF_0_7 not in old_build:
            poll(lambda: all(refuses_the_schema(cluster, kind) for kind in cluster.agents), 60, "agents name the step")
            assert prepared(cluster) == branches
            set_up(cluster)
        cluster.wait_ready()
        poll(lambda: prepared(cluster) == (0, 0), 90, "the branches have ended")
        await_nothing_in_doubt(cluster)
        if not is_setup_first:
            set_up(cluster)

        with txcoord.Client(cluster.endpoint) as client:
            if is_decided:
                committed.append(gtrid_of(program))
            else:  # Such a rollback need not leave a record.
                assert client.outcome(gtrid_of(program)) in (txcoord.Code.ROLLED_BACK, txcoord.Code.UNKNOWN)
            committed.append(transfer(cluster, way, TOP))
            assert [client.outcome(gtrid) for gtrid in committed] == [txcoord.Code.OK] * len(committed)
        await_nothing_in_doubt(cluster)
        assert balances(cluster) == (BALANCE - len(committed), BALANCE + len(committed))
        poll(lambda: cluster.txctl("status")[0] == 0, 90, "the cluster is healthy")
