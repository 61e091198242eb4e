# SPDX-License-Identifier: Apache-2.0
"""One dump and one point-in-time restore by the commands of doc/operations/backup-and-restore.md, and the mistakes that
the commands refuse."""
import os
import re
import shutil
import stat
from pathlib import Path

import pexpect
import pytest

import txcoord
from backups import PROCEDURES, RMS, entry, new_site
from cluster import poll
from databases import MariaDb
from manual import read_procedures
from paths import TOP

DUMP = 'txctl dump "$DUMP"'
PG, MY = 'bank_pg="$PG_URL"', 'bank_my="$MY_URL"'

pytestmark = pytest.mark.skipif(os.geteuid() != 0, reason="the procedures need root")


@pytest.fixture(scope="module")
def shared_site():
    with new_site(lease="60s") as site:  # A session must survive the fsyncs of a base backup.
        yield site


@pytest.fixture
def site(shared_site):
    shared_site.use_new_directory()
    yield shared_site
    if os.path.exists(shared_site.cluster.path("bin/mariadb-dump")):
        os.remove(shared_site.cluster.path("bin/mariadb-dump"))


@pytest.mark.parametrize("words, status, message", [
    (PG, 1, "bank_my has no URL"),
    (f"--rm bank_pg {PG} {MY}", 1, "is not listed in --rm"),
    (f"{PG} {PG}", 1, "two databases have the name"),
    (f"{PG} bank_my=mariadb://root:sesame@db/bank", 1, "password_file"),
    (f"{MY} 'bank_pg=postgres://db/bank?password=sesame'", 1, ".pgpass"),
    (f'{PG} bank_my="${{MY_URL/bank/mysql}}"', 2, "must lead to the database bank"),
    (f'{PG} bank_my="$MY_URL&ssl_verify=1"', 2, "mariadb has failed"),
    (f'{MY} bank_pg="${{PG_URL/bank/postgres}}"', 2, "cannot import a snapshot"),
], ids=["missing", "surplus", "twice", "password", "password_parameter", "other_mariadb", "no_tls", "other_postgresql"])
def test_a_dump_that_could_be_wrong_fails_and_leaves_no_file(site, words, status, message):
    said = site.refuses(f"set +x; {DUMP} {words}", status, message)
    assert "sesame" not in said
    assert not os.path.exists(site.directory) or not os.listdir(site.directory)


def test_a_dump_of_another_server_is_refused(site):
    other = MariaDb(site.cluster.path("other"))
    site.cluster.others.append(other)
    other.start()
    other.sql("CREATE DATABASE bank", database=None)
    site.refuses(f"{DUMP} {PG} bank_my='{other.url()}'", 2, "not to a replica")
    other.kill()


def test_a_subset_names_what_is_not_included(site):
    said = site.follow(f"{DUMP} --rm bank_pg {PG}")
    assert "bank_my is not included" in said
    assert sorted(os.listdir(site.directory)) == ["bank_pg.dump", "point.json"]
    assert site.read_point()["not_included"] == ["bank_my"]
    site.refuses(f"{DUMP} --rm bank_pg {PG}", 1, "is not empty")


def test_a_dump_takes_the_urls_of_an_application(site):
    site.follow(f'{DUMP} bank_pg="postgresql+psycopg:${{PG_URL#*:}}&options=-csearch_path%3Dother" '
                'bank_my="mysql+pymysql:${MY_URL#*:}&charset=utf8mb4&connect_timeout=7"')
    assert sorted(os.listdir(site.directory)) == ["bank_my.sql", "bank_pg.dump", "point.json"]


def test_the_password_of_mariadb_comes_from_a_file(site):
    site.cluster.mariadb.sql("CREATE USER dumper@localhost IDENTIFIED BY 'open sesame'; "
                             "GRANT ALL ON *.* TO dumper@localhost")
    file = site.cluster.write("password", "open sesame\n")
    os.chmod(file, 0o600)
    site.follow(
        f"MYSQL_PWD=wrong {DUMP} --rm bank_my 'bank_my={site.cluster.mariadb.url('dumper')}&password_file={file}'")


def test_a_terminal_shows_the_progress_of_a_dump(site):
    """The program's stderr stays open until the test has seen the line."""
    seen = site.cluster.path("seen")
    site.program("mariadb-dump", f'{shutil.which("mariadb-dump")} "$@" && until [ -e {seen} ]; do sleep 0.1; done')
    environment = site.cluster.environment() | site.variables() | {"TERM": "xterm"}
    with pexpect.spawn("bash", ["-c", PROCEDURES["dump"]], env=environment, timeout=60, encoding="utf-8") as terminal:
        terminal.expect(r"bank_my: \d+\.\d MB, \w+")
        assert not os.path.exists(site.point)
        site.cluster.write("seen", "")
        terminal.expect("is complete")


@pytest.mark.parametrize("change", ["ALTER TABLE moved ALTER i TYPE bigint",
                                    "ALTER TABLE moved RENAME TO former; CREATE TABLE moved AS TABLE former"],
                         ids=["rewritten", "replaced"])
def test_a_dump_fails_if_a_table_has_changed_before_pg_dump_has_locked_it(site, change):
    """pg_dump would find no rows in this table, and succeed."""
    postgres = site.cluster.postgres
    postgres.psql("-c", "CREATE TABLE moved AS SELECT 1 AS i")
    site.program("pg_dump", f'psql -qc "{change}" && exec {postgres.bin}/pg_dump "$@"')
    try:
        site.refuses(PROCEDURES["dump"], 2, "bank_pg: the table public.moved was")
        assert not os.listdir(site.directory)
    finally:
        os.remove(site.cluster.path("bin/pg_dump"))
        postgres.psql("-c", "DROP TABLE IF EXISTS moved, former")


@pytest.mark.parametrize("grant, lacks", [
    ("SELECT, TRIGGER ON bank.acct", "tables"), ("SELECT, EVENT, EXECUTE ON bank.*", "triggers"),
    ("SELECT, EVENT, TRIGGER ON bank.*", "routines"), ("ALL ON `ban\\_`.*", "tables"),
    ("SELECT ON mysql.proc TO dumps; GRANT SELECT, SHOW VIEW, TRIGGER, EVENT ON `b_n%`.*", None)])
def test_a_dump_needs_an_account_that_sees_the_whole_database(site, grant, lacks):
    mariadb = site.cluster.mariadb
    mariadb.sql("CREATE OR REPLACE USER reader@localhost; CREATE OR REPLACE ROLE dumps;"
                "GRANT dumps TO reader@localhost;"
                f"SET DEFAULT ROLE dumps FOR reader@localhost; GRANT {grant} TO dumps;"
                "GRANT SELECT ON bank.ledger TO dumps")
    command = f"{DUMP} --rm bank_my 'bank_my={mariadb.url('reader')}'"
    site.refuses(command, 2, f"would lack the {lacks}") if lacks else site.follow(command)


def test_a_dump_has_the_history_of_a_table(site):
    mariadb = site.cluster.mariadb
    mariadb.sql("CREATE TABLE dated (i INT PRIMARY KEY) WITH SYSTEM VERSIONING; INSERT INTO dated VALUES (1);"
                "UPDATE dated SET i = 2; CREATE DATABASE copy")
    try:
        site.do("dump")
        site.follow('mariadb copy <"$DUMP/bank_my.sql"')
        assert mariadb.rows("SELECT i FROM copy.dated FOR SYSTEM_TIME ALL ORDER BY i") == [["1"], ["2"]]
    finally:
        mariadb.sql("DROP TABLE dated; DROP DATABASE copy")


def test_a_dump_fails_if_two_tables_of_mariadb_are_swapped(site):
    mariadb = site.cluster.mariadb
    mariadb.sql("CREATE TABLE live (i INT PRIMARY KEY); CREATE TABLE shadow LIKE live")
    site.program("mariadb-dump", f'{shutil.which("mariadb-dump")} "$@" && '
                 'mariadb bank -e "RENAME TABLE live TO former, shadow TO live, former TO shadow"')
    try:
        site.refuses(PROCEDURES["dump"], 2, "the table live was renamed")
    finally:
        mariadb.sql("DROP TABLE live, shadow")


def test_the_commands_that_only_read_answer(site):
    """Under load, a command can find a slow write or cannot see a daemon, which gives the statuses 3 and 4."""
    for command in read_procedures("operations/monitoring.md")["look"].splitlines():
        site.follow(command, (0, 3, 4))


def test_the_binary_log_shows_what_a_transaction_has_changed(site):
    page = Path(TOP, "doc/operations/troubleshooting.md").read_text(encoding="utf-8")
    search = re.search(r"^ +GTRID=\S+\n(.*?)\n\n", page, re.MULTILINE | re.DOTALL)[1]
    wanted, other = site.commit(), site.commit()
    said = site.follow(f"set +x; GTRID={wanted}; OLD=$MYDATA\n{search}")
    assert f"='{wanted}'" in said and other not in said


def test_a_table_that_is_dropped_after_it_was_read_does_not_fail_the_dump(site):
    site.cluster.mariadb.sql("CREATE TABLE scratch (i INT PRIMARY KEY); INSERT INTO scratch VALUES (4711)")
    site.program("mariadb-dump", f'{shutil.which("mariadb-dump")} "$@" && '
                 'mariadb bank -e "DROP TABLE IF EXISTS scratch"')
    site.follow(f'{DUMP} --rm bank_my {MY}; grep -q "(4711)" "$DUMP/bank_my.sql"')


def test_a_point_warns_of_a_table_whose_changes_may_not_replay(site):
    assert "primary key" not in site.follow("txctl restore-point with-keys")
    site.cluster.mariadb.sql("CREATE TABLE keyless (i INT)")
    said = site.follow("txctl restore-point keyless")
    site.cluster.mariadb.sql("DROP TABLE keyless")
    assert "bank_my: the table keyless has no primary key" in said


@pytest.mark.slow
def test_a_row_beyond_the_default_packet_size_is_dumped_and_restored(site):
    mariadb, size = site.cluster.mariadb, 26_000_000
    mariadb.sql("SET GLOBAL max_allowed_packet = 32 * 1024 * 1024")
    mariadb.sql(f"SET sql_log_bin = 0; CREATE TABLE large (i INT PRIMARY KEY, b LONGBLOB) ENGINE = MyISAM;"
                f"INSERT INTO large VALUES (1, repeat('a', {size}))")
    try:
        site.do("dump", "dump-restore", "start")
        assert mariadb.sql("SELECT length(b) FROM large") == str(size)
    finally:
        mariadb.sql("DROP TABLE IF EXISTS large; RESET MASTER")


@pytest.mark.slow
def test_a_dump_is_whole_after_a_void_attempt(site):
    """The first mariadb-dump misses a commit, which passes when the pause has reached its limit."""
    cluster, real = site.cluster, shutil.which("mariadb-dump")
    once = cluster.path("once")
    late = cluster.write("late.sql", f"\\begin\n@bank_pg {entry('late')};\n@bank_my {entry('late')};\n\\commit\n")
    site.program("mariadb-dump", f'[ ! -e {once} ] || exec {real} "$@"\n{real} "$@" 2>{once}\n'
                                 f'{cluster.program("txsql")} <{late} >/dev/null && cat {once} >&2')
    site.do("dump")
    assert stat.S_IMODE(os.stat(site.directory).st_mode) == 0o700
    assert "position" not in site.read_point()["databases"]["bank_my"], "a dump is no base for a replay"
    later = site.commit()
    site.do("dump-restore")
    site.follow("systemctl start txagent")
    for rm in RMS:
        poll(lambda: "lost everywhere" in cluster.txctl("lost", rm)[1], 60,
             "txctl lost finds that no database has the commit")
    site.do("stop", "start")
    site.assert_whole(has=["late"], lacks=[later])
    site.commit()


def test_a_restore_to_a_point_is_whole(site):
    cluster, roll_back = site.cluster, PROCEDURES["roll-back"]
    with site.half_prepared() as before:
        site.do("base")
    cluster.mariadb.sql("XA START 'theirs'; DELETE FROM acct WHERE id = 199; XA END 'theirs'; XA PREPARE 'theirs'")
    cluster.mariadb.sql("FLUSH BINARY LOGS")
    site.do("point")  # It ends with a sweep, which the base backups lack.
    with site.half_prepared() as across:
        site.do("point")
    site.do("logs")

    site.refuses(roll_back, 1, "an agent is running")
    site.do("stop", "postgresql-restore")
    site.refuses(roll_back, 1, "bank_my is newer than the point")
    assert cluster.postgres.prepared() == 1, "no database is changed before all are checked"
    last = f"{site.directory}/binlog/{site.read_point()['databases']['bank_my']['log']}"
    site.follow(f"cp {last} {last}.whole; truncate -s $(mariadb-binlog {last} | awk '/^# at/ && ++n == 3 "
                f"{{print $3}}') {last}")
    site.refuses(PROCEDURES["mariadb-restore"], 1, "\nstop: copy")  # mariadb-binlog would accept this short copy.
    os.replace(f"{last}.whole", last)
    without_replay, replay = PROCEDURES["mariadb-restore"].split("systemctl start mariadb\n")
    site.follow(f'rm -rf "$MYDATA.old"; {without_replay} systemctl start mariadb')
    site.refuses(roll_back, 1, "bank_my is older than the point")
    site.follow(without_replay.split("systemctl")[0] + replay)  # The first lines set the replay's variables.
    site.refuses("""jq '.databases.bank_my.identity = "1"' "$POINT" | txagent --restored-to -""", 1,
                 "is not the database of")

    said = site.do("roll-back")
    assert f"bank_pg: rolled back {across[0]}" in said and f"bank_my: rolled back {across[1]}" in said
    assert "theirs stays prepared" in said
    cluster.mariadb.sql("XA ROLLBACK 'theirs'")
    assert "rolled back" not in site.follow('txagent --restored-to "$POINT"')
    site.follow("systemctl start txagent")
    poll(lambda: across[0] in cluster.txctl("--json", "lost", "bank_pg")[1], 60,
         "txctl lost lists the commit after the point")
    site.do("stop", "start")
    assert across[0] in Path(cluster.path("backup/lost-bank_pg.json")).read_text(encoding="utf-8")
    site.assert_whole(has=before, lacks=across)
    site.commit()


def test_a_live_database_is_not_rolled_back_right_after_the_point(site):
    """The agents stop as soon as the point exists.  The branch could be that of a commit that has begun."""
    cluster = site.cluster
    os.mkdir(site.directory)
    with txcoord.Client(cluster.endpoint) as client:
        tx = client.begin(timeout=600)
        tx.execute("bank_pg", entry(tx.gtrid), last=True)
        poll(cluster.postgres.prepared, 60, "the branch is prepared")
        site.do("point", "stop")
        site.refuses(PROCEDURES["roll-back"], 1, "is newer than the point")
        # A dump, whose point has no positions, has no prepared branches.
        site.refuses("""jq '.slot = 1000000000 | del(.databases[].position)' "$POINT" | txagent --restored-to -""", 1,
                     "was not loaded from the dump")
        assert cluster.postgres.prepared() == 1
        site.follow("systemctl start txagent")
        cluster.wait_ready()
        tx.rollback()
