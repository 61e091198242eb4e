# SPDX-License-Identifier: Apache-2.0
"""What goes wrong at an agent with real databases, and whether the error says what to do: nothing lost, no crash.

(What goes wrong at the coordinator is in tests/system/protocol/coordinator/test_daemon.py; wrong values of every key in
the unit tests.)
"""
import os
import socket

import pytest

import txcoord
from cluster import Cluster, Process, poll

EXIT_CONFIG = 78
READ = {"pg": "@bank_pg SELECT bal FROM acct WHERE id = 1;", "my": "@bank_my SELECT bal FROM acct WHERE id = 1;"}
TRANSFER = ("\\begin", "@bank_pg UPDATE acct SET bal = bal - 5 WHERE id = 1;",
            "@bank_my UPDATE acct SET bal = bal + 5 WHERE id = 1;", "\\commit")


def spare_agent(cluster, kind, name, change):
    """Another agent, with an endpoint of its own; change: what its configuration has instead."""
    text = cluster.agent_config(kind).replace(f"agent_{kind}", name)
    for old, new in change.items():
        assert old in text, f"the configuration has '{old}'"
        text = text.replace(old, new)
    real = os.path.join(cluster.build, "src/txagent/.libs/txagent")
    program = real if os.path.exists(real) else cluster.program("txagent")
    cluster.processes[name] = Process([program, "--config", cluster.write(f"{name}.cfg", text)],
                                      cluster.path(f"{name}.log"), env=cluster.environment())
    return cluster.processes[name]


def says(cluster, name, text):
    poll(lambda: text in cluster.tail(name, 100), 30, f"{name} says '{text}'")


def connection_error(cluster, kind):
    rms = cluster.ask_agent(kind, "status").get("rms")
    return rms[0]["connection_error"] if rms else ""


def transfers_run(cluster):
    code, out, err = cluster.txsql(*TRANSFER)
    assert code == 0, f"a transfer: {out + err}"


def unreachable(cluster, kind, server):
    """The database is stopped: statements wait in vain and say why; when it is back they run."""
    server.stop()
    poll(lambda: "cannot connect" in cluster.txsql(r"\begin 2s", READ[kind])[2], 60, "a statement says why")
    poll(lambda: "connect" in connection_error(cluster, kind), 30, "the agent's status tells why")
    server.start()
    poll(lambda: cluster.txsql(READ[kind])[0] == 0, 60, "statements run again")
    poll(lambda: connection_error(cluster, kind) == "", 60, "the agent's status tells of no error")
    transfers_run(cluster)


def wrong_password(cluster, kind, before, good):
    """Refused with the server's own words; served as soon as the file has the right one."""
    secret = cluster.write(f"secret_{kind}", "wrong\n")
    os.chmod(secret, 0o600)
    name = f"guest_{kind}"
    agent = spare_agent(cluster, kind, name, {**before, "plugin =": f'password_file = "{secret}"\n        plugin =',
                                              f"bank_{kind}\n": f"other_{kind}\n"})
    says(cluster, name, good["error"])
    assert agent.running(), "it is tried again"
    cluster.write(f"secret_{kind}", "open sesame\n")
    says(cluster, name, "served again")
    assert agent.stop() == 0, "it ends"


@pytest.fixture(scope="module")
def cluster():
    with Cluster(settings={"lease": "60s"}) as cluster:
        cluster.start_databases(rows=10)
        cluster.start_daemons()
        yield cluster


def test_coordinator_that_is_no_endpoint(cluster):
    astray = spare_agent(cluster, "pg", "astray", {'coordinator = "ipc://': 'coordinator = "tcp://'})
    assert astray.child.wait(60) == EXIT_CONFIG, f"it refuses to start: {cluster.tail('astray')}"
    says(cluster, "astray", "agent/coordinator")


def test_unknown_rm_and_oversized_statement(cluster):
    code, _, said = cluster.txsql("@bank_xy SELECT 1;")
    assert code == 2 and 'no agent serves a resource manager "bank_xy"' in said, f"an unknown resource manager: {said}"
    code, _, said = cluster.txsql("@bank_pg SELECT '" + "x" * (17 << 20) + "';")
    assert code == 2 and "raise statement_size" in said, f"a statement too large: {said[-300:]}"
    code, _, said = cluster.txsql("@bank_pg SELECT repeat('x', 20000000);")
    assert code == 2 and "result_size" in said, f"a result too large: {said[-300:]}"
    transfers_run(cluster)


def test_random_bytes_at_the_agents_socket(cluster):
    for seed in range(50):
        with socket.socket(socket.AF_UNIX) as peer:
            peer.connect(cluster.path("agent_pg.sock"))
            peer.sendall(bytes((seed * 31 + i * i * 7) & 255 for i in range(seed * 40)))
    assert cluster.processes["agent_pg"].running(), "it is still there"
    transfers_run(cluster)


def answer(cluster, kind, sql, *params):
    """Returns the rows of the statement, or its error.  Fails if the agent has ended, or if the answer takes 20 s."""
    try:
        with txcoord.Client(cluster.endpoint) as client, client.begin(timeout=20) as tx:
            return [tuple(row) for row in tx.execute(f"bank_{kind}", sql, params)]
    except txcoord.Error as error:
        assert cluster.processes[f"agent_{kind}"].running(), f"the agent survives {sql[:60]}: {error}"
        assert error.code in (txcoord.Code.ERM, txcoord.Code.EREFUSED), \
            f"the database or the screen answers {sql[:60]}: {error}"
        return error


def test_no_deep_statement_ends_the_agent(cluster):
    """The database may refuse each of these.  The largest depth fills a statement of 1 MB."""
    assert answer(cluster, "pg", "SELECT " + "NOT " * 550 + "true") == [(True,)], "550 NOTs"
    nestings = (("NOT ", "true", ""), ("- ", "1", ""), ("(", "1", ")"), ("", "1", "+1"), ("", "1", " IS NULL"),
                ("(SELECT ", "1", ")"),
                ("CASE WHEN true THEN ", "1", " END"), ("abs(", "1", ")"), ("CAST(", "1", " AS char)"),
                ("ARRAY[", "1", "]"), ("", "1", "::int"), ("", "1", " UNION SELECT 1"), ("/* ", "", "*/ "))
    for before, middle, after in nestings:
        for kind, depth in (("pg", 330), ("pg", 990), ("pg", 1000000 // len(before + after)), ("my", 990)):
            answer(cluster, kind, f"SELECT {before * depth}{middle}{after * depth}")
    deep = "[" * 1000 + "]" * 1000
    assert answer(cluster, "pg", "SELECT $1::jsonb::text", deep) == [(deep,)], "deep JSON"
    answer(cluster, "pg", "SELECT $1::jsonb", "[" * 1000000)
    answer(cluster, "pg", "SELECT $1::int[]", "{" * 1000000)
    answer(cluster, "my", "SELECT JSON_DEPTH(?)", "[" * 1000000)
    transfers_run(cluster)


def test_no_long_statement_keeps_the_agent_busy(cluster):
    """A screen that reads the rest of the text again at each token needs minutes for these."""
    answer(cluster, "my", "SET @a = CONCAT(" + "'\\n'," * 200000 + "'')")
    answer(cluster, "my", "SELECT " + "/**/" * 250000 + "1")
    answer(cluster, "pg", "COMMIT " + "+-" * 500000)
    answer(cluster, "pg", "SELECT $" + "a" * 300000 + "$" + ("$" + "a" * 999) * 700)
    transfers_run(cluster)


def test_long_statements_run(cluster):
    rows = ",\n".join(f"({number}, 0)" for number in range(1000, 11000))
    terms = " OR ".join(f"id = {number}" for number in range(1000, 6000))
    numbers = ",".join(map(str, range(1000, 100000)))
    for kind in ("pg", "my"):
        code, out, err = cluster.txsql(f"@bank_{kind} INSERT INTO acct (id, bal) VALUES {rows};")
        assert code == 0, f"10,000 rows: {(out + err)[-300:]}"
        assert answer(cluster, kind, f"SELECT id FROM (SELECT 5999 AS id) t WHERE {terms}") == [(5999,)], "5,000 terms"
        assert answer(cluster, kind, f"SELECT count(*) FROM acct WHERE id IN ({numbers})") == [(10000,)], "a long list"
        assert answer(cluster, kind, f"SELECT length('{'x' * 1048000}')") == [(1048000,)], "the largest text"
        answer(cluster, kind, "DELETE FROM acct WHERE id >= 1000")
    late = answer(cluster, "pg", f"SELECT 1 IN ({numbers}), pg_advisory_lock(1)")
    assert getattr(late, "code", 0) == txcoord.Code.EREFUSED, f"the screen reads a long statement to its end: {late}"


def test_long_statements_do_not_pile_up_in_the_agent(cluster):
    """Each connection caches prepared statements by their text."""
    def prepared():
        return int(cluster.mariadb.sql("SHOW GLOBAL STATUS LIKE 'Prepared_stmt_count'").split()[1])
    before = prepared()
    with txcoord.Client(cluster.endpoint) as client, client.begin() as tx:
        for number in range(20):
            tx.execute("bank_my", f"SELECT ? + {number} AS n /* {'x' * 1000000} */", (1,))
        assert prepared() <= before + 2, "long statements replace each other"


def test_endpoint_that_another_agent_uses(cluster):
    agent = spare_agent(cluster, "my", "poor", {"poor.sock": "agent_my.sock"})
    assert agent.child.wait(60) != 0 and "agent_my.sock" in cluster.tail("poor"), f"it says why: {cluster.tail('poor')}"
    transfers_run(cluster)


def test_second_agent_on_one_rm(cluster):
    """The second agent is a standby, which is no error."""
    for kind in ("pg", "my"):
        name = f"second_{kind}"
        standby = spare_agent(cluster, kind, name, {})
        says(cluster, name, "waits as a standby: another agent serves")
        transfers_run(cluster)
        assert standby.running(), f"it waits for the first one to go: {cluster.tail(name)}"
        assert standby.stop() == 0, f"it ends normally: {cluster.tail(name)}"


def test_agent_without_its_accounts(cluster):
    """Either account is tested at the start."""
    for kind, work in (("pg", {"user=txagent": "user=nobody"}), ("my", {"user = txagent": "user = nobody"})):
        changes = {f"no_work_{kind}": work | {"plugin =": "recovery_user = txagent_recovery\n        plugin ="},
                   f"no_recovery_{kind}": {"plugin =": "recovery_user = nobody\n        plugin ="}}
        for name, change in changes.items():
            agent = spare_agent(cluster, kind, name, change)
            says(cluster, name, "nobody")
            assert agent.stop() == 0, f"it waits for a repair: {cluster.tail(name)}"
    transfers_run(cluster)


def test_postgresql_is_unreachable(cluster):
    unreachable(cluster, "pg", cluster.postgres)


def test_mariadb_is_unreachable(cluster):
    unreachable(cluster, "my", cluster.mariadb)


def test_wrong_password_for_postgresql(cluster):
    cluster.postgres.psql("-c", "CREATE DATABASE guests", database="postgres")
    cluster.postgres.install("guests", agent="guest")
    cluster.postgres.psql("-c", "ALTER ROLE guest PASSWORD 'open sesame'")
    hba = os.path.join(cluster.postgres.data, "pg_hba.conf")
    with open(hba, encoding="utf-8") as file:
        rest = file.read()
    with open(hba, "w", encoding="utf-8") as file:
        file.write("local all guest scram-sha-256\n" + rest)
    cluster.postgres.psql("-c", "SELECT pg_reload_conf()")
    poll(lambda: cluster.postgres.rows("SELECT 1 FROM pg_hba_file_rules WHERE 'guest' = ANY (user_name)"), 30,
         "pg_hba.conf")
    wrong_password(cluster, "pg", {"user=txagent dbname=bank": "user=guest dbname=guests"},
                   {"error": "password authentication failed"})


def test_wrong_password_for_mariadb(cluster):
    cluster.mariadb.sql("CREATE DATABASE guests")
    cluster.mariadb.install("guests", agent="guest")
    cluster.mariadb.sql("ALTER USER guest@localhost IDENTIFIED BY 'open sesame'")
    wrong_password(cluster, "my", {"user = txagent": "user = guest", "database = bank": "database = guests"},
                   {"error": "Access denied"})


def test_postgresql_without_prepared_transactions(cluster):
    """What is wrong with it is told at its next scan, and to whoever commits meanwhile."""
    cluster.postgres.stop()
    settings, cluster.postgres.settings = cluster.postgres.settings, [
        one.replace("max_prepared_transactions=300", "max_prepared_transactions=0")
        for one in cluster.postgres.settings]
    cluster.postgres.start()
    poll(lambda: "max_prepared_transactions" in connection_error(cluster, "pg"), 60, "the agent refuses the database")
    before = cluster.postgres.rows("SELECT bal FROM acct WHERE id = 1")
    poll(lambda: "max_prepared_transactions is 0: set it" in cluster.txsql(*TRANSFER)[2], 30, "a commit tells why not")
    assert cluster.postgres.rows("SELECT bal FROM acct WHERE id = 1") == before, "nothing is committed"
    cluster.postgres.stop()
    cluster.postgres.settings = settings
    cluster.postgres.start()
    poll(lambda: cluster.txsql(READ["pg"])[0] == 0, 60, "statements run again")
    transfers_run(cluster)
