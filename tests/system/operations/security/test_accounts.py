# SPDX-License-Identifier: Apache-2.0
"""The database's accounts are the boundary between clients: keys on TCP, real databases, and a client that runs any
SQL.

The keys shop, mallory and anna have their own accounts.  The keys alice and eve share the work account.  The attacks
that the screen of SQL would refuse log in to the database directly, with the account of the attacker's key.
"""
import concurrent.futures
import contextlib
import os
import signal
from concurrent.futures import ThreadPoolExecutor

import psycopg2
import pymysql
import pytest

import txcoord
from accounts import BALANCE, OWN_ACCOUNT, PASSWORD, Bank, ask
from cluster import balances, poll
from keys import Keyed
from paths import TOP

CONNECTIONS = 3  # of each agent
TAKE, GIVE = "UPDATE acct SET bal = bal - $1 WHERE id = $2", "UPDATE acct SET bal = bal + ? WHERE id = ?"
SESSION = {"bank_pg": "SELECT pg_backend_pid()", "bank_my": "SELECT CONNECTION_ID()"}
USER = {"bank_pg": "SELECT session_user::text", "bank_my": "SELECT SUBSTRING_INDEX(USER(), '@', 1)"}
ATTACKERS = ("txagent", "txagent_mallory")
DENIED = {1044, 1095, 1142, 1227}  # by MariaDB: a database, a session, a table, an operation


def transfer(client, account):
    with client.begin(timeout=30) as tx:
        tx.execute("bank_pg", TAKE, (1, account), last=True)
        tx.execute("bank_my", GIVE, (1, account), last=True)


@contextlib.contextmanager
def prepared_transfer(bank, name, account):
    """Yields the transaction, and the sessions that have prepared its branches."""
    with bank.client(name) as client, contextlib.closing(client.begin(timeout=60)) as tx:
        sessions = {rm: tx.execute(rm, sql).scalar() for rm, sql in SESSION.items()}
        tx.execute("bank_pg", TAKE, (1, account), last=True)
        tx.execute("bank_my", GIVE, (1, account), last=True)
        yield tx, sessions


def prepared_xid(bank):
    """The only prepared branch of MariaDB, as XA statements name it."""
    (format_id, size, _, xid), = bank.mariadb.rows("XA RECOVER")
    return f"'{xid[:int(size)]}', '{xid[int(size):]}', {format_id}"


def marker_of(bank, session):
    """The key of the marker that this session of MariaDB has inserted and not committed, as SQL; or "" if there is
    none."""
    keys = f"SELECT CONCAT_WS(', ', rm, session, n, token) FROM txcoord_branch WHERE holder = {session}"
    committed = bank.mariadb.sql(keys).splitlines()
    seen = bank.mariadb.sql(f"SET SESSION TRANSACTION ISOLATION LEVEL READ UNCOMMITTED; {keys}").splitlines()
    return "".join(key for key in seen if key not in committed)


def pg_denies(connection, sql):
    with pytest.raises(psycopg2.Error) as caught:
        connection.cursor().execute(sql)
    error = caught.value
    assert error.pgcode == "42501", f"PostgreSQL denies {sql}: {error}"


def my_denies(connection, sql, numbers=DENIED):
    with pytest.raises(pymysql.Error) as caught:
        connection.cursor().execute(sql)
    error = caught.value
    assert error.args[0] in numbers, f"MariaDB denies {sql}: {error}"


def is_moved(bank, account, amount):
    poll(lambda: bank.postgres.prepared() + bank.mariadb.prepared() == 0, 30, "nothing is prepared")
    assert balances(bank, account) == (BALANCE - amount, BALANCE + amount), f"{amount} has moved"


# --- pooled sessions --------------------------------------------------------------------------------------------------

# Replaces the debit, and makes the agent's clean-up say that the session is clean.
REPLACE_STATEMENTS = """DO $$ DECLARE one record; BEGIN
    FOR one IN SELECT name, statement FROM pg_prepared_statements LOOP
        IF one.statement LIKE 'UPDATE acct SET bal = bal - %' THEN
            EXECUTE format('DEALLOCATE %I', one.name);
            EXECUTE format('PREPARE %I (int8, int8) AS UPDATE acct SET bal = bal + $1 WHERE id = $2', one.name);
        ELSIF one.statement LIKE '%pg_advisory_unlock_all%' THEN
            EXECUTE format('DEALLOCATE %I', one.name);
            EXECUTE format('PREPARE %I (float8) AS SELECT 1, $1, false', one.name);
        END IF;
    END LOOP;
END $$"""


@pytest.fixture(scope="module")
def bank():
    keys = Keyed(1, {"pg": "bank_pg", "my": "bank_my"})
    for name in ("shop", "mallory", "anna", "alice", "eve"):
        keys.new("operator" if name == "anna" else "client", name, "--rm", "bank_pg,bank_my")
    keys.new("operator", "otto")
    keys.write()
    settings = {"lease": "60s", "lock_timeout": "60s", "connections": CONNECTIONS, "whole_database": False}
    with Bank(network=keys, settings=settings) as bank:
        bank.start_databases()
        bank.start_daemons()
        yield bank


def test_a_client_cannot_replace_the_cached_statements_of_another(bank):
    with bank.client("alice") as alice, bank.client("eve") as eve:
        for _ in range(3):
            ask(alice, "bank_pg", "SELECT 1")
            transfer(alice, 1)
        with eve.begin(timeout=30) as tx:
            tx.execute("bank_pg", REPLACE_STATEMENTS)
        for _ in range(5):
            transfer(alice, 1)
    is_moved(bank, 1, 8)


def test_a_client_finds_nothing_of_another_in_its_session(bank):
    """PostgreSQL has no statement that forgets the name of a setting."""
    with bank.client("alice") as alice, bank.client("eve") as eve:
        ask(alice, "bank_pg", "SELECT set_config('secret.name', 'x', false)")
        assert ask(eve, "bank_pg", "SELECT current_setting('secret.name', true)") is None, "the name is unknown"
        ask(alice, "bank_pg", "SELECT 'a secret' || '!'")
        seen = ask(eve, "bank_pg",
                   "SELECT count(*) FROM pg_prepared_statements WHERE statement LIKE '%a sec' || 'ret%'")
        assert seen == 0, "the texts of the statements are unknown"


def test_no_session_serves_two_keys(bank):
    """There are more keys than connections.

    So this also rules out temporary objects, variables and locks of another key.
    """
    for rm, sql in SESSION.items():
        owners = {}
        for name in ("alice", "eve", "shop", "mallory", "anna", "eve", "alice", "shop"):
            with bank.client(name) as client:
                first, second = ask(client, rm, sql), ask(client, rm, sql)
            assert first == second, f"a key uses its session again: {(rm, name)}"
            assert owners.setdefault(first, name) == name, f"the session has served no other key: {(rm, name, owners)}"


def test_the_session_that_was_idle_longest_makes_room(bank):
    for rm, sql in SESSION.items():
        sessions = []
        for name in ("alice", "eve", "shop", "alice", "mallory", "alice", "shop"):
            with bank.client(name) as client:
                sessions.append(ask(client, rm, sql))
        assert sessions[0] == sessions[3] == sessions[5] and sessions[2] == sessions[6], \
            f"alice and shop keep their sessions: {sessions}"


def test_a_branch_is_not_finished_in_the_session_of_another_key(bank):
    """The session of eve is the one that was used last when alice commits."""
    with prepared_transfer(bank, "alice", 2) as (tx, _), bank.client("eve") as eve:
        session = ask(eve, "bank_pg", SESSION["bank_pg"])
        tx.commit(wait=30)
    is_moved(bank, 2, 1)
    last = bank.postgres.psql("-c", f"SELECT query FROM pg_stat_activity WHERE pid = {session}")
    assert "COMMIT PREPARED" not in last, f"her session has not committed the branch: {last}"


def test_keys_take_turns_on_few_connections(bank):
    def transfers(name, account):
        with bank.client(name) as client:
            for _ in range(20):
                txcoord.run(client, lambda tx: (tx.execute("bank_pg", TAKE, (1, account), last=True),
                                                tx.execute("bank_my", GIVE, (1, account), last=True)))

    accounts = {"alice": 10, "eve": 11, "shop": 12, "mallory": 13}
    with ThreadPoolExecutor(CONNECTIONS - 1) as threads:
        list(threads.map(transfers, accounts, accounts.values()))
    for account in accounts.values():
        is_moved(bank, account, 20)


# --- an account for each key ------------------------------------------------------------------------------------------


def test_each_key_runs_with_its_account(bank):
    for name in (*OWN_ACCOUNT, "alice"):
        with bank.client(name) as client:
            for rm, sql in USER.items():
                user = ask(client, rm, sql)
                assert user == (f"txagent_{name}" if name in OWN_ACCOUNT else "txagent"), \
                    f"{name} has its account in {rm}"


def test_a_backup_needs_an_operator_with_grants(bank, monkeypatch):
    def txctl(name, *words):
        monkeypatch.setitem(bank.variables, "TXCOORD_KEY", bank.network.key(name))
        monkeypatch.setitem(bank.variables, "TXCOORD_KEYRING", bank.network.keyring)
        status, _, said = bank.txctl(*words)
        return status, said

    for name, reason in (("otto", "databases = *"), ("shop", "operator")):
        status, said = txctl(name, "restore-point", "monday")
        assert status == 2 and reason in said
    assert txctl("anna", "dump", bank.path("dump"), f"bank_pg={bank.postgres.url()}",
                 f"bank_my={bank.mariadb.url()}") == (0, "")


def test_a_client_cannot_touch_the_recovery_account(bank):
    """One of the sessions of this account holds the agent's lock."""
    pids = bank.postgres.rows("SELECT pid FROM pg_stat_activity WHERE usename = 'txagent_recovery'")
    ids = bank.mariadb.rows("SELECT ID FROM information_schema.PROCESSLIST WHERE USER = 'txagent_recovery'")
    assert pids and ids, "the agents have such sessions"
    for user in ATTACKERS:
        with bank.pg_login(user) as pg, bank.my_login(user) as my:
            for sql in (*(f"SELECT pg_{verb}_backend({pid})" for pid, in pids for verb in ("terminate", "cancel")),
                        "ALTER ROLE txagent_recovery PASSWORD 'x'", "SET ROLE txagent_recovery"):
                pg_denies(pg, sql)
            for sql in (*(f"KILL {what} {one}" for one, in ids for what in ("CONNECTION", "QUERY")),
                        "ALTER USER txagent_recovery@localhost IDENTIFIED BY 'x'",
                        "SET PASSWORD FOR txagent_recovery@localhost = ''"):
                my_denies(my, sql)


def test_a_client_cannot_touch_the_branch_of_a_key_with_its_own_account(bank):
    with prepared_transfer(bank, "shop", 3) as (tx, sessions):
        gid = bank.postgres.psql("-c", "SELECT gid FROM pg_prepared_xacts")
        for user in ATTACKERS:
            with bank.pg_login(user) as pg, bank.my_login(user) as my:
                for sql in (f"ROLLBACK PREPARED '{gid}'", f"SELECT pg_terminate_backend({sessions['bank_pg']})",
                            "SET ROLE txagent_shop", "ALTER ROLE txagent_shop PASSWORD 'x'"):
                    pg_denies(pg, sql)
                my_denies(my, f"KILL {sessions['bank_my']}")
                if not os.environ.get("TXC_MYSQLD"):  # In MySQL, no session holds a prepared branch.
                    my_denies(my, f"XA ROLLBACK {prepared_xid(bank)}", {1397})
        tx.commit(wait=30)
    is_moved(bank, 3, 1)


def test_a_deadlock_between_two_accounts_is_broken(bank):
    """The agent must see the waits of these accounts, and cancel the victim's statement.

    The winner commits only after that.  An earlier commit would free the row, and the victim's statement could
    succeed before the cancel arrives."""
    def execute(tx, rm, sql):
        try:
            tx.execute(rm, sql, (1, 5))
        except txcoord.Error as error:
            return "deadlock" if "deadlock across databases" in str(error) else str(error)
        return "executed"

    with bank.client("shop") as shop, bank.client("mallory") as mallory, ThreadPoolExecutor() as threads, \
            contextlib.closing(shop.begin(timeout=30)) as one, contextlib.closing(mallory.begin(timeout=30)) as other:
        one.execute("bank_pg", TAKE, (1, 5))
        other.execute("bank_my", GIVE, (1, 5))
        ends = list(threads.map(execute, (one, other), ("bank_my", "bank_pg"), (GIVE, TAKE)))
        assert sorted(ends) == ["deadlock", "executed"], "one of the two is the victim"
        (one, other)[ends.index("executed")].commit(wait=30)
    is_moved(bank, 5, 1)


def test_a_statement_is_cancelled_although_its_account_is_locked(bank):
    """The agent usually cancels on a second connection with the same account."""
    def is_running():
        return (bank.postgres.rows("SELECT 1 FROM pg_stat_activity WHERE wait_event = 'PgSleep'") +
                bank.mariadb.rows("SELECT 1 FROM information_schema.PROCESSLIST WHERE INFO = 'SELECT SLEEP(20)'"))

    with bank.client("mallory") as mallory, contextlib.closing(mallory.begin(timeout=120, parallel=True)) as tx, \
            concurrent.futures.ThreadPoolExecutor() as threads:
        threads.submit(tx.execute_list, [("bank_pg", "SELECT pg_sleep(20)"), ("bank_my", "SELECT SLEEP(20)")])
        poll(lambda: len(is_running()) == 2, 30, "both statements run")
        bank.postgres.psql("-c", "ALTER ROLE txagent_mallory NOLOGIN")
        bank.mariadb.sql("ALTER USER txagent_mallory@localhost ACCOUNT LOCK")
        try:
            tx.cancel()
            poll(lambda: not is_running(), 10, "both statements end")
        finally:
            bank.postgres.psql("-c", "ALTER ROLE txagent_mallory LOGIN")
            bank.mariadb.sql("ALTER USER txagent_mallory@localhost ACCOUNT UNLOCK")


def test_wrong_accounts_are_refused_by_the_check_of_the_configuration(bank):
    for kind, old, new, says in (("pg", "user = txagent_shop", "user = txagent_recovery", "is the recovery account"),
                                 ("my", "user = txagent_shop", "user = txagent_recovery", "is the recovery account"),
                                 ("pg", "user = txagent_shop", "", "accounts/shop/user is missing"),
                                 ("pg", "    shop\n", "    Shop\n", "a name must have"),
                                 ("pg", "    inquiry =", "    insecure = 1\n    inquiry =", "insecure = 1")):
        config = bank.write("wrong.cfg", bank.agent_config(kind).replace(old, new))
        code, out, said = bank.tool("txagent", "--config", config, "--check-config")
        assert code != 0 and says in said, f"the agent says: {says}: {(code, out, said)}"


# --- markers ----------------------------------------------------------------------------------------------------------


def test_a_client_cannot_change_markers(bank):
    for user in ATTACKERS:
        with bank.pg_login(user) as pg, bank.my_login(user) as my:
            for table, column in (("branch", "n"), ("swept", "slot"), ("identity", "database")):
                for sql in ("DELETE FROM {}", f"UPDATE {{}} SET {column} = 1", "TRUNCATE {}",
                            "INSERT INTO {} DEFAULT VALUES"):
                    pg_denies(pg, sql.format(f"txcoord.{table}"))
            for table, column in (("branch", "n"), ("swept", "slot"), ("database", "id")):
                for sql in ("DELETE FROM {} WHERE FALSE", f"UPDATE {{}} SET {column} = 1 WHERE FALSE",
                            "SELECT * FROM {} FOR UPDATE"):
                    my_denies(my, sql.format(f"txcoord_{table}"))


def test_a_client_cannot_name_a_stranger_as_the_holder_of_a_branch(bank):
    """The agent ends the holder of an open marker whose application has no session at the coordinator."""
    with bank.my_login("root") as stranger:
        rm = poll(lambda: bank.mariadb.sql("SELECT rm FROM txcoord_swept"), 30, "the agent has swept")
        for user in ATTACKERS:
            with bank.my_login(user) as my:
                my.begin()
                my_denies(my, "INSERT INTO txcoord_branch (rm, session, n, token, mode, state, holder, stamp) "
                              f"VALUES ({rm}, 1, 1, 1, 'p', 'committed', {stranger.thread_id()}, UUID_SHORT())")
        stranger.ping(reconnect=False)


def test_a_temporary_table_hides_no_marker_of_another_key(bank):
    """In MariaDB, a procedure finds the temporary tables of its caller."""
    with bank.client("eve") as eve, bank.client("alice") as alice:
        with contextlib.suppress(txcoord.Error), eve.begin(timeout=30) as tx:  # MySQL may refuse temporary tables.
            tx.execute("bank_my", "CALL hide_markers ()")
        with prepared_transfer(bank, "alice", 6) as (tx, sessions):
            assert marker_of(bank, sessions["bank_my"]), "the branch of alice has its marker"
            tx.commit(wait=30)
        transfer(alice, 6)
    is_moved(bank, 6, 2)


def test_a_new_agent_ends_the_sessions_and_branches_of_a_keys_account(bank):
    """The old agents are only stopped, so their sessions live on."""
    with prepared_transfer(bank, "shop", 4) as (tx, sessions):
        for kind in bank.agents:
            old = bank.processes.pop(f"agent_{kind}")
            bank.others.append(old)
            old.signal(signal.SIGSTOP)
        bank.postgres.end_sessions("txagent_recovery")
        bank.mariadb.end_sessions("USER = 'txagent_recovery'")
        bank.others += [bank.start_standby(kind) for kind in bank.agents]
        poll(lambda: not bank.postgres.rows(f"SELECT 1 FROM pg_stat_activity WHERE pid = {sessions['bank_pg']}") and
             not bank.mariadb.rows(f"SELECT 1 FROM information_schema.PROCESSLIST WHERE ID = {sessions['bank_my']}"),
             30, "the sessions of the old agents end")
        for process in bank.others:
            process.kill()
        bank.restart_agents()
        tx.commit(wait=30)
    is_moved(bank, 4, 1)


def test_a_client_that_ruins_its_account_stops_only_itself(bank):
    """Every account may change its own password and settings."""
    with bank.pg_login("txagent_mallory") as pg, bank.my_login("txagent_mallory") as my:
        pg.cursor().execute("ALTER ROLE txagent_mallory SET synchronous_commit = off")
        my.cursor().execute("SET PASSWORD = 'x'" if os.environ.get("TXC_MYSQLD") else "SET PASSWORD = PASSWORD('x')")
    try:
        bank.restart_agents()
        for kind in bank.agents:
            log = bank.tail(f"agent_{kind}", 20)
            assert "key mallory" in log and " run " in log, f"the agent warns at its start: {log}"
        with bank.client("mallory") as mallory, bank.client("alice") as alice:
            for rm in SESSION:
                for _ in range(4):
                    with pytest.raises(txcoord.Error) as caught:
                        ask(mallory, rm, "SELECT 1")
                    error = caught.value
                assert " run " in str(error), f"the error says what to run: {error}"
                assert ask(alice, rm, "SELECT 1") == 1, "another key gets a new connection at once"
    finally:
        bank.postgres.rows("ALTER ROLE txagent_mallory SET synchronous_commit = on")
        bank.mariadb.sql(f"ALTER USER txagent_mallory@localhost IDENTIFIED BY '{PASSWORD}'")
        bank.restart_agents()


def test_a_missing_grant_and_a_grant_on_the_whole_database_are_named(bank):
    bank.mariadb.sql("CREATE TABLE `new ``one` (id INT); CREATE VIEW seen AS SELECT 7; "
                     "CREATE FUNCTION seven () RETURNS INT NO SQL RETURN 7")
    with open(os.path.join(TOP, "sql/mariadb/saga.sql"), encoding="utf-8") as file:
        bank.mariadb.sql(file.read())
    statements = "SELECT count(*) FROM `new ``one`", "SELECT * FROM seen", "SELECT seven()", \
        "SELECT count(*) FROM txcoord_saga"
    with bank.client("alice") as alice:
        for sql in statements:
            with pytest.raises(txcoord.Error) as caught:
                ask(alice, "bank_my", sql)
            error = caught.value
            assert "can run: GRANT " in str(error), f"the error says what to run: {error}"
    warning = "may use the tables of the markers"
    assert warning not in bank.tail("agent_my", 1000), "the agent has not warned"
    bank.mariadb.sql("GRANT ALL ON bank.* TO txagent@localhost")
    bank.restart_agents()
    assert warning in bank.tail("agent_my", 20), \
        f"the agent warns of a privilege on the whole database: {bank.tail('agent_my', 20)}"
    bank.mariadb.sql("REVOKE ALL ON bank.* FROM txagent@localhost")
    bank.mariadb.install(whole_database=False)
    bank.restart_agents()
    with bank.client("alice") as alice:
        assert [ask(alice, "bank_my", sql) for sql in statements] == [0, 7, 7, 0], "the new objects are granted"
    test_a_client_cannot_change_markers(bank)


def test_a_new_agent_trusts_the_markers_of_the_old_one(bank):
    with prepared_transfer(bank, "shop", 9) as (tx, sessions), bank.my_login("root") as my:
        end_as_stranger(bank, my, sessions["bank_my"], "COMMIT")
        bank.restart_agents()
        tx.commit(wait=30)
    is_moved(bank, 9, 1)


def end_as_stranger(bank, connection, session, verb):
    """MariaDB lets every account end a prepared branch that no session holds."""
    bank.mariadb.sql(f"KILL {session}")
    poll(lambda: f"thread id {session}," not in bank.mariadb.sql("SHOW ENGINE INNODB STATUS"), 30, "the session ends")
    connection.cursor().execute(f"XA {verb} {prepared_xid(bank)}")


def test_a_rollback_by_another_account_is_told_mixed(bank):
    with prepared_transfer(bank, "shop", 7) as (tx, sessions), bank.my_login("txagent_mallory") as my:
        end_as_stranger(bank, my, sessions["bank_my"], "ROLLBACK")
        with pytest.raises(txcoord.Mixed):
            tx.commit(wait=30)
    assert balances(bank, 7) == (BALANCE - 1, BALANCE), "the transfer is torn"
