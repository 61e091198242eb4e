# SPDX-License-Identifier: Apache-2.0
"""Forged markers, names and requests change no outcome of another client, and stop nothing.

The victim is the key shop.  The attackers are the key mallory, its account, which may also enlist, and the account
guest, which may only log in.  The tests tell the attackers the victim's tokens, which is more than they could read.
"""
import concurrent.futures
import contextlib
import hashlib
import re
import struct

import psycopg2
import pymysql
import pytest

import txcoord
from accounts import BALANCE, Bank, ask
from advice import await_problem
from cluster import balances, poll
from databases import MYSQLD, procedures_of
from keys import Keyed, KeyedPeer

pytestmark = pytest.mark.damages

ERRORS = psycopg2.Error, pymysql.Error
FORMAT_ID = 0x54584331
DIGITS = "0123456789ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz-_"  # of the numbers in a session's name
PROCEDURES = procedures_of("bank")


class Site(Bank):
    accounts = iter(range(1, 100))

    def server(self, kind):
        return self.postgres if kind == "pg" else self.mariadb

    def login(self, kind, user):
        return self.pg_login(user) if kind == "pg" else self.my_login(user)

    def peer(self, proto, name, where):
        public = self.network.public[str(where) if where == 1 else f"agent_{where}"]
        return KeyedPeer(proto, self.network.endpoint(where), self.network.key(name), public)

    def rm_key(self, kind):
        return int(self.server(kind).rows(f"SELECT rm FROM {table(kind, 'swept')}")[0][0])

    def token(self, kind, gtrid):
        def find():
            return [branch["token"] for branch in self.ask_agent(kind, "branches")["branches"]
                    if branch["gtrid"] == gtrid]
        return int(poll(find, 30, "the agent knows the branch")[0], 16)

    def restart_and_wait(self, name):
        """A restarted agent asks the leader at once about each prepared branch that it finds."""
        self.restart(name)
        self.wait_ready(30)


@pytest.fixture(scope="module")
def site():
    keys = Keyed(1, {"pg": "bank_pg", "my": "bank_my"})
    for name in "shop", "mallory", "anna":
        keys.new("operator" if name == "anna" else "client", name, "--rm", "bank_pg,bank_my")
    keys.write()
    settings = {"connections": 4, "whole_database": False, "lease": "60s"}
    with Site(network=keys, settings=settings) as site:
        site.variables = {"TXCOORD_KEY": keys.key("anna"), "TXCOORD_KEYRING": keys.keyring}
        site.start_databases(100)
        for account in "txagent_shop", "txagent_mallory":
            site.mariadb.install(app=account, whole_database=False)
        site.postgres.rows("CREATE ROLE guest LOGIN")
        site.postgres.rows("CREATE TABLE once (n int UNIQUE INITIALLY DEFERRED); GRANT INSERT ON once TO txagent_shop")
        site.mariadb.sql("CREATE USER guest@localhost; CREATE TABLE own (n INT); "
                         "GRANT INSERT ON own TO guest@localhost")
        site.start_daemons()
        yield site


@pytest.fixture(params=["pg", "my"])
def kind(request):
    return request.param


@pytest.fixture
def shop(site):
    with site.client("shop") as client:
        yield client


def table(kind, name):
    return f"txcoord.{name}" if kind == "pg" else f"txcoord_{name}"


def signed(number):
    return (number + 2**63) % 2**64 - 2**63


def parts(gtrid):
    """Returns the cluster, the session and n."""
    return [int(part, 16) for part in gtrid[4:-1].split(".")]


def digest(key, first, second):
    return hashlib.sha256(key + struct.pack(">qq", signed(first), signed(second))).digest()[:16]


def move(tx, account, last=False):
    tx.execute("bank_pg", f"UPDATE acct SET bal = bal - 1 WHERE id = {account}", last=last)
    tx.execute("bank_my", f"UPDATE acct SET bal = bal + 1 WHERE id = {account}", last=last)


def run(connection, *statements):
    cursor = connection.cursor()
    for sql in statements:
        cursor.execute(sql)
    return cursor.description and cursor.fetchall()


# --- markers


def mark(site, kind, session, n, token, key=bytes(16)):
    """Mallory commits a marker, with a proof from this key of a session, or without a proof.

    True if it works.
    """
    arguments = f"{site.rm_key(kind)}, {session}, {n}, {signed(token)}"
    proof, = struct.unpack_from(">q", digest(key, n, token))
    with site.login(kind, "txagent_mallory") as holder, site.login(kind, "txagent_mallory") as caller:
        if kind == "pg":  # The caller can name any lock as that of the agent.
            run(holder, "SELECT pg_advisory_lock(1)")
            calls = [f"SELECT txcoord.mark(1, {arguments}, 'p', {more} false, true)" for more in (f"{proof},", "")]
        else:
            run(holder, "DO GET_LOCK(CONCAT('txcoord.1.', CRC32(DATABASE())), 10)")
            calls = [f"CALL {PROCEDURES}.txcoord_mark (0, 1, {arguments}, {more} 'p', 0)" for more in (f"{proof},", "")]
        for call in calls:
            with contextlib.suppress(*ERRORS):
                run(caller, call)
                return True
    return False


def test_a_forged_marker_makes_no_money(site, shop, kind):
    account = next(site.accounts)
    with contextlib.closing(shop.begin(timeout=60)) as tx:
        move(tx, account)
        mark(site, kind, *parts(tx.gtrid)[1:], site.token(kind, tx.gtrid))
        site.restart_and_wait(f"agent_{kind}")
        with pytest.raises(txcoord.RolledBack):
            tx.commit(wait=30)
    assert balances(site, account) == (BALANCE, BALANCE)


def test_forged_markers_change_no_outcome_and_question_no_log(site, shop, kind):
    with shop.begin(timeout=60) as tx:
        move(tx, next(site.accounts))
        gtrid = tx.gtrid
    _, session, n = parts(gtrid)
    mark(site, kind, session, n, 7)
    poll(lambda: site.server(kind).markers("committed") == 0, 30, "the markers are swept")
    outcome = shop.outcome(gtrid)
    mark(site, kind, session, n + 5, 7)
    site.restart_and_wait("txcoord")
    assert outcome == txcoord.Code.OK


def test_the_key_of_a_session_proves_only_its_own_markers(site, proto, kind):
    """This is also the control of `mark`."""
    leader = site.peer(proto, "mallory", 1)
    session = leader.ask("session_open", "session_opened", nonce=next(site.accounts)).session
    directory = leader.ask("directory", "directory_reply", session=session)
    keys = {entry.rm.decode(): struct.pack(">QQ", *halves)
            for entry, halves in zip(directory.entries, struct.iter_unpack("<QQ", directory.body))}
    key = keys.pop(f"bank_{kind}")
    assert not any(entry.HasField("secret") for entry in directory.entries)
    assert not leader.ask("directory", "directory_reply", session=session + 1000).body, \
        "a future session may be another client's"
    assert not mark(site, kind, session + 1, 1, 7, key) and not mark(site, kind, session, 1, 7, *keys.values())
    assert mark(site, kind, session, 1, 7, key)
    site.server(kind).rows(f"DELETE FROM {table(kind, 'branch')} WHERE session = {session}")


def test_a_caller_cannot_read_the_secret_in_postgresql(site):
    high, = site.postgres.rows("SELECT high FROM txcoord.secret")[0]
    with site.pg_login("txagent_mallory") as holder, site.pg_login("txagent_mallory") as caller:
        run(holder, "SELECT pg_advisory_lock(1)")
        run(caller, "SET debug_print_plan = on; SET client_min_messages = log")
        for sql, error in [("TABLE txcoord.secret", "denied"),
                           ("SELECT txcoord.mark(1, 1, 1, 1, 1, 'p', 1, false, true)", "proof")]:
            with pytest.raises(psycopg2.Error, match=error):
                run(caller, sql)
        plans = bytes(int(number) % 256 for number in re.findall(r"-?\d+", "".join(caller.notices)))
    assert struct.pack("=q", 1) in plans and not any(struct.pack(order, int(high)) in plans for order in ("<q", ">q"))


def test_a_caller_cannot_read_the_secret_in_mariadb(site):
    secret = site.mariadb.sql(f"CALL {PROCEDURES}.txcoord_secret (@secret); SELECT CAST(@secret AS CHAR)")
    seen = []
    with site.my_login("txagent_mallory") as caller:
        for sql in ("DO GET_LOCK(CONCAT('txcoord.1.', CRC32(DATABASE())), 10)",
                    "SET profiling = 1, optimizer_trace = 'enabled=on'",
                    f"CALL {PROCEDURES}.txcoord_mark (0, 1, 1, 1, 1, 1, 1, 'p', 0)", "SHOW WARNINGS",
                    "SELECT * FROM information_schema.OPTIMIZER_TRACE", "SHOW PROFILES",
                    "SELECT * FROM information_schema.ROUTINES",
                    f"CALL {PROCEDURES}.txcoord_secret (@secret)", "SELECT @secret",
                    f"SHOW CREATE PROCEDURE {PROCEDURES}.txcoord_secret"):
            try:
                seen.append(run(caller, sql))
            except pymysql.Error as error:
                seen.append(error)
        with pytest.raises(pymysql.Error, match="denied"):
            run(caller, f"CALL {PROCEDURES}.txcoord_tell_secret ()")
    assert "proof" in str(seen) and secret not in str(seen)


@pytest.mark.parametrize("role", ["pg_read_all_data", "pg_write_all_data", "pg_read_all_stats"])
def test_doctor_names_a_role_that_can_forge(site, role):
    for sql, is_named in (f"GRANT {role} TO txagent_mallory", True), (f"REVOKE {role} FROM txagent_mallory", False):
        site.postgres.rows(sql)
        poll(lambda is_named=is_named: ("forge markers: txagent_mallory" in site.txctl("doctor")[1]) == is_named, 30,
             sql)


def test_a_new_secret_keeps_prepared_branches_valid(site, shop):
    def enlisted_commit():
        with contextlib.suppress(txcoord.Error), site.pg_login("txagent_shop") as pg, \
                site.my_login("txagent_shop") as my:
            with shop.begin(timeout=60) as tx:
                for rm, connection in ("bank_pg", pg), ("bank_my", my):
                    tx.enlist(rm, connection)
                    run(connection, f"UPDATE acct SET bal = bal + 1 WHERE id = {account}")
            return True

    account = next(site.accounts)
    with shop.begin(timeout=60) as tx:
        move(tx, account, last=True)
        site.postgres.rows("UPDATE txcoord.secret SET high = DEFAULT, low = DEFAULT")
        site.mariadb.sql(f"DROP PROCEDURE {PROCEDURES}.txcoord_secret")
        site.mariadb.install(whole_database=False)
    poll(enlisted_commit, 30, "the library has its new keys")
    assert balances(site, account) == (BALANCE, BALANCE + 2)


@pytest.mark.slow
def test_a_flood_of_markers_stops_no_commit(site, shop, kind):
    """A client could compute the proofs for its own session.  The administrator's INSERT is only faster."""
    numbers = "WITH RECURSIVE d (i) AS (SELECT 1 UNION SELECT i + 1 FROM d WHERE i < 450)"
    site.server(kind).rows(f"INSERT INTO {table(kind, 'branch')} (rm, session, n, token, mode, state) "
                           f"{numbers} SELECT {site.rm_key(kind)}, 77, a.i, b.i, 'p', 'committed' FROM d a, d b")
    site.restart("txcoord")
    problem = await_problem(site, f"bank_{kind}: .*too many markers")
    txcoord.run(shop, lambda tx: move(tx, 0), timeout=60)
    site.server(kind).rows(f"DELETE FROM {table(kind, 'branch')} " + re.search(r"WHERE session = \d+", problem)[0])
    site.wait_ready()


# --- names


def name_of(kind, gtrid, token):
    return f"'{gtrid}:bank_pg.{token:016x}'" if kind == "pg" else f"'{gtrid}','bank_my.{token:016x}',{FORMAT_ID}"


def prepare_as_guest(site, kind, name):
    with site.login(kind, "guest") as guest:
        if kind == "pg":
            run(guest, "BEGIN", f"PREPARE TRANSACTION {name}")
        else:
            run(guest, f"XA START {name}", "INSERT INTO own VALUES (1)", f"XA END {name}", f"XA PREPARE {name}")
            site.mariadb.end_sessions("USER = 'guest'")


def await_remedy(site, kind):
    """The status can still show a forgery of the test before, which has ended since the last scan."""
    pattern = r"(?:as its owner guest, |the server does not tell ).*run: (ROLLBACK PREPARED \S+'|XA ROLLBACK \S+\d)"
    prepared = str(site.server(kind).rows("TABLE pg_prepared_xacts" if kind == "pg" else "XA RECOVER"))

    def remedies():
        return [sql for sql in re.findall(pattern, site.txctl("status")[1])
                if f"bank_{kind}" in sql and re.search(r"txc-[\w.]+", sql)[0] in prepared]

    return poll(remedies, 30, "txctl status shows the forgery")[0]


def follow_remedy(site, kind):
    site.server(kind).rows(await_remedy(site, kind))
    poll(lambda: "lacks the marker" not in site.txctl("status")[1], 30, "the finding goes")
    assert site.server(kind).prepared() == 0


def test_a_transaction_under_a_clients_id_does_not_roll_it_back(site, shop, kind):
    with shop.begin(timeout=60) as tx:
        prepare_as_guest(site, kind, name_of(kind, tx.gtrid, 7))
        await_remedy(site, kind)
        site.restart_and_wait(f"agent_{kind}")
        move(tx, next(site.accounts))
    follow_remedy(site, kind)


def test_a_forged_name_stops_no_snapshot(site, shop, kind):
    with shop.begin() as tx:
        prepare_as_guest(site, kind, name_of(kind, f"txc-{parts(tx.gtrid)[0]:016x}.ffffffffffff.1p", 7))
    site.restart_and_wait(f"agent_{kind}")
    with shop.snapshot("bank_pg", "bank_my", wait=20) as snapshot:
        assert snapshot.execute(f"bank_{kind}", "SELECT 1").scalar() == 1
    follow_remedy(site, kind)


def test_a_name_with_another_letter_does_not_borrow_the_marker(site, shop, kind):
    account = next(site.accounts)
    with shop.begin(timeout=60) as tx:
        tx.execute(f"bank_{kind}", "SELECT 1")
        prepare_as_guest(site, kind, name_of(kind, tx.gtrid[:-1] + "s", site.token(kind, tx.gtrid)))
        move(tx, account, last=True)
        site.restart_and_wait(f"agent_{kind}")
        tx.commit(wait=30)
    assert balances(site, account) == (BALANCE - 1, BALANCE + 1)
    follow_remedy(site, kind)


@pytest.mark.parametrize("disguise", ["name", "marker"])
def test_a_forgery_does_not_hide_a_rollback(site, shop, kind, disguise):
    """In MariaDB any account can roll back a branch that has lost its session.  In PostgreSQL a failover can."""
    with contextlib.closing(shop.begin(timeout=60)) as tx:
        move(tx, next(site.accounts), last=True)
        token = site.token(kind, tx.gtrid)
        name = name_of(kind, tx.gtrid, token)
        if kind == "my":
            site.mariadb.end_sessions("USER = 'txagent_shop'")
        site.server(kind).rows(f"ROLLBACK PREPARED {name}" if kind == "pg" else f"XA ROLLBACK {name}")
        if disguise == "name":
            prepare_as_guest(site, kind, name)
        else:
            mark(site, kind, *parts(tx.gtrid)[1:], token)
        with pytest.raises(txcoord.Mixed):
            tx.commit(wait=30)
    if site.server(kind).prepared():
        follow_remedy(site, kind)


@pytest.mark.parametrize("ending", ["commit", "rollback"])
@pytest.mark.parametrize("is_enlisted", [False, True], ids=["executed", "enlisted"])
def test_a_swap_beside_a_living_session_is_prevented_or_told(site, shop, is_enlisted, ending):
    """The guest ends a prepared branch against the decision, and prepares its own transaction under that name.

    MySQL allows this at once.  MariaDB refuses it while the branch's session lives.
    """
    def swap(name):
        swapped.append(name)
        with contextlib.suppress(pymysql.Error), site.my_login("guest") as guest:
            run(guest, f"XA {'ROLLBACK' if ending == 'commit' else 'COMMIT'} {name}")
            prepare_as_guest(site, "my", name)

    def send(command, sql):
        """The request that follows the prepare is the one that ends the branch."""
        if prepared and not swapped:
            swap(prepared[0])
        prepared.extend(re.findall(r"XA PREPARE ([^;]+)", sql if isinstance(sql, str) else sql.decode()))
        pymysql.Connection._execute_command(own, command, sql)

    prepared, swapped = [], []
    account = next(site.accounts)
    with site.my_login("txagent_shop") as own, contextlib.closing(shop.begin(timeout=60)) as tx:
        tx.execute("bank_pg", f"UPDATE acct SET bal = bal - 1 WHERE id = {account}")
        if ending == "rollback":  # The constraint makes PostgreSQL vote no.
            tx.execute("bank_pg", "INSERT INTO once VALUES (1), (1)")
        credit = f"UPDATE acct SET bal = bal + 1 WHERE id = {account}"
        if is_enlisted:
            own._execute_command = send
            tx.enlist("bank_my", own)
            run(own, credit)
        else:
            tx.execute("bank_my", credit, last=True)
            swap(name_of("my", tx.gtrid, site.token("my", tx.gtrid)))
        with contextlib.suppress(txcoord.Mixed, txcoord.RolledBack):
            tx.commit(wait=30)
        told = tx.outcome
    as_decided = txcoord.Code.OK if ending == "commit" else txcoord.Code.ROLLED_BACK
    is_torn = sum(balances(site, account)) != 2 * BALANCE
    assert swapped
    assert (is_torn, told) == ((True, txcoord.Code.MIXED) if MYSQLD else (False, as_decided))
    if MYSQLD and site.mariadb.prepared():  # The agent ignores a forgery that one of its scans has seen.
        follow_remedy(site, "my")


def test_the_check_after_a_commit_gives_way_to_maintenance_and_leaves_no_trace(site):
    call = f"CALL {PROCEDURES}.txcoord_verify (1, 1, 1, 1, FALSE)"
    with site.my_login("txagent_shop") as own, site.my_login("root") as maintenance:
        run(own, "SET autocommit = 0, lock_wait_timeout = 5000", call)
        run(maintenance, "LOCK TABLES txcoord_branch WRITE")  # An open transaction of `own` would block this.
        with pytest.raises(pymysql.Error, match="1205"):
            run(own, call)
        assert run(own, "SELECT @@lock_wait_timeout") == ((5000,),)


def test_a_locked_table_lets_no_forged_name_vote(site, shop, kind):
    account = next(site.accounts)
    with contextlib.closing(shop.begin(timeout=60)) as tx, \
            site.login(kind, "postgres" if kind == "pg" else "root") as maintenance:
        move(tx, account)
        name = name_of(kind, tx.gtrid, site.token(kind, tx.gtrid))
        site.restart_and_wait(f"agent_{kind}")
        prepare_as_guest(site, kind, name)
        run(maintenance, "BEGIN; LOCK txcoord.branch" if kind == "pg" else "LOCK TABLES txcoord_branch WRITE")
        with pytest.raises(txcoord.RolledBack):
            tx.commit(wait=30)
    assert balances(site, account) == (BALANCE, BALANCE)
    if kind == "pg":
        follow_remedy(site, kind)
    poll(lambda: site.server(kind).prepared() == 0, 30, "the name is gone")


def test_the_name_of_a_session_does_not_tell_its_token(site, shop):
    with site.pg_login("txagent_shop") as own, site.pg_login("guest") as guest, shop.begin(timeout=60) as tx:
        tx.enlist("bank_pg", own)
        (name,), = run(guest, "SELECT application_name FROM pg_stat_activity WHERE application_name LIKE 'txc:%'")
        shown = sum(DIGITS.index(digit) << 6 * place for place, digit in enumerate(reversed(name[15:26])))
        assert int(run(own, "SHOW txcoord.branch")[0][0][-16:], 16) == site.token("pg", tx.gtrid) != shown


def without_signature(site, name):
    """Returns the name with the rest of the database's key in the place of the signature."""
    rm = site.rm_key("pg") % 2**64
    return "txc:" + "".join(DIGITS[rm >> 6 * position & 63] for position in reversed(range(11))) + name[15:]


def await_a_search_for_deadlocks(site, shop, threads):
    """Causes a real deadlock between the two databases, and returns when the coordinator has broken it."""
    update = f"UPDATE acct SET bal = bal WHERE id = {next(site.accounts)}"
    with contextlib.closing(shop.begin(timeout=60)) as one, contextlib.closing(shop.begin(timeout=60)) as other:
        one.execute("bank_pg", update)
        other.execute("bank_my", update)
        waits = [threads.submit(one.execute, "bank_my", update), threads.submit(other.execute, "bank_pg", update)]
        assert sum("deadlock" in str(wait.exception()) for wait in waits) == 1


@pytest.mark.parametrize("forge", [lambda site, name: name, without_signature], ids=["copied", "unsigned"])
def test_a_deadlock_under_a_copied_name_ends_no_transaction(site, shop, forge):
    """Mallory stages the cycle: the victim waits for `first`, which waits for `second`, which waits for the victim."""
    own_row, row_of_first, row_of_second, row_of_holder = (
        f"UPDATE acct SET bal = bal WHERE id = {next(site.accounts)}" for _ in range(4))
    with concurrent.futures.ThreadPoolExecutor(5) as threads, contextlib.ExitStack() as stack:
        own, waiter, holder = (stack.enter_context(site.pg_login(f"txagent_{name}"))
                               for name in ("shop", "mallory", "mallory"))
        mallory = stack.enter_context(site.client("mallory"))
        victim, first, second = (stack.enter_context(contextlib.closing(client.begin(timeout=60)))
                                 for client in (shop, mallory, mallory))
        victim.enlist("bank_pg", own)
        run(own, own_row)
        take_name = f"SET application_name = '{forge(site, run(own, 'SHOW application_name')[0][0])}'"

        run(holder, take_name, "BEGIN", row_of_holder)
        first.execute("bank_pg", row_of_first)
        second.execute("bank_my", row_of_second)
        victim_waits = threads.submit(run, waiter, take_name, row_of_first)
        first_waits = threads.submit(first.execute, "bank_my", row_of_second)
        second_waits = threads.submit(second.execute, "bank_pg", row_of_holder)
        poll(lambda: len(site.postgres.rows("SELECT pid FROM pg_locks WHERE NOT granted")) == 2, 30, "both wait")

        # The coordinator chooses its victim at random, so none of the three may be rolled back.
        for _ in range(2):
            await_a_search_for_deadlocks(site, shop, threads)
        run(holder, "ROLLBACK")
        for wait, tx in (second_waits, second), (first_waits, first), (victim_waits, victim):
            wait.result()
            tx.commit()


def test_a_key_reads_no_user_variable_of_another_session(site):
    table = "performance_schema.user_variables_by_thread" if MYSQLD else "information_schema.USER_VARIABLES"
    with site.my_login("root") as root, site.client("mallory") as mallory:
        run(root, "SET @password = 'secret'")
        assert run(root, f"SELECT COUNT(*) FROM {table} WHERE VARIABLE_NAME = 'password'") == ((1,),)
        try:
            seen = ask(mallory, "bank_my", f"SELECT COUNT(*) FROM {table}")
        except txcoord.Error as error:
            assert "command denied" in str(error)
        else:
            assert seen == 0


# --- requests


def test_a_key_cannot_have_the_session_of_another_program_ended(site, shop, proto, kind):
    def refusals():
        return site.ask_agent(kind, "status")["counters"]["refused"]

    with site.login(kind, "txagent_shop") as own, shop.begin(timeout=60) as tx:
        tx.enlist(f"bank_{kind}", own)
        gtrid = dict(zip(("cluster", "session", "n"), parts(tx.gtrid)), mode=proto.MODE_2PC)
        token, before, agent = site.token(kind, tx.gtrid), refusals(), site.peer(proto, "mallory", kind)
        agent.say("branch_commit", gtrid=gtrid, rm=f"bank_{kind}".encode(), token=token)
        poll(lambda: refusals() > before or agent.hears(0), 30, "the agent has taken the request")
        run(own, "UPDATE acct SET bal = bal WHERE id = 0")


def test_a_session_on_a_unix_socket_belongs_to_the_programs_key(site, proto):
    with txcoord.Client(site.group.socket(1), key=site.network.key("shop"), keyring=site.network.keyring) as local:
        with contextlib.closing(local.begin(timeout=60)) as tx:
            gtrid = dict(zip(("cluster", "session", "n"), parts(tx.gtrid)), mode=proto.MODE_2PC)
            stolen = site.peer(proto, "mallory", "pg").ask(
                "exec", "exec_reply", gtrid=gtrid, rm=b"bank_pg", seq=1, timeout_ms=60000,
                incarnation=int(site.rms()["bank_pg"]["incarnation"], 16),
                body=proto.Statement(sql=b"SELECT 1").SerializeToString())
            assert b"another client" in stolen.error.text
        with local.begin(timeout=60) as tx:
            move(tx, next(site.accounts))
