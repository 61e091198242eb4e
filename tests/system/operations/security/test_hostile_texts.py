# SPDX-License-Identifier: Apache-2.0
"""Random hostile names and values pass each output of the tools, and stay text there."""
import concurrent.futures
import contextlib
import csv
import io
import json
import re
import signal

import psycopg2
import pymysql
import pytest
from psycopg2.extensions import quote_ident

import txcoord
import txcoord.psycopg2
from cluster import Cluster, poll
from enlisted import accounts
from hostile import CONTROLS, FORGED, PRINTABLE, at_terminal, draw, faults, pasted
from wire import Peer

pytestmark = pytest.mark.hunt(minutes=1, rounds=20)
BANKS = ("bank_pg", "bank_my")


@pytest.fixture(scope="module")
def cluster():
    with Cluster(settings={"lock_timeout": "60s"}) as cluster:
        cluster.start_databases(rows=10)
        accounts(cluster)
        cluster.start_daemons()
        yield cluster


@pytest.fixture
def texts(rng, rounds):
    """The first text has every control character."""
    return ["".join(CONTROLS), *(draw(rng) for _ in range(rounds or 3))]


def shown(cluster, program, *arguments):
    return at_terminal([cluster.program(program), "-C", cluster.endpoint, *arguments], cluster.environment())


def connect(cluster, rm, **options):
    if rm == "bank_pg":
        return contextlib.closing(psycopg2.connect(cluster.postgres.conninfo("app"),
                                                   connection_factory=txcoord.psycopg2.Connection, **options))
    return pymysql.connect(unix_socket=cluster.mariadb.socket, user="app", database="bank")


def constant(rm, text):
    """A constant that only the server turns into the text."""
    digits = text.encode().hex()
    return f"convert_from('\\x{digits}', 'UTF8')" if rm == "bank_pg" else f"_utf8mb4 X'{digits}'"


def test_the_checks_find_a_text_that_was_not_quoted():
    assert all(faults(text) for text in CONTROLS if text != "\x7f")
    assert pasted(f"txctl lock break /a;{FORGED}") == [["lock", "break", "/a"], [FORGED]]


@pytest.mark.parametrize("rm", BANKS)
def test_waiting_statements(cluster, rm, texts):
    for text in texts:
        with connect(cluster, rm, application_name=text) as holder, connect(cluster, rm) as waiter, \
                concurrent.futures.ThreadPoolExecutor() as threads:
            # A driver would escape some control characters.
            sql = f"UPDATE acct SET bal = bal + 1 WHERE id = 1 /* {text.replace('*', '')} */"
            holder.cursor().execute(sql)
            waiting = threads.submit(waiter.cursor().execute, sql)
            try:
                output = poll(lambda: "UPDATE" in (said := shown(cluster, "txctl", "waits")) and said, 30, "a wait")
                assert faults(output) == [] and len(re.findall(r"(?m)^ *remedy:", output)) == 1
                assert faults(shown(cluster, "txctl", "--json", "waits")) == []
            finally:
                holder.rollback()
                waiting.result()


@pytest.mark.parametrize("rm", BANKS)
def test_errors_and_results_of_txsql(cluster, rm, texts):
    for text in texts:
        value = constant(rm, "x" + text)
        failing = f"SELECT {value}::int" if rm == "bank_pg" else f"UPDATE acct SET bal = {value} WHERE id = 1"
        output = shown(cluster, "txsql", "-c", f"@{rm} {failing}")
        assert "SQLSTATE 22" in output and faults(output) == []

        query = ("-c", f"@{rm} SELECT {value} AS v")
        for options in ([], ["--json"], ["--tuples-only"], ["--csv"]):
            output = shown(cluster, "txsql", *options, *query)
            assert "x" in output and faults(output, may_break_lines=options == ["--csv"]) == []
        assert json.loads(cluster.tool("txsql", "-C", cluster.endpoint, "--json", *query)[1]) == [{"v": "x" + text}]


def test_data_for_a_program_stays_unchanged(cluster):
    text = "a\x1b[2J,\u202e\"b"
    query = f"@bank_pg SELECT {constant('bank_pg', text)}"
    output = cluster.tool("txsql", "-C", cluster.endpoint, "--csv", "-c", query)
    assert list(csv.reader(io.StringIO(output[1])))[1] == [text]
    cluster.txctl("entry", "put", "/plain", text)
    assert cluster.txctl("entry", "get", "/plain")[1] == text


def test_entries_and_arguments(cluster, texts):
    for text in texts:
        assert cluster.txctl("entry", "put", "/entry", "x" + text)[0] == 0
        assert faults(shown(cluster, "txctl", "entry", "get", "/entry"), may_break_lines=True) == []
        assert faults(shown(cluster, "txctl", "--json", "entry", "get", "/entry")) == []
        piped = cluster.txctl("--json", "entry", "get", "/entry")[1]
        assert faults(piped) == [] and json.loads(piped)["data"] == "x" + text
        for arguments in (["x" + text], ["show", "x" + text], ["--timeout", text, "list"], ["--x" + text],
                          ["log", "dump", "x" + text]):
            assert faults(shown(cluster, "txctl", *arguments)) == []


def test_the_daemons_logs(cluster, proto, texts):
    for where in (cluster.endpoint, cluster.agent_endpoint("pg")):
        for text in texts:
            Peer(proto, where).ask("admin", "admin_reply", body=json.dumps({"command": "x" + text}).encode())
    for daemon in ("txcoord", "agent_pg"):
        with open(cluster.path(f"{daemon}.log"), encoding="utf-8", newline="") as file:
            log = file.read()
        assert "the command x" in log and faults(log) == []


def test_the_command_that_breaks_a_lock(cluster, rng, rounds):
    names = [f"/jobs/{i}{draw(rng, PRINTABLE)}" for i in range(rounds or 6)]
    with txcoord.Client(cluster.endpoint) as client, contextlib.ExitStack() as stack:
        tx = stack.enter_context(contextlib.closing(client.begin(commit_return=txcoord.CommitReturn.DECISION_LOGGED)))
        locks = [client.lock(name) for name in names]
        for lock in locks:
            tx.guard(lock)
        for rm in BANKS:
            tx.execute(rm, "UPDATE acct SET bal = bal + 1 WHERE id = 2", last=True)

        # A released lock waits until the transactions that it has guarded have ended everywhere.
        cluster.processes["agent_my"].suspend()
        stack.callback(cluster.processes["agent_my"].signal, signal.SIGCONT)
        tx.commit()
        for lock in locks:
            lock.release()
        commands = re.findall(r"the last resort is (txctl .*)", shown(cluster, "txctl", "lock", "list"))
    assert sorted(map(pasted, commands)) == [[["lock", "break", name]] for name in sorted(names)]


def test_the_grant_that_lets_a_role_enlist(cluster, texts):
    with txcoord.Client(cluster.endpoint) as client, \
            contextlib.closing(psycopg2.connect(cluster.postgres.conninfo())) as administrator:
        administrator.autocommit = True
        for i, text in enumerate(texts[1:]):
            role = f"{i}{text}".encode()[:40].decode(errors="ignore")
            administrator.cursor().execute(f"CREATE ROLE {quote_ident(role, administrator)} LOGIN; "
                                           f"GRANT ALL ON acct TO {quote_ident(role, administrator)}")

            def transfer():
                with connect(cluster, "bank_pg", user=role) as connection, client.begin() as tx:
                    tx.enlist("bank_pg", connection)
                    connection.cursor().execute("UPDATE acct SET bal = bal - 1 WHERE id = 3")
                    tx.execute("bank_my", "UPDATE acct SET bal = bal + 1 WHERE id = 3")

            with pytest.raises(txcoord.Error, match="may not enlist") as refusal:
                transfer()
            administrator.cursor().execute(re.search(r'(?s)GRANT .*"', refusal.value.text)[0])
            transfer()
            administrator.cursor().execute(f"DROP OWNED BY {quote_ident(role, administrator)}; "
                                           f"DROP ROLE {quote_ident(role, administrator)}")
