# SPDX-License-Identifier: Apache-2.0
"""Enlisted connections of mysql-connector-python.  A fixture installs this driver from PyPI."""
import contextlib
import importlib
import sys

import pytest

import txcoord
from cluster import Cluster, balances
from enlisted import accounts
from programs import run

pytestmark = pytest.mark.slow

connector = None  # the module, which the fixture `driver` installs

GIVE = "UPDATE acct SET bal = bal + 5 WHERE id = 1"
DUPLICATE = "UPDATE acct SET id = 1 WHERE id = 2"


@pytest.fixture(scope="module", autouse=True)
def driver(tmp_path_factory):
    global connector
    directory = tmp_path_factory.mktemp("connector")
    run(sys.executable, "-m", "pip", "install", "--no-compile", "--target", directory,
        "mysql-connector-python==26.10.0")
    with pytest.MonkeyPatch.context() as patch:
        patch.syspath_prepend(directory)
        connector = importlib.import_module("mysql.connector")
        yield


def account(cluster):
    return {"unix_socket": cluster.mariadb.socket, "user": "app", "database": "bank", "collation": "utf8mb4_general_ci"}


def connect(cluster, **options):
    return contextlib.closing(connector.connect(**account(cluster), **options))


def transfer(client, connection, then=lambda: None):
    with client.begin() as tx:
        tx.enlist("bank_my", connection)
        tx.execute("bank_pg", "UPDATE acct SET bal = bal - 5 WHERE id = 1")
        connection.cursor().execute(GIVE)
        then()


@contextlib.contextmanager
def moves(cluster, amount):
    before = balances(cluster)
    yield
    assert balances(cluster) == (before[0] - amount, before[1] + amount), \
        f"{amount} moved: {(before, balances(cluster))}"


@pytest.fixture(scope="module")
def cluster():
    with Cluster() as cluster:
        cluster.start_databases(rows=10)
        accounts(cluster)
        cluster.start_daemons()
        yield cluster


@pytest.fixture(scope="module")
def client(cluster):
    with txcoord.Client(cluster.endpoint) as client:
        yield client


@pytest.mark.parametrize("autocommit", [False, True])
def test_it_commits_and_rolls_back(cluster, client, autocommit):
    def state():
        return my.in_transaction, my.autocommit, sorted(vars(my))

    with connect(cluster) as my, moves(cluster, 10):
        my.autocommit = autocommit
        before = state()
        for _ in range(2):
            transfer(client, my)
            assert state() == before
            with pytest.raises(ZeroDivisionError):
                transfer(client, my, lambda: 1 / 0)
            assert state() == before


def test_a_prepared_rollback_cannot_keep_a_call(cluster, client):
    with connect(cluster) as my, contextlib.closing(client.begin()) as tx:
        tx.enlist("bank_my", my)
        my.cursor().execute("SAVEPOINT a")
        cursor, sql = my.cursor(prepared=True), "ROLLBACK TO a"
        cursor.execute(sql)
        tx.export()
        pytest.raises(txcoord.Error, cursor.execute, sql).match("outside of the savepoint")


def test_only_the_statement_that_has_failed_is_undone(cluster, client):
    def swallow():
        with pytest.raises(connector.Error, match="Duplicate entry"):
            fail()

    with connect(cluster, use_pure=True) as my, moves(cluster, 15):  # The extension in C lacks cmd_query_iter.
        for fail in (lambda: my.cursor().execute(DUPLICATE), lambda: my.cursor(prepared=True).execute(DUPLICATE),
                     lambda: list(my.cmd_query_iter(f"DO 1; {DUPLICATE}"))):
            transfer(client, my, swallow)


def test_the_drivers_own_ends_are_refused(cluster, client):
    with connect(cluster) as my, moves(cluster, 0):
        for end in ("commit", "rollback", "reset_session", "cmd_reset_connection"):
            with pytest.raises(txcoord.RolledBack):
                transfer(client, my, lambda end=end: pytest.raises(txcoord.Error, getattr(my, end)))


def test_a_new_session_changes_nothing(cluster, client):
    def go_on():
        cluster.mariadb.sql(f"KILL {my.connection_id}")
        my.ping(reconnect=True)
        my.cursor().execute(GIVE)

    with connect(cluster) as my, moves(cluster, 0):
        with pytest.raises(connector.Error) as caught:
            transfer(client, my, go_on)
        assert txcoord.is_retryable(caught.value), "worth another try"


def test_lost_is_not_closed(cluster, client):
    with moves(cluster, 0):
        for gone, retryable in ((lambda: cluster.mariadb.sql(f"KILL {my.connection_id}"), True),
                                (lambda: my.close(), False)):
            with connect(cluster) as my:
                with pytest.raises(txcoord.RolledBack) as caught:
                    transfer(client, my, gone)
                error = caught.value
                assert error.retryable == retryable, f"at the commit: {error}"
                with pytest.raises(txcoord.Error) as caught:
                    transfer(client, my)
                error = caught.value
                assert error.retryable == retryable and "open a new one" in error.text, f"when it is enlisted: {error}"


def test_a_result_that_was_not_read(cluster, client):
    with connect(cluster) as my, moves(cluster, 0):
        with pytest.raises(txcoord.RolledBack) as caught:
            transfer(client, my, lambda: my.cursor().execute("SELECT * FROM acct"))
        error = caught.value
        assert not error.retryable, f"another try does the same: {error}"


def test_a_pool_lends_no_open_branch(cluster, client):
    def give_back():
        my.close()
        with pytest.raises(connector.PoolError):
            pool.get_connection()

    for reset in (True, False):
        pool = connector.pooling.MySQLConnectionPool(pool_size=1, pool_reset_session=reset, **account(cluster))
        with moves(cluster, 10):
            for _ in range(2):
                my = pool.get_connection()
                transfer(client, my, give_back)
