# SPDX-License-Identifier: Apache-2.0
"""The routine jobs of doc/operations/databases.md with their real tools: before txctl setup, and afterwards under load
and kills."""
import contextlib
import os
import subprocess

import pytest

import txcoord
from bank import ACCOUNTS, BALANCE, Bank
from cluster import poll
from databases import MYSQLD, MariaDb, Postgres, free_port
from owned import BINARY_LOG, KINDS, MY_DUMP, MY_SHELL, PROCEDURES, Owned
from programs import from_conda, run_tests

pytestmark = [pytest.mark.environment("jobs"), pytest.mark.timeout(1800)]

OWNER, ADMINISTRATOR = BOTH = ("owner", "administrator")
MY_CHECK = "mysqlcheck" if MYSQLD else "mariadb-check"
MY_DUMP += " --no-tablespaces" if MYSQLD else ""

# In a whole copy of a bank, the balances agree with the ledger.
TOTAL = "SELECT (SELECT sum(bal) FROM acct) {} (SELECT coalesce(sum(amount), 0) FROM ledger)"
PG_IS_WHOLE = f"""[ "$(psql -Atc '{TOTAL.format('+')}' bank_copy)" = {ACCOUNTS * BALANCE} ]"""
MY_IS_WHOLE = f"""[ "$({MY_SHELL} -Ne '{TOTAL.format('-')}' bank_copy)" = {ACCOUNTS * BALANCE} ]"""
MY_LOAD = f"""{MY_SHELL} -e 'CREATE DATABASE bank_copy'; {MY_SHELL} bank_copy <bank.sql; {MY_IS_WHOLE}
    CLONE_URL=$MY_CLONE; {PROCEDURES["clone"]} {MY_SHELL} -e 'DROP DATABASE bank_copy'"""

ALEMBIC_ENVIRONMENT = f"""
import os
import sqlalchemy
from alembic import context
{PROCEDURES["alembic"]}
with sqlalchemy.create_engine(os.environ["URL"]).begin() as connection:
    models = sqlalchemy.MetaData()
    models.reflect(connection, only=lambda name, _: not name.startswith(("txcoord", "alembic")))
    models.tables["ledger"].append_column(sqlalchemy.Column(os.environ["COLUMN"], sqlalchemy.Integer))
    context.configure(connection, target_metadata=models,
        include_name=None if os.environ.get("PLAIN") else include_name)
    context.run_migrations()
"""
ALEMBIC = """mkdir -p ../alembic_$KIND; cd ../alembic_$KIND; [ -d scripts ] || alembic init scripts;
    echo "$ENV_PY" >scripts/env.py
    alembic revision --autogenerate; if grep -r txcoord scripts/versions; then exit 9; fi; alembic upgrade head"""

FLYWAY_VERSION = "13.15.0"
FLYWAY_POM = f"""<project><modelVersion>4.0.0</modelVersion>
    <groupId>bank</groupId><artifactId>bank</artifactId><version>1</version>
    <build><plugins><plugin><groupId>org.flywaydb</groupId><artifactId>flyway-maven-plugin</artifactId>
    <version>{FLYWAY_VERSION}</version><dependencies>""" + "".join(
    "<dependency><groupId>{}</groupId><artifactId>{}</artifactId><version>{}</version></dependency>"
    .format(*one.split(":"))
    for one in (f"org.flywaydb:flyway-mysql:{FLYWAY_VERSION}",
                f"org.flywaydb:flyway-database-postgresql:{FLYWAY_VERSION}",
                "org.postgresql:postgresql:42.7.15", "org.mariadb.jdbc:mariadb-java-client:4.0.0")
) + "</dependencies></plugin></plugins></build></project>"
FLYWAY = """mkdir -p ../flyway_$KIND; cd ../flyway_$KIND; echo "$POM" >pom.xml
    echo "CREATE TABLE IF NOT EXISTS ledger (id INT PRIMARY KEY); ALTER TABLE ledger ADD $COLUMN INT" \
        >"V${COLUMN#c}__note.sql"
    mvn -B -q flyway:migrate -Dflyway.url="$JDBC" -Dflyway.locations=filesystem:. """
BASELINE = "-Dflyway.baselineOnMigrate=true -Dflyway.baselineVersion=0"

# name: the database, who may run the job, and its commands
JOBS = {
    "pg_dump": ("pg", BOTH, f"""pg_dump -Fc >bank.dump; createdb bank_copy;
        pg_restore --exit-on-error -d bank_copy bank.dump
        {PG_IS_WHOLE}; CLONE_URL=$PG_CLONE; {PROCEDURES["clone"]} dropdb bank_copy"""),
    "pg_dumpall": ("pg", [ADMINISTRATOR], "pg_dumpall >all.sql"),
    "vacuumdb": ("pg", BOTH, "vacuumdb --analyze bank; vacuumdb --full bank"),
    "reindexdb": ("pg", BOTH, "reindexdb bank; reindexdb --concurrently bank"),
    "pg_repack": ("pg", [ADMINISTRATOR], "psql -c 'CREATE EXTENSION IF NOT EXISTS pg_repack'; pg_repack bank"),
    "alembic-pg": ("pg", BOTH, ALEMBIC),
    "flyway-pg": ("pg", BOTH, FLYWAY + BASELINE),
    "my-dump": ("my", BOTH, f"{MY_DUMP} --single-transaction --routines --events bank >bank.sql; {MY_LOAD}"),
    "my-dump-with-locks": ("my", BOTH, f"{MY_DUMP} bank >bank.sql; {MY_LOAD}"),
    "my-check": ("my", BOTH,
                 f"for how in check analyze optimize; do {MY_CHECK} --$how bank; done >said; ! grep -i error said"),
    "my-online-schema-change": ("my", BOTH, 'CHANGE="ADD $COLUMN INT"; ' + PROCEDURES["pt-osc"]),
    "alembic-my": ("my", BOTH, ALEMBIC),
    "flyway-my": ("my", BOTH, FLYWAY + BASELINE),
}


@pytest.fixture
def site(monkeypatch):
    with Owned() as site:
        site.pg_port, site.runs = free_port(), 0
        monkeypatch.setenv("PGPORT", str(site.pg_port))
        site.start_servers(["listen_addresses=127.0.0.1", "wal_level=logical"],
                           [*BINARY_LOG, "--log-bin-trust-function-creators=1"])
        site.mariadb.sql("GRANT PROCESS, REPLICATION SLAVE, "
                         f"{'XA_RECOVER_ADMIN' if MYSQLD else 'REPLICATION MASTER ADMIN'} ON *.* TO owner@localhost")
        yield site


def start_job(site, kind, who, commands, database="bank", **variables):
    site.runs += 1
    user = who if who == OWNER else {"pg": "postgres", "my": "root"}[kind]
    scheme, jdbc, port = ("postgresql", "postgresql",
                          site.pg_port) if kind == "pg" else ("mysql+pymysql", "mariadb", site.port)
    return site.start_shell(commands, who, KIND=kind, COLUMN=f"c{site.runs}", ENV_PY=ALEMBIC_ENVIRONMENT,
                            POM=FLYWAY_POM,
                            URL=f"{scheme}://{user}@127.0.0.1:{port}/{database}",
                            JDBC=f"jdbc:{jdbc}://127.0.0.1:{port}/{database}?user={user}&sslMode=disable",
                            PG_CLONE=site.postgres.url(database="bank_copy"),
                            MY_CLONE=site.mariadb.url(database="bank_copy"), **variables)


@contextlib.contextmanager
def load(site):
    """Transfers run within the block.  Afterwards each answer must be true, and the cluster healthy."""
    site.bank = bank = getattr(site, "bank", None) or Bank(site, threads=4)
    others = site.others
    bank.start_load()
    site.others += others
    bank.await_progress(20, 60)
    yield bank
    bank.await_progress(20, 90)
    bank.stop_load()
    bank.check()
    site.await_health()


def run_with_kill(site, victim, start):
    """The job begins while the victim's branches are prepared, and has two seconds to meet their locks."""
    site.processes[victim].kill()
    job = start()
    with contextlib.suppress(subprocess.TimeoutExpired):
        job.communicate(timeout=2)
    site.restart(victim)
    job.finish()
    site.bank.await_progress(20, 90)


@pytest.mark.parametrize("name", JOBS)
def test_a_job(site, name):
    kind, users, commands = JOBS[name]
    for who in users:
        start_job(site, kind, who, commands).finish()
    with load(site.adopt()):
        for who in users:
            for victim in f"agent_{kind}", "txcoord":
                run_with_kill(site, victim, lambda who=who: start_job(site, kind, who, commands))


ALEMBIC_WITH_SCHEMA = """alembic init scripts; sed -i "s|^sqlalchemy.url.*|sqlalchemy.url = $URL|" alembic.ini
    cp schema.sql scripts/versions/txcoord.sql
    revision () {
        printf 'import pathlib\\nfrom alembic import op\\nrevision = "%s"\\ndown_revision = %s\\n%s\\n' "$@"
    }
    revision one None "$UPGRADE" >scripts/versions/one.py
    revision two '"one"' "$UPGRADE" >scripts/versions/two.py
    revision three '"two"' 'def upgrade(): op.execute("CREATE TABLE orders (id INT)")' >scripts/versions/three.py
    alembic upgrade head"""
FLYWAY_WITH_SCHEMA = """echo "$POM" >pom.xml; cp schema.sql V1__txcoord.sql; mv schema.sql V2__again.sql
    echo 'CREATE TABLE orders (id INT)' >V3__orders.sql
    mvn -B -q flyway:migrate -Dflyway.url="$JDBC" -Dflyway.locations=filesystem:. -Dflyway.group=true"""


@pytest.mark.parametrize("kind", KINDS)
@pytest.mark.parametrize("migrate", [ALEMBIC_WITH_SCHEMA, FLYWAY_WITH_SCHEMA], ids=["alembic", "flyway"])
def test_the_schema_runs_twice_as_a_migration_in_any_database(site, kind, migrate):
    name = f"bank_{os.urandom(4).hex()}"
    scheme, create = ("postgres", f"createdb {name}") if kind == "pg" else \
        (MY_SHELL, f"{MY_SHELL} -e 'CREATE DATABASE {name}'")
    commands = f"{create}; txctl setup --script schema {scheme}:///production >schema.sql; {migrate}"
    start_job(site, kind, OWNER, commands, name, UPGRADE=PROCEDURES["alembic-revision"]).finish()

    if kind == "pg":
        assert site.postgres.psql("-c", "SELECT schemaname, tableowner FROM pg_tables WHERE tablename = 'orders'",
                                  "-c", "SELECT txcoord.version()", database=name).split() == ["public|owner", "1"]
    else:
        assert site.mariadb.sql("SELECT COUNT(*) FROM txcoord_database LEFT JOIN orders ON TRUE", name).strip() == "1"


def test_what_migrations_need_in_mariadb_is_named(site):
    site.mariadb.sql("CREATE DATABASE bank_new")
    said = site.setup("my", "--dry-run").stderr
    assert "Alembic" in said and "Flyway" in said
    site.setup("my")
    site.setup("my", database="bank_new")
    assert "drop_table('txcoord_branch')" in start_job(site, "my", OWNER, ALEMBIC, PLAIN="1").finish(status=9)
    assert "non-empty schema" in start_job(site, "my", OWNER, FLYWAY, "bank_new").finish(status=1)
    start_job(site, "my", OWNER, FLYWAY + BASELINE, "bank_new").finish()
    assert site.mariadb.sql("SHOW TABLES LIKE 'ledger'", "bank_new")


@pytest.mark.parametrize("has_plugin", [False, True])
def test_an_online_schema_change_during_a_restart_of_the_agent(site, has_plugin):
    """The run without the plugin is the control."""
    site.adopt()
    site.mariadb.sql("""INSERT INTO ledger (gtrid, from_id, to_id, amount)
        SELECT CONCAT('a', 200 * a.id + b.id), 0, 0, 1
                        FROM acct a, acct b WHERE a.id < 50; ANALYZE TABLE ledger""")
    site.start_agent("my", "--crash-at", "work.before.COMMIT")
    site.wait_ready()
    with txcoord.Client(site.endpoint) as client:
        tx = client.begin()
        for kind in KINDS:
            tx.execute(f"bank_{kind}", "INSERT INTO ledger (gtrid, from_id, to_id, amount) VALUES ('0 first', 0, 0, 1)")
        with contextlib.suppress(txcoord.Error):
            tx.commit(wait=2)
    poll(lambda: not site.processes["agent_my"].running(), 30, "the agent dies")
    command = PROCEDURES["pt-osc"] if has_plugin \
        else PROCEDURES["pt-osc"].replace('--plugin "$SQL/mariadb/pt-osc-plugin.pl"', "")
    job = site.start_shell(command, CHANGE="ADD note INT")
    assert any(line.startswith("Waiting for 1 ") or "Swapping tables" in line for line in job.stdout)
    site.start_agent("my")
    job.finish()
    poll(lambda: site.mariadb.prepared() == 0, 30, "the branch has committed")
    assert bool(site.mariadb.sql("SELECT 1 FROM ledger WHERE gtrid = '0 first'")) == has_plugin


def test_doctor_notices_an_online_schema_change_in_mariadb(site):
    site.adopt()
    site.mariadb.sql("INSERT INTO ledger (gtrid, from_id, to_id, amount) VALUES ('a', 0, 0, 1)")
    pause = site.write("pause", "")
    job = site.start_shell(f"pt-online-schema-change --pause-file {pause} --alter 'ADD note INT' --execute "
                           "D=bank,t=ledger")
    assert any("Created triggers" in line for line in job.stdout)
    # The agent's list of tables can be a second old.
    assert "_ledger_new" in poll(lambda: site.doctor("schema_change"), 30, "the doctor notices the change")["text"]


def test_replicas_are_seeded(site):
    assert "[seeding]" in site.setup("my", "--dry-run").stderr
    replicas = []

    def seed_mariadb():
        replicas.append(replica := MariaDb(site.path(f"seed{len(replicas)}"), [f"--server-id={len(replicas) + 2}"]))
        return site.start_shell(f"rm -r $SEED; {PROCEDURES['seed']} chown -R --reference=$SEED/.. $SEED",
                                SEED=replica.data)

    seed_mariadb().finish()
    site.others.append(subscriber := Postgres(site.path("subscriber")))
    subscriber.start()
    subscriber.psql("-c", "CREATE DATABASE bank", database="postgres")
    site.shell(f"pg_dump --schema-only --no-owner | psql '{subscriber.conninfo()}'; psql -c 'CREATE PUBLICATION "
               "everything FOR ALL TABLES'")
    subscriber.psql("-c", f"CREATE SUBSCRIPTION s CONNECTION '{site.postgres.conninfo()}' PUBLICATION everything")
    with load(site.adopt()):
        site.shell(PROCEDURES["subscriber"], SUBSCRIBER=subscriber.conninfo())
        for victim in "agent_my", "txcoord", "agent_pg":
            run_with_kill(site, victim, seed_mariadb)
        site.postgres.extra = ["max_connections=100"]
        site.others.append(standby := site.postgres.replica(site.path("standby")))
    ledger = "SELECT count(*), sum(amount) FROM ledger"
    for replica in replicas:
        log, position = site.shell(f"cat {replica.data}/*_binlog_info").split()[:2]
        replica.start()
        site.others.append(replica)
        replica.sql(f"""CHANGE MASTER TO master_host = '127.0.0.1', master_port = {site.port}, master_user = 'root',
                        master_log_file = '{log}', master_log_pos = {position}; START SLAVE""")
        site.mariadb.await_replica(replica)
        assert replica.rows(ledger) == site.mariadb.rows(ledger)
    poll(lambda: standby.rows(ledger) == subscriber.rows(ledger) == site.postgres.rows(ledger), 60,
         "both copies have all transfers")


def upgrade(site, version):
    old, new = site.postgres, f"{from_conda(f'postgresql={version}')}/bin"
    old.stop()
    os.rename(old.data, f"{old.data}{version}")
    site.shell(f"""cd {old.folder}; runuser -u postgres -- {new}/initdb -A trust -E UTF8 --locale=C \
        {"--no-data-checksums" * (version >= 18)} data
        runuser -u postgres -- {new}/pg_upgrade -b {old.bin} -B {new} -d data{version} -D data
        mariadb-upgrade --force""")
    old.bin = new
    old.start()


@pytest.fixture
def postgresql_16(monkeypatch):
    """pg_upgrade can fail if the old server has a later patch than the new one.  So all come from one source."""
    monkeypatch.setenv("TXC_PG_BIN", f"{from_conda('postgresql=16')}/bin")


def test_the_servers_are_upgraded(postgresql_16, site):
    upgrade(site, 17)
    with load(site.adopt()):
        site.restart("txcoord")
    site.stop_agents()
    upgrade(site, 18)
    site.start_agents()
    with load(site):
        site.restart("agent_pg")


def test_the_databases_are_restored_renamed_moved_and_given_up(site):
    with load(site.adopt()):
        site.restart("txcoord")
    site.stop_agents()
    site.shell(f"pg_dump -Fc >../bank.dump; {MY_DUMP} --routines bank >../bank.sql", OWNER)
    site.shell("pg_dumpall --roles-only >../roles.sql")

    site.shell(f"""psql -c 'ALTER DATABASE bank RENAME TO bank_new' postgres
        {MY_SHELL} -e 'CREATE DATABASE bank_new'; {MY_SHELL} bank_new <../bank.sql""", OWNER)
    site.sections |= {kind: site.section(kind, "bank_new") for kind in KINDS}
    site.start_agents()
    assert all(site.txsql(f"@bank_{kind} UPDATE acct SET bal = bal;")[0] == 0 for kind in KINDS)
    site.await_health()

    # With a binary log, the coordinator has a record of that commit.  It would miss the commit in the older dump.
    for kind in KINDS:
        site.processes[f"agent_{kind}"].stop(60)
    site.shell(f"{MY_DUMP} --routines bank_new >../bank.sql", OWNER)
    for victim in site.postgres, site.mariadb:
        victim.kill()
    site.shell("rm -r ../pg ../my")
    site.postgres, site.mariadb = Postgres(site.path("pg")), MariaDb(site.path("my"))
    site.postgres.start()
    site.mariadb.start()
    site.shell(f"""psql -f ../roles.sql postgres; pg_restore --create --exit-on-error -d postgres ../bank.dump
        {MY_SHELL} -e 'CREATE DATABASE bank'; {MY_SHELL} bank <../bank.sql""")
    site.sections |= {kind: site.section(kind) for kind in KINDS}
    site.start_agents()
    with load(site):
        site.restart("agent_my")

    site.stop_agents()
    site.shell(PROCEDURES["remove"], URL=site.mariadb.url())
    site.start_agent("pg")
    poll(lambda: site.txctl("--yes", "agent", "forget", "agent_my")[0] == 0, 30, "the coordinator forgets the database")
    site.await_health()


def test_the_same_with_mysql():
    mysql = from_conda("mysql-server=8.4", "mysql-client=8.4")
    # Debian's Percona Toolkit predates MySQL 8.4.
    mariadb_only = "binlog_format or seeded or upgraded or online or same_with"
    run_tests("system/operations/dba", "-k", f"not ({mariadb_only} or (test_a_job and not my))",
              TXC_MYSQLD=f"{mysql}/bin/mysqld")
