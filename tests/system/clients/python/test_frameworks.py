# SPDX-License-Identifier: Apache-2.0
"""Django and SQLAlchemy in global transactions, as their users write them."""
import asyncio
import concurrent.futures
import contextlib
import contextvars
import os
import signal
import subprocess
import sys

import django
import pytest
import sqlalchemy
from django.conf import settings
from django.db import IntegrityError, connections, models, transaction
from django.db.models import F
from django.http import HttpResponse
from django.test import Client as Browser
from django.test import RequestFactory, override_settings
from django.urls import path
from sqlalchemy.ext.asyncio import create_async_engine
from sqlalchemy.orm import Session, scoped_session, sessionmaker

import txcoord
import txcoord.django
from cluster import Cluster, balances, poll
from paths import PYTHONPATH, TOP
from python_steps import before_step, commit_unseen
from transfer_sqlalchemy import Payee, Payer
from txcoord import Code
from txcoord.context import serving
from txcoord.django import atomic, atomic_request
from txcoord.saga import Saga, Step
from txcoord.served import ServedCall
from txcoord.sqlalchemy import GlobalSession

pytestmark = pytest.mark.damages

EXAMPLES = os.path.join(TOP, "doc", "examples")
ROWS, BALANCE = 31, 1000
GLOBAL = {"default": "bank_pg", "other": "bank_my"}
DEADLOCK = "DO $$BEGIN RAISE SQLSTATE '40P01'; END$$"
LATE = "INSERT INTO late VALUES (1)"  # PostgreSQL refuses it only at the commit


class Mine(Exception):
    pass


@contextlib.contextmanager
def moves(cluster, account, amount):
    before = balances(cluster, account)
    yield
    after = balances(cluster, account)
    assert after == (before[0] - amount, before[1] + amount), f"{amount} moved: {before}, then {after}"


def rolled_back(reason, function, *arguments):
    with pytest.raises(txcoord.RolledBack) as caught:
        function(*arguments)
    error = caught.value
    assert reason in error.text and not error.retryable and error.gtrid, f"the reason: {repr(error)}"


def in_a_thread(function, *arguments):
    """The thread inherits the context, as with asyncio.to_thread."""
    with concurrent.futures.ThreadPoolExecutor(1) as threads:
        return threads.submit(contextvars.copy_context().run, function, *arguments).result()


def an_example_runs(cluster, name, *arguments):
    before = balances(cluster, 1)
    done = subprocess.run([sys.executable, os.path.join(EXAMPLES, name), *arguments], text=True, capture_output=True,
                          timeout=60, env=dict(os.environ, PYTHONPATH=PYTHONPATH), check=False)
    assert done.returncode == 0 and done.stdout.endswith(": committed\n"), f"status: {done.stdout + done.stderr}"
    assert balances(cluster, 1) == (before[0] - 5, before[1] + 5), "moved"


def create_tables(cluster):
    cluster.postgres.psql("-c", "CREATE ROLE app LOGIN; GRANT SELECT, UPDATE ON acct TO app;"
                          "CREATE TABLE late (i int UNIQUE DEFERRABLE INITIALLY DEFERRED); INSERT INTO late VALUES (1);"
                          "GRANT INSERT ON late TO app", "-c", "CREATE DATABASE elsewhere")
    cluster.mariadb.sql("CREATE USER app@localhost; CREATE DATABASE elsewhere", database=None)
    for database in ("bank", "elsewhere"):
        cluster.postgres.psql("-c", "CREATE TABLE name (id serial PRIMARY KEY, name text UNIQUE); GRANT ALL ON name, "
                              "name_id_seq TO app", database=database)
        cluster.mariadb.sql("CREATE TABLE name (id INT AUTO_INCREMENT PRIMARY KEY, name VARCHAR(30) UNIQUE);"
                            f"GRANT SELECT, INSERT, UPDATE ON {database}.* TO app@localhost", database=database)

    cluster.postgres.psql("-v", "agent=txagent", "-f", f"{TOP}/sql/postgresql/saga.sql", "-c",
                          "GRANT ALL ON txcoord_saga TO app")
    with open(f"{TOP}/sql/mariadb/saga.sql", encoding="utf-8") as file:
        cluster.mariadb.sql(file.read())


def aliases(cluster):
    """Django's DATABASES.  A twin reaches the same database by another path."""
    common = {"NAME": "bank", "USER": "app", "CONN_MAX_AGE": 600}
    named = {"default": {"ENGINE": "django.db.backends.postgresql", "HOST": cluster.postgres.folder, **common},
             "other": {"ENGINE": "django.db.backends.mysql", "HOST": cluster.mariadb.socket, **common}}
    more = {"standby": dict(named["default"]),
            "pooled": dict(named["default"], CONN_MAX_AGE=0, OPTIONS={"pool": {"min_size": 1}})}
    for alias, one in named.items():
        more[f"{alias}_twin"] = dict(one, HOST="/." + one["HOST"])
        more[f"{alias}_elsewhere"] = dict(one, NAME="elsewhere")
    return {**named, **more}


@pytest.fixture(scope="module")
def cluster():
    # Sessions outlive the coordinator's sleep in one of the cases.
    with Cluster(settings={"lease": "60s"}) as cluster:
        cluster.start_databases(rows=ROWS, balance=BALANCE)
        create_tables(cluster)
        cluster.allow_enlisting("app")
        cluster.start_daemons()
        settings.configure(ROOT_URLCONF=__name__, SECRET_KEY="none", LOGGING_CONFIG=None, DATABASES=aliases(cluster))
        django.setup()
        define_models()
        yield cluster


@pytest.fixture(scope="module")
def client(cluster):
    with txcoord.Client(cluster.endpoint) as client:
        yield client


@pytest.fixture(autouse=True)
def new_connections(cluster):
    """Some tests end all sessions.  So each begins without the connections of the others."""
    connections.close_all()
    for engine in engines(cluster):
        engine.dispose()


# --- Django


def define_models():
    """They need the settings."""
    global Account, Name

    class Account(models.Model):
        bal = models.BigIntegerField()

        class Meta:
            app_label, db_table = "bank", "acct"

    class Name(models.Model):
        name = models.CharField(max_length=30, unique=True)

        class Meta:
            app_label, db_table = "bank", "name"


def move(account, amount=5):
    Account.objects.using("default").filter(id=account).update(bal=F("bal") - amount)
    Account.objects.using("other").filter(id=account).update(bal=F("bal") + amount)


def is_as_before():
    """Each connection is outside of any transaction, and works."""
    for alias in GLOBAL:
        connection = connections[alias]
        seen = (connection.in_atomic_block, connection.get_autocommit(), connection.run_on_commit,
                connection.needs_rollback)
        assert seen == (False, True, [], False), f"{alias} is as before"
        assert Account.objects.using(alias).count() == ROWS, f"{alias} works"


def test_the_example_for_django_runs(cluster):
    an_example_runs(cluster, "transfer_django.py", cluster.postgres.folder, cluster.mariadb.socket, cluster.endpoint)


def test_django_s_databases_commit_and_roll_back_together(cluster, client):
    @atomic(client, GLOBAL)
    def transfer(fails):
        move(2)
        if fails:
            raise Mine

    for _ in range(2):
        transfer(False)
        is_as_before()
        with pytest.raises(Mine):
            transfer(True)
        is_as_before()
    assert balances(cluster, 2) == (BALANCE - 10, BALANCE + 10), "moved twice"


def test_functions_of_on_commit_run_when_all_is_committed(cluster, client):
    def note(alias):
        seen.append((alias, balances(cluster, 3)))
        with transaction.atomic("other"):  # whose rollback forgets no other function
            transaction.set_rollback(True, "other")

    def block(fails):
        with atomic(client, GLOBAL):
            for alias in GLOBAL:
                transaction.on_commit(lambda alias=alias: note(alias), using=alias)
            move(3)
            if fails:
                raise Mine

    seen = []
    with pytest.raises(Mine):
        block(True)
    assert not seen, f"not after a rollback: {seen}"
    block(False)
    assert seen == [(alias, (BALANCE - 5, BALANCE + 5)) for alias in GLOBAL], "both"
    is_as_before()


def test_blocks_of_django_s_own_are_savepoints(cluster, client):
    def inner(block):
        with block:
            move(4, 100)
            raise Mine

    with atomic(client, GLOBAL) as gtrid:
        move(4)
        with pytest.raises(Mine):
            inner(atomic(client, GLOBAL))
        for alias in GLOBAL:
            with transaction.atomic(alias):
                with pytest.raises(IntegrityError):
                    Account.objects.using(alias).filter(id=4).update(bal=-1)
                transaction.set_rollback(True, alias)
        with atomic(client, {"other": "bank_my"}) as same:
            assert same == gtrid, "the same transaction"
    assert balances(cluster, 4) == (BALANCE - 5, BALANCE + 5), "moved"
    with atomic(client, {"default": "bank_pg"}):
        with pytest.raises(transaction.TransactionManagementError):
            inner(atomic(client, GLOBAL))
    is_as_before()


def test_get_or_create_finds_what_another_has_created(cluster, client):
    """It tries to insert, and goes on behind an error."""
    class Late(models.QuerySet):
        def get(self, *arguments, **more):
            if not looked.pop():
                raise self.model.DoesNotExist
            return super().get(*arguments, **more)

    for alias in GLOBAL:
        Name.objects.using(alias).create(name="taken")
        with atomic(client, GLOBAL):
            move(5)
            looked = [True, False]
            _, created = Late(Name, using=alias).get_or_create(name="taken")
            assert not created and not looked, "found"
    assert balances(cluster, 5) == (BALANCE - 10, BALANCE + 10), "moved twice"


def test_what_one_side_refuses_is_done_on_none(cluster, client):
    def block(fails):
        with atomic(client, GLOBAL):
            transaction.on_commit(lambda: called.append(1))
            move(6)
            fails()

    called = []

    def execute(alias, sql):
        with connections[alias].cursor() as cursor, contextlib.suppress(django.db.Error):
            cursor.execute(sql)

    def swallow(alias):
        with contextlib.suppress(IntegrityError):
            Account.objects.using(alias).filter(id=6).update(bal=-1)

    with pytest.raises(txcoord.RolledBack) as caught:
        block(lambda: execute("default", LATE))
    error = caught.value
    assert error.sqlstate == "23505" and not error.retryable, f"a late constraint: {error}"
    is_as_before()
    with pytest.raises(txcoord.RolledBack):
        block(lambda: execute("default", "UPDATE acct SET bal = -1 WHERE id = 6"))
    is_as_before()
    for alias in GLOBAL:
        with pytest.raises(txcoord.RolledBack):
            block(connections[alias].close)
        is_as_before()
        for marks in (lambda alias=alias: swallow(alias), lambda alias=alias: transaction.set_rollback(True, alias)):
            rolled_back(f"marked the database '{alias}' for rollback", block, marks)
            is_as_before()
    assert balances(cluster, 6) == (BALANCE, BALANCE), "nothing moved"
    assert not called, "nor called"
    with moves(cluster, 6, 5):  # Django does not see the error of a cursor, and MariaDB undoes only this statement
        block(lambda: execute("other", "UPDATE acct SET bal = -1 WHERE id = 6"))


def test_a_swallowed_end_of_django_rolls_back(cluster, client):
    def block(end, alias):
        with atomic(client, GLOBAL):
            move(20)
            with transaction.atomic(alias), contextlib.suppress(Exception):
                end(alias)

    with moves(cluster, 20, 0):
        for alias in GLOBAL:
            for end in (transaction.rollback, transaction.commit,
                        lambda alias: transaction.set_autocommit(True, alias)):
                rolled_back("the program called", block, end, alias)
                is_as_before()
            rolled_back("the program called", block, lambda alias: connections[alias].connection.rollback(), alias)


def test_an_inner_block_keeps_its_isolation_level(cluster, client):
    def block(**options):
        with atomic(client, GLOBAL, **options), contextlib.suppress(txcoord.Error):
            txcoord.django.run(client, GLOBAL, lambda: move(20), isolation="repeatable read")

    with moves(cluster, 20, 5):
        rolled_back("does not give", block)
        block(isolation=txcoord.Isolation.SERIALIZABLE)


def test_an_inner_block_is_undone_in_all_of_its_databases(cluster, client):
    def without_a_savepoint():
        with atomic(client, GLOBAL):
            with contextlib.suppress(Mine), atomic(client, GLOBAL, savepoint=False):
                move(20)
                raise Mine

    def cannot_be_released():
        with atomic(client, GLOBAL):
            with contextlib.suppress(django.db.Error), atomic(client, GLOBAL):
                move(20)
                with pytest.raises(django.db.Error):
                    connections["default"].cursor().execute("SELECT 1 / 0")

    for alias in GLOBAL:
        with moves(cluster, 20, 5), atomic(client, GLOBAL):
            move(20)
            with atomic(client, GLOBAL):
                move(20, 100)
                transaction.set_rollback(True, alias)
    with moves(cluster, 20, 0):
        rolled_back("only in some", cannot_be_released)
        rolled_back("for rollback", without_a_savepoint)
    is_as_before()


def test_a_durable_block_is_the_outermost(cluster, client):
    with moves(cluster, 20, 5), atomic(client, GLOBAL, durable=True):
        move(20)
        for inner in (transaction.atomic(durable=True), transaction.atomic("other", durable=True),
                      atomic(client, GLOBAL, durable=True)):
            with pytest.raises(RuntimeError, match="durable"):
                inner.__enter__()
    with transaction.atomic(durable=True):
        assert Account.objects.count() == ROWS, "it works afterwards"


def test_a_robust_function_of_on_commit_stops_no_other(cluster, client):
    def fails():
        raise Mine

    called = []
    with moves(cluster, 20, 5), atomic(client, GLOBAL):
        move(20)
        transaction.on_commit(fails, robust=True)
        transaction.on_commit(lambda: called.append(1), using="other")
    assert called == [1], "called"


def test_a_connection_is_checked_before_it_is_enlisted(cluster, client):
    is_as_before()
    for alias in GLOBAL:
        connections[alias].health_check_enabled = True  # as with CONN_HEALTH_CHECKS
    django.db.close_old_connections()  # as between two requests
    end_sessions(cluster)
    with moves(cluster, 20, 5), atomic(client, GLOBAL):
        move(20)


def test_a_pool_of_django_lends_no_open_branch(cluster, client):
    def transfer(then):
        with atomic(client, {"pooled": "bank_pg", "other": "bank_my"}):
            Account.objects.using("pooled").filter(id=20).update(bal=F("bal") - 5)
            Account.objects.using("other").filter(id=20).update(bal=F("bal") + 5)
            then()
        connections["pooled"].close()

    with moves(cluster, 20, 10):
        transfer(lambda: None)
        with pytest.raises(txcoord.RolledBack):
            transfer(lambda: connections["pooled"].close())
        transfer(lambda: None)
    connections["pooled"].close_pool()


def test_another_alias_of_a_named_database_is_refused(cluster, client):
    """The aliases have other settings than the named ones.  The program swallows the refusal."""
    def block(write, alias):
        with atomic(client, GLOBAL):
            move(21)
            with contextlib.suppress(txcoord.Error):
                write(alias)

    def by_a_model(alias):
        Account.objects.using(alias).filter(id=22).update(bal=0)

    def by_a_router(alias):
        django.db.router.routers.append(type("Router", (), {"db_for_write": lambda *_arguments, **_hints: alias})())
        try:
            Account(id=22, bal=0).save()
        finally:
            django.db.router.routers.pop()

    def in_an_atomic_block(alias):
        with transaction.atomic(alias):
            by_a_model(alias)

    def in_a_global_transaction(alias):
        with atomic(client, {alias: twins[alias]}):
            by_a_model(alias)

    def by_a_copy(alias):
        with contextlib.closing(connections[alias.replace("_twin", "")].copy()) as copy, copy.cursor() as cursor:
            cursor.execute(sql)

    sql, twins = "UPDATE acct SET bal = 0 WHERE id = 22", {"default_twin": "bank_pg", "other_twin": "bank_my"}
    with moves(cluster, 21, 0), moves(cluster, 22, 0):
        for alias, rm in twins.items():
            for write in (by_a_model, by_a_router, in_an_atomic_block, in_a_global_transaction, by_a_copy):
                rolled_back(f"leads to the database of '{rm}'", block, write, alias)
            with connections[alias].cursor() as earlier:
                rolled_back(f"'{alias}' leads to", block, lambda _alias: earlier.execute(sql), alias)
                earlier.execute("SELECT 1")  # which works outside of the block
    is_as_before()


def test_other_databases_and_threads_inside_of_alone_are_not_refused(cluster, client):
    def create(alias, name):
        Name.objects.using(alias).create(name=name)
        connections[alias].close()

    def by_sqlalchemy(engine):
        with engine.begin() as connection:
            connection.execute(sqlalchemy.text("INSERT INTO name (name) VALUES ('by an engine')"))

    standby = cluster.postgres.replica(cluster.path("standby"))
    try:
        connections["standby"].settings_dict["HOST"] = standby.folder
        with moves(cluster, 21, 5), atomic(client, GLOBAL):
            move(21)
            assert Account.objects.using("standby").count() == ROWS, "a replica"
            for alias in GLOBAL:
                create(f"{alias}_elsewhere", "by an alias")
                in_a_thread(txcoord.alone()(create), alias, "by a thread")
            transaction.on_commit(lambda: create("default_twin", "afterwards"))
    finally:
        connections["standby"].close()
        standby.stop()
    with moves(cluster, 21, 5), global_session(cluster, client, 21):
        for engine in engines(cluster):
            by_sqlalchemy(sqlalchemy.create_engine(engine.url.set(database="elsewhere")))
            in_a_thread(txcoord.alone()(by_sqlalchemy), engine)
        seen = "SELECT count(*) FROM name WHERE name LIKE 'by %'"
        for database in ("bank", "elsewhere"):
            counts = cluster.postgres.psql("-c", seen, database=database), cluster.mariadb.sql(seen, database=database)
            assert counts == ("2", "2"), f"committed in {database}"


def test_django_runs_a_function_again(cluster, client):
    def transfer():
        move(23)
        tries.append(1)
        transaction.on_commit(lambda: committed.append(len(tries)))
        if len(tries) == 1:
            end_sessions(cluster)
        if len(tries) == 2:
            txcoord.django.run(client, GLOBAL, deadlock)  # which must not repeat a part of the transaction
        return "done"

    def deadlock():
        deadlocks.append(1)
        connections["default"].cursor().execute(DEADLOCK)

    def fails_afterwards():
        move(23)
        transaction.on_commit(deadlock)

    tries, committed, deadlocks = [], [], []
    with moves(cluster, 23, 5):
        assert txcoord.django.run(client, GLOBAL, transfer) == "done", "its result"
    assert (committed, deadlocks) == ([3], [1]), "the third try"
    with pytest.raises(django.db.OperationalError):
        txcoord.django.run(client, GLOBAL, deadlock, tries=2)
    assert len(deadlocks) == 3, f"two more: {deadlocks}"
    with moves(cluster, 23, 5):
        with pytest.raises(django.db.OperationalError):
            txcoord.django.run(client, GLOBAL, fails_afterwards)


def test_django_connects_anew(cluster, client):
    def sessions(alias):
        return connections[alias].connection.info.backend_pid if alias == "default" \
            else connections[alias].connection.thread_id()

    for alias in GLOBAL:
        def block(alias=alias):
            with atomic(client, GLOBAL):
                move(7)

        connections.close_all()
        is_as_before()
        for kind in (django.db.OperationalError, txcoord.Error):  # before and after the connection's first block
            if alias == "default":
                cluster.postgres.psql("-c", f"SELECT pg_terminate_backend({sessions(alias)}, 20000)")
            else:
                cluster.mariadb.sql(f"KILL {sessions(alias)}")
            with pytest.raises(kind) as caught:
                block()
            error = caught.value
            assert txcoord.is_retryable(error), f"worth another try: {error}"
            block()
    assert balances(cluster, 7) == (BALANCE - 20, BALANCE + 20), "moved four times"


def end_sessions(cluster):
    """Those of the application, at both databases."""
    cluster.postgres.psql("-c", "SELECT pg_terminate_backend(pid, 20000) FROM pg_stat_activity WHERE usename = 'app'")
    cluster.mariadb.end_sessions("USER = 'app'")


def test_errors_of_django_tell_whether_to_try_again(cluster, client):
    def lock(alias):
        with transaction.atomic(alias):
            list(Account.objects.using(alias).select_for_update(nowait=True).filter(id=13))

    def block(function, alias):
        with atomic(client, GLOBAL):
            move(12)
            function(alias)

    def lose(_alias):
        end_sessions(cluster)
        move(12)

    before = balances(cluster, 12)
    for alias, rm in GLOBAL.items():
        with pytest.raises(IntegrityError) as caught:
            block(lambda alias: Name.objects.using(alias).bulk_create([Name(name="one"), Name(name="one")]), alias)
        error = caught.value
        assert not txcoord.is_retryable(error), f"a duplicate key: {repr(error)}"
        with pytest.raises(django.db.Error) as caught:
            block(lose, alias)
        error = caught.value
        assert txcoord.is_retryable(error), f"a lost connection: {repr(error)}"
        with client.begin() as holder:
            holder.execute(rm, "SELECT bal FROM acct WHERE id = 13 FOR UPDATE")
            with pytest.raises(django.db.Error) as caught:
                block(lock, alias)
            error = caught.value
            assert txcoord.is_retryable(error), f"a lock: {repr(error)}"
            assert balances(cluster, 12) == before, "nothing moved"
            with pytest.raises(django.db.Error) as caught:
                block(lambda alias: transaction.on_commit(lambda: lock(alias), using=alias), alias)
            error = caught.value
            assert not txcoord.is_retryable(error), f"a lock, when all is committed: {repr(error)}"
        before = before[0] - 5, before[1] + 5
        assert balances(cluster, 12) == before, "moved"


def test_an_unknown_outcome_leaves_working_connections(cluster, client):
    def block():
        with atomic(client, GLOBAL, timeout=6):  # A slow machine, too, must reach the commit in this time.
            move(7)
            coordinator.signal(signal.SIGSTOP)

    before = balances(cluster, 7)
    coordinator = cluster.processes["txcoord"]
    try:
        with pytest.raises(txcoord.OutcomeUnknown) as caught:
            block()
        error = caught.value
        is_as_before()
    finally:
        coordinator.signal(signal.SIGCONT)
    poll(lambda: client.outcome(error.gtrid, timeout=1) in (Code.OK, Code.ROLLED_BACK), 30, "the outcome becomes known")
    moved = 5 if client.outcome(error.gtrid) == Code.OK else 0
    poll(lambda: balances(cluster, 7) == (before[0] - moved, before[1] + moved), 30,
         f"the balances agree: {moved} moved")


def a_view(request):
    with atomic(a_view.client, GLOBAL):
        move(8)
    return HttpResponse("moved")


urlpatterns = [path("atomic", a_view), path("own", transaction.non_atomic_requests("default")(
    transaction.non_atomic_requests("other")(lambda request: a_view(request))))]


def test_a_view_of_atomic_requests_is_refused(cluster, client):
    a_view.client = client
    for alias in GLOBAL:
        connections[alias].settings_dict["ATOMIC_REQUESTS"] = True
    try:
        with pytest.raises(transaction.TransactionManagementError) as caught:
            Browser().get("/atomic")
        error = caught.value
        assert "atomic_request " in str(error), f"what to do: {error}"
        assert balances(cluster, 8) == (BALANCE, BALANCE), "nothing moved"
        assert Browser().get("/own").content == b"moved", "a view that is not"
        assert balances(cluster, 8) == (BALANCE - 5, BALANCE + 5), "moved"
    finally:
        for alias in GLOBAL:
            connections[alias].settings_dict["ATOMIC_REQUESTS"] = False


@pytest.fixture(params=["decorator", "decorator-and-setting", "middleware"])
def browser(cluster, request, monkeypatch):
    """Serves a view of REST framework that moves money, and then ends as its URL says."""
    middleware = ["txcoord.django.AtomicRequestsMiddleware"] if request.param == "middleware" else []
    anonymous = {"DEFAULT_AUTHENTICATION_CLASSES": [], "UNAUTHENTICATED_USER": None}
    with override_settings(TXCOORD_ENDPOINT=cluster.endpoint, TXCOORD_DATABASES=GLOBAL, MIDDLEWARE=middleware,
                           REST_FRAMEWORK=anonymous):
        from rest_framework import decorators, exceptions, response

        @decorators.api_view()
        def pay(_request, end):
            move(18)
            if error := {"invalid": exceptions.ValidationError, "raises": Mine}.get(end):
                raise error()
            if end in GLOBAL:
                transaction.set_rollback(True, end)
            if end == "late":
                connections["default"].cursor().execute(LATE)
            return HttpResponse() if end == "plain" else response.Response()

        def login(_request):
            return HttpResponse(Account.objects.count())

        class Urls:
            urlpatterns = [path("pay/<end>", pay if middleware else atomic_request(pay)),
                           path("login", transaction.non_atomic_requests(login) if middleware else login)]

        monkeypatch.setitem(connections["default"].settings_dict, "ATOMIC_REQUESTS", "setting" in request.param)
        with override_settings(ROOT_URLCONF=Urls):
            yield Browser(raise_request_exception=False)
        txcoord.django.client.close()


def test_a_request_ends_as_with_atomic_requests(cluster, browser):
    for end, status, moved in (("rendered", 200, 5), ("plain", 200, 5), ("invalid", 400, 0), ("raises", 500, 0),
                               ("default", 200, 0), ("other", 200, 0), ("late", 500, 0)):
        with moves(cluster, 18, moved):
            assert browser.get(f"/pay/{end}").status_code == status, end
        is_as_before()
    with override_settings(TXCOORD_ENDPOINT=None):
        assert browser.get("/login").status_code == 200, "a local view needs no txcoord"


def test_the_variable_stands_in_for_the_setting(cluster, monkeypatch):
    monkeypatch.setenv("TXCOORD", cluster.endpoint)
    with contextlib.closing(txcoord.django.client) as shared, moves(cluster, 18, 5):
        txcoord.django.run(shared, GLOBAL, lambda: move(18))


def test_work_that_would_run_after_its_block_is_refused(cluster, client):
    async def later(*_arguments):
        pass

    def lazily():
        yield

    for decorate in (atomic(client, GLOBAL), txcoord.django.snapshot(client, GLOBAL)):
        for function in (later, lazily, contextlib.contextmanager(lazily)):
            pytest.raises(TypeError, decorate, function)
        pytest.raises(TypeError, decorate(lambda: later()))
    pytest.raises(TypeError, txcoord.django.run, client, GLOBAL, later)
    pytest.raises(TypeError, txcoord.run, client, later)
    pytest.raises(TypeError, new_session(cluster, client).run, later)


# --- SQLAlchemy


def engines(cluster):
    if not hasattr(engines, "made"):
        urls = postgresql_url(cluster), f"mysql+mysqldb://app@localhost/bank?unix_socket={cluster.mariadb.socket}"
        engines.made = [sqlalchemy.create_engine(url) for url in urls]
    return engines.made


def postgresql_url(cluster):
    return f"postgresql+psycopg://app@/bank?host={cluster.postgres.folder}"


def test_the_example_for_sqlalchemy_runs(cluster):
    my = f"mysql+pymysql://app@localhost/bank?unix_socket={cluster.mariadb.socket}"
    an_example_runs(cluster, "transfer_sqlalchemy.py", postgresql_url(cluster), my, cluster.endpoint)


def new_session(cluster, client, binds=None, names=GLOBAL.values(), kind=GlobalSession, **options):
    pg, my = engines(cluster)
    return kind(binds={Payer: pg, Payee: my} if binds is None else binds, engines=dict(zip((pg, my), names)),
                client=client, options=options)


def move_objects(session, account):
    session.get(Payer, account).bal -= 5
    session.get(Payee, account).bal += 5


@contextlib.contextmanager
def global_session(cluster, client, account):
    """A session in a global transaction, with something to flush; its accounts are new objects each time."""
    with new_session(cluster, client) as session, session.begin():
        move_objects(session, account)
        yield session
    assert [engine.pool.checkedout() for engine in engines(cluster)] == [0, 0], "every connection is back"


def test_a_session_ends_in_all_databases_or_in_none(cluster, client):
    def fails():
        with global_session(cluster, client, 9):
            raise Mine

    def ends(how):
        with new_session(cluster, client) as session:
            session.run(lambda _: (move_objects(session, 9), session.flush(), getattr(session, how)()))

    def goes_on():
        with global_session(cluster, client, 9) as session:
            session.commit()
            session.get(Payer, 9).bal = 0

    with global_session(cluster, client, 9):
        pass
    with pytest.raises(Mine):
        fails()
    for end in ("rollback", "close", "invalidate"):
        rolled_back("rolled back or closed", ends, end)
    assert balances(cluster, 9) == (BALANCE - 5, BALANCE + 5), "moved once"
    with pytest.raises(sqlalchemy.exc.InvalidRequestError):
        goes_on()
    assert balances(cluster, 9) == (BALANCE - 10, BALANCE + 10), "moved twice"


def test_engines_may_have_options(cluster, client):
    class Mine(Exception):
        pass

    def block(*errors):
        with GlobalSession(binds={Payer: pg, Payee: my}, engines={pg: "bank_pg", my: "bank_my"},
                           client=client) as session, session.begin():
            session.get(Payer, 15).bal -= 5
            session.get(Payee, 15).bal += 5
            session.flush()
            for error in errors:
                raise error

    for level in ("AUTOCOMMIT", "SERIALIZABLE"):
        pg, my = (engine.execution_options(isolation_level=level) for engine in engines(cluster))
        before = balances(cluster, 15)
        with pytest.raises(Mine):
            block(Mine())
        assert balances(cluster, 15) == before, "nothing moved"
        block()
        assert balances(cluster, 15) == (before[0] - 5, before[1] + 5), "moved"


def change(connection, amount, account):
    """connection: also a Session with one bind."""
    connection.execute(sqlalchemy.text(f"UPDATE acct SET bal = bal + {amount} WHERE id = {account}"))


def on(session, engine, sql):
    return session.execute(sqlalchemy.text(sql), bind_arguments={"bind": engine})


def test_copies_of_an_engine_use_the_enlisted_connection(cluster, client):
    def block(options, routes, then):
        copies = {Payer: pg.execution_options(**options), Payee: my.execution_options(**options)}

        class Routing(GlobalSession):
            def get_bind(self, mapper=None, bind=None, **_more):
                return bind or copies[mapper.class_]

        with new_session(cluster, client, {} if routes else copies, kind=Routing) as session:
            with session.begin():
                session.get(Payer, 24).bal -= 5
                session.get(Payee, 24).bal += 5
                with contextlib.suppress(Mine), session.begin_nested():
                    session.get(Payer, 24).bal -= 100
                    session.get(Payee, 24).bal += 100
                    session.flush()
                    raise Mine
                then(session)

    def is_serializable(session):
        assert on(session, pg, "SHOW transaction_isolation").scalar() == "serializable", "the copy's level"

    pg, my = engines(cluster)
    for options in ({"logging_token": "a copy"}, {"isolation_level": "AUTOCOMMIT"}):
        for routes in (False, True):
            with moves(cluster, 24, 5):
                with pytest.raises(txcoord.RolledBack) as caught:
                    block(options, routes, lambda session: on(session, pg, LATE))
                error = caught.value
                assert error.sqlstate == "23505", f"a late constraint: {error}"
                block(options, routes, lambda session: None)
    with moves(cluster, 24, 5):
        block({"isolation_level": "SERIALIZABLE"}, False, is_serializable)
        with pytest.raises(txcoord.Error) as caught:
            block({"isolation_level": "SERIALIZABLE"}, True, None)
        error = caught.value
        assert "isolation level SERIALIZABLE" in error.text, f"too late for a level: {error}"
    assert [engine.pool.checkedout() for engine in (pg, my)] == [0, 0], "every connection is back"


def test_the_options_of_a_copy_are_honoured_or_refused(cluster, client):
    def count(session, **more):
        return len(session.execute(sqlalchemy.select(table), **more).all())

    def block(bind, use, **options):
        with new_session(cluster, client, {Payer: bind, table: bind, Payee: my}, **options) as session:
            with session.begin(), contextlib.suppress(txcoord.Error):
                session.get(Payer, 24).bal -= 5
                session.get(Payee, 24).bal += 5
                use(session)

    def asks_for(options):
        return lambda session: session.connection(bind_arguments={"bind": pg}, execution_options=options)

    pg, my = engines(cluster)
    table = sqlalchemy.Table("acct", sqlalchemy.MetaData(), sqlalchemy.Column("id", sqlalchemy.Integer),
                             schema="tenant")
    translation, serializable = {"schema_translate_map": {"tenant": "public"}}, {"isolation_level": "SERIALIZABLE"}
    tenant, counts = pg.execution_options(**translation), []
    with moves(cluster, 24, 15):
        block(tenant, lambda session: counts.append(count(session)))
        block(pg, lambda session: counts.append(count(session, execution_options=translation)))
        block(pg, asks_for(serializable), isolation="serializable")
    assert counts == [ROWS, ROWS], "the schema is translated"
    with moves(cluster, 24, 0):
        rolled_back("schema_translate_map", block, pg, lambda session: count(session, bind_arguments={"bind": tenant}))
        rolled_back("schema_translate_map", block, tenant, lambda session: on(session, pg, "SELECT 1"))
        rolled_back("schema_translate_map", block, pg, asks_for(translation))
        rolled_back("level SERIALIZABLE", block, pg, asks_for(serializable))
        rolled_back("level SERIALIZABLE",
                    lambda: block(pg.execution_options(**serializable), count, isolation="repeatable read"))


def test_further_connections_of_a_named_engine_are_refused(cluster, client):
    """The program swallows the refusal."""
    def by_begin(engine):
        with engine.begin() as connection:
            change(connection, 5, 27)

    def by_a_copy(engine):
        by_begin(engine.execution_options(isolation_level="AUTOCOMMIT"))

    def by_a_session(engine):
        with Session(engine) as session:
            change(session, 5, 27)
            session.commit()

    def by_a_cursor(engine):
        with contextlib.closing(engine.raw_connection()) as connection:
            connection.cursor().execute("UPDATE acct SET bal = 0 WHERE id = 27")
            connection.commit()

    def block(write, argument):
        with global_session(cluster, client, 25), contextlib.suppress(txcoord.Error):
            write(argument)

    with moves(cluster, 25, 0), moves(cluster, 27, 0):
        for engine in engines(cluster):
            for write in (by_begin, by_a_copy, by_a_session, by_a_cursor):
                rolled_back("use the block's session or session.connection()", block, write, engine)
            with engine.connect() as earlier:
                rolled_back("another connection", block, lambda one: change(one, 5, 27), earlier)
    with moves(cluster, 25, 6), global_session(cluster, client, 25) as session:
        session.flush()
        for engine, amount in zip(engines(cluster), (-1, 1)):
            change(session.connection(bind_arguments={"bind": engine.execution_options(logging_token="a copy")}),
                   amount, 25)


def test_an_enlisted_connection_keeps_its_isolation_level(cluster, client):
    """To change the level, psycopg2 would roll back, and then commit each statement by itself."""
    def goes_on(connection):
        with contextlib.suppress(Exception):
            connection.execution_options(isolation_level="AUTOCOMMIT")
        change(connection, 5, 27)

    def by_hand():
        with engine.connect() as connection, client.begin() as tx:
            tx.enlist("bank_pg", connection)
            goes_on(connection)

    def in_a_block():
        with GlobalSession(engine, engines={engine: "bank_pg"}, client=client) as session, session.begin():
            goes_on(session.connection())

    url = engines(cluster)[0].url.set(drivername="postgresql+psycopg2")
    engine = sqlalchemy.create_engine(url)
    with moves(cluster, 27, 0):
        for block in (by_hand, in_a_block):
            rolled_back("isolation_level", block)
    engine.dispose()


def test_another_engine_for_a_named_database_is_refused(cluster, client):
    """The program swallows the refusal."""
    def block(write, twin):
        with global_session(cluster, client, 26) as session, contextlib.suppress(txcoord.Error):
            write(twin, session)

    def by_begin(twin, _session):
        with twin.begin() as connection:
            change(connection, 5, 27)

    def by_a_cursor(twin, _session):
        with contextlib.closing(twin.execution_options(isolation_level="AUTOCOMMIT").raw_connection()) as connection:
            connection.cursor().execute(sql)
            connection.commit()

    def by_the_session(twin, session):
        on(session, twin, sql)

    def in_a_global_transaction(engine, _session):
        with GlobalSession(engine, engines={engine: rm}, client=client) as session, session.begin():
            change(session, 5, 27)

    async def by_asyncio():
        twin = create_async_engine(postgresql_url(cluster).replace("psycopg2", "asyncpg"))  # psycopg 3 has its own
        try:
            async with twin.begin() as connection:
                await connection.execute(sqlalchemy.text(sql))
        finally:
            await twin.dispose()

    sql = "UPDATE acct SET bal = 0 WHERE id = 27"
    urls = (f"postgresql+psycopg2://app@/bank?host={cluster.postgres.folder}/.",
            f"mysql+pymysql://app@localhost/bank?unix_socket={cluster.mariadb.socket}")
    with moves(cluster, 26, 0), moves(cluster, 27, 0):
        for engine, url, rm, alias in zip(engines(cluster), urls, GLOBAL.values(), GLOBAL):
            reason = f"leads to the database of '{rm}'"
            for twin in (sqlalchemy.create_engine(one) for one in (url, engine.url)):
                for write in (by_begin, by_a_cursor, by_the_session, in_a_global_transaction):
                    rolled_back(reason, block, write, twin)
            rolled_back("begin_nested", block, in_a_global_transaction, engine)
            rolled_back(reason, block, lambda *_: Account.objects.using(alias).filter(id=27).update(bal=0), None)
        rolled_back("another connection", block, lambda *_: asyncio.run(by_asyncio()), None)


def test_a_change_in_a_bind_that_the_block_does_not_name_is_refused(cluster, client):
    """The session's commit would commit this bind by itself, also if the global transaction rolls back."""
    def block(use):
        with new_session(cluster, client, names=["bank_pg"]) as session:
            session.get(Payer, 26).bal -= 5
            use(session)
            session.commit()

    def by_the_last_flush(session):
        session.get(Payee, 26).bal += 5

    def by_text_in_a_savepoint(session):
        with contextlib.suppress(txcoord.Error), session.begin_nested():
            on(session, my, " update acct SET bal = bal + 5 WHERE id = 26")

    def only_reads(session):
        session.get(Payee, 26)
        session.get(Payer, 26).bal += 5

    pg, my = engines(cluster)
    with moves(cluster, 26, 0):
        for use in (by_the_last_flush, by_text_in_a_savepoint):
            with pytest.raises(txcoord.Error, match="does not name"):
                block(use)
        block(only_reads)
    assert [engine.pool.checkedout() for engine in (pg, my)] == [0, 0], "every connection is back"


def test_a_block_may_move_between_threads(cluster, client):
    """FastAPI runs the beginning of a dependency, the endpoint and the end in threads and contexts of their own."""
    def request(then):
        with new_session(cluster, client,
                         {Payer: pg, Payee: my.execution_options(isolation_level="AUTOCOMMIT")}) as session:
            block = in_a_thread(session.begin)
            in_a_thread(block.__enter__)
            try:
                session.get(Payer, 28).bal -= 5
                session.get(Payee, 28).bal += 5
                session.flush()
                then(session)
            finally:
                in_a_thread(block.__exit__, None, None, None)

    pg, my = engines(cluster)
    twin = sqlalchemy.create_engine(my.url, isolation_level="AUTOCOMMIT")
    with moves(cluster, 28, 5), moves(cluster, 27, 0):
        request(lambda session: None)
        # The session commits in any order.
        with contextlib.suppress(txcoord.RolledBack, sqlalchemy.exc.PendingRollbackError):
            request(lambda session: pytest.raises(txcoord.Error, on, session, twin,
                                                  "UPDATE acct SET bal = 0 WHERE id = 27"))


def test_a_swallowed_end_of_sqlalchemy_rolls_back(cluster, client):
    def block(end, engine):
        def work(session):
            move_objects(session, 29)
            with contextlib.suppress(Exception):
                end(session, engine)

        with new_session(cluster, client) as session:
            session.run(work)

    def commit_one(session, engine):
        session.flush()
        session.get(Payer, 29).bal -= 1  # not flushed
        session.connection(bind_arguments={"bind": engine}).commit()

    def roll_the_driver_back(session, engine):
        session.connection(bind_arguments={"bind": engine}).connection.rollback()

    def fail_to_flush(session, _engine):
        session.get(Payee, 29).bal = -1
        session.flush()

    def fail_to_commit(session, _engine):
        on(session, engines(cluster)[0], LATE)
        session.commit()

    def go_on_after_a_rollback(session, engine):
        session.rollback()
        on(session, engine, "UPDATE acct SET bal = 0 WHERE id = 29")
        session.commit()

    def by_hand(engine, rm, end):
        with engine.connect() as connection, client.begin() as tx:
            tx.enlist(rm, connection)
            connection.connection.cursor().execute("UPDATE acct SET bal = 0 WHERE id = 29")
            with contextlib.suppress(Exception):
                getattr(connection, end)()

    with moves(cluster, 29, 0):
        for engine, rm in zip(engines(cluster), GLOBAL.values()):
            for end, reason in ((commit_one, "one connection"), (fail_to_flush, "flush"), (fail_to_commit, "duplicate"),
                                (go_on_after_a_rollback, "rolled back")):
                rolled_back(reason, block, end, engine)
            rolled_back("called rollback", block, roll_the_driver_back, engine)
            for end in ("rollback", "commit", "close"):
                for one in (engine, engine.execution_options(logging_token="a copy")):
                    rolled_back(f"called {end}", by_hand, one, rm, end)


def test_listeners_of_a_session_work_as_without_txcoord(cluster, client):
    def set_tenant(_session, _transaction, connection):
        if connection.dialect.name == "postgresql":
            connection.exec_driver_sql("SET LOCAL app.tenant = 'seven'")

    def read_balances(_session):
        with pg.connect() as connection:
            seen.append(connection.exec_driver_sql("SELECT bal FROM acct WHERE id = 30").scalar())

    pg, my = engines(cluster)
    factory, seen = sessionmaker(class_=GlobalSession, binds={Payer: pg, Payee: my}, client=client,
                                 engines={pg: "bank_pg", my: "bank_my"}), []
    for name, listener in (("after_begin", set_tenant), ("after_commit", read_balances),
                           ("after_rollback", read_balances)):
        sqlalchemy.event.listen(factory, name, listener)
    session, before = scoped_session(factory), balances(cluster, 30)[0]
    for fails in (True, False):
        with contextlib.suppress(Mine), session.begin():
            assert on(session, pg, "SHOW app.tenant").scalar() == "seven", "in the branch"
            payer = session.get(Payer, 30)
            payer.bal -= 5
            session.flush()
            if fails:
                raise Mine
        assert "bal" not in vars(payer), f"expired: {vars(payer)}"
    session.remove()
    assert seen == [before, before - 5], "what the listeners saw"


def test_sqlalchemy_runs_a_function_again(cluster, client):
    def transfer(session):
        kept.append(session.get(Payer, 23))  # so that the session keeps the object, and its value must expire
        kept[-1].bal -= 5
        session.get(Payee, 23).bal += 5
        session.flush()
        if len(kept) == 1:
            on(session, pg, DEADLOCK)
        if len(kept) < 4:
            end_sessions(cluster)
        if len(kept) == 2:
            session.commit()
        return "done"

    def fails_afterwards(session):
        transfer(session)
        session.commit()
        with pg.connect() as connection:
            connection.exec_driver_sql(DEADLOCK)

    pg, kept = engines(cluster)[0], []
    with new_session(cluster, client) as session:
        with moves(cluster, 23, 5):
            result = session.run(transfer, tries=10)
        assert (result, len(kept)) == ("done", 4), "the fourth call"
        with moves(cluster, 23, 5):
            with pytest.raises(sqlalchemy.exc.OperationalError):
                session.run(fails_afterwards)


def test_a_lock_guards_both_frameworks(cluster, client):
    def of_django(lock):
        with atomic(client, GLOBAL, guard=lock):
            move(19)

    def of_an_inner_block(lock):
        with atomic(client, GLOBAL):
            of_django(lock)

    def of_sqlalchemy(lock):
        with new_session(cluster, client) as session:
            session.guard(lock)
            move_objects(session, 19)
            session.commit()

    for block in of_django, of_an_inner_block, of_sqlalchemy:
        before = balances(cluster, 19)
        with client.lock("/frameworks") as lock:
            block(lock)
        with pytest.raises(txcoord.LockLost):
            block(lock)
        assert balances(cluster, 19) == (before[0] - 5, before[1] + 5), "moved once"


def test_the_block_of_a_lock_guards_both_frameworks(cluster, client):
    def by_atomic(**options):
        with atomic(client, GLOBAL, **options):
            move(19)

    def by_django_s_run(**options):
        txcoord.django.run(client, GLOBAL, lambda: move(19), **options)

    def by_commit(**options):
        with new_session(cluster, client, **options) as session:
            move_objects(session, 19)
            session.commit()

    def by_the_session_s_run(**options):
        with new_session(cluster, client) as session:
            session.run(lambda _: move_objects(session, 19), **options)

    for transfer in by_atomic, by_django_s_run, by_commit, by_the_session_s_run:
        with moves(cluster, 19, 10), pytest.raises(txcoord.RolledBack, match="/job"), client.lock("/job") as lock:
            transfer()
            contextvars.Context().run(lock.release)  # behind the back of the block
            transfer(unguarded=True)
            transfer()


@pytest.mark.filterwarnings("ignore")  # As after a local commit, psycopg2 cannot close the cursors.
def test_iterators_work_in_a_block_and_around_it(cluster, client):
    def half_read():
        kept.extend(Account.objects.using(alias).iterator(chunk_size=2) for alias in GLOBAL)
        assert all(map(next, kept[-2:]))

    kept = []
    with moves(cluster, 19, 20):
        half_read()
        for _ in range(2):
            with atomic(client, GLOBAL):
                move(19)
                half_read()
                assert all(map(next, kept[:2]))
        assert [len(list(rows)) for rows in kept[:2]] == [ROWS - 3] * 2
        for _ in range(2):
            with global_session(cluster, client, 19) as session:
                session.flush()
                kept.append(iter(session.query(Payer).yield_per(2)))
                assert next(kept[-1])
    kept.clear()
    is_as_before()


def test_a_called_service_gets_the_level_that_it_asks_for(cluster, client):
    def view(_request):
        with connections["default"].cursor() as cursor:
            cursor.execute("SHOW transaction_isolation")
            return cursor.fetchone()

    with override_settings(TXCOORD_ENDPOINT=cluster.endpoint, TXCOORD_DATABASES=GLOBAL):
        without_a_ticket = txcoord.django.joins(required=False, isolation="repeatable read")(view)
        assert without_a_ticket(RequestFactory().get("/")) == ("repeatable read",)
        txcoord.django.client.close()
    with contextlib.closing(client.begin()) as caller, contextlib.closing(client.join(caller.export())) as part, \
            serving(ServedCall(part, "POST", {})), new_session(cluster, client) as session, \
            pytest.raises(txcoord.Error, match="asks for an isolation level"):
        session.run(lambda _: None, isolation="serializable")


def test_a_session_that_prepares_by_itself_is_refused(cluster):
    with pytest.raises(sqlalchemy.exc.InvalidRequestError, match="twophase"):
        GlobalSession(engines={engines(cluster)[0]: "bank_pg"}, twophase=True)


def test_a_web_application_uses_its_session_as_before(cluster, monkeypatch):
    monkeypatch.setenv("TXCOORD", cluster.endpoint)
    pg, _ = engines(cluster)
    with moves(cluster, 10, 0), new_session(cluster, None) as session:
        user = in_a_thread(session.get, Payer, 10)  # the login
        with Session(pg) as local:
            before = local.get(Payer, 10).bal
        move_objects(session, 10)
        session.commit()
        session.refresh(user)
        assert user.bal == before - 5

        move_objects(session, 10)
        on(session, pg, LATE)
        rolled_back("duplicate", session.commit)
        rolled_back("duplicate", session.commit)
        session.rollback()

        user.bal += 5
        session.get(Payee, 10).bal -= 5
        session.commit()
        move_objects(session, 10)
        session.flush()  # The close rolls this back.
    txcoord.client.close_shared_client(cluster.endpoint)


def test_no_error_after_a_commit_is_retryable(cluster, client):
    def fails(_session):
        with engines(cluster)[0].connect() as connection:
            connection.exec_driver_sql(DEADLOCK)

    with moves(cluster, 16, 5), new_session(cluster, client) as session:
        sqlalchemy.event.listen(session, "after_commit", fails)
        move_objects(session, 16)
        assert not txcoord.is_retryable(pytest.raises(sqlalchemy.exc.DBAPIError, session.commit).value)


@pytest.mark.parametrize("module, owner, name", [
    ("sqlalchemy", "sqlalchemy.engine import Connection", "_commit_impl"),
    ("django", "django.db.backends.base.base import BaseDatabaseWrapper", "_prepare_cursor")],
    ids=["sqlalchemy", "django"])
def test_a_version_without_a_private_name_is_refused(module, owner, name):
    done = subprocess.run([sys.executable, "-c", f"from {owner} as owner; del owner.{name}; import txcoord.{module}"],
                          text=True, capture_output=True, env=dict(os.environ, PYTHONPATH=PYTHONPATH), check=False)
    assert f"{name}, which this version lacks: install" in done.stderr


def test_what_a_session_undoes_is_no_failure(cluster, client):
    with global_session(cluster, client, 10) as session:
        session.flush()
        for kind in (Payer, Payee):
            with contextlib.suppress(sqlalchemy.exc.DBAPIError), session.begin_nested():
                session.get(kind, 10).bal = -1
                session.flush()
                pytest.fail("the balance is below 0")
    assert balances(cluster, 10) == (BALANCE - 5, BALANCE + 5), "moved"


def test_a_session_tells_the_outcome(cluster, client):
    """It rolls back behind an error, on connections that are lost."""
    def block(rm, ask, end):
        with global_session(cluster, client, 11) as session:
            session.flush()
            number = session.execute(sqlalchemy.text(ask), bind_arguments={"bind": engines(cluster)[rm]}).scalar()
            end(number)

    for case in ((0, "SELECT pg_backend_pid()",
                  lambda pid: cluster.postgres.psql("-c", f"SELECT pg_terminate_backend({pid}, 20000)")),
                 (1, "SELECT CONNECTION_ID()", lambda number: cluster.mariadb.sql(f"KILL {number}"))):
        with pytest.raises(txcoord.RolledBack) as caught:
            block(*case)
        error = caught.value
        assert error.retryable, f"worth another try: {error}"
        assert balances(cluster, 11) == (BALANCE, BALANCE), "nothing moved"
    with global_session(cluster, client, 11):
        pass
    assert balances(cluster, 11) == (BALANCE - 5, BALANCE + 5), "moved"


def test_errors_of_sqlalchemy_tell_whether_to_try_again(cluster, client):
    def block(engine, sql, before=lambda session: None):
        with global_session(cluster, client, 14) as session:
            session.flush()
            before(session)
            session.execute(sqlalchemy.text(sql), bind_arguments={"bind": engine})

    def commit_first(engine):
        def work(session):
            move_objects(session, 14)
            session.commit()
            with engine.connect() as another:
                another.execute(sqlalchemy.text(lock))

        new_session(cluster, client).run(work)

    lock, before = "SELECT bal FROM acct WHERE id = 13 FOR UPDATE NOWAIT", balances(cluster, 14)
    for engine, rm in zip(engines(cluster), GLOBAL.values()):
        with pytest.raises(sqlalchemy.exc.IntegrityError) as caught:
            block(engine, "UPDATE acct SET id = 1 WHERE id = 14")
        error = caught.value
        assert not txcoord.is_retryable(error), f"a duplicate key: {repr(error)}"
        with pytest.raises(sqlalchemy.exc.DBAPIError) as caught:
            block(engine, lock, lambda _: end_sessions(cluster))
        error = caught.value
        assert txcoord.is_retryable(error), f"a lost connection: {repr(error)}"
        with client.begin() as holder:
            holder.execute(rm, "SELECT bal FROM acct WHERE id = 13 FOR UPDATE")
            with pytest.raises(sqlalchemy.exc.DBAPIError) as caught:
                block(engine, lock)
            error = caught.value
            assert txcoord.is_retryable(error), f"a lock: {repr(error)}"
            assert balances(cluster, 14) == before, "nothing moved"
            with pytest.raises(sqlalchemy.exc.DBAPIError) as caught:
                commit_first(engine)
            error = caught.value
            assert not txcoord.is_retryable(error), f"a lock, when all is committed: {repr(error)}"
        before = before[0] - 5, before[1] + 5
        assert balances(cluster, 14) == before, "moved"


def test_a_lost_connection_does_not_hide_the_outcome(cluster, client):
    """SQLAlchemy rolls back at the end of a connection's block.

    If that raised an error, a loop would transfer once more.
    """
    def block(inside, afterwards, timeout=30):
        with engines(cluster)[0].connect() as pg, engines(cluster)[1].connect() as my:
            session = my.connection.thread_id()
            with client.begin(timeout=timeout) as tx:
                for rm, connection, sign in (("bank_pg", pg, "-"), ("bank_my", my, "+")):
                    tx.enlist(rm, connection)
                    connection.execute(sqlalchemy.text(f"UPDATE acct SET bal = bal {sign} 5 WHERE id = 12"))
                inside()
            afterwards(session)

    before, coordinator = balances(cluster, 12), cluster.processes["txcoord"]
    block(lambda: None, lambda session: cluster.mariadb.sql(f"KILL {session}"))
    assert balances(cluster, 12) == (before[0] - 5, before[1] + 5), "moved"
    try:
        with pytest.raises(txcoord.OutcomeUnknown) as caught:
            block(lambda: coordinator.signal(signal.SIGSTOP), None, 6)
        error = caught.value
        with engines(cluster)[1].connect() as my:
            assert my.execute(sqlalchemy.text("SELECT count(*) FROM acct")).scalar(), "the pool's next connection works"
    finally:
        coordinator.signal(signal.SIGCONT)
    poll(lambda: client.outcome(error.gtrid, timeout=1) in (Code.OK, Code.ROLLED_BACK), 30, "the outcome becomes known")
    moved = 10 if client.outcome(error.gtrid) == Code.OK else 5
    poll(lambda: balances(cluster, 12) == (before[0] - moved, before[1] + moved), 30,
         f"the balances agree: {moved} moved")


# --- a database is enlisted at its first use


@contextlib.contextmanager
def unused_session(cluster, client, **more):
    with new_session(cluster, client, **more) as session, session.begin():
        yield session


@pytest.mark.parametrize("recorded, known", [(False, Code.UNKNOWN), (True, Code.OK)])
def test_a_block_that_uses_one_database_has_a_record_only_on_request(cluster, client, recorded, known):
    def xa_starts():
        return cluster.mariadb.sql("SHOW GLOBAL STATUS LIKE 'Com_xa_start'")

    before, starts = balances(cluster, 16), xa_starts()
    with txcoord.Client(cluster.endpoint) as brief:
        with atomic(brief, GLOBAL, recorded=recorded) as of_django:
            Account.objects.filter(id=16).update(bal=F("bal") - 5)
        with unused_session(cluster, brief, recorded=recorded) as session:
            session.get(Payer, 16).bal -= 5
            of_sqlalchemy = session.gtrid()
    assert balances(cluster, 16) == (before[0] - 10, before[1])
    assert xa_starts() == starts and "query" not in vars(connections["other"].connection)
    assert [client.outcome(gtrid) for gtrid in (of_django, of_sqlalchemy)] == [known] * 2


def test_no_statement_commits_after_an_ignored_failure_to_enlist(cluster, client):
    pg, my = (engine.execution_options(isolation_level="AUTOCOMMIT") for engine in engines(cluster))
    sql = "UPDATE acct SET bal = bal + 5 WHERE id = 16"
    with moves(cluster, 16, 0):
        with pytest.raises(txcoord.RolledBack), atomic(client, {"default": "bank_pg", "other": "nobody"}):
            connections["default"].cursor().execute(sql)
            for _ in range(2):
                with pytest.raises(txcoord.Error):
                    connections["other"].cursor().execute(sql)
        is_as_before()
        for used in ([pg], []):
            with pytest.raises(txcoord.RolledBack), \
                    unused_session(cluster, client, binds={Payer: pg, Payee: my}, names=["bank_pg", "no"]) as session:
                for engine in used:
                    on(session, engine, sql)
                for _ in range(2):
                    with pytest.raises(txcoord.Error):
                        on(session, my, sql)
    assert pg.pool.checkedout() == my.pool.checkedout() == 0


def test_outsiders_of_an_unused_database_are_refused(cluster, client):
    def by_an_engine(engine):
        with engine.begin() as connection:
            change(connection, 5, 16)

    def by_an_alias(alias):
        Account.objects.using(alias).filter(id=16).update(bal=0)

    with moves(cluster, 16, 0):
        for engine, (alias, rm) in zip(engines(cluster), GLOBAL.items()):
            twin = sqlalchemy.create_engine(engine.url)
            for write, outsider in ((by_an_engine, engine), (by_an_engine, twin), (by_an_alias, f"{alias}_twin")):
                for block in (unused_session(cluster, client), atomic(client, GLOBAL)):
                    with pytest.raises(txcoord.RolledBack, match=f"leads to the database of '{rm}'"), block, \
                            pytest.raises(txcoord.Error):
                        write(outsider)
            with unused_session(cluster, client):
                assert not Name.objects.using(f"{alias}_elsewhere").filter(name="absent"), \
                    "another database is not refused"


@pytest.mark.parametrize("end", ["rollback", "close", "invalidate"])
def test_a_session_that_ends_before_its_first_statement_does_not_commit(cluster, client, end):
    with moves(cluster, 16, 0):
        with unused_session(cluster, client) as session:
            session.begin_nested().commit()
            session.add(Payer(id=ROWS, bal=1))
            getattr(session, end)()
            for go_on in (lambda: on(session, engines(cluster)[0], "UPDATE acct SET bal = 0 WHERE id = 16"),
                          session.commit):
                with contextlib.suppress(sqlalchemy.exc.InvalidRequestError, txcoord.Error):
                    go_on()


def test_a_lost_guard_fails_the_commit_of_an_unused_session(cluster, client):
    with client.lock("/unused") as lock:
        pass
    with pytest.raises(txcoord.LockLost), unused_session(cluster, client) as session:
        session.guard(lock)
        session.commit()
        pytest.fail("the session has committed")


@pytest.mark.parametrize("is_lost", [False, True])
def test_a_lock_guards_a_session_that_has_read_before_its_block(cluster, client, is_lost):
    with moves(cluster, 16, 0 if is_lost else 5), new_session(cluster, client) as session, \
            txcoord.Client(cluster.endpoint) as holder:
        move_objects(session, 16)
        with contextlib.suppress(txcoord.Error) if is_lost else contextlib.nullcontext(), holder.lock(f"/{is_lost}"):
            if is_lost:
                holder.close()
                pytest.raises(txcoord.LockLost, session.commit)
            else:
                session.commit()


def test_an_engine_may_be_disposed_before_its_first_use(cluster, client):
    with moves(cluster, 16, 5), unused_session(cluster, client) as session:
        for engine in engines(cluster):
            engine.dispose()
        session.get(Payer, 16).bal -= 5
        session.get(Payee, 16).bal += 5


def test_the_first_use_may_be_in_a_savepoint_or_in_the_last_flush(cluster, client):
    with moves(cluster, 16, 5), atomic(client, GLOBAL):
        with contextlib.suppress(Mine), atomic(client, GLOBAL):
            move(16, 100)
            raise Mine
        move(16)
    with moves(cluster, 16, 5), unused_session(cluster, client) as session:
        for amount, end in ((100, "rollback"), (5, "commit")):
            savepoint = session.begin_nested()
            session.get(Payer, 16).bal -= amount
            session.get(Payee, 16).bal += amount
            session.flush()
            getattr(savepoint, end)()
    with pytest.raises(txcoord.RolledBack, match="duplicate"), unused_session(cluster, client) as session:
        on(session, engines(cluster)[0], LATE)
        session.add(Payee(id=ROWS, bal=1))
    assert Account.objects.using("other").count() == ROWS


# --- the connections are lost after the decision


@contextlib.contextmanager
def loses_phase_two(cluster):
    before = balances(cluster, 17)
    with before_step("COMMIT PREPARED", lambda: end_sessions(cluster)):
        yield
    poll(lambda: balances(cluster, 17) == (before[0] - 5, before[1] + 5), 60, "the agents commit")


def test_django_has_committed_after_a_loss_in_phase_two(cluster, client):
    counts = []
    with loses_phase_two(cluster), atomic(client, GLOBAL):
        move(17)
        transaction.on_commit(lambda: counts.extend(Account.objects.using(alias).count() for alias in GLOBAL))
    assert counts == [ROWS, ROWS]
    is_as_before()


def test_sqlalchemy_has_committed_after_a_loss_in_phase_two(cluster, client):
    committed = []
    with loses_phase_two(cluster), global_session(cluster, client, 17) as session:
        sqlalchemy.event.listen(session, "after_commit", committed.append)
    assert committed == [session]
    with moves(cluster, 17, 5), global_session(cluster, client, 17):
        pass  # the pools lend no lost connection


# --- COMMIT as SQL, and then an exception


@contextlib.contextmanager
def commits_only_the_debit(cluster, error):
    """Expects Mixed with the program's error as its cause.  An interrupt must arrive unchanged."""
    before, is_interrupt = balances(cluster, 1), isinstance(error, KeyboardInterrupt)
    with pytest.raises(KeyboardInterrupt if is_interrupt else txcoord.Mixed) as caught:
        yield
    assert balances(cluster, 1) == (before[0] - 5, before[1])
    assert (caught.value if is_interrupt else caught.value.__cause__) is error


@pytest.mark.parametrize("own", [Mine, KeyboardInterrupt])
def test_an_exception_in_django_does_not_hide_a_commit_as_sql(cluster, client, own):
    def work():
        move(1)
        commit_unseen(connections["default"].connection)
        raise error

    with commits_only_the_debit(cluster, error := own()), atomic(client, GLOBAL):
        work()
    with commits_only_the_debit(cluster, error := own()):
        txcoord.django.run(client, GLOBAL, work)
    is_as_before()


@pytest.mark.parametrize("own", [Mine, KeyboardInterrupt])
def test_an_exception_in_sqlalchemy_does_not_hide_a_commit_as_sql(cluster, client, own):
    def work(session):
        session.get(Payer, 1).bal -= 5
        session.get(Payee, 1).bal += 5
        session.flush()
        commit_unseen(session.connection(bind_arguments={"bind": pg}).connection.dbapi_connection)
        raise error

    pg, my = engines(cluster)
    with new_session(cluster, client) as session:
        with commits_only_the_debit(cluster, error := own()), session.begin():
            work(session)
        with commits_only_the_debit(cluster, error := own()):
            session.run(work)
    assert pg.pool.checkedout() == my.pool.checkedout() == 0


# --- snapshots


def transfer_elsewhere(client):
    client.oneshot([("bank_pg", "UPDATE acct SET bal = bal - 1 WHERE id = 1"),
                    ("bank_my", "UPDATE acct SET bal = bal + 1 WHERE id = 1")])


def spoil_first_attempt(client):
    """Returns a function for `during`.  Its transfer commits when the pause has ended, and makes the attempt void."""
    left = [client]
    return lambda: left and transfer_elsewhere(left.pop())


def test_django_reads_a_snapshot(cluster, client):
    @txcoord.django.snapshot(client, GLOBAL)
    def read():
        return tuple(Account.objects.using(alias).get(id=1).bal for alias in GLOBAL)

    with txcoord.django.snapshot(client, GLOBAL, during=spoil_first_attempt(client)):
        before = balances(cluster)
        transfer_elsewhere(client)
        assert read() == before, "an inner block reads the outer one's snapshot"
    is_as_before()
    assert read() == balances(cluster) != before


@pytest.mark.parametrize("alias", GLOBAL)
def test_django_does_not_go_on_outside_of_its_snapshot(client, alias):
    for mistake in (lambda: transaction.commit(alias), connections[alias].close,
                    lambda: connections[alias].cursor().execute("COMMIT"),
                    lambda: Account.objects.using(alias).update(bal=0),
                    lambda: Account.objects.using(f"{alias}_twin").count()):
        with pytest.raises(txcoord.RolledBack), txcoord.django.snapshot(client, GLOBAL):
            with contextlib.suppress(django.db.Error, txcoord.Error):
                mistake()
        is_as_before()
    with transaction.atomic(alias), pytest.raises(transaction.TransactionManagementError), \
            txcoord.django.snapshot(client, GLOBAL):
        pass


@contextlib.contextmanager
def session_for_snapshots(cluster, client, **more):
    pg, my = engines(cluster)
    with new_session(cluster, client, **more) as session:
        session.expire_on_commit = False
        yield session
    assert [engine.pool.checkedout() for engine in (pg, my)] == [0, 0], "every connection is back"


def test_a_session_reads_a_snapshot_and_not_its_older_objects(cluster, client):
    def set_tenant(_session, _transaction, connection):
        if connection.dialect.name == "postgresql":
            connection.exec_driver_sql("SET LOCAL app.tenant = 'seven'")

    with session_for_snapshots(cluster, client) as session:
        with session.begin():
            payer = session.get(Payer, 1)
        sqlalchemy.event.listen(session, "after_begin", set_tenant)
        with session.snapshot(during=spoil_first_attempt(client)):
            before = balances(cluster)
            transfer_elsewhere(client)
            assert (payer.bal, session.get(Payee, 1).bal) == before
            assert session.scalar(sqlalchemy.text("SHOW app.tenant"), bind_arguments={"mapper": Payer}) == "seven"
        with session.begin():
            session.get(Payee, 2, with_for_update=True)  # the connection can write again


@pytest.mark.parametrize("expunges", [False, True])
def test_only_expunged_objects_keep_the_values_of_a_snapshot(cluster, client, expunges):
    with session_for_snapshots(cluster, client) as session:
        session.expire_on_commit = True  # SQLAlchemy's default
        with session.snapshot():
            payer, payee = session.get(Payer, 1), session.get(Payee, 1)
            before = balances(cluster)
            if expunges:
                session.expunge_all()
        transfer_elsewhere(client)
        assert (payer.bal, payee.bal) == (before if expunges else balances(cluster))


@pytest.mark.parametrize("method", ["commit", "rollback", "close"])
def test_a_session_does_not_go_on_outside_of_its_snapshot(cluster, client, method):
    with session_for_snapshots(cluster, client) as session:
        with pytest.raises(txcoord.RolledBack, match=f"called {method}"), \
                session.snapshot():
            with pytest.raises(txcoord.Error):
                getattr(session, method)()
        assert session.get(Payer, 1).bal == balances(cluster)[0]


def test_a_session_gives_its_connections_back_if_it_gets_no_snapshot(cluster, client):
    with session_for_snapshots(cluster, client, names=["bank_my", "bank_pg"]) as session:
        with pytest.raises(txcoord.Error, match="another database"), session.snapshot():
            pass
        assert not session.in_transaction()


# --- sagas


@pytest.mark.parametrize("rm, dialect", [("bank_pg", "postgresql"), ("bank_my", "mariadb")])
@pytest.mark.parametrize("way", ["django", "session", "transaction of a session", "connection"])
def test_a_saga_starts_on_the_connection_of_the_application(cluster, client, way, rm, dialect):
    def in_django(work):
        with atomic(client, GLOBAL):
            work(None)
            move(1)

    def in_session(work):
        with new_session(cluster, client) as session, session.begin():
            work(session if way == "session" else session.global_transaction())
            for engine in engines(cluster):
                session.execute(sqlalchemy.text("UPDATE acct SET bal = bal"), bind_arguments={"bind": engine})

    def on_connection(work):
        with engines(cluster)[rm == "bank_my"].connect() as connection, client.begin() as tx:
            tx.enlist(rm, connection)
            work(tx)

    def start_and_fail(tx):
        assert saga.start(tx, "lost", {})
        raise Mine

    def start_twice_and_cancel(tx):
        assert saga.start(tx, "kept", {"text": "100% :of it?"}) and not saga.start(tx, "kept", {})
        assert saga.cancel(tx, "kept") and not saga.cancel(tx, "lost")

    saga = Saga(way, [Step("only", lambda tx, data: None)], rm=rm, dialect=dialect)
    within = {"django": in_django, "connection": on_connection}.get(way, in_session)
    with pytest.raises(Mine):
        within(start_and_fail)
    within(start_twice_and_cancel)

    assert saga.get(client, "lost") is None
    assert (saga.get(client, "kept").input, saga.get(client, "kept").reason) == \
        ({"text": "100% :of it?"}, "it was cancelled")


def test_a_saga_does_not_start_in_the_next_transaction_of_a_session(cluster, client):
    saga = Saga("late", [Step("only", lambda tx, data: None)], rm="bank_pg", dialect="postgresql")
    with new_session(cluster, client) as session:
        block = session.global_block()
        session.rollback()
        with pytest.raises(txcoord.Error):
            saga.start(block.tx, "late", {})


def test_a_saga_of_a_test_case_is_rolled_back_with_it(client, monkeypatch):
    saga = Saga("tested", [Step("only", lambda tx, data: None)], rm="bank_pg", dialect="postgresql")
    with transaction.atomic():
        monkeypatch.setattr(txcoord.django, "_is_in_test_case", lambda _connection: True)
        with atomic(client, {"default": "bank_pg"}):
            assert saga.start(None, "tested", {}) and not saga.start(None, "tested", {})
        transaction.set_rollback(True)
    assert saga.get(client, "tested") is None


@pytest.mark.parametrize("when", ["commit", "after_commit", "after the global commit"])
def test_work_after_the_global_commit_does_not_stay_open_in_the_pool(cluster, client, when):
    """The usual commit skips SQLAlchemy's own commit and the pool's rollback."""
    def write(*_):
        with txcoord.alone(), contextlib.closing(driver.cursor()) as cursor:
            cursor.execute("UPDATE acct SET bal = bal WHERE id = 9")

    with new_session(cluster, client) as session, session.begin():
        connection = session.connection(bind_arguments={"bind": engines(cluster)[1]})
        driver = connection.connection.dbapi_connection
        if when == "after the global commit":
            session.global_transaction().commit()
            write()
        else:
            sqlalchemy.event.listen(connection if when == "commit" else session, when, write)
    with contextlib.closing(driver.cursor()) as cursor:
        cursor.execute("SET TRANSACTION READ WRITE")  # The server refuses this inside of a transaction.
    assert cluster.mariadb.sql("SELECT id FROM acct WHERE id = 9 FOR UPDATE NOWAIT").strip() == "9", "no lock is left"
