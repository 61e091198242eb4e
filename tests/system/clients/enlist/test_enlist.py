# SPDX-License-Identifier: Apache-2.0
"""Enlisted connections in C: under load while processes die or stop, and in programs that use them rightly and wrongly.

In each cell the application is killed or stopped around a statement that ends an enlisted branch, or a server is killed
while the application goes on.  Then everything must be clean without an operator.  test_enlist_crash_points.py has
every step of the library, and groups of three.
"""
import pytest

from bank import ACCOUNTS, BALANCE
from cluster import Cluster, poll
from enlisted import SERVER_KILLS, EnlistBank, accounts, play

pytestmark = [pytest.mark.asan, pytest.mark.damages]

CELLS = ["kill after XA PREPARE", "stop before COMMIT PREPARED", "asleep",
         *(pytest.param(cell, marks=pytest.mark.slow) for cell in (
             "kill sent PREPARE TRANSACTION", "kill before XA COMMIT", *SERVER_KILLS))]


@pytest.fixture(scope="module")
def cluster(pytestconfig):
    with Cluster(settings={"lease": "3s"}, keep=pytestconfig.getoption("keep")) as cluster:
        cluster.start_databases(rows=ACCOUNTS, balance=BALANCE)
        accounts(cluster)
        cluster.start_daemons()
        yield cluster


@pytest.fixture(scope="module")
def bank(cluster):
    return EnlistBank(cluster, threads=6)


@pytest.mark.slow
def test_without_a_fault(bank):
    bank.start_load()
    bank.await_progress(100)
    bank.stop_load()
    bank.check()


@pytest.mark.parametrize("cell", CELLS)
def test_all_is_clean_after(bank, cell, rng, rounds):
    for _ in range(rounds or 1):
        play(bank, cell, rng)


# The tests below write no ledger, so they must follow those with the bank.


def test_no_connection_is_enlisted_whose_session_the_agent_may_not_end(cluster):
    """An application that stops keeps its locks until the agent ends its session."""
    def says():
        arguments = cluster.endpoint, cluster.postgres.conninfo("member"), cluster.mariadb.socket, "app"
        return "".join(cluster.tool("doc/examples/enlisted", *arguments)[1:])

    for advice, run, right, account in (
            ("CONNECTION ADMIN", cluster.mariadb.sql, "CONNECTION ADMIN ON *.*", "txagent_recovery@localhost"),
            ("pg_signal_backend", cluster.postgres.rows, "pg_signal_backend", "txagent_recovery")):
        run(f"REVOKE {right} FROM {account}")
        poll(lambda: advice in says(), 20, f"without {right}, the connection is refused")
        run(f"GRANT {right} TO {account}")
        poll(lambda: says().endswith(": committed\n"), 20, f"with {right}, the transfer commits")


@pytest.mark.parametrize("name", ["enlist_calls", "enlist_misuse", "enlist_lost", "enlist_savepoint"])
@pytest.mark.parametrize("role", ["app", "member"])  # The second one is also a member of the agent's work role.
def test_the_calls_of_a_program(cluster, role, name):
    status, out, errors = cluster.tool(f"tests/system/clients/enlist/{name}", cluster.endpoint,
                                       cluster.postgres.conninfo(role),
                                       cluster.postgres.conninfo("stranger"), cluster.mariadb.socket, "app")
    assert status == 0, out + errors
