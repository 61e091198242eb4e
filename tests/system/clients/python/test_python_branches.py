# SPDX-License-Identifier: Apache-2.0
"""What a program does inside of an enlisted branch, with each driver and framework."""
import contextlib
import functools
import os
import threading
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import asyncpg
import psycopg2.extras
import pymysql
import pytest
from django.db import connections

import txcoord.aio
from cluster import Cluster, balances
from databases import twin
from enlisted import accounts
from pooler import Pooler
from python_steps import commit_unseen, run_unseen
from python_ways import WAYS, in_way, now

pytestmark = pytest.mark.damages

TAKE, GIVE = "UPDATE acct SET bal = bal - 1 WHERE id = 1", "UPDATE acct SET bal = bal + 1 WHERE id = 1"
ROWS = 500
PORT = int(os.environ.get("PGPORT", 5432))


@pytest.fixture(scope="module")
def cluster():
    with Cluster(agents=("both",)) as cluster:
        cluster.start_databases(rows=ROWS)
        accounts(cluster)
        cluster.start_daemons()
        yield cluster


@pytest.fixture(scope="module")
def client(cluster):
    with txcoord.Client(cluster.endpoint) as client:
        yield client


@pytest.fixture(scope="module")
def pooler(cluster):
    pooler = Pooler(cluster, "transaction", 2)
    cluster.others.append(pooler.process)
    return {"host": "127.0.0.1", "port": pooler.port}


@pytest.fixture
def within(cluster, client):
    """Calls a function with a Way."""
    def call(name, test, pg=None, my=None):
        in_way(name, client, cluster.endpoint, pg or {"host": cluster.postgres.folder, "port": PORT},
               my or cluster.mariadb.socket, test)
    return call


def in_ways(*names):
    """Makes a test for each of these ways, or for all.  The function gets the cluster and the Way."""
    def decorate(case):
        @pytest.mark.parametrize("name", names or WAYS)
        def test(cluster, within, name):
            within(name, functools.partial(case, cluster))
        return test
    return decorate


@contextlib.contextmanager
def moves(cluster, amount):
    pg, my = balances(cluster)
    yield
    assert balances(cluster) == (pg - amount, my + amount)


def transfer(pg, my):
    pg.execute(TAKE)
    my.execute(GIVE)


def failure_of(way, work, **options):
    """Returns the error of a transaction that must not be tried again."""
    def counted(*databases):
        tries.append(work)
        work(*databases)

    tries = []
    with pytest.raises(Exception) as caught:
        way.run(counted, **options)
    assert len(tries) == 1 and not txcoord.is_retryable(caught.value), caught.value
    return caught.value


# --- the program's own COMMIT and ROLLBACK


def ends_its_branch(cluster, way):
    def old_code(end, pg, my):
        transfer(pg, my)
        with contextlib.suppress(Exception):
            end(pg)
        for write in (pg.execute, pg.execute_many):
            with contextlib.suppress(Exception):
                write(TAKE)

    ends = [("COMMIT", lambda pg: pg.execute("COMMIT")),
            ("COMMIT", lambda pg: (pg.execute("CLOSE ALL"), pg.execute_many("COMMIT AND CHAIN"))),
            ("ROLLBACK", lambda pg: pg.execute("ROLLBACK"))]
    with moves(cluster, 1):
        for command, end in ends:
            error = failure_of(way, functools.partial(old_code, end))
            assert isinstance(error, txcoord.RolledBack) and f"ran {command} " in error.text
        for sql in (f"BEGIN; {TAKE}; COMMIT", f"ROLLBACK; {TAKE}"):
            said = str(failure_of(way, lambda pg, my: (transfer(pg, my), pg.execute(sql))))
            assert "the program ran" in said or "multiple commands" in said  # SQLAlchemy prepares each one for asyncpg.
        way.run(transfer, tries=1)


@in_ways()
def test_a_commit_or_rollback_as_sql_rolls_everything_back(cluster, way):
    ends_its_branch(cluster, way)


@pytest.mark.parametrize("name", ["psycopg", "asyncpg", "connection", "django"])
def test_it_does_so_behind_a_pooler(cluster, within, pooler, name):
    within(name, functools.partial(ends_its_branch, cluster), pg=pooler)


@in_ways(*(name for name in WAYS if name != "asyncpg"))
def test_the_driver_s_own_end_and_cursor_commit_nothing(cluster, way):
    def old_code(end, pg, my):
        transfer(pg, my)
        driver = pg.driver
        for call in (end, lambda one: now(one.cursor().execute(TAKE)), lambda one: now(one.commit())):
            with contextlib.suppress(Exception):
                call(driver)

    with moves(cluster, 1):
        for end in (lambda one: now(one.commit()), lambda one: now(one.rollback()),
                    lambda one: now(one.cursor().execute("ROLLBACK"))):
            assert isinstance(failure_of(way, functools.partial(old_code, end)), txcoord.RolledBack)
        way.run(transfer)


@in_ways("psycopg2", "connection")
def test_older_cursors_and_those_of_other_classes_are_seen(cluster, way):
    def work(pg, my):
        transfer(pg, my)
        cursors[-1].execute("ROLLBACK")

    cursors = []
    way.run(lambda pg, my: cursors.extend([pg.cursor(), pg.driver.cursor(cursor_factory=psycopg2.extras.DictCursor)]))
    with moves(cluster, 0):
        while cursors:
            assert "ran ROLLBACK " in failure_of(way, work).text
            cursors.pop()


@in_ways("psycopg2", "psycopg", "django")
def test_the_answer_is_true_after_an_end_that_the_package_could_not_see(cluster, way):
    def work(end, is_lost, pg, my):
        transfer(pg, my)
        end(pg.driver)
        with pytest.raises(Exception, match="would commit by itself"):
            pg.execute(TAKE)
        if is_lost:
            cluster.postgres.psql("-c", f"SELECT pg_terminate_backend({pg.driver.info.backend_pid}, 20000)")

    for is_lost in (False, True):
        with moves(cluster, 0):
            error = failure_of(way, functools.partial(work, lambda one: run_unseen(one, "COMMIT"), is_lost))
        assert isinstance(error, txcoord.RolledBack) and "COMMIT" in error.text
        error = failure_of(way, functools.partial(work, commit_unseen, is_lost))
        assert isinstance(error, txcoord.Hazard if is_lost else txcoord.Mixed)


@in_ways("session", "connection", "async_session", "django")
def test_no_statement_commits_in_a_new_session(cluster, way):
    def work(pg, my):
        transfer(pg, my)
        driver = pg.driver
        with contextlib.suppress(Exception):
            pg.execute("SELECT pg_terminate_backend(pg_backend_pid())")
        for go_on in (connect_again, lambda: pg.execute(TAKE), lambda: pg.driver.commit(), lambda: driver.commit()):
            with contextlib.suppress(Exception):
                go_on()

    def connect_again():
        if not hasattr(way, "engines"):
            connections["default"].close()
            connections["default"].connect()

    with moves(cluster, 0), pytest.raises(txcoord.RolledBack):
        way.run(work, tries=1)


@in_ways("connection")
def test_an_invalidated_connection_does_not_connect_again(cluster, way):
    engine = way.engines[0].execution_options(isolation_level="AUTOCOMMIT")
    with moves(cluster, 0), pytest.raises(Exception, match="enlisted connection was lost"), \
            engine.connect() as connection, way.client.begin() as tx:
        tx.enlist("bank_pg", connection)
        connection.invalidate()
        connection.exec_driver_sql(TAKE)


# --- isolation levels


@in_ways()
def test_a_level_that_comes_too_late_fails_and_names_the_remedy(cluster, way):
    sql = "SET TRANSACTION ISOLATION LEVEL SERIALIZABLE"
    for work in (lambda pg, my: pg.execute(sql), lambda pg, my: my.execute(sql)):
        assert "pass the level as its option isolation" in str(failure_of(way, work))
    level = way.run(lambda pg, my: (pg.execute(sql), pg.execute("SHOW transaction_isolation"))[1],
                    isolation="serializable")
    assert level == "serializable"


@in_ways("psycopg2", "psycopg", "asyncpg", "async_psycopg")
def test_a_driver_s_own_level_fails_inside_of_a_lower_one(cluster, way):
    def work(pg, _my):
        if hasattr(pg.driver, "fetchval"):
            now(pg.driver.transaction(isolation="serializable").start())
        elif hasattr(pg.driver, "set_isolation_level") and hasattr(pg.driver, "pgconn"):
            now(pg.driver.set_isolation_level(4))
        else:
            pg.driver.isolation_level = 3

    assert "transaction" in str(failure_of(way, work))


# --- a deadlock inside of a savepoint


@contextlib.contextmanager
def deadlock(cluster):
    """Yields a function that makes its Database the victim of a real deadlock.  InnoDB spares the larger transaction.
    """
    @txcoord.alone()
    def rival():
        with pymysql.connect(unix_socket=cluster.mariadb.socket, user="app", database="bank") as connection:
            connection.cursor().execute("SET SESSION TRANSACTION ISOLATION LEVEL READ COMMITTED")
            connection.cursor().execute("UPDATE acct SET bal = bal + 1 WHERE id BETWEEN 10 AND 99")
            has_locks.set()
            connection.cursor().execute(GIVE)

    def lose(my):
        rivals.append(threads.submit(rival))
        assert has_locks.wait(60)
        my.execute("UPDATE acct SET bal = bal + 1 WHERE id = 10")

    has_locks, rivals = threading.Event(), []
    with ThreadPoolExecutor(1) as threads:
        yield lose
    rivals[0].result()


@pytest.mark.parametrize("name", [name for name in WAYS if name != "async_psycopg"])
@pytest.mark.parametrize("after", ["raises", "goes_on", "returns"])
def test_a_deadlock_in_a_savepoint_of_mariadb_is_tried_again(cluster, within, name, after):
    def work(lose, pg, my):
        transfer(pg, my)
        if lose:
            with contextlib.suppress(() if after == "raises" else Exception), my.savepoint():
                lose.pop()(my)
            if after == "goes_on":
                my.execute("SELECT 1 FROM acct")

    def test(way):
        with moves(cluster, 0), deadlock(cluster) as lose, pytest.raises(Exception) as caught:
            way.run(functools.partial(work, [lose]), tries=1)
        assert "Deadlock found" in " ".join([str(caught.value), *getattr(caught.value, "__notes__", ())])
        with moves(cluster, 1), deadlock(cluster) as lose:
            way.run(functools.partial(work, [lose]), tries=2)

    within(name, test)


@in_ways("psycopg2", "asyncpg")
def test_a_savepoint_that_never_existed_is_no_deadlock(cluster, way):
    def work(_pg, my):
        with pytest.raises(pymysql.Error, match="1205"):
            my.execute("SELECT bal FROM acct WHERE id = 2 FOR UPDATE NOWAIT")
        my.execute("ROLLBACK TO SAVEPOINT none")

    with pymysql.connect(unix_socket=cluster.mariadb.socket, user="app", database="bank") as holder:
        holder.cursor().execute("SELECT bal FROM acct WHERE id = 2 FOR UPDATE")
        assert "1305" in str(failure_of(way, work))


# --- cursors that are left open


@pytest.mark.filterwarnings("ignore")  # The drivers warn of such cursors.
@pytest.mark.parametrize("name", WAYS)
@pytest.mark.parametrize("side", [0, 1], ids=["pg", "my"])
def test_a_half_read_cursor_works_as_in_a_local_transaction(cluster, within, name, side):
    def work(*databases):
        transfer(*databases)
        kept.append(databases[side].stream("SELECT id FROM acct"))

    def in_a_branch(way):
        if local_failures:  # mysqlclient can send nothing before the last row
            with moves(cluster, 0):
                assert "has not read the whole result" in failure_of(way, work).text
            return
        with moves(cluster, 2):
            way.run(work, tries=1)
            way.run(transfer, tries=1)

    def locally(way):
        try:
            way.local(work)
        except Exception as error:
            assert "out of sync" in str(error)
            local_failures.append(error.args)
        kept.clear()

    kept, local_failures = [], []
    within(name, locally)
    within(name, in_a_branch)


@pytest.mark.filterwarnings("ignore")  # Their generators end with an error.
@in_ways("psycopg")
def test_a_copy_or_a_stream_that_is_left_open_is_refused(cluster, way):
    def copy(pg, my):
        transfer(pg, my)
        kept.append(pg.cursor().copy("COPY acct FROM STDIN"))
        kept[-1].__enter__()

    def stream(pg, my):
        transfer(pg, my)
        kept.append(pg.cursor().stream("SELECT id FROM acct"))
        next(kept[-1])

    kept = []
    with moves(cluster, 1):
        for work in (copy, stream):
            assert "still in a COPY or a stream" in failure_of(way, work).text
        way.run(transfer, tries=1)
    kept.clear()


@in_ways("psycopg2", "psycopg")
def test_a_cursor_with_hold_is_refused_in_the_server_s_words(cluster, way):
    def work(pg, my):
        transfer(pg, my)
        pg.execute("DECLARE kept CURSOR WITH HOLD FOR SELECT 1")

    with moves(cluster, 0), pytest.raises(txcoord.RolledBack, match="WITH HOLD"):
        way.run(work)


# --- a switchover


def fill_pools(way):
    """Leaves more connections in the pools of SQLAlchemy than a test has tries."""
    with contextlib.ExitStack() as stack:
        for engine in 4 * getattr(way, "engines", []):
            stack.enter_context(engine.connect())
    way.local(lambda pg, my: (pg.execute("SELECT 1"), my.execute("SELECT 1")))


@pytest.fixture(scope="module")
def former(cluster):
    """Copies of both servers, which run but have no agent, as the former primaries do after a switchover."""
    cluster.mariadb.stop()
    mariadb = twin(cluster.mariadb, cluster.path("former_my"))
    cluster.mariadb.start()
    with contextlib.ExitStack() as stack:
        stack.callback(mariadb.stop)
        mariadb.start()
        postgres = cluster.postgres.replica(cluster.path("former_pg"))
        stack.callback(postgres.stop)
        postgres.promote()
        cluster.restart("agent_both")
        cluster.wait_ready()
        yield postgres.folder, mariadb.socket


@pytest.mark.slow
@pytest.mark.parametrize("name", WAYS)
@pytest.mark.parametrize("side", [0, 1], ids=["pg", "my"])
def test_connections_to_a_former_primary_are_replaced(cluster, within, former, name, side):
    def test(way):
        fill_pools(way)
        address.unlink()
        address.symlink_to((cluster.postgres.folder, cluster.mariadb.socket)[side])
        with moves(cluster, 1):
            way.run(transfer, tries=2)

    (address := Path(cluster.path(f"{name}{side}"))).symlink_to(former[side])
    within(name, test, **({"my": str(address)} if side else {"pg": {"host": str(address), "port": PORT}}))


@contextlib.contextmanager
def read_only_sessions(cluster):
    """The sessions of PostgreSQL that begin in here stay read-only, as on a demoted server."""
    cluster.postgres.psql("-c", "ALTER ROLE app SET default_transaction_read_only = on")
    try:
        yield
    finally:
        cluster.postgres.psql("-c", "ALTER ROLE app RESET ALL")


@in_ways()
def test_connections_whose_writes_the_server_refuses_are_replaced(cluster, way):
    with read_only_sessions(cluster):
        fill_pools(way)
    with moves(cluster, 1):
        way.run(transfer, tries=2)


@in_ways("asyncpg")
def test_the_whole_pool_of_asyncpg_is_replaced(cluster, way):
    async def work(tx):
        await taken.aclose()  # that of the last try
        await tx.enlist("bank_pg", connection := await taken.enter_async_context(pool.acquire()))
        await connection.execute("UPDATE acct SET bal = bal")

    taken = contextlib.AsyncExitStack()
    with read_only_sessions(cluster):
        pool = now(asyncpg.create_pool(**way.pg, user="app", database="bank", min_size=4))
    way.stack.callback(pool.terminate)
    now(txcoord.aio.run(way.client, work, tries=2))


@pytest.mark.slow
@in_ways()
def test_so_are_those_of_mariadb(cluster, way):
    def work(pg, my):
        sessions.append(my.execute("SELECT CONNECTION_ID()"))
        cluster.mariadb.sql(f"SET GLOBAL read_only = {int(len(sessions) == 1)}")
        transfer(pg, my)

    fill_pools(way)
    sessions = []
    newest = int(cluster.mariadb.sql("SELECT CONNECTION_ID()"))
    try:
        with pytest.raises(Exception) as caught:
            way.run(work, tries=1)
    finally:
        cluster.mariadb.sql("SET GLOBAL read_only = 0")
        cluster.restart("agent_both")
        cluster.wait_ready()
    assert txcoord.is_retryable(caught.value)
    with moves(cluster, 1):
        way.run(work)
    assert sessions[-1] > newest


@in_ways("psycopg2", "asyncpg", "session")
def test_a_connection_stays_if_only_its_transaction_is_read_only(cluster, way):
    def work(pg, my):
        sessions.add(pg.execute("SELECT pg_backend_pid()"))
        transfer(pg, my)

    sessions = set()
    with pytest.raises(Exception, match="read-only"):
        way.run(work, tries=2, read_only=True)
    assert len(sessions) == 1
