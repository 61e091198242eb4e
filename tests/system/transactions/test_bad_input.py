#!/usr/bin/env python3
"""What goes wrong at an agent with real databases, and whether the error says what to do: nothing lost, no crash.

usage: tests/system/transactions/test_bad_input.py [PATTERN]   from the build folder

(What goes wrong at the coordinator is in tests/system/coordinator/coordinator; wrong values of every key in the unit tests.)
"""
import os
import socket
import sys

sys.dont_write_bytecode = True
TOP = os.path.abspath(os.path.join(os.path.dirname(__file__), "..", "..", ".."))
sys.path[:0] = [os.path.join(TOP, "tests", "lib"), os.path.join(TOP, "contrib", "python")]
os.environ.setdefault("TXCOORD_LIBRARY", os.path.abspath("src/libtxcoord/.libs/libtxcoord.so.0"))
import txcoord  # noqa: E402
from cases import check, run  # noqa: E402
from cluster import Cluster, Failure, Process, poll  # noqa: E402

EXIT_CONFIG, EXIT_FAILURE = 78, 1
READ = {"pg": "@bank_pg SELECT bal FROM acct WHERE id = 1;", "my": "@bank_my SELECT bal FROM acct WHERE id = 1;"}
TRANSFER = ("\\begin", "@bank_pg UPDATE acct SET bal = bal - 5 WHERE id = 1;",
            "@bank_my UPDATE acct SET bal = bal + 5 WHERE id = 1;", "\\commit")


def spare_agent(cluster, kind, name, change, wrapper=()):
    """Another agent, with a journal and an endpoint of its own; change: what its configuration has instead."""
    text = cluster.agent_config(kind).replace(f"agent_{kind}", name).replace(f"journal_{kind}", f"journal_{name}")
    for old, new in change.items():
        check(f"the configuration has '{old}'", old in text)
        text = text.replace(old, new)
    real = os.path.join(cluster.build, "src/txagent/.libs/txagent")
    program = real if os.path.exists(real) else cluster.program("txagent")
    cluster.processes[name] = Process([*wrapper, program, "--config", cluster.write(f"{name}.cfg", text)],
                                      cluster.path(f"{name}.log"), env=cluster.environment())
    return cluster.processes[name]


def says(cluster, name, text):
    poll(lambda: text in cluster.tail(name, 100), 30, f"{name} says '{text}'")


def last_error(cluster, kind):
    rms = cluster.ask_agent(kind, "status").get("rms")
    return rms[0]["last_error"] if rms else ""


def transfers_run(cluster):
    code, out, err = cluster.txsql(*TRANSFER)
    check("a transfer", code == 0, out + err)


def unreachable(cluster, kind, server):
    """The database is stopped: statements fail at once and say why; when it is back they run."""
    server.stop()
    code, _, said = cluster.txsql(READ[kind])
    check("a statement fails", code == 2 and "TXC_ERMFAIL" in said, f"{code} {said}")
    poll(lambda: "connect" in last_error(cluster, kind), 30, "the agent's status tells why")
    server.start()
    poll(lambda: cluster.txsql(READ[kind])[0] == 0, 60, "statements run again")
    poll(lambda: last_error(cluster, kind) == "", 60, "the agent's status tells of no error")
    transfers_run(cluster)


def postgresql_is_unreachable(cluster):
    unreachable(cluster, "pg", cluster.postgres)


def mariadb_is_unreachable(cluster):
    unreachable(cluster, "my", cluster.mariadb)


def wrong_password(cluster, kind, before, good):
    """Refused with the server's own words; served as soon as the file has the right one."""
    secret = cluster.write(f"secret_{kind}", "wrong\n")
    os.chmod(secret, 0o600)
    name = f"guest_{kind}"
    agent = spare_agent(cluster, kind, name, {**before, "plugin =": f'password_file = "{secret}"\n        plugin =',
                                              f"bank_{kind}\n": f"other_{kind}\n"})
    says(cluster, name, good["error"])
    check("it is tried again", agent.running())
    cluster.write(f"secret_{kind}", "open sesame\n")
    says(cluster, name, "served again")
    check("it ends", agent.stop() == 0)


def wrong_password_for_postgresql(cluster):
    cluster.postgres.psql("-c", "CREATE DATABASE guests", database="postgres")
    cluster.postgres.psql("-c", "CREATE ROLE guest LOGIN PASSWORD 'open sesame'", database="postgres")
    cluster.postgres.install("guests", agent="guest")
    hba = os.path.join(cluster.postgres.data, "pg_hba.conf")
    with open(hba, encoding="utf-8") as file:
        rest = file.read()
    with open(hba, "w", encoding="utf-8") as file:
        file.write("local all guest scram-sha-256\n" + rest)
    cluster.postgres.psql("-c", "SELECT pg_reload_conf()")
    poll(lambda: cluster.postgres.rows("SELECT 1 FROM pg_hba_file_rules WHERE 'guest' = ANY (user_name)"), 30, "pg_hba.conf")
    wrong_password(cluster, "pg", {"user=txagent dbname=bank": "user=guest dbname=guests"},
                   {"error": "password authentication failed"})


def wrong_password_for_mariadb(cluster):
    cluster.mariadb.sql("CREATE DATABASE guests; CREATE USER guest@localhost IDENTIFIED BY 'open sesame'", database=None)
    cluster.mariadb.install("guests", agent="guest")
    wrong_password(cluster, "my", {"user = txagent": "user = guest", "database = bank": "database = guests"}, {"error": "Access denied"})


def second_agent_on_one_rm(cluster):
    """The second agent is a standby, which is no error even with strict = 1."""
    for kind in ("pg", "my"):
        name = f"second_{kind}"
        standby = spare_agent(cluster, kind, name, {"inquiry =": "strict = 1\n    inquiry ="})
        says(cluster, name, "waits as a standby: another agent serves")
        transfers_run(cluster)
        check("it waits for the first one to go", standby.running(), cluster.tail(name))
        check("it ends normally", standby.stop() == 0, cluster.tail(name))


def strict_agent_without_its_accounts(cluster):
    """Either account is tested at the start."""
    for kind, work in (("pg", {"user=txagent": "user=nobody"}), ("my", {"user = txagent": "user = nobody"})):
        for change in (work | {"plugin =": "recovery_user = txagent_recovery\n        plugin ="},
                       {"plugin =": "recovery_user = nobody\n        plugin ="}):
            name = f"strict_{kind}"
            strict = spare_agent(cluster, kind, name, change | {"inquiry =": "strict = 1\n    inquiry ="})
            check("with strict = 1 it ends", strict.child.wait(60) == EXIT_CONFIG, cluster.tail(name))
            check("and says why", "strict = 1" in cluster.tail(name, 1) and "nobody" in cluster.tail(name, 1), cluster.tail(name))
    transfers_run(cluster)


def postgresql_without_prepared_transactions(cluster):
    """What is wrong with it is told at its next scan, and to whoever commits meanwhile."""
    cluster.postgres.stop()
    settings, cluster.postgres.settings = cluster.postgres.settings, [
        one.replace("max_prepared_transactions=300", "max_prepared_transactions=0") for one in cluster.postgres.settings]
    cluster.postgres.start()
    poll(lambda: "max_prepared_transactions" in last_error(cluster, "pg"), 60, "the agent refuses the database")
    before = cluster.postgres.rows("SELECT bal FROM acct WHERE id = 1")
    poll(lambda: "max_prepared_transactions is 0: set it" in cluster.txsql(*TRANSFER)[2], 30, "a commit tells why not")
    check("nothing is committed", cluster.postgres.rows("SELECT bal FROM acct WHERE id = 1") == before)
    cluster.postgres.stop()
    cluster.postgres.settings = settings
    cluster.postgres.start()
    poll(lambda: cluster.txsql(READ["pg"])[0] == 0, 60, "statements run again")
    transfers_run(cluster)


def unknown_rm_and_oversized_statement(cluster):
    code, _, said = cluster.txsql("@bank_xy SELECT 1;")
    check("an unknown resource manager", code == 2 and 'no agent serves a resource manager "bank_xy"' in said, said)
    code, _, said = cluster.txsql("@bank_pg SELECT '" + "x" * (1 << 20) + "';")
    check("a statement too large", code == 2 and "TXC_ELIMIT" in said, said[-300:])
    code, _, said = cluster.txsql("@bank_pg SELECT repeat('x', 1000000) FROM generate_series (1, 20);")
    check("a result too large", code == 2 and "result_size" in said, said[-300:])
    transfers_run(cluster)


def answer(cluster, kind, sql, *params):
    """Returns the rows of the statement, or its error.  Fails if the agent has ended, or if the answer takes 20 s."""
    try:
        with txcoord.Client(cluster.endpoint) as client, client.begin(timeout=20) as tx:
            return [tuple(row) for row in tx.execute(f"bank_{kind}", sql, params)]
    except txcoord.Error as error:
        check(f"the agent survives {sql[:60]}", cluster.processes[f"agent_{kind}"].running(), error)
        check(f"the database or the screen answers {sql[:60]}", error.code in (txcoord.Code.ERM, txcoord.Code.EREFUSED), error)
        return error


def no_deep_statement_ends_the_agent(cluster):
    """The database may refuse each of these.  The largest depth fills a statement of 1 MB."""
    check("550 NOTs", answer(cluster, "pg", "SELECT " + "NOT " * 550 + "true") == [(True,)])
    nestings = (("NOT ", "true", ""), ("- ", "1", ""), ("(", "1", ")"), ("", "1", "+1"), ("", "1", " IS NULL"), ("(SELECT ", "1", ")"),
                ("CASE WHEN true THEN ", "1", " END"), ("abs(", "1", ")"), ("CAST(", "1", " AS char)"), ("ARRAY[", "1", "]"),
                ("", "1", "::int"), ("", "1", " UNION SELECT 1"), ("/* ", "", "*/ "))
    for before, middle, after in nestings:
        for kind, depth in (("pg", 330), ("pg", 990), ("pg", 1000000 // len(before + after)), ("my", 990)):
            answer(cluster, kind, f"SELECT {before * depth}{middle}{after * depth}")
    deep = "[" * 1000 + "]" * 1000
    check("deep JSON", answer(cluster, "pg", "SELECT $1::jsonb::text", deep) == [(deep,)])
    answer(cluster, "pg", "SELECT $1::jsonb", "[" * 1000000)
    answer(cluster, "pg", "SELECT $1::int[]", "{" * 1000000)
    answer(cluster, "my", "SELECT JSON_DEPTH(?)", "[" * 1000000)
    transfers_run(cluster)


def no_long_statement_keeps_the_agent_busy(cluster):
    """A screen that reads the rest of the text again at each token needs minutes for these."""
    answer(cluster, "my", "SET @a = CONCAT(" + "'\\n'," * 200000 + "'')")
    answer(cluster, "my", "SELECT " + "/**/" * 250000 + "1")
    answer(cluster, "pg", "COMMIT " + "+-" * 500000)
    answer(cluster, "pg", "SELECT $" + "a" * 300000 + "$" + ("$" + "a" * 999) * 700)
    transfers_run(cluster)


def long_statements_run(cluster):
    rows = ",\n".join(f"({number}, 0)" for number in range(1000, 11000))
    terms = " OR ".join(f"id = {number}" for number in range(1000, 6000))
    numbers = ",".join(map(str, range(1000, 100000)))
    for kind in ("pg", "my"):
        code, out, err = cluster.txsql(f"@bank_{kind} INSERT INTO acct (id, bal) VALUES {rows};")
        check("10,000 rows", code == 0, (out + err)[-300:])
        check("5,000 terms", answer(cluster, kind, f"SELECT count(*) FROM acct WHERE {terms}") == [(5000,)])
        check("a long list", answer(cluster, kind, f"SELECT count(*) FROM acct WHERE id IN ({numbers})") == [(10000,)])
        check("the largest text", answer(cluster, kind, f"SELECT length('{'x' * 1048000}')") == [(1048000,)])
        answer(cluster, kind, "DELETE FROM acct WHERE id >= 1000")
    late = answer(cluster, "pg", f"SELECT 1 IN ({numbers}), pg_advisory_lock(1)")
    check("the screen reads a long statement to its end", getattr(late, "code", 0) == txcoord.Code.EREFUSED, late)


def long_statements_do_not_pile_up_in_the_agent(cluster):
    """Each connection caches prepared statements by their text."""
    def prepared():
        return int(cluster.mariadb.sql("SHOW GLOBAL STATUS LIKE 'Prepared_stmt_count'").split()[1])
    before = prepared()
    with txcoord.Client(cluster.endpoint) as client, client.begin() as tx:
        for number in range(20):
            tx.execute("bank_my", f"SELECT ? + {number} AS n /* {'x' * 1000000} */", (1,))
        check("long statements replace each other", prepared() <= before + 2, prepared())


def random_bytes_at_the_agents_socket(cluster):
    for seed in range(50):
        with socket.socket(socket.AF_UNIX) as peer:
            peer.connect(cluster.path("agent_pg.sock"))
            peer.sendall(bytes((seed * 31 + i * i * 7) & 255 for i in range(seed * 40)))
    check("it is still there", cluster.processes["agent_pg"].running())
    transfers_run(cluster)


def journal_on_a_bad_disk(cluster):
    """A full file system, one that is read-only, a folder that another agent uses."""
    if os.geteuid() == 0:
        for options, words in (("size=64k", "space"), ("ro", "Read-only")):
            journal = cluster.path("journal_poor")
            wrapper = ("unshare", "-m", "sh", "-c", f'mkdir -p {journal} && mount -t tmpfs -o {options} tmpfs {journal} && exec "$@"',
                       "sh")
            agent = spare_agent(cluster, "my", "poor", {}, wrapper)
            check("it does not start", agent.child.wait(60) == EXIT_FAILURE, cluster.tail("poor"))
            check("it says why, and where", words in cluster.tail("poor") and journal in cluster.tail("poor"), cluster.tail("poor"))
    agent = spare_agent(cluster, "my", "poor", {"journal_poor": "journal_my"})
    check("one agent a journal", agent.child.wait(60) == EXIT_FAILURE, cluster.tail("poor"))
    check("it says who has it", "in use by process" in cluster.tail("poor"), cluster.tail("poor"))
    transfers_run(cluster)


def coordinator_that_is_no_endpoint(cluster):
    astray = spare_agent(cluster, "pg", "astray", {'coordinator = "ipc://': 'coordinator = "tcp://'})
    check("it refuses to start", astray.child.wait(60) == EXIT_CONFIG, cluster.tail("astray"))
    says(cluster, "astray", "agent/coordinator")


CASES = (coordinator_that_is_no_endpoint, unknown_rm_and_oversized_statement, random_bytes_at_the_agents_socket,
         no_deep_statement_ends_the_agent, no_long_statement_keeps_the_agent_busy, long_statements_run,
         long_statements_do_not_pile_up_in_the_agent,
         journal_on_a_bad_disk, second_agent_on_one_rm, strict_agent_without_its_accounts, postgresql_is_unreachable,
         mariadb_is_unreachable, wrong_password_for_postgresql, wrong_password_for_mariadb,
         postgresql_without_prepared_transactions)


def main():
    with Cluster(settings={"lease": "60s"}) as cluster:
        try:
            cluster.start_databases(rows=10)
            cluster.start_daemons()
            return run(CASES, cluster, pattern=sys.argv[1] if len(sys.argv) > 1 else None)
        except Failure as failure:
            print(f"bad_input: {failure}", file=sys.stderr)
            return 1


if __name__ == "__main__":
    sys.exit(main())
