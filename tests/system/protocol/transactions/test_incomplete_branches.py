# SPDX-License-Identifier: Apache-2.0
"""Branches that MariaDB or MySQL cannot roll back, or rolls back without being asked, get a true answer."""
import concurrent.futures
import contextlib
import os

import pymysql
import pytest

import txcoord
from databases import MYSQLD, procedures_of
from isolation import ERRORS, Statements, ThreeDatabases
from programs import from_conda, run_tests

pytestmark = pytest.mark.damages
only_mariadb = pytest.mark.skipif(bool(MYSQLD), reason="MySQL lacks this feature, or refuses it in a branch")

ENGINES = ["MyISAM", "MEMORY", "CSV", *([] if MYSQLD else ["Aria"])]
WAYS = ["agents", "own"]
DEBIT, CREDIT = (f"UPDATE entry SET amount = amount {sign} 1 WHERE id = 1" for sign in "-+")
CONTESTED = "UPDATE entry SET amount = amount + 0 WHERE id = 2"
HIDDEN = "DO note(1)"  # No text shows that this writes to MyISAM.
CHECKS_OFF = "SET unique_checks = 0, foreign_key_checks = 0"
OBJECTS = "".join(f"CREATE TABLE in_{engine} (n INT NOT NULL) ENGINE = {engine};" for engine in ENGINES) + """
    CREATE TABLE audited (n INT);
    CREATE TABLE unused (n INT PRIMARY KEY);
    CREATE TABLE loading (n INT);
    CREATE TABLE keyed (n INT PRIMARY KEY) ENGINE = MyISAM;
    CREATE DATABASE rival; CREATE TABLE rival.plain (n INT) ENGINE = MyISAM; CREATE TABLE rival.weight (n INT);
    CREATE TRIGGER audit AFTER INSERT ON audited FOR EACH ROW INSERT INTO in_MyISAM VALUES (1);
    DELIMITER //
    CREATE FUNCTION note (n INT) RETURNS INT BEGIN INSERT INTO in_MyISAM VALUES (n); RETURN n; END//
    CREATE PROCEDURE note_and_fail () BEGIN INSERT INTO keyed VALUES (1); INSERT INTO keyed VALUES (1); END//
    CREATE PROCEDURE contest_in_savepoint () BEGIN
        DECLARE EXIT HANDLER FOR SQLEXCEPTION ROLLBACK TO inner_work;
        SAVEPOINT inner_work;
        UPDATE entry SET amount = amount + 0 WHERE id = 2;
    END//
    CREATE PROCEDURE load_twice (turns_checks_off BOOL, second INT) BEGIN
        DECLARE CONTINUE HANDLER FOR SQLEXCEPTION BEGIN END;
        IF turns_checks_off THEN SET unique_checks = 0, foreign_key_checks = 0; END IF;
        INSERT INTO unused VALUES (1), (second);
        SET unique_checks = 1, foreign_key_checks = 1;
    END//
    CREATE FUNCTION load_and_insert (id INT) RETURNS INT BEGIN
        DECLARE CONTINUE HANDLER FOR SQLEXCEPTION BEGIN END;
        IF id > 0 THEN
            SET unique_checks = 0, foreign_key_checks = 0;
            INSERT INTO unused VALUES (1);
            INSERT INTO entry VALUES (id, 0);
        END IF;
        RETURN 0;
    END//
    CREATE TRIGGER loads AFTER INSERT ON loading FOR EACH ROW DO load_and_insert(NEW.n)//
    CREATE PROCEDURE use_scratch (writes BOOL, rolls_back BOOL) BEGIN
        CREATE TEMPORARY TABLE IF NOT EXISTS t (n INT) ENGINE = MEMORY;
        INSERT INTO t VALUES (1);
        SAVEPOINT inner_work;
        IF writes THEN INSERT INTO in_Aria VALUES (1); END IF;
        IF rolls_back THEN ROLLBACK TO inner_work; END IF;
    END//"""
PLAIN_TABLES = ["keyed", *(f"in_{engine}" for engine in ENGINES)]


@pytest.fixture(scope="module")
def cluster():
    with ThreeDatabases("CREATE TABLE entry (id int PRIMARY KEY, amount int)", {"lock_timeout": "300s"}) as cluster:
        cluster.start()
        cluster.mariadb.sql("GRANT ALL ON bank.* TO app@localhost;" + OBJECTS)
        yield cluster


@pytest.fixture
def client(cluster):
    reset = "DELETE FROM entry; INSERT INTO entry VALUES (1, 50), (2, 50);"
    cluster.run("bank_pg", reset)
    cluster.run("bank_my", reset + "".join(f"TRUNCATE {table};" for table in ("unused", *PLAIN_TABLES)))
    with txcoord.Client(cluster.endpoint) as client, contextlib.ExitStack() as stack:
        def connect(rm):
            connection = cluster.connect(rm)
            stack.callback(close, connection)
            return connection

        client.connect, client.tries = connect, 0
        yield client


def close(connection):
    with contextlib.suppress(*ERRORS):  # PyMySQL refuses to close a connection that txcoord has closed.
        connection.close()


def transfer(client, way, *steps, is_alone=False, **options):
    """Runs a transfer, and then the steps: statements for MariaDB, or functions that get the Statements."""
    def work(tx):
        client.tries += 1
        statements = Statements(tx, client.connect if way == "own" else None)
        if not is_alone:
            statements.run("bank_pg", DEBIT)
        for step in (CREDIT, *steps):
            _ = step(statements) if callable(step) else statements.run("bank_my", step)

    txcoord.run(client, work, timeout=300, **options)


def state(cluster):
    """Returns both amounts, and the number of rows in tables without transactions."""
    amounts = [int(cluster.run(rm, "SELECT amount FROM entry WHERE id = 1")[0][0]) for rm in ("bank_pg", "bank_my")]
    return *amounts, len(cluster.run("bank_my", " UNION ALL ".join(f"SELECT n FROM {name}" for name in PLAIN_TABLES)))


@contextlib.contextmanager
def without_csv(cluster):
    """A table of CSV never says that it is empty."""
    cluster.run("bank_my", "ALTER TABLE in_CSV ENGINE = InnoDB")
    try:
        yield
    finally:
        cluster.run("bank_my", "ALTER TABLE in_CSV ENGINE = CSV")


def swallowed(sql):
    def step(statements):
        with pytest.raises(ERRORS):
            statements.run("bank_my", sql)
    return step


def conflict(statements):
    statements.run("bank_pg", "DO $$ BEGIN RAISE serialization_failure; END $$")


def fail_the_prepare(statements):
    statements.run("bank_pg", "NOTIFY somebody")


def unseen(sql):
    """Returns a step that passes the hooks of the Python package, like the statement of a program in C."""
    return lambda statements: pymysql.Connection.query(statements.enlisted["bank_my"], sql)


def append_to_myisam(cluster):
    return lambda _statements: cluster.run("bank_my", "INSERT INTO in_MyISAM VALUES (1)")


def deadlock(cluster, client, sql=CONTESTED, then=None):
    """Returns a step whose statement is the victim of a deadlock, in the first try.  then: a step that follows its
    error, which the program ignores."""
    def step(statements):
        if client.tries > 1:
            statements.run("bank_my", sql)
            return

        # InnoDB spares the transaction that has changed more, above all in tables without transactions.
        with pymysql.connect(unix_socket=cluster.mariadb.socket, user="root", database="bank") as rival, \
                concurrent.futures.ThreadPoolExecutor() as pool:
            cursor = rival.cursor()
            cursor.execute("INSERT INTO rival.weight VALUES (0)" + ", (0)" * 50)
            cursor.execute("INSERT INTO rival.plain VALUES (0)")
            cursor.execute(CONTESTED)
            pool.submit(cursor.execute, CREDIT)
            try:
                statements.run("bank_my", sql)
            except ERRORS:
                if not then:
                    raise
            else:
                pytest.fail("the branch has survived")
        with contextlib.suppress(*ERRORS):
            _ = then(statements) if callable(then) else statements.run("bank_my", then)
    return step


# --- writes that no rollback undoes


@pytest.mark.parametrize("sql", [*(f"INSERT INTO in_{engine} VALUES (1)" for engine in ENGINES),
                                 "replace `bank`.`keyed` SET n = 1", "UPDATE keyed AS k SET k.n = 2",
                                 "DELETE FROM keyed", "INSERT INTO audited VALUES (1)"])
def test_an_agent_refuses_the_write_before_it_runs(cluster, client, sql):
    cluster.run("bank_my", "INSERT INTO keyed VALUES (7)")
    with pytest.raises(txcoord.Error, match="refused: .* without transactions") as failure:
        transfer(client, "agents", sql)
    assert not failure.value.retryable

    with pytest.raises(txcoord.RolledBack, match="refused: .* without transactions"):
        client.oneshot([("bank_pg", DEBIT), ("bank_my", CREDIT), ("bank_my", sql)])
    assert state(cluster) == (50, 50, 1) and cluster.run("bank_my", "SELECT n FROM keyed") == [["7"]]


@pytest.mark.parametrize("is_alone", [False, True])
@pytest.mark.parametrize("engine", ENGINES)
def test_an_enlisted_branch_that_has_written_does_not_commit(cluster, client, engine, is_alone):
    with pytest.raises(txcoord.Mixed, match="ENGINE=InnoDB") as failure:
        transfer(client, "own", f"INSERT INTO in_{engine} VALUES (1)", is_alone=is_alone)
    assert (client.tries, state(cluster)) == (1, (50, 50, 1))
    assert failure.value.gtrid in cluster.txctl("damage")[1]


@pytest.mark.parametrize("way", WAYS)
@pytest.mark.parametrize("steps", [[HIDDEN], [HIDDEN, conflict], ["SELECT note(1)", conflict], ["CALL note_and_fail()"],
                                   ["SAVEPOINT s", HIDDEN, "ROLLBACK TO s"]], ids=range(5))
def test_a_write_of_a_routine_is_never_called_rolled_back(cluster, client, way, steps):
    with pytest.raises(txcoord.Mixed, match="ENGINE=InnoDB") as failure:
        transfer(client, way, *steps)
    assert (client.tries, state(cluster)) == (1, (50, 50, 1))
    assert failure.value.gtrid in cluster.txctl("damage")[1]


@pytest.mark.parametrize("options", [{}, {"mode": "3pc"}, {"batch": True}], ids=["2pc", "3pc", "batch"])
@pytest.mark.parametrize("first", [[], [("bank_pg", DEBIT)]], ids=["alone", "second"])
def test_a_write_in_a_list_is_never_called_rolled_back(cluster, client, first, options):
    with pytest.raises(txcoord.Mixed, match="ENGINE=InnoDB"):
        client.oneshot([*first, ("bank_my", CREDIT), ("bank_my", "UPDATE entry SET amount = note(1) WHERE id = 2")],
                       **options)
    assert state(cluster) == (50, 50, 1)


@pytest.mark.parametrize("then, outcome", [(None, txcoord.Mixed), ("ROLLBACK TO s", txcoord.Mixed),
                                           (unseen("ROLLBACK TO s"), txcoord.Hazard)], ids=["alone", "seen", "unseen"])
def test_a_deadlock_after_such_a_write_is_not_tried_again(cluster, client, then, outcome):
    with pytest.raises(outcome, match="ENGINE=InnoDB"):
        transfer(client, "own", HIDDEN, "SAVEPOINT s", deadlock(cluster, client, then=then))
    assert (client.tries, state(cluster)) == (1, (50, 50, 1))


@only_mariadb
@pytest.mark.parametrize("way", WAYS)
def test_a_temporary_table_hides_no_write(cluster, client, way):
    with pytest.raises(txcoord.Hazard, match="ENGINE=InnoDB"):
        transfer(client, way, "CREATE TEMPORARY TABLE t (n INT)", HIDDEN, fail_the_prepare)
    assert state(cluster) == (50, 50, 1)


@only_mariadb
@pytest.mark.parametrize("way", WAYS)
@pytest.mark.parametrize("rolls_back", [False, True], ids=["plain", "in a savepoint"])
@pytest.mark.parametrize("end", [conflict, fail_the_prepare])
def test_a_temporary_table_hides_no_write_to_aria(cluster, client, way, rolls_back, end):
    """A rollback to a savepoint makes the server forget that the transaction has used Aria."""
    with without_csv(cluster), pytest.raises(txcoord.Hazard, match="ENGINE=InnoDB"):
        transfer(client, way, "CALL use_scratch(FALSE, FALSE)", f"CALL use_scratch(TRUE, {rolls_back})", end)
    assert (client.tries, state(cluster)) == (1, (50, 50, 1))


@only_mariadb
def test_a_write_to_aria_is_found_before_innodb_has_joined_the_branch(cluster, client):
    with without_csv(cluster), pytest.raises(txcoord.Hazard, match="ENGINE=InnoDB"):
        client.oneshot([("bank_pg", DEBIT), ("bank_my", "CALL use_scratch(TRUE, TRUE)")])
    assert state(cluster) == (50, 50, 1)


@only_mariadb
def test_a_temporary_table_hides_no_write_in_another_database(cluster, client):
    cluster.run("bank_my", "CREATE TABLE rival.log (n INT) ENGINE = MyISAM; GRANT INSERT ON rival.log TO app@localhost")
    try:
        with pytest.raises(txcoord.Hazard, match="ENGINE=InnoDB"):
            transfer(client, "own", "CREATE TEMPORARY TABLE t (n INT)", "INSERT INTO rival.log VALUES (1)", conflict)
    finally:
        cluster.run("bank_my", "DROP TABLE rival.log")
    assert (client.tries, state(cluster)) == (1, (50, 50, 0))


def test_a_query_that_an_agent_cannot_ask_about_at_once_hides_no_write(cluster, client):
    with pytest.raises(txcoord.Mixed, match="ENGINE=InnoDB"):
        transfer(client, "agents", "SELECT SQL_CALC_FOUND_ROWS note(1)", conflict)
    assert (client.tries, state(cluster)) == (1, (50, 50, 1))


@pytest.mark.parametrize("sql", ["SET SESSION TRANSACTION ISOLATION LEVEL SERIALIZABLE",
                                 "SET @@tx_isolation = 'SERIALIZABLE'", "SET transaction_isolation = 'SERIALIZABLE'"])
def test_an_agent_refuses_a_level_that_the_branch_would_not_get(client, sql):
    with pytest.raises(txcoord.Error, match="a branch cannot SET"):
        transfer(client, "agents", sql)


# --- what only looks like such a write


@pytest.mark.parametrize("way", WAYS)
def test_readers_commit(cluster, client, way):
    cluster.run("bank_my", "".join(f"INSERT INTO {table} VALUES (1);" for table in PLAIN_TABLES))
    transfer(client, way, *(f"SELECT * FROM {table}" for table in PLAIN_TABLES), "SELECT * FROM keyed FOR UPDATE",
             "UPDATE keyed JOIN entry ON n = id SET amount = amount + 1",
             "SELECT n FROM keyed GROUP BY n UNION SELECT 2")
    assert state(cluster) == (49, 52, len(PLAIN_TABLES))


@only_mariadb
@pytest.mark.parametrize("way", WAYS)
@pytest.mark.parametrize("engine", ["InnoDB", "MEMORY", "Aria"])
def test_a_temporary_table_is_no_obstacle(cluster, client, way, engine):
    def conflict_once(statements):
        if client.tries == 1:
            conflict(statements)

    with without_csv(cluster):
        transfer(client, way, "SAVEPOINT s", f"CREATE TEMPORARY TABLE t (n INT) ENGINE = {engine}",
                 "INSERT INTO t VALUES (1)", "ROLLBACK TO s", conflict_once)
    assert (client.tries, state(cluster)) == (2, (49, 51, 0))


@only_mariadb
@pytest.mark.parametrize("way", WAYS)
@pytest.mark.parametrize("database", ["bank", "rival"])
@pytest.mark.parametrize("end", [conflict, fail_the_prepare])
def test_the_rows_of_an_unused_aria_table_are_no_obstacle(cluster, client, way, database, end):
    cluster.run("bank_my", f"CREATE TABLE {database}.old ENGINE = Aria SELECT 1 AS n;"
                           f"GRANT ALL ON {database}.old TO app@localhost")
    try:
        with without_csv(cluster), pytest.raises(ERRORS, match="serialization_failure|NOTIFY") as failure:
            transfer(client, way, "CALL use_scratch(FALSE, FALSE)", "CALL use_scratch(FALSE, FALSE)", end, tries=2)
    finally:
        cluster.run("bank_my", f"DROP TABLE {database}.old")
    assert not isinstance(failure.value, txcoord.Hazard)
    assert (client.tries, state(cluster)) == (2 if end is conflict else 1, (50, 50, 0))


@only_mariadb
@pytest.mark.parametrize("way", WAYS)
def test_a_temporary_table_of_innodb_casts_no_doubt_on_myisam(cluster, client, way):
    with pytest.raises(ERRORS, match="serialization_failure"):
        transfer(client, way, "SAVEPOINT s", "CREATE TEMPORARY TABLE t (n INT)", "INSERT INTO t VALUES (1)",
                 append_to_myisam(cluster), "ROLLBACK TO s", conflict, tries=2)
    assert (client.tries, state(cluster)) == (2, (50, 50, 2))


@pytest.mark.parametrize("way", WAYS)
@pytest.mark.parametrize("then", ["ROLLBACK TO s", "SELECT 1", DEBIT])
def test_a_deadlock_is_tried_again_while_others_write_to_myisam(cluster, client, way, then):
    transfer(client, way, "SAVEPOINT s", append_to_myisam(cluster), deadlock(cluster, client, then=then))
    assert (client.tries, state(cluster)) == (2, (49, 51, 2))


@only_mariadb
@pytest.mark.parametrize("way", WAYS)
def test_a_sequence_is_no_obstacle(cluster, client, way):
    cluster.run("bank_my", "CREATE OR REPLACE SEQUENCE numbers NOCACHE ENGINE = MyISAM")
    transfer(client, way, "SELECT NEXTVAL(numbers)", "INSERT INTO unused VALUES (NEXTVAL(numbers))")
    assert state(cluster) == (49, 51, 0)


@pytest.mark.parametrize("way", WAYS)
def test_a_serializable_reader_may_group_its_rows(client, way):
    with client.begin(isolation="serializable", read_only=True) as tx:
        statements = Statements(tx, client.connect if way == "own" else None)
        statements.run("bank_pg", "SELECT 1")
        assert statements.run("bank_my", "SELECT DISTINCT amount FROM entry GROUP BY amount UNION SELECT 1") == [50, 1]


# --- branches that the server undoes


@only_mariadb
@pytest.mark.parametrize("is_alone", [False, True])
def test_a_branch_that_a_failed_bulk_insert_has_undone_does_not_commit(cluster, client, is_alone):
    with pytest.raises(txcoord.RolledBack, match="has undone the whole branch"):
        transfer(client, "own", CHECKS_OFF, swallowed("INSERT INTO unused VALUES (1), (1)"), CONTESTED,
                 is_alone=is_alone)
    assert (client.tries, state(cluster)) == (1, (50, 50, 0))


@only_mariadb
@pytest.mark.parametrize("way", WAYS)
@pytest.mark.parametrize("steps", [["SAVEPOINT s", CHECKS_OFF, swallowed("INSERT INTO unused VALUES (1), (1)"),
                                    swallowed("ROLLBACK TO s")],
                                   [CHECKS_OFF, "CALL load_twice(FALSE, 1)"], ["CALL load_twice(TRUE, 1)"]],
                         ids=["savepoint", "handler", "settings of the procedure"])
def test_a_hidden_failure_of_a_bulk_insert_does_not_commit_either(cluster, client, way, steps):
    with pytest.raises(txcoord.Error) as failure:
        transfer(client, way, *steps)
    assert not failure.value.retryable and state(cluster) == (50, 50, 0)


@only_mariadb
@pytest.mark.parametrize("way", WAYS)
@pytest.mark.parametrize("steps", [
    [CHECKS_OFF, "INSERT INTO unused VALUES (1)", "INSERT IGNORE INTO entry VALUES (1, 0)"],
    ["INSERT INTO loading VALUES (1)"], ["SELECT load_and_insert(1)"], ["SET @n = load_and_insert(1)"],
    ["SELECT load_and_insert(0) AS last", "SELECT load_and_insert(1) AS last"],
    ["SELECT load_and_insert(0) AS early", "SELECT load_and_insert(1) AS early", "SET @n = 1"],
    ["DO load_and_insert(1)", "SAVEPOINT s", CREDIT, "ROLLBACK TO s"],
    ["SAVEPOINT s", "DO load_and_insert(1)", *[CREDIT] * 3, "ROLLBACK TO s"]],
    ids=["ignore", "trigger", "query", "set", "last query", "early query", "later savepoint", "earlier savepoint"])
def test_a_branch_that_a_successful_statement_has_undone_does_not_commit(cluster, client, way, steps):
    """Neither an error nor the text of a statement tells of the loss."""
    with pytest.raises(txcoord.Error, match="has undone the whole branch") as failure:
        transfer(client, way, *steps)
    assert not failure.value.retryable and state(cluster) == (50, 50, 0)


@only_mariadb
@pytest.mark.parametrize("first", [[], [("bank_pg", DEBIT)]], ids=["alone", "second"])
def test_a_list_that_a_trigger_has_undone_does_not_commit(cluster, client, first):
    insert = f"INSERT INTO loading VALUES (? AND TRUE{' AND TRUE' * len(first)})"  # Each case has its own text.
    for _ in range(3):  # The agent now trusts these texts, and sends them together with the prepare.
        client.oneshot([*first, ("bank_my", CREDIT), ("bank_my", insert, [0])])
    before = state(cluster)

    for text in "run the transaction again", "has undone the whole branch":
        with pytest.raises(txcoord.RolledBack, match=text):
            client.oneshot([*first, ("bank_my", CREDIT), ("bank_my", insert, [1])])
    assert state(cluster) == before


@only_mariadb
@pytest.mark.parametrize("way", WAYS)
def test_a_trigger_may_load_in_bulk(cluster, client, way):
    transfer(client, way, "SAVEPOINT s", "INSERT INTO loading SELECT 3", "ROLLBACK TO s",
             "INSERT INTO loading SELECT 4")
    assert state(cluster) == (49, 51, 0) and cluster.run("bank_my", "SELECT id FROM entry WHERE id > 2") == [["4"]]


@pytest.mark.parametrize("way", WAYS)
def test_turning_the_checks_off_costs_no_second_try(cluster, client, way):
    transfer(client, way, "SELECT 1", "SAVEPOINT s", CHECKS_OFF, "ROLLBACK TO s", "SELECT 1", "SET sql_notes = 0")
    assert (client.tries, state(cluster)) == (1, (49, 51, 0))


@pytest.mark.parametrize("way", WAYS)
def test_a_bulk_insert_that_succeeds_commits(cluster, client, way):
    transfer(client, way, CHECKS_OFF, "CALL load_twice(TRUE, 2)", CHECKS_OFF, "INSERT INTO unused VALUES (3)")
    assert state(cluster) == (49, 51, 0) and len(cluster.run("bank_my", "SELECT n FROM unused")) == 3


@pytest.mark.parametrize("way", WAYS)
@pytest.mark.parametrize("sql, then", [(CONTESTED, "ROLLBACK TO s"), ("CALL contest_in_savepoint()", "DO 0")])
def test_a_deadlock_inside_of_a_savepoint_is_tried_again(cluster, client, way, sql, then):
    cluster.run("bank_my", "INSERT INTO keyed VALUES (1); INSERT INTO in_MEMORY VALUES (1)")
    os.utime(f"{cluster.mariadb.data}/bank/keyed.MYD", (0, 1e9))  # This table was changed long ago.
    transfer(client, way, "SAVEPOINT s", deadlock(cluster, client, sql, then))
    assert (client.tries, state(cluster)) == (2, (49, 51, 2))


@pytest.mark.parametrize("way", WAYS)
def test_the_check_needs_no_function_for_other_engines_than_aria(cluster, client, way):
    cluster.run("bank_my", f"DROP FUNCTION IF EXISTS {procedures_of('bank')}.txcoord_savepoint_warns")
    try:
        transfer(client, way, *(f"SELECT * FROM {table}" for table in PLAIN_TABLES))
        with pytest.raises(txcoord.Mixed):
            transfer(client, way, HIDDEN)
    finally:
        cluster.mariadb.install(app="app")
    assert state(cluster) == (49, 51, 1)


@pytest.mark.environment
def test_all_of_this_with_mysql():
    run_tests(__file__, "-m", "not environment", TXC_MYSQLD=f"{from_conda('mysql-server=8.4')}/bin/mysqld")
