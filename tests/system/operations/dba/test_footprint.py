# SPDX-License-Identifier: Apache-2.0
"""What txctl setup adds to a database, what it says beforehand, and how it is removed."""
import concurrent.futures
import json
import re

import psycopg2
import pytest

import txcoord
from advice import await_problem, follow_until_healthy
from cases import slow_except
from cluster import Cluster, poll
from copies import commit_in_mariadb, commit_in_postgres
from databases import MYSQLD, Postgres
from owned import BINARY_LOG, KINDS, MY_DUMP, MY_SHELL, PROCEDURES, Owned
from transfer import prepared, start_program


@pytest.fixture
def site():
    with Owned() as site:
        yield site


# --- settings


def replica_survives_two_carts(site, replica, cart):
    """B prepares first, although A has inserted into the gap that B's statement locks."""
    site.mariadb.sql(f"INSERT INTO item VALUES ({cart}, 1, 0), ({cart + 1}, 1, 0)")
    with txcoord.Client(site.endpoint) as client:
        a, b = client.begin(), client.begin()
        a.execute("bank_my", f"INSERT INTO item VALUES ({cart}, 2, 0)")
        b.execute("bank_my", f"UPDATE item SET n = n + 1 WHERE cart = {cart + 1}", last=True)
        a.commit()
        b.commit()
    poll(lambda: "Lock wait" in replica.sql("SHOW SLAVE STATUS") or
         replica.sql(f"SELECT n FROM item WHERE cart = {cart + 1}") == "1", 60, "the replica applies both, or stops")
    return "Lock wait" not in replica.sql("SHOW SLAVE STATUS")


@pytest.mark.parametrize("choice", slow_except(["repair", "accept"], "repair"))
def test_the_default_binlog_format_is_refused(site, choice):
    site.start_servers(mariadb=["--log-bin=bin", "--server-id=1", "--sync-binlog=1"])
    site.mariadb.sql("CREATE TABLE item (cart INT, sku INT, n INT, PRIMARY KEY (cart, sku))")
    assert "binlog_format" in site.setup("my", "--dry-run", status=3).stderr
    site.mariadb.options = site.mariadb.options[:-3] + ["--innodb-lock-wait-timeout=1", "--slave-transaction-retries=0"]
    site.others.append(replica := site.mariadb.replica(site.path("my2")))
    site.sections |= {kind: site.section(kind, status=None) for kind in KINDS}
    site.group.start_all()
    site.start_agent("my")
    await_problem(site, "bank_my: .*binlog_format is not ROW")
    site.sections["my"] += "        early_prepare = 1\n"
    if choice == "repair":
        site.mariadb.sql(site.doctor("binlog_format")["remedy"].split(",")[0])
        # Doctor may get a new session.  The session with the agent's lock keeps the old format.
        site.doctor("binlog_format")
        assert "binlog_format is not ROW" in site.txsql("\\begin 3s", "@bank_my SELECT 1")[2]
    else:
        site.sections["my"] += "        accept = binlog_format\n"
    site.start_agents()
    site.await_health()
    assert replica_survives_two_carts(site, replica, 1) == (choice == "repair")


@pytest.mark.slow
def test_a_table_without_a_key_is_a_warning_with_a_binary_log(site):
    site.start_servers(mariadb=BINARY_LOG)
    site.mariadb.sql("CREATE DATABASE `bank-2`; CREATE TABLE `bank-2`.remote (n INT); CREATE TABLE notes (n INT)")
    site.mariadb.sql("DO 0" if MYSQLD else "CREATE SEQUENCE numbers")
    assert "no primary key: remote [" in site.setup("my", "--dry-run", database="bank-2").stderr
    site.adopt(status=None)
    assert site.doctor("primary_keys")["text"].endswith("no primary key: notes")
    site.mariadb.sql("ALTER TABLE notes ADD PRIMARY KEY (n)")
    assert not site.doctor("primary_keys")
    site.await_health()


# --- neighbours


@pytest.mark.slow
def test_a_cluster_ignores_the_branches_of_another_database_of_its_server(site):
    site.start_servers().adopt().create("bank_staging")
    program = start_program(site)
    with Cluster(agents=("my",)) as staging:
        staging.sections["my"] = site.section("my", "bank_staging")
        staging.start_agent("my")
        poll(lambda: any(rm["attached"] for rm in staging.ask_agent("my", "status").get("rms", ())), 30,
             "the agent has scanned")
        assert program.gtrid not in json.dumps(staging.ask_agent("my", "branches")), "also before it knows its cluster"
        staging.start_coordinator()
        staging.wait_ready()
        assert "another cluster" not in staging.txctl("status")[1]
        assert "nothing is in doubt" in staging.txctl("in-doubt", "--older", "0")[1]
        staging.txctl("--yes", "resolve", program.gtrid, "rollback", "--force")
        assert prepared(site) == 2


@pytest.mark.slow
def test_two_databases_leave_connections_to_other_programs(site):
    site.start_servers().create("bank2")
    site.agents = ("both",)
    site.sections["both"] = site.section("pg") + site.section("pg", "bank2", "bank2")
    site.start_daemons()
    site.txctl("lost", "bank_pg")  # This waits for a new scan, which sees both databases served.
    site.txctl("lost", "bank2_pg")
    gates = [psycopg2.connect(site.postgres.conninfo(database=name)) for name in ("bank", "bank2")]
    for gate in gates:
        gate.cursor().execute("LOCK acct")

    def pay(number):
        with client.begin() as tx:
            tx.execute(("bank_pg", "bank2_pg")[number % 2], "SELECT set_config('lock_timeout', '0', true)")
            tx.execute(("bank_pg", "bank2_pg")[number % 2], f"UPDATE acct SET bal = bal WHERE id = {number}")

    def count(what):
        return sum(rm[what] for rm in site.ask_agent("both", "status")["rms"])

    with txcoord.Client(site.endpoint) as client, concurrent.futures.ThreadPoolExecutor(120) as threads:
        payments = [threads.submit(pay, number) for number in range(120)]
        try:
            poll(lambda: count("pinned") + count("waiting") == 120, 30, "each has a connection, or waits for one")
            assert int(site.shell("psql -Atc \"SELECT count(*) FROM pg_stat_activity WHERE usename LIKE 'txagent%'\"",
                                  "owner")) <= 75
        finally:
            for gate in gates:
                gate.close()
        assert not [payment.exception() for payment in payments if payment.exception()]


@pytest.mark.slow
def test_a_server_with_33_databases_has_restore_points(site):
    site.start_servers(mariadb=[*BINARY_LOG, "--max-connections=400", "--loose-gtid-mode=ON",
                                "--loose-enforce-gtid-consistency"])
    names = [f"shop{number}" for number in range(33)]
    site.mariadb.sql("".join(f"CREATE DATABASE {name};" for name in names))
    site.sections["my"] = "".join(site.section("my", name, name) for name in names)
    site.agents = ("my",)
    site.start_daemons()
    poll(lambda: [rm["rm_state"] for rm in site.rms().values()] == ["accepted"] * 33, 60, "all are served")
    code, point, said = site.txctl("restore-point", "all")
    assert code == 0 and len(json.loads(point)["databases"]) == 33, said


# --- existing jobs


@pytest.mark.slow
def test_the_owner_dumps_and_restores(site):
    site.start_servers().adopt()
    assert site.transfer()
    site.shell(f"pg_dump -Fc >bank.dump; {MY_DUMP} --single-transaction --routines --events --no-tablespaces bank "
               ">bank.sql", "owner")
    assert site.transfer()
    site.stop_agents()
    site.shell(f"""pg_restore --exit-on-error --clean --dbname=bank bank.dump
        {MY_SHELL} -e 'DROP DATABASE bank; CREATE DATABASE bank'; {MY_SHELL} bank <bank.sql""", "owner")
    site.start_agents(lack_commits=True)
    assert "1 committed transaction is lost" in site.txctl("lost", "bank_my")[1], "the markers went back with the data"
    follow_until_healthy(site)
    assert site.transfer()


@pytest.mark.slow
def test_a_dump_from_before_the_setup_is_noticed_in_an_empty_database(site):
    site.start_servers().shell(f"pg_dump -Fc >bank.dump; {MY_DUMP} bank >bank.sql")
    assert all("restores need care" in site.setup(kind, "--dry-run").stderr for kind in KINDS)
    assert site.adopt().transfer()
    site.stop_agents()
    site.shell(f"""dropdb bank; pg_restore --create --dbname=postgres bank.dump
        {MY_SHELL} -e 'DROP DATABASE bank; CREATE DATABASE bank'; {MY_SHELL} bank <bank.sql""")
    for kind in KINDS:
        site.setup(kind)
        site.start_agent(kind)
        await_problem(site, f"bank_{kind}: .*another database")


@pytest.mark.slow
def test_other_roles_that_dump_are_named(site):
    site.start_servers()
    site.postgres.psql("-c", "ALTER DATABASE bank OWNER TO postgres; CREATE ROLE backup LOGIN; GRANT SELECT ON acct, "
                       "ledger TO backup")
    assert "but those of txcoord: backup, owner [" in site.shell(PROCEDURES["dry-run"], URL=site.postgres.url())
    site.setup("pg")
    assert "permission denied" in site.shell("pg_dump -U backup", status=1)
    site.shell(PROCEDURES["dump-role"] + "pg_dump -U backup", ROLE="backup")


@pytest.mark.slow
def test_a_subscriber_of_all_tables_is_named_and_goes_on(site):
    site.start_servers(postgres=["wal_level=logical"])
    site.others.append(subscriber := Postgres(site.path("pg2"), ["wal_retrieve_retry_interval=200"]))
    subscriber.start()
    subscriber.psql("-c", "CREATE DATABASE bank", database="postgres")
    site.shell(f"pg_dump --schema-only --no-owner | psql '{subscriber.conninfo()}'; psql -c 'CREATE PUBLICATION "
               "everything FOR ALL TABLES'")
    subscriber.psql("-c", f"CREATE SUBSCRIPTION s CONNECTION '{site.postgres.conninfo()}' PUBLICATION everything")
    assert "everything [publication]" in site.setup("pg", "--dry-run").stderr
    site.adopt()
    assert site.transfer() and site.doctor("publication")
    poll(lambda: subscriber.psql("-c", "SELECT apply_error_count > 0 FROM pg_stat_subscription_stats") == "t", 60,
         "it stops")
    site.shell(PROCEDURES["subscriber"], SUBSCRIBER=subscriber.conninfo())
    assert site.transfer()
    total = "SELECT sum(bal) FROM acct"
    poll(lambda: subscriber.rows(total) == site.postgres.rows(total), 60, "the subscriber has all transfers")


@pytest.mark.slow
@pytest.mark.parametrize("kind", KINDS)
def test_a_cleaner_is_named_and_its_damage_is_repaired(site, kind):
    site.start_servers()
    assert "cleaner" in site.setup(kind, "--dry-run").stderr
    site.adopt()
    assert site.transfer()
    tables = ("txcoord.identity", "txcoord.branch",
              "txcoord.swept") if kind == "pg" else ("txcoord_database", "txcoord_branch", "txcoord_swept")
    for table in tables:
        site.server(kind).rows(f"TRUNCATE {table}")
    await_problem(site, f"bank_{kind}: .*txctl setup")
    site.setup(kind)
    await_problem(site, f"bank_{kind}: .*another database")
    follow_until_healthy(site)
    poll(site.transfer, 30, "a transfer commits")


@pytest.mark.slow
def test_a_restore_of_everything_is_reported_as_that(site):
    site.start_servers().adopt()
    site.mariadb.sql("ALTER TABLE acct ADD twice BIGINT AS (2 * bal)")
    site.shell(f"txctl dump night 'bank_pg={site.postgres.url()}' 'bank_my={site.mariadb.url()}'")
    assert site.transfer()
    site.stop_agents()
    site.shell(f"""dropdb bank; pg_restore --create --exit-on-error --dbname=postgres night/bank_pg.dump
        {MY_SHELL} -e 'DROP DATABASE bank; CREATE DATABASE bank'; {MY_SHELL} bank <night/bank_my.sql
        for kind in pg my; do
            {site.program('txagent')} --config ../agent_$kind.cfg --restored-to night/point.json; done""")

    # These rows stand for a busy day: the lists are longer than an agent sends.
    site.postgres.rows("INSERT INTO txcoord.branch SELECT rm, 7, n, 1, 'p', 'lost' FROM txcoord.swept, "
                       "generate_series(1, 25111) n")
    site.start_agents(lack_commits=True)
    await_problem(site, "bank_pg: it was restored to the point of .*, like all other databases")
    said = site.txctl("lost", "bank_pg")[1]
    assert "no transaction is mixed" in said and "still committed" not in said, said[-1000:]
    assert len(said.splitlines()) < 10, said[-1000:]
    assert len(re.findall(r"^\$ .* repaired$", follow_until_healthy(site), re.MULTILINE)) == 2
    assert site.transfer()


# --- removal


def test_the_removal_leaves_nothing(site):
    site.start_servers().create("bank2")
    before = site.definitions()
    for kind in KINDS:
        site.section(kind)
        site.setup(kind, "--work=txagent", database="bank2")
    site.adopt()
    for kind in KINDS:
        site.setup(kind, "--account=anna")
        site.server(kind).rows("GRANT txcoord_bank TO " + ("owner" if kind == "pg" else "owner@localhost"))
        assert "stays" in site.setup(kind, "--remove", database="bank2").stderr, "the other database needs the accounts"
    site.start_agents()
    assert site.transfer()
    site.stop_agents()
    during = site.definitions()
    assert all("DROP TABLE" in site.setup(kind, "--remove", "--dry-run").stdout for kind in KINDS)
    assert site.definitions() == during != before
    for kind in KINDS * 2:
        site.shell(PROCEDURES["remove"], URL=site.server(kind).url())
    assert site.definitions() == before


@pytest.mark.slow
@pytest.mark.parametrize("grant", ["GRANT RELOAD ON *.*", "GRANT EXECUTE ON PROCEDURE bank2.bank_fill",
                                   "CREATE ROLE staff; GRANT staff"])
def test_the_removal_keeps_an_account_that_has_got_other_privileges(site, grant):
    site.start_servers().create("bank2")
    for kind in KINDS:
        site.section(kind)
    site.postgres.rows("CREATE ROLE staff; GRANT staff TO txagent")
    site.mariadb.sql(f"{grant} TO txagent@localhost")
    for kind in KINDS:
        assert site.setup(kind, "--remove").stderr.count(" stays") == 1


def test_the_removal_refuses_while_something_is_unfinished(site):
    def refusals(*options):
        return [site.setup(kind, "--remove", *options, status=2).stderr for kind in KINDS]

    site.start_servers().adopt()
    assert all("an agent serves" in said for said in refusals("--force"))
    program = start_program(site)
    for victim in (*site.processes.values(), program):
        victim.kill()
    site.await_sessions_end()
    assert all("a branch is open or prepared" in said for said in refusals("--force"))
    commit_in_postgres(site, program.gtrid)
    commit_in_mariadb(site, program.gtrid)
    assert all("has markers" in said for said in refusals())
    for kind in KINDS:
        site.setup(kind, "--remove", "--force")
