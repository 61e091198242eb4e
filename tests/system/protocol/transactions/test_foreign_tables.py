# SPDX-License-Identifier: Apache-2.0
"""A write through postgres_fdw has no transaction id, and commits by itself.  So it is refused, and a read is not."""
import contextlib

import pytest

import txcoord
from isolation import Statements, ThreeDatabases

WRITES = ["INSERT INTO far VALUES (2)", "WITH gone AS (DELETE FROM far RETURNING id) SELECT count(*) FROM gone",
          "SELECT add_far()", "TRUNCATE far", "INSERT INTO parts VALUES (2)"]
NOTE = "INSERT INTO entry VALUES (5)"


@pytest.fixture(scope="module")
def cluster():
    with ThreeDatabases("CREATE TABLE entry (id int)") as cluster:
        cluster.start()
        cluster.postgres.psql("-c", f"""
            CREATE EXTENSION postgres_fdw;
            CREATE SERVER two FOREIGN DATA WRAPPER postgres_fdw
                OPTIONS (host '{cluster.postgres.folder}', dbname 'two');
            CREATE USER MAPPING FOR PUBLIC SERVER two OPTIONS (user 'postgres', password_required 'false');
            CREATE FOREIGN TABLE far (id int) SERVER two OPTIONS (table_name 'entry');
            CREATE FUNCTION add_far() RETURNS void LANGUAGE sql AS 'INSERT INTO far VALUES (2)';
            CREATE TABLE parts (id int) PARTITION BY LIST (id);
            CREATE TABLE near PARTITION OF parts DEFAULT;
            CREATE FOREIGN TABLE far_part PARTITION OF parts FOR VALUES IN (2) SERVER two OPTIONS (table_name 'entry');
            GRANT ALL ON far, parts TO app, txagent""")
        yield cluster


@pytest.fixture(params=["agents", "own"])
def run(cluster, request):
    """Runs statements, each with its resource manager, in one transaction."""
    for rm in "bank_pg", "bank_my":
        cluster.run(rm, "DELETE FROM entry")
    cluster.run("two_pg", "DELETE FROM entry; INSERT INTO entry VALUES (1)")

    def connect(rm):
        return stack.enter_context(contextlib.closing(cluster.connect(rm)))

    def run(*statements, **options):
        def work(tx):
            runner = Statements(tx, connect if request.param == "own" else None)
            for statement in statements:
                runner.run(*statement)

        txcoord.run(client, work, **options)

    with txcoord.Client(cluster.endpoint) as client, contextlib.ExitStack() as stack:
        yield run


@pytest.mark.parametrize("others", [[], [("bank_pg", NOTE)], [("bank_my", NOTE)]], ids=["alone", "local", "mariadb"])
def test_a_write_is_refused_and_nothing_stays(cluster, run, others):
    for sql in WRITES:
        with pytest.raises(txcoord.RolledBack, match="foreign table") as refusal:
            run(("bank_pg", sql), *others)
        assert not refusal.value.retryable
        assert [cluster.run(rm, "SELECT id FROM entry") for rm in ("two_pg", "bank_pg", "bank_my")] == [[["1"]], [], []]


@pytest.mark.parametrize("other, undone", [("bank_pg", ["SAVEPOINT s", WRITES[0], "ROLLBACK TO s"]), ("bank_my", [])])
def test_a_read_commits(cluster, run, other, undone):
    run(*(("bank_pg", sql) for sql in ("SELECT * FROM far", *undone)), (other, NOTE))
    assert [cluster.run(rm, "SELECT id FROM entry") for rm in ("two_pg", other)] == [[["1"]], [["5"]]]


def test_a_write_that_was_only_planned_commits_in_two_phases(cluster, run):
    run(("bank_pg", "EXPLAIN DELETE FROM far"), ("bank_pg", NOTE), recorded=True)
    assert cluster.run("bank_pg", "SELECT id FROM entry") == [["5"]]
