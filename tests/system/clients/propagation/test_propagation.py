# SPDX-License-Identifier: Apache-2.0
"""One transaction across services: what goes wrong with calls, and what a key can gain by tickets and receipts.

The keys pg and my are each granted one database, and the key nobody none.  The caller takes 1 from an account in its
database, and the callee adds 1 in the other.
"""
import concurrent.futures
import contextlib
import itertools
import json
import re
import socket
import string
import subprocess
import sys
import time
from pathlib import Path

import httpx
import psycopg2
import pymysql
import pytest

import txcoord
from accounts import BALANCE, Bank
from cases import slow_except
from cluster import Process, balances, poll
from databases import MYSQLD, free_port
from enlisted import accounts
from keys import Keyed, KeyedPeer
from programs import from_conda, run_tests
from shop import listens
from txcoord.httpx import Transport

pytestmark = pytest.mark.damages

OTHER = {"pg": "my", "my": "pg"}
ACCOUNTS = (number for number in itertools.count(1) if number % 300 < 150)  # A callee's audit adds 150.
GTRID, CALL, SEAL = 1, 2, 3  # the places of words in a ticket
RM, TOKEN, VOUCHER = 4, 5, 6  # and in a receipt with one branch
DIGITS = string.digits + string.ascii_uppercase + string.ascii_lowercase + "-_"  # of the name of a session
only_postgres, only_mariadb = (pytest.mark.parametrize("call", [kind], indirect=True) for kind in OTHER)
each_framework = pytest.mark.parametrize("path", ["sync", "async", "django/"])


@pytest.fixture(scope="module")
def site():
    keys = Keyed(1, {"pg": "bank_pg", "my": "bank_my"})
    for kind in OTHER:
        keys.new("client", kind, "--rm", f"bank_{kind}")
    keys.new("client", "nobody")
    keys.new("operator", "anna")
    keys.write()
    with Bank(network=keys, settings={"lease": "10s", "scan": "300ms"}) as site, contextlib.ExitStack() as stack:
        site.variables = {"TXCOORD_KEY": keys.key("anna"), "TXCOORD_KEYRING": keys.keyring}
        site.start_databases(1000)
        accounts(site)
        site.start_daemons()
        site.clients = {name: stack.enter_context(site.client(name)) for name in ("pg", "my", "nobody")}
        yield site


def environment_of(site, kind):
    return site.environment() | {"TXCOORD": site.endpoint, "TXCOORD_KEY": site.network.key(kind),
                                 "PYTHONPATH": str(Path(txcoord.__file__).parents[1])}


class Call:
    """A transaction whose root has done its own work."""

    def __init__(self, site, kind, **options):
        self.site, self.kind, self.rm, self.account = site, kind, f"bank_{kind}", next(ACCOUNTS)
        self.server = site.postgres if kind == "pg" else site.mariadb
        self.caller, self.callee = site.clients[OTHER[kind]], site.clients[kind]
        self.tx = self.caller.begin(**options)
        self.tx.execute(f"bank_{OTHER[kind]}", self.sql(-1))

    def sql(self, amount=1, account=None):
        return f"UPDATE acct SET bal = bal + {amount} WHERE id = {account or self.account}"

    @contextlib.contextmanager
    def login(self):
        connection = (self.site.pg_login if self.kind == "pg" else self.site.my_login)("app").thing
        try:
            yield connection
        finally:
            with contextlib.suppress(pymysql.Error):  # The library may have closed it.
                connection.close()

    @contextlib.contextmanager
    def joined(self, ticket=None, sql=None, client=None, **options):
        with self.login() as self.connection, \
                (client or self.callee).join(ticket or self.tx.export(), **options) as part:
            part.enlist(self.rm, self.connection)
            self.connection.cursor().execute(sql or self.sql())
            yield part

    def serve(self, *arguments, **options):
        with self.joined(*arguments, **options) as part:
            return part.detach()

    def changes(self, account=None):
        """Returns the changes of the caller's and of the callee's balance."""
        both = [balance - BALANCE for balance in balances(self.site, account or self.account)]
        return both if self.kind == "my" else both[::-1]

    def is_locked(self, account=None):
        with self.login() as probe:
            try:
                probe.cursor().execute(f"SELECT 1 FROM acct WHERE id = {account or self.account} FOR UPDATE NOWAIT")
            except (psycopg2.OperationalError, pymysql.OperationalError):
                return True
        return False

    def commits(self):
        self.tx.commit()
        assert self.changes() == [-1, 1], "all is visible when the commit returns"

    def is_undone(self, account=None):
        poll(lambda: not self.is_locked(account), 60, "the callee's row is free")
        return self.changes(account) == [0, 0]

    def rolls_back(self, reason=""):
        error = pytest.raises(txcoord.RolledBack, self.tx.commit).value
        assert reason in str(error) and self.is_undone()
        return error


@pytest.fixture(params=slow_except(OTHER, "my"))
def call(site, request):
    call = Call(site, request.param)
    with contextlib.closing(call.tx):
        yield call


@pytest.fixture(params=OTHER)
def independent(site, request):
    call = Call(site, request.param, independent_calls=True)
    with contextlib.closing(call.tx):
        yield call


def code_of(function, *arguments, **options):
    return pytest.raises(txcoord.Error, function, *arguments, **options).value.code.name


def edited(text, place, word):
    words = text.split()
    words[place] = word
    return " ".join(words)


# --- the troubles of calls


def test_a_callee_may_end_after_its_answer(call):
    began = time.monotonic()
    with call.site.client(call.kind) as client, call.joined(client=client) as part:
        call.tx.reattach(part.detach())
        is_open = not call.connection.closed if call.kind == "pg" else call.connection.open
    if time.monotonic() < began + 1:  # After a slow call, the library discards the connection to any server.
        assert is_open == (call.kind == "pg" or bool(MYSQLD))
    assert call.changes() == [0, 0] and call.is_locked()
    call.commits()


def test_the_callers_rollback_undoes_the_call_before_it_returns(call):
    call.tx.reattach(call.serve())
    call.tx.rollback()
    assert not call.is_locked() and call.is_undone()


def test_a_swallowed_failure_rolls_back(call):
    with call.joined() as part:
        part.rollback()
    assert code_of(call.tx.reattach, part.receipt) == "ECALL"
    call.rolls_back("a called service has failed")


def test_a_receipt_has_the_codes_of_the_error_that_has_left_the_block(call):
    with pytest.raises((psycopg2.Error, pymysql.Error), match="secret"), call.joined() as part:
        call.connection.cursor().execute("SELECT secret FROM acct")
    error = pytest.raises(txcoord.Error, call.tx.reattach, part.receipt).value
    assert error.sqlstate == "42703" or error.native == 1054
    assert "secret" not in str(error) and not error.retryable


@pytest.mark.parametrize("is_reason", [True, False])
def test_an_error_of_the_package_tells_the_caller_no_text_of_the_program(call, is_reason):
    with pytest.raises(txcoord.RolledBack), call.login() as connection, call.callee.join(call.tx.export()) as part:
        with pytest.raises(txcoord.Error, match="secret") as caught:
            if is_reason:
                part.set_rollback_only("secret")
                part.enlist(call.rm, connection)
            else:
                call.callee.outcome("secret")
        part.fail_with(caught.value)
    assert "secret" not in str(pytest.raises(txcoord.Error, call.tx.reattach, part.receipt).value)


def test_a_lost_response_rolls_back_although_the_programs_retry_succeeds(call):
    call.serve()
    call.tx.reattach(call.serve(sql=call.sql(1, next(ACCOUNTS))))
    assert not call.rolls_back("no receipt").retryable


def test_a_late_request_is_refused_and_late_work_is_undone(call):
    ticket = call.tx.export()
    with contextlib.suppress(txcoord.RolledBack), call.joined(ticket):  # The agent may end the session first.
        call.tx.rollback()
    assert code_of(call.serve, ticket) == "ENOTA"
    assert call.is_undone()


def test_of_a_proxys_two_tries_only_the_answered_one_commits(call):
    ticket, other = call.tx.export(), next(ACCOUNTS)
    call.serve(ticket, call.sql(1, other))
    call.tx.reattach(call.serve(ticket))
    call.commits()
    assert call.is_undone(other)
    assert code_of(call.serve, ticket) == "ENOTA"


def serve_in_vain(call, *arguments):
    """Returns the receipt of a call whose statement fails."""
    with call.joined(*arguments, sql="SELECT 1") as part:
        began = time.monotonic()
        with pytest.raises((psycopg2.Error, pymysql.Error)) as failure:
            call.connection.cursor().execute(call.sql())
        print(f"the wait has ended after {time.monotonic() - began:.1f} s")
        part.fail_with(failure.value)
        part.rollback()
    return part.receipt


def test_a_call_that_waits_for_its_sibling_fails_for_good(independent):
    call = independent
    call.tx.reattach(call.serve())
    ticket = call.tx.export()
    error = pytest.raises(txcoord.Error, call.tx.reattach, serve_in_vain(call, ticket)).value
    assert "another call or service has locked" in str(error) and not error.retryable

    # The holder is never the victim.
    call.tx.drop(ticket)
    call.commits()


def test_a_root_that_waits_for_its_callee_is_not_run_again(site, independent):
    def work(tx):
        tries.append(tx.gtrid)
        tx.reattach(call.serve(tx.export()))
        tx.enlist(call.rm, connection)
        connection.cursor().execute(call.sql())

    call, tries = independent, []
    with call.login() as connection, pytest.raises((psycopg2.Error, pymysql.Error)) as failure:
        txcoord.run(call.callee, work, independent_calls=True)
    assert len(tries) == 1 and "has locked" in failure.value.__notes__[0]


def test_a_statement_of_an_agent_that_waits_for_a_callee_fails(independent):
    call = independent
    with contextlib.closing(call.callee.begin(independent_calls=True)) as tx:
        tx.reattach(call.serve(tx.export()))
        error = pytest.raises(txcoord.Error, tx.execute, call.rm, call.sql()).value
    assert "has locked" in str(error) and not error.retryable


def test_a_wait_for_another_transaction_goes_on(site, independent):
    call, other = independent, Call(site, independent.kind, independent_calls=True)
    call.tx.reattach(call.serve())
    other.tx.reattach(other.serve())
    with contextlib.closing(other.tx), concurrent.futures.ThreadPoolExecutor() as threads:
        waiting = threads.submit(other.serve, other.tx.export(), call.sql())
        assert not concurrent.futures.wait([waiting], 2).done
        call.tx.commit()
        other.tx.reattach(waiting.result())
        other.commits()


@pytest.mark.parametrize("end, change", [("commit", 1), ("rollback", 0)])
def test_siblings_end_together(independent, end, change):
    call, others = independent, [next(ACCOUNTS) for _ in range(3)]
    with contextlib.closing(call.callee.begin(independent_calls=True)) as tx:
        tx.execute(call.rm, call.sql(1, others[0]))
        tickets = [tx.export() for _ in others[1:]]
        for ticket, account in zip(tickets, others[1:]):
            tx.reattach(call.serve(ticket, call.sql(1, account)))
        getattr(tx, end)()
    assert [(call.changes(one), call.is_locked(one)) for one in others] == [([0, change], False)] * 3


@only_postgres
def test_a_sibling_does_not_reveal_the_token_of_the_next_one(call):
    def pad_of(ticket):
        with call.joined(ticket, call.sql(1, next(ACCOUNTS))) as part:
            (name,), = call.server.rows("SELECT application_name FROM pg_stat_activity "
                                        "WHERE application_name ~ '^txc:' "
                                        f"AND pid = {call.connection.info.backend_pid}")
        masked = sum(DIGITS.index(digit) << 6 * place for place, digit in enumerate(name[15:26][::-1]))
        return masked ^ int(part.receipt.split()[TOKEN], 16)

    assert pad_of(call.tx.export()) != pad_of(call.tx.export())


def test_a_dropped_call_is_undone_while_its_repetition_commits(call):
    lost, other = call.tx.export(), next(ACCOUNTS)
    late_receipt = call.serve(lost, call.sql(1, other))
    call.tx.drop(lost)
    call.tx.reattach(call.serve())
    call.commits()
    assert call.is_undone(other) and code_of(call.tx.reattach, late_receipt) == "EPROTO"


@only_postgres
@pytest.mark.parametrize("has_receipt", [True, False])
def test_a_success_cannot_be_dropped(call, has_receipt):
    ticket = call.tx.export()
    receipt = call.serve(ticket)
    with contextlib.suppress(txcoord.Error):
        call.tx.reattach(receipt if has_receipt else None)
    pytest.raises(txcoord.Error, call.tx.drop, ticket)
    assert code_of(call.tx.commit) == ("ROLLED_BACK" if has_receipt else "HAZARD") and call.is_undone()


@only_postgres
def test_a_slow_call_that_was_given_up_prepares_nothing(call):
    with pytest.raises(txcoord.RolledBack, match="too late"), call.joined(sql=f"SELECT pg_sleep(0.25); {call.sql()}"):
        call.tx.rollback()
    assert not call.is_locked()


def test_a_second_call_in_one_database_is_refused_at_once(call):
    call.tx.reattach(call.serve())
    pytest.raises(txcoord.Error, call.serve).match("in one call, or .* independent calls")
    call.rolls_back()


def test_parallel_calls_in_one_database_are_refused_at_their_return(call):
    first, second, other = call.tx.export(), call.tx.export(), next(ACCOUNTS)
    call.tx.reattach(call.serve(first))
    pytest.raises(txcoord.Error, call.tx.reattach, call.serve(second, call.sql(1, other))).match("in one call")
    call.rolls_back()
    assert call.is_undone(other)


@pytest.mark.parametrize("call", OTHER, indirect=True)
@pytest.mark.parametrize("read_only", [False, True])
def test_readers_leave_no_branch_and_no_lock(call, read_only):
    lock = " LOCK IN SHARE MODE" * (call.kind == "my")
    call.tx.reattach(call.serve(sql=f"SELECT 1 FROM acct WHERE id = {call.account}{lock}", read_only=read_only))
    assert not call.is_locked()
    call.tx.reattach(call.serve())
    call.commits()


@only_postgres
def test_a_reader_loses_its_notify(call):
    with call.login() as listener:
        listener.cursor().execute("LISTEN news")
        call.tx.reattach(call.serve(sql="NOTIFY news, 'lost'"))
        call.tx.commit()
        listener.cursor().execute("NOTIFY news, 'control'")
        assert [one.payload for one in listener.notifies] == ["control"]


def test_a_middle_service_needs_the_receipts_of_its_own_calls(call):
    with contextlib.closing(call.site.clients["nobody"].join(call.tx.export())) as middle:
        call.serve(middle.export())
        assert code_of(middle.detach) == "ROLLED_BACK"
    assert code_of(call.tx.reattach, middle.receipt) == "ECALL"
    call.rolls_back("no receipt")


@pytest.mark.slow
def test_the_death_of_the_root_frees_the_rows(call):
    program = "import os, txcoord; tx = txcoord.Client(os.environ['TXCOORD']).begin(); print(tx.export()); input()"
    with subprocess.Popen([sys.executable, "-uc", program], env=environment_of(call.site, "nobody"), text=True,
                          stdin=subprocess.PIPE, stdout=subprocess.PIPE) as root:
        call.serve(next(root.stdout).strip())
        root.kill()
    assert call.is_undone()


@pytest.mark.slow
def test_the_time_out_of_a_root_that_hangs_frees_the_rows(call):
    with contextlib.closing(call.caller.begin(timeout=5)) as tx:
        call.serve(tx.export())
        assert call.is_undone()


@pytest.mark.parametrize("asked, own, level", [
    ("repeatable_read", "default", "repeatable read"), ("repeatable_read", "serializable", "serializable"),
    ("default", "default", "read committed")])
@only_postgres
def test_a_service_has_at_least_the_isolation_level_of_its_caller(call, asked, own, level):
    with contextlib.closing(call.caller.begin(isolation=asked)) as tx, call.joined(tx.export(), isolation=own):
        cursor = call.connection.cursor()
        cursor.execute("SHOW transaction_isolation")
        assert cursor.fetchone() == (level,)


@pytest.mark.parametrize("default, level", [("READ COMMITTED", "repeatable read"), ("SERIALIZABLE", "serializable")])
def test_the_level_of_a_caller_only_raises_the_default_of_a_session(independent, default, level):
    call, is_postgres = independent, independent.kind == "pg"
    with contextlib.closing(call.caller.begin(isolation="repeatable_read")) as tx, call.login() as connection, \
            call.callee.join(tx.export()) as part:
        cursor = connection.cursor()
        cursor.execute(f"SET SESSION {'CHARACTERISTICS AS' * is_postgres} TRANSACTION ISOLATION LEVEL {default}")
        part.enlist(call.rm, connection)
        cursor.execute(f"SELECT bal FROM acct WHERE id = {call.account}")
        if is_postgres:
            cursor.execute("SHOW transaction_isolation")
            assert cursor.fetchone() == (level,)
        else:
            assert call.is_locked() == (level == "serializable")


@only_postgres
def test_a_root_that_works_on_leaves_the_cluster_healthy(call):
    call.tx.reattach(call.serve())
    poll(lambda: call.server.rows("SELECT 1 FROM pg_prepared_xacts WHERE prepared < now() - interval '13 s'"), 60,
         "the branch is old")
    assert call.site.txctl("status")[0] == 0
    call.commits()


@pytest.mark.parametrize("end, changes", [("commit", [-1, 1]), ("rollback", [0, 0])])
def test_the_end_of_a_transaction_waits_for_restarted_daemons(call, end, changes):
    call.tx.reattach(call.serve())
    call.site.restart(f"agent_{call.kind}")
    call.site.restart("txcoord")
    getattr(call.tx, end)()
    assert call.changes() == changes and not call.is_locked()
    call.site.wait_ready()


@only_postgres
def test_what_cannot_call_or_be_done_in_a_call(call):
    with contextlib.closing(call.caller.begin(mode="3pc")) as tx:
        assert code_of(tx.export) == "EMODE"
    with contextlib.closing(call.callee.join(call.tx.export())) as part:
        pytest.raises(txcoord.Error, part.execute, call.rm, call.sql()).match("enlist a connection")


# --- tickets and receipts that are invented, changed or replayed


@only_postgres
def test_only_a_sealed_ticket_joins(call):
    ticket = call.tx.export()
    with contextlib.closing(call.caller.begin()) as other:
        for wrong in None, "", "\N{SNOWMAN}" * 9999, edited(ticket, SEAL, "1"), edited(ticket, GTRID, other.gtrid):
            assert code_of(call.callee.join, wrong) == "EINVAL"
    assert code_of(call.tx.reattach, ticket) == "EINVAL"
    call.rolls_back()


def test_one_receipt_does_not_stand_for_two_calls(call):
    with call.callee.join(call.tx.export()) as idle:
        call.serve()
    call.tx.reattach(idle.receipt)
    assert code_of(call.tx.reattach, idle.receipt) == "EINVAL"
    call.rolls_back()


def test_a_ticket_gives_no_grant(call):
    assert code_of(call.serve, client=call.caller) == "EPERM"
    call.rolls_back()


def test_the_thief_of_a_ticket_commits_nothing(call, proto):
    ticket, loot, keys = call.tx.export(), next(ACCOUNTS), call.site.network
    words = call.serve(ticket, call.sql(1, loot)).split()
    cluster, session, n = (int(part, 16) for part in call.tx.gtrid[4:-1].split("."))
    thief = KeyedPeer(proto, keys.endpoint(1), keys.key(call.kind), keys.public["1"])
    branch = {"rm": call.rm.encode(), "token": int(words[TOKEN], 16), "voucher": int(words[VOUCHER], 16)}
    with contextlib.closing(thief.socket):
        gtrid = {"cluster": cluster, "session": session, "n": n, "mode": proto.MODE_2PC}
        denied = call.site.group.status(1)["counters"]["denied"]
        thief.say("commit", gtrid=gtrid, branches=[branch])
        poll(lambda: call.site.group.status(1)["counters"]["denied"] > denied, 30, "the commit is refused")
        invented = thief.ask("mixed_report", "outcome", gtrid=gtrid, **branch | {"voucher": 1})
        assert invented.code == txcoord.Code.EFOREIGN and call.tx.gtrid not in call.site.txctl("damage")[1]
    call.tx.reattach(call.serve(ticket))
    call.commits()
    assert call.is_undone(loot)


@pytest.mark.parametrize("place, word", [(RM, "unknown"), (TOKEN, "1"), (VOUCHER, "1")])
def test_an_invented_branch_only_rolls_back(call, place, word):
    call.tx.reattach(edited(call.serve(), place, word))
    call.rolls_back("has not granted")


@pytest.mark.parametrize("end", ["commit", "rollback"])
def test_a_receipt_means_nothing_in_another_transaction(call, end):
    receipt = call.serve()
    with contextlib.closing(call.site.clients["nobody"].begin()) as own, contextlib.suppress(txcoord.RolledBack):
        own.reattach(edited(edited(receipt, GTRID, own.gtrid), CALL, own.export().split()[CALL]))
        getattr(own, end)()
    assert own.outcome == txcoord.Code.ROLLED_BACK and call.is_locked()
    call.tx.reattach(receipt)
    call.commits()


def test_a_caller_cannot_commit_a_part_of_a_failed_call(call):
    with call.site.clients["nobody"].join(call.tx.export()) as middle:
        middle.reattach(call.serve(middle.export()))
        middle.rollback()
    call.tx.reattach(" ".join([*middle.receipt.split()[:VOUCHER + 1], "0"]))
    call.rolls_back("has not granted")


# --- over HTTP


@pytest.fixture(scope="module")
def urls(site):
    ports = {kind: free_port() for kind in OTHER}
    urls = {kind: f"http://127.0.0.1:{port}" for kind, port in ports.items()}
    for kind, place in ("pg", site.postgres.folder), ("my", site.mariadb.socket):
        command = [sys.executable, Path(__file__).with_name("callees.py"), kind, place, ports[kind], urls[OTHER[kind]]]
        site.others.append(Process(list(map(str, command)), site.path(f"callee_{kind}.log"),
                                   env=environment_of(site, kind)))
    poll(lambda: all(map(listens, ports.values())), 120, "the callees listen")
    return urls


@pytest.fixture
def ask(call, urls):
    def ask(path, then="", method="POST", tx=call.tx, account=call.account, **more):
        return http.request(method, path, params={"account": account, "then": then}, extensions={"txcoord": tx}, **more)

    url = urls[call.kind]
    with httpx.Client(base_url=url, transport=Transport(url, verify=False), timeout=60, follow_redirects=True) as http:
        yield ask


@each_framework
def test_a_service_keeps_neither_the_connection_nor_the_transaction(call, ask, path):
    assert ask(path, "read", "GET").status_code == ask(path).status_code == 200
    with contextlib.closing(call.caller.begin()) as second:
        assert ask(path, tx=second, account=next(ACCOUNTS)).status_code == 200
    assert ask(path, tx=None).status_code == 400
    call.commits()


@pytest.mark.parametrize("path, then, status, reason", [
    ("sync", "raise", 500, "ArithmeticError"), ("django/", "thread", 409, "ThreadPoolExecutor"),
    ("django/", "alias", 500, "txcoord.alone"), ("django/unfiltered", "", 500, "no receipt"),
    ("django-asgi/unfiltered", "", 500, "no receipt"),
    ("sync", "swallow", 409, "ArithmeticError"), ("django/", "swallow", 409, "ArithmeticError"),
    ("sync", "overlap", 500, "two sessions"), ("sync", "plain", 500, "txcoord.alone"),
    ("sync", "comment", 500, "txcoord.alone"), ("sync", "begin", 500, "txcoord.alone"),
    ("sync", "early", 500, "before this request joined"), ("async/task", "", 409, "still open"),
    ("none", "", 400, "no receipt")])
def test_each_failure_of_a_service_rolls_back(call, ask, path, then, status, reason):
    assert ask(path, then).status_code == status
    assert re.search(reason, str(call.rolls_back())) and call.changes(call.account + 150) == [0, 0]


def hooks_of(call, urls):
    return sorted(httpx.get(f"{urls[call.kind]}/plain/hooks", params={"account": call.account}).json())


def assert_hooks_hear(call, urls, path, then, heard):
    # Django has no hook after a rollback, and an asynchronous session that raises has never committed.
    has_own = {"sync": True, "async": then == "hook", "django/": heard == "commit"}[path]
    expected = sorted(f"{kind} {heard} {int(heard == 'commit')}" for kind in ("txcoord", "own")[:1 + has_own])
    poll(lambda: len(hooks_of(call, urls)) >= len(expected), 60, "the hooks run")
    assert hooks_of(call, urls) == expected


@each_framework
@pytest.mark.parametrize("then, end, heard", [("hook", "commit", "commit"), ("hook", "rollback", "rollback"),
                                              ("hook", "drop", "rollback"), ("hook-raise", "rollback", "rollback")])
def test_the_hooks_of_a_service_follow_its_own_work(call, urls, path, then, end, heard):
    ticket = call.tx.export()
    response = httpx.post(f"{urls[call.kind]}/{path}", params={"account": call.account, "then": then},
                          headers={"Txcoord-Ticket": ticket}, timeout=60)
    assert then == "hook-raise" or (response.status_code, hooks_of(call, urls)) == (200, [])
    if end == "drop":
        call.tx.drop(ticket)
    elif then == "hook":
        call.tx.reattach(response.headers["Txcoord-Receipt"])
    (call.tx.rollback if end == "rollback" else call.tx.commit)()
    assert_hooks_hear(call, urls, path, then, heard)


@pytest.mark.slow
@each_framework
@pytest.mark.parametrize("end, changes", [("commit", [-1, 1]), ("rollback", [0, 0])])
def test_the_hooks_of_a_service_outlive_the_leader(call, urls, ask, path, end, changes):
    assert ask(path, "hook").status_code == 200
    call.site.restart("txcoord")
    call.site.wait_ready()
    assert hooks_of(call, urls) == []
    getattr(call.tx, end)()
    assert call.changes() == changes
    assert_hooks_hear(call, urls, path, "hook", end)


@each_framework
def test_a_get_can_write(call, ask, path):
    assert ask(path, method="GET").status_code == 200
    call.commits()


@pytest.mark.parametrize("then, change", [("twice", 2), ("forget", 0)])
def test_a_session_commits_as_often_as_without_a_ticket(call, ask, then, change):
    assert ask("sync", then).status_code == 200
    call.tx.commit()
    assert call.changes() == [-1, change]


@pytest.mark.parametrize("path", ["sync", "django/"])
def test_an_audit_row_survives_the_rollback(call, ask, path):
    assert ask(path, "audit").status_code == 200
    call.tx.rollback()
    assert call.is_undone() and call.changes(call.account + 150) == [0, 1]


@pytest.mark.parametrize("body, commits", [(b"the same", True), (b"a fallback", False)])
def test_only_the_same_request_repeats_a_refused_connection(call, urls, body, commits):
    url = f"{urls[call.kind]}/sync?account={call.account}&then="
    with pytest.raises(ConnectionRefusedError), txcoord.propagation.Call("POST", url, b"the same", within=call.tx):
        socket.create_connection(("127.0.0.1", free_port()))
    with httpx.Client(transport=Transport(urls[call.kind], verify=False), timeout=60) as http:
        http.post(url, content=body, extensions={"txcoord": call.tx}).raise_for_status()
    if commits:
        call.commits()
    else:
        call.rolls_back("no receipt")


def test_the_usual_dependency_of_fastapi_calls_a_service(call, urls):
    call.tx.rollback()
    httpx.post(f"{urls[call.kind]}/root?account={call.account}", timeout=60, verify=False).raise_for_status()
    assert call.changes() == [1, 1]


def random_steps(rng, depth=0):
    steps = []
    for _ in range(rng.randint(1, 4)):
        kind, = rng.choices(["read", "add", "block", "commit", "rollback", "violate", "raise"],
                            [8, 10, 8 if depth < 2 else 0, 2, 2, 1, depth])
        steps.append({"do": kind, "row": rng.randrange(3)})
        if kind == "block":
            steps[-1] |= {"steps": random_steps(rng, depth + 1), "is_caught": rng.random() < 0.8,
                          "commits": rng.random() < 0.8}
    return steps


@pytest.mark.hunt(minutes=1, rounds=300)
@pytest.mark.parametrize("path", ["program/sync", "program/async", "django/program"])
def test_a_random_callee_writes_the_same_rows_with_a_ticket(call, urls, path, rng, rounds):
    def run(tx):
        call.server.rows(f"UPDATE acct SET bal = 1 WHERE {rows}")
        return http.post(path, params={"program": json.dumps(program), "first": first}, extensions={"txcoord": tx})

    def state():
        return [int(row[0]) for row in call.server.rows(f"SELECT bal FROM acct WHERE {rows} ORDER BY id FOR UPDATE")]

    first, url, n_equal = 990, urls[call.kind], 0
    rows = f"id BETWEEN {first} AND {first + 2}"
    limits = httpx.Limits(max_keepalive_connections=0)  # After an exception, uvicorn closes a connection unannounced.
    with httpx.Client(base_url=url, transport=Transport(url, verify=False, limits=limits), timeout=60) as http:
        for _ in range(rounds or 12):
            program = random_steps(rng)
            plain, expected = run(None), state()
            with contextlib.closing(call.caller.begin()) as tx:
                joined = run(tx)
                if rng.random() < 0.2:
                    tx.rollback()
                elif joined.is_success:
                    tx.commit()
                    assert (joined.json(), state()) == (plain.json(), expected), program
                    n_equal += 1
                    continue
                else:
                    assert "a called service has failed" in str(pytest.raises(txcoord.RolledBack, tx.commit).value)
                    assert re.search("raise|violate", str(program)), program
            assert state() == [1, 1, 1], program
    print(f"{n_equal} programs have committed")
    assert n_equal > 0


@each_framework
def test_a_ticket_from_outside_is_refused(call, urls, path):
    answer = httpx.post(f"{urls[call.kind]}/{path}?account={call.account}&then=", timeout=60, verify=False,
                        headers={"Txcoord-Ticket": edited(call.tx.export(), SEAL, "1")})
    assert answer.status_code == 400 and call.is_undone()


@pytest.mark.parametrize("then, change", [("call-", 1), ("call-refuse", 0)])
def test_receipts_nest(call, ask, then, change):
    call.tx.rollback()
    with contextlib.suppress(txcoord.RolledBack), call.site.clients["nobody"].begin() as tx:
        ask("async", then, tx=tx)
    assert call.changes() == [change, change]


@only_postgres
def test_a_redirect_takes_no_ticket_to_another_host(call, ask):
    assert ask("async", "redirect").json() is None
    call.commits()


def test_a_call_outside_of_a_block_is_refused(urls):
    with httpx.Client(transport=Transport(urls["pg"], verify=False)) as http:
        pytest.raises(txcoord.Error, http.post, f"{urls['pg']}/django/optional").match("session.begin")


def test_a_service_can_allow_requests_without_a_ticket(call, ask):
    assert ask("django/optional", tx=None).status_code == 200
    assert call.changes() == [0, 1]


@pytest.mark.parametrize("call", OTHER, indirect=True)
@pytest.mark.parametrize("path", ["django/unfiltered", "django-asgi/unfiltered"])
def test_in_django_only_requests_and_their_jobs_commit_by_themselves(call, ask, path):
    assert ask(path, "jobs", tx=None).json() == {"pool": "", "thread": "refused", "atomic": "refused", "read": "",
                                                 "copy": "refused", "alone": ""}
    assert (call.changes(), call.changes(call.account + 150)) == ([0, 1], [0, 2])


# --- the limits that doc/guide/services.md names


def test_a_connection_that_is_not_enlisted_commits_alone(call):
    with call.callee.join(call.tx.export()), call.login() as connection:
        connection.cursor().execute(call.sql())
    assert call.changes() == [0, 1]


def test_whoever_empties_a_receipt_tears(call):
    call.tx.reattach(" ".join([*call.serve().split()[:CALL + 1], "0", "0"]))
    call.tx.commit()
    poll(lambda: not call.is_locked(), 60, "the branch has ended")
    assert call.changes() == [-1, 0]


@pytest.mark.slow
@only_mariadb
def test_which_changes_of_a_table_wait_for_a_detached_branch(call):
    def waits(sql):
        with contextlib.suppress(pymysql.OperationalError), call.site.my_login("root") as connection:
            connection.cursor().execute("SET lock_wait_timeout = 1, innodb_lock_wait_timeout = 1")
            connection.cursor().execute(sql)
            return False
        return True

    call.tx.reattach(call.serve())
    assert waits("ALTER TABLE acct FORCE") and waits("TRUNCATE acct")
    assert waits("CREATE TRIGGER idle BEFORE DELETE ON acct FOR EACH ROW SET @seen = 1") == bool(MYSQLD)
    call.commits()


@only_mariadb
@pytest.mark.parametrize("verb, code", [("ROLLBACK", "ROLLED_BACK"), ("COMMIT", "MIXED")])
def test_a_stranger_who_ends_a_detached_branch_is_noticed(call, verb, code):
    def end_by_hand():
        with contextlib.suppress(pymysql.OperationalError), call.login() as connection:
            connection.cursor().execute(f"XA {verb} '{name[:int(size)]}', '{name[int(size):]}', {format_id}")
            return True

    call.tx.reattach(call.serve())
    (format_id, size, _, name), = (row for row in call.server.rows("XA RECOVER") if call.tx.gtrid in row[3])
    poll(end_by_hand, 60, "the callee's session has ended")
    assert code_of(call.tx.rollback if verb == "COMMIT" else call.tx.commit) == code


@only_postgres
@pytest.mark.parametrize("is_late", [False, True])
def test_the_caller_and_operators_hear_of_a_callees_own_commit(call, is_late):
    with pytest.raises(txcoord.Mixed), call.joined() as part:
        psycopg2.extensions.cursor(call.connection).execute("CLOSE ALL; COMMIT")  # Nothing refuses this one.
    if is_late:
        call.tx.cancel()
    code_of(call.tx.reattach, part.receipt)
    assert code_of(call.tx.rollback) == "MIXED"
    assert call.tx.gtrid in call.site.txctl("damage")[1]


@pytest.mark.environment
def test_all_of_this_with_mysql():
    run_tests(__file__, "-m", "not environment", TXC_MYSQLD=f"{from_conda('mysql-server=8.4')}/bin/mysqld")
