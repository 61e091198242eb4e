# SPDX-License-Identifier: Apache-2.0
"""Lists, one-shot transactions and batches in Python, also with asyncio, and the examples of their guides."""
import asyncio
import concurrent.futures
import contextlib
import decimal
import json
import os
import re
import subprocess
import sys
import urllib.error
import urllib.request

import psycopg2
import pytest

import txcoord
import txcoord.aio
from cluster import Cluster, balances, poll
from examples import blocks, section
from paths import PYTHONPATH
from shop import EXAMPLES, Gateway, read
from txcoord import Code, Statement

GUIDE = "doc/guide/python.md"
TAKE, GIVE = "UPDATE acct SET bal = bal - $1 WHERE id = $2", "UPDATE acct SET bal = bal + ? WHERE id = ?"
NO_ACCOUNT = 1000


def transfer(source=1, target=1):
    return [Statement("bank_pg", TAKE, (5, source), rows=1), Statement("bank_my", GIVE, (5, target), rows=1)]


@contextlib.contextmanager
def moves(cluster, amount):
    before = balances(cluster)
    yield
    poll(lambda: cluster.postgres.prepared() + cluster.mariadb.prepared() == 0, 60, "no branch is prepared")
    assert balances(cluster) == (before[0] - amount, before[1] + amount)


@pytest.fixture(scope="module")
def cluster():
    with Cluster(settings={"lease": "60s", "lock_timeout": "60s"}) as cluster:
        cluster.start_databases(rows=100)
        cluster.postgres.psql("-c", """
            CREATE TABLE deferred (n int UNIQUE DEFERRABLE INITIALLY DEFERRED);
            CREATE TABLE member (n int);
            GRANT ALL ON deferred, member TO txagent""")
        cluster.mariadb.sql(read(EXAMPLES, "shop.sql"))
        cluster.start_daemons()
        yield cluster


@pytest.fixture(scope="module")
def client(cluster):
    with txcoord.Client(cluster.endpoint) as client:
        yield client


@pytest.mark.parametrize("options", [{}, {"parallel": True}, {"batch": True}, {"mode": "3pc", "name": "transfer"}],
                         ids=str)
def test_it_commits_and_gives_a_result_for_each_statement(cluster, client, options):
    values = (decimal.Decimal("5.10"), b"\0\xff", None)
    with moves(cluster, 5):
        results = client.oneshot(
            (one for one in [*transfer(), ("bank_my", "SELECT ?, ?, ?", values), ("bank_pg", "SELECT 7")]), **options)
    debit, credit, row, seven = results
    assert (debit.affected, credit.affected, row.rows, seven.scalar()) == (1, 1, [values], 7)
    assert client.outcome(results.gtrid) == Code.OK


@pytest.mark.parametrize("batch", [False, True])
def test_an_error_names_its_statement(cluster, client, batch):
    def fails(*statements):
        with moves(cluster, 0), pytest.raises(txcoord.RolledBack) as caught:
            client.oneshot([*transfer(), *statements], batch=batch)
        assert caught.value.gtrid and not caught.value.retryable
        return caught.value

    error = fails(("bank_my", GIVE, (5, NO_ACCOUNT), 1))
    assert isinstance(error, txcoord.UnexpectedRows) and (error.statement, error.rm,
                                                          error.cause) == (2, "bank_my", Code.EROWS)
    assert str(error).startswith("ROLLED_BACK: statements[2]: bank_my: "), error
    assert fails(("bank_my", "SELECT 1"), Statement("bank_pg", "SELECT 1", rows=0)).statement == 3, \
        "0 is a number of rows"
    error = fails(("bank_pg", "SELECT 1 / 0"), ("bank_pg", "SELECT 1"))
    assert (type(error), error.statement, error.sqlstate) == (txcoord.RolledBack, 2, "22012")
    error = fails(("bank_pg", "INSERT INTO deferred VALUES (1), (1)"))
    assert (error.statement, error.sqlstate) == (None, "23505"), "no statement is blamed for the prepare"


@pytest.mark.parametrize("wrong, kind", [
    ("SELECT 1", TypeError), (("bank_pg",), TypeError), (("bank_pg", "SELECT $1", "a"), TypeError),
    (("bank_pg", "SELECT $1", [{}]), TypeError), (("bank_pg", "SELECT 1", (), True), TypeError),
    (("bank_pg", "SELECT 1", (), -1), ValueError), (("bank_pg", "SELECT 1", (), 2**64 + 1), ValueError),
    (("bank_pg", "SELECT '\ud800'"), ValueError)], ids=ascii)
def test_a_wrong_argument_names_its_statement_and_nothing_runs(client, wrong, kind):
    with pytest.raises(kind, match=r"^statements\[2\]: "):
        client.oneshot([*transfer(), wrong])


@pytest.mark.parametrize("batch", [False, True])
def test_a_block_that_ignores_a_wrong_argument_does_not_end_as_committed(client, batch):
    with pytest.raises(txcoord.Error), client.begin(batch=batch) as tx, contextlib.suppress(TypeError):
        tx.execute_at_commit(["SELECT 1"])


def test_a_commit_can_carry_the_rest_of_the_work(cluster, client):
    with moves(cluster, 5), client.begin() as tx:
        tx.execute("bank_pg", TAKE, (5, 1))
        results = tx.execute_at_commit(transfer()[1:])
        assert results == []
    assert [result.affected for result in results] == [1]


@pytest.mark.parametrize("more", [lambda tx: tx.execute("bank_pg", "SELECT 1"), lambda tx: tx.commit()],
                         ids=["statement", "commit"])
def test_the_work_of_run_cannot_go_on_behind_its_last_statements(cluster, client, more):
    def work(tx):
        tx.execute_at_commit(transfer())
        with contextlib.suppress(txcoord.Error):
            more(tx)

    with moves(cluster, 0), pytest.raises(txcoord.RolledBack):
        txcoord.run(client, work)


def test_a_forgotten_transaction_without_an_id_is_freed(cluster):
    with txcoord.Client(cluster.endpoint, max_transactions=1) as client:
        assert client.begin(batch=True).gtrid == ""
        client.begin().close()


def member(number, target=2):
    return [("bank_pg", "INSERT INTO member VALUES ($1) RETURNING n", [number]), ("bank_my", GIVE, (1, target), 1)]


def test_threads_share_a_batch_and_get_their_own_results(client):
    def share():
        answers = list(threads.map(lambda number: client.oneshot(member(number), batch=True), range(32)))
        assert [answer[0].scalar() for answer in answers] == list(range(32))
        return len({answer.gtrid for answer in answers}) < 32

    with concurrent.futures.ThreadPoolExecutor(32) as threads:
        poll(share, 120, "calls share a batch")


def test_tasks_share_a_batch_and_get_their_own_errors(cluster):
    async def share():
        async with txcoord.aio.Client(cluster.endpoint) as client:
            good = await asyncio.gather(*(client.oneshot(member(number), batch=True) for number in range(32)))
            assert [answer[0].scalar() for answer in good] == list(range(32))
            mixed = await asyncio.gather(*(client.oneshot(member(number, NO_ACCOUNT if number == 20 else 2), batch=True)
                                           for number in range(32)), return_exceptions=True)
        assert isinstance(mixed[20], txcoord.UnexpectedRows) and mixed.pop(20).statement == 1
        assert [answer[0].scalar() for answer in mixed] == [number for number in range(32) if number != 20]
        return len({answer.gtrid for answer in good}) < 32

    poll(lambda: asyncio.run(share()), 120, "calls share a batch")


@pytest.mark.parametrize("batch, outcome", [(False, Code.ROLLED_BACK), (True, Code.OK)])
def test_a_cancelled_task_finds_the_outcome_in_its_transaction(cluster, batch, outcome):
    async def cancel(holder):
        async with txcoord.aio.Client(cluster.endpoint) as client, client.begin(batch=batch, timeout=600) as tx:
            await tx.execute_at_commit(transfer())
            task = asyncio.create_task(tx.commit())
            waiting = "SELECT count(*) FROM pg_stat_activity WHERE wait_event_type = 'Lock'"
            await asyncio.to_thread(poll, lambda: cluster.postgres.psql("-c", waiting) == "1", 60,
                                    "the statement waits")
            task.cancel()
            if batch:  # A batch cannot be cancelled.
                holder.rollback()
            with pytest.raises(asyncio.CancelledError):
                await task
            assert tx.outcome == outcome and tx.gtrid

    with moves(cluster, 5 if batch else 0), contextlib.closing(psycopg2.connect(cluster.postgres.conninfo())) as holder:
        holder.cursor().execute("SELECT 1 FROM acct WHERE id = 1 FOR UPDATE")
        asyncio.run(cancel(holder))


def test_the_guide_s_program_prints_what_its_comments_say(cluster):
    program, total = "".join(blocks(GUIDE, "python", "### One-shot transactions")), "SELECT sum(bal) FROM acct"
    before = int(cluster.postgres.psql("-c", total)), int(cluster.mariadb.sql(total))
    done = subprocess.run([sys.executable, "-c", program],
                          env=os.environ | {"TXCOORD": cluster.endpoint, "PYTHONPATH": PYTHONPATH},
                          capture_output=True, text=True, timeout=300, check=False)
    assert done.returncode == 0 and done.stdout.splitlines() == re.findall(r"# prints: (.*)", program), done.stderr
    moved = 2 * 5
    assert (int(cluster.postgres.psql("-c", total)),
            int(cluster.mariadb.sql(total))) == (before[0] - moved, before[1] + moved)


@pytest.fixture(scope="module")
def gate(cluster):
    return Gateway(cluster).start()


def test_the_guide_s_request_books_once(cluster, gate):
    page, heading = "doc/guide/http.md", "## One-shot transactions"
    script, = blocks(page, "sh", heading)
    shown = re.findall(r"^    \d{3}  (\{.*)$", section(page, heading), re.MULTILINE)
    assert len(shown) == 2
    before = balances(cluster)
    for line in shown:
        answer = json.loads(subprocess.check_output(["sh", "-c", script], env=os.environ | gate.environment(),
                                                    timeout=300))
        members = re.findall(r'"(state|statement|number|retry)": ("\w+"|\d+)', line)
        assert {name: json.loads(value) for name, value in members}.items() <= answer.items()
    assert balances(cluster) == (before[0] - 5, before[1])


# --- lists

BALANCE = "SELECT bal FROM acct WHERE id = 1"


@pytest.mark.parametrize("options", [{}, {"parallel": True}, {"mode": "3pc"}], ids=str)
def test_a_list_gives_each_result_and_sees_its_own_writes(cluster, client, options):
    pg, my = balances(cluster)
    reads = [("bank_my", BALANCE), ("bank_pg", BALANCE)]
    with moves(cluster, 10), client.begin(**options) as tx:
        assert tx.execute_list([]) == []
        results = tx.execute_list([*reads, *transfer(), *reads])
        assert [one.scalar() if one.columns else one.affected for one in results] == [my, pg, 1, 1, my + 5, pg - 5]
        many = tx.execute_list(("bank_pg" if n < 500 else "bank_my", f"SELECT {n}") for n in range(1000))
        assert [one.scalar() for one in many] == list(range(1000))
        tx.execute_list(one._replace(last=True) for one in transfer())
        assert cluster.postgres.prepared() == cluster.mariadb.prepared() == (0 if "mode" in options else 1)


@pytest.mark.parametrize("parallel", [False, True])
@pytest.mark.parametrize("rm", ["bank_pg", "bank_my"])
def test_the_error_of_a_list_names_its_statement(cluster, client, parallel, rm):
    for sql, rows, code in ("SELECT no_column", None, Code.ERM), (BALANCE, 2, Code.EROWS), \
            ("COMMIT", None, Code.EREFUSED), ("", None, Code.EINVAL):
        with moves(cluster, 0), contextlib.closing(client.begin(parallel=parallel)) as tx:
            with pytest.raises(txcoord.Error) as caught:
                tx.execute_list([*transfer(), (rm, BALANCE), (rm, sql, (), rows), *transfer()])
            assert (caught.value.code, caught.value.statement) == (code, 3)
            assert isinstance(caught.value, txcoord.UnexpectedRows) == (code == Code.EROWS)
            with pytest.raises(txcoord.Error) as caught:
                tx.execute_list([(rm, BALANCE)] * 5)
            assert (caught.value.code, caught.value.statement) == (code, None)
            with pytest.raises(txcoord.RolledBack):
                tx.commit()


@pytest.mark.parametrize("parallel", [False, True])
def test_only_a_parallel_list_goes_past_a_locked_row(cluster, client, parallel):
    def is_credited():
        return int(cluster.mariadb.sql(f"SET SESSION TRANSACTION ISOLATION LEVEL READ UNCOMMITTED; {BALANCE}")) > my

    _, my = balances(cluster)
    with moves(cluster, 5), client.begin(parallel=parallel) as tx, concurrent.futures.ThreadPoolExecutor() as threads:
        with client.begin() as holder:
            holder.execute("bank_pg", TAKE, (0, 1))
            running = threads.submit(tx.execute_list, transfer())
            poll(lambda: cluster.postgres.rows("SELECT 1 FROM pg_locks WHERE NOT granted"), 30, "the debit waits")
            poll(lambda: is_credited() == parallel, 30, "only the parallel list has reached MariaDB")
        running.result()


def test_lists_and_commits_take_their_databases_in_one_order(cluster, client):
    """The statements are not in the order of their databases' names.  Nothing is tried again, so a deadlock fails."""
    def move(number):
        with client.begin() as tx:
            (tx.execute_list if number % 2 else tx.execute_at_commit)(transfer())

    with moves(cluster, 32 * 5), concurrent.futures.ThreadPoolExecutor(8) as threads:
        list(threads.map(move, range(32)))


def test_a_list_reads_a_snapshot(cluster, client):
    before = balances(cluster)
    with client.snapshot(parallel=True) as snapshot, moves(cluster, 5):
        client.oneshot(transfer())
        pg, my = snapshot.execute_list([("bank_pg", BALANCE), ("bank_my", BALANCE)])
        assert (pg.scalar(), my.scalar()) == before


def test_executemany_names_the_row_that_has_failed(client):
    with pytest.raises(txcoord.Error) as caught, client.begin() as tx:
        tx.executemany("bank_pg", "SELECT 1 / $1", ([n - 270] for n in range(300)))
    assert caught.value.statement == 270


def test_the_guide_to_lists_prints_what_it_says(cluster):
    code = "".join(blocks(GUIDE, "python", "### Lists of statements"))
    printed = subprocess.check_output([sys.executable, "-c", code], text=True,
                                      env=os.environ | {"TXCOORD": cluster.endpoint, "PYTHONPATH": PYTHONPATH})
    assert printed.splitlines() == re.findall(r"# prints: (.*)", code) != []


@pytest.mark.parametrize("rm", ["bank_pg", "bank_my"])
def test_an_error_names_its_constraint(cluster, client, rm):
    (cluster.postgres if rm == "bank_pg" else cluster.mariadb).rows("""CREATE TABLE named (id int PRIMARY KEY,
        parent int, word varchar(20), CONSTRAINT positive CHECK (id > 0), CONSTRAINT once UNIQUE (word),
        CONSTRAINT known FOREIGN KEY (parent) REFERENCES named (id))""")
    cluster.postgres.grant_tables()
    for rows, name in ("(0, NULL, '')", "positive"), ("(1, 2, '')", "known"), ("(NULL, 1, '')", ""), \
            ("(1, 1, 'a'' for key ''b'), (2, 1, 'a'' for key ''b')", "once"):
        error = pytest.raises(txcoord.RolledBack, client.oneshot, [(rm, f"INSERT INTO named VALUES {rows}")]).value
        assert error.constraint == name


@pytest.mark.parametrize("isolation", ["default", "serializable"])
@pytest.mark.parametrize("rm", ["bank_pg", "bank_my"])
def test_the_option_read_only_refuses_writes(client, rm, isolation):
    write, options = "UPDATE acct SET bal = bal WHERE id = 1", {"read_only": True, "isolation": isolation}
    for mode in "2pc", "3pc":
        client.oneshot([("bank_pg", BALANCE), ("bank_my", BALANCE), (rm, "SELECT abs(1)")], mode=mode, **options)
    with pytest.raises(txcoord.Error) as single, client.begin(**options) as tx:
        tx.execute(rm, write)
    # In PostgreSQL this level refuses at the prepare, where 25006 would be the retryable sign of a read-only server.
    sqlstate = "TXC05" if (rm, isolation) == ("bank_pg", "serializable") else "25006"
    for caught in single, pytest.raises(txcoord.RolledBack, client.oneshot, [(rm, write)], **options):
        assert caught.value.sqlstate == sqlstate and not caught.value.retryable
    client.oneshot([(rm, write)])  # The agent's connection does not stay read-only.


def test_a_serializable_reader_commits_after_a_query_that_changes_no_state(client):
    """The agent asks for the server's report after a new query, and the server does not repeat that report."""
    with client.begin(read_only=True, isolation="serializable", recorded=True) as tx:
        tx.execute("bank_pg", BALANCE)
        tx.execute("bank_my", "SELECT bal AS a_new_form FROM acct WHERE id = 1")
        assert tx.execute("bank_my", "SELECT abs(-1)").scalar() == 1


# --- a wrong number of rows before a statement that waits

@contextlib.contextmanager
def wrong_and_waiting(cluster, client, rm):
    """Gives a list whose statement 1 finds no row, and whose statement 2 would wait until the block has ended."""
    add = "UPDATE acct SET bal = bal + 5 WHERE id = " + ("$1" if rm == "bank_pg" else "?")
    with moves(cluster, 0), contextlib.closing(client.begin(timeout=600)) as holder:
        holder.execute(rm, add, [9])
        yield [Statement(rm, add, [account], rows=1) for account in (1, NO_ACCOUNT, 9, 9)]


@pytest.mark.parametrize("rm", ["bank_pg", "bank_my"])
@pytest.mark.parametrize("parallel", [False, True])
@pytest.mark.parametrize("call", ["execute_list", "execute_at_commit"])
def test_a_wrong_number_of_rows_stops_its_list(cluster, client, call, parallel, rm):
    with wrong_and_waiting(cluster, client, rm) as statements:
        with pytest.raises(txcoord.UnexpectedRows) as caught, client.begin(parallel=parallel, timeout=20) as tx:
            getattr(tx, call)(statements)
        assert (caught.value.statement, caught.value.rm) == (1, rm) and "is 0, but 1" in str(caught.value)
        client.oneshot([(rm, "UPDATE acct SET bal = bal WHERE id = 1")], timeout=20)  # The list has left no lock.


@pytest.mark.parametrize("rm", ["bank_pg", "bank_my"])
@pytest.mark.parametrize("first", ["SELECT id FROM acct WHERE id IN (1, 2)",
                                   "UPDATE acct SET bal = 0 WHERE id IN (1, 2) OR id < 0",
                                   "DELETE FROM acct WHERE id < 0 RETURNING id"], ids=lambda sql: sql.split()[0])
def test_each_kind_of_statement_stops_its_list(cluster, client, first, rm):
    """The list is longer than one round trip to the database."""
    with wrong_and_waiting(cluster, client, rm) as statements, pytest.raises(txcoord.UnexpectedRows) as caught:
        client.oneshot([Statement(rm, first, rows=1), *[statements[0]] * 300, statements[-1]], timeout=20)
    assert caught.value.statement == 0


@pytest.mark.parametrize("call", ["execute_list", "execute_at_commit"])
def test_a_wrong_number_of_rows_stops_the_other_database_of_a_parallel_list(cluster, client, call):
    with wrong_and_waiting(cluster, client, "bank_my") as statements:
        with pytest.raises(txcoord.UnexpectedRows) as caught, client.begin(parallel=True, timeout=20) as tx:
            getattr(tx, call)([transfer(NO_ACCOUNT)[0], statements[-1]])
        assert (caught.value.statement, caught.value.rm) == (0, "bank_pg")


@pytest.mark.parametrize("rm", ["bank_pg", "bank_my"])
def test_a_wrong_number_of_rows_stops_its_batch(cluster, client, rm):
    def fail(_):
        return pytest.raises(txcoord.UnexpectedRows, client.oneshot, statements[1:], batch=True, timeout=20).value

    with wrong_and_waiting(cluster, client, rm) as statements, concurrent.futures.ThreadPoolExecutor(8) as threads:
        assert {error.statement for error in threads.map(fail, range(8))} == {0}


def test_a_wrong_number_of_rows_stops_its_list_over_http(cluster, client, gate):
    def send(method, url, body):
        request = urllib.request.Request(url, json.dumps(body).encode(), method=method, headers={
            "Authorization": f"Bearer {gate.key}", "Content-Type": "application/json"})
        try:
            return json.load(urllib.request.urlopen(request))
        except urllib.error.HTTPError as problem:
            return json.load(problem)

    for rm in "bank_pg", "bank_my":
        with wrong_and_waiting(cluster, client, rm) as statements:
            body = {"statements": [{"rm": rm, "sql": one.sql, "params": one.params, "rows": 1} for one in statements]}
            url = send("POST", f"{gate.url}/v1/transactions", {"timeout": 20})["url"]
            for answer in (send("PUT", f"{url}/statements/1", body),
                           send("POST", f"{gate.url}/v1/oneshot", body | {"timeout": 20})):
                assert (answer["code"], answer["statement"]) == ("TXC_EROWS", 1)
